//! Decides what a plan sends in place of a request: the request itself, a dry run, or nothing.

use crate::client::api::request::{ApiRequest, JSON};
use crate::client::api::tracked_write::TargetPath;
use informer_core::wire::Verb;
use informer_operator::__private::plan::restore_preconditions;
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

/// A POST to these groups is a query, such as a SubjectAccessReview. It stores nothing, and webhooks send it on standbys.
pub(crate) const REVIEW_GROUPS: [&str; 2] = ["authentication.k8s.io", "authorization.k8s.io"];

/// These reach a container or an application, where even a GET can change something.
const CONNECT_SUBRESOURCES: [&str; 4] = ["proxy", "exec", "attach", "portforward"];

/// The object itself, and the subresources whose dry runs the server honours and a plan can interpret.
const DRY_RUN_SUBRESOURCES: [&str; 6] = ["", "status", "scale", "eviction", "resize", "ephemeralcontainers"];

impl ApiRequest {
    /// True for a read of the API server's own data, and for a review, which stores nothing.
    pub(crate) fn is_harmless(&self) -> bool {
        let path = self.target.split('?').next().unwrap_or_default();
        let path = percent_decode_str(path).decode_utf8_lossy();
        // A server or proxy may resolve these segments, and so reach another path.
        if path.split('/').any(|segment| matches!(segment, "." | "..")) {
            return false;
        }
        match TargetPath::parse(&path) {
            Some(target) if CONNECT_SUBRESOURCES.contains(&target.subresource) => false,
            Some(target) if self.verb == Verb::Create => REVIEW_GROUPS.contains(&target.group),
            Some(_) | None => !self.is_write(),
        }
    }

    /// Returns the same write as a dry run, or why there is none.
    pub(super) fn as_dry_run(&self) -> Result<Self, &'static str> {
        let is_known = |target: TargetPath<'_>| DRY_RUN_SUBRESOURCES.contains(&target.subresource);
        if self.resource.plural.is_empty() {
            return Err("a raw request cannot be turned into a dry run");
        }
        if !self.is_write() || !TargetPath::parse(&self.target).is_some_and(is_known) {
            return Err("this subresource has no dry run");
        }
        let mut request = self.clone().accepting_whole_objects();
        request.restore_preconditions();
        // The server ignores the query of a delete that has a body.
        if request.verb == Verb::Delete {
            request.edit_body(|options| options["dryRun"] = json!(["All"]))?;
        } else if request.subresource == "eviction" {
            request.edit_body(|eviction| {
                if !eviction["deleteOptions"].is_object() {
                    eviction["deleteOptions"] = json!({});
                }
                eviction["deleteOptions"]["dryRun"] = json!(["All"]);
            })?;
        }
        if !request.dry_run {
            request = request.with_query("dryRun", "All");
            request.dry_run = true;
        }
        Ok(request)
    }

    /// The server does not know the placeholder that an earlier dry run has returned as its object's version.
    fn restore_preconditions(&mut self) {
        if let Ok(mut body) = serde_json::from_slice(&self.body)
            && restore_preconditions(&mut body)
            && let Ok(json) = crate::client::api::body::encode(&body)
        {
            self.body = json;
        }
    }

    fn edit_body(&mut self, edit: impl FnOnce(&mut Value)) -> Result<(), &'static str> {
        let body = if self.body.is_empty() { Some(json!({})) } else { serde_json::from_slice(&self.body).ok() };
        let mut body = body.filter(Value::is_object).ok_or("its body is not a JSON object")?;
        edit(&mut body);
        self.body = body.to_string().into_bytes();
        self.content_type = JSON;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::api::DeleteOptions;
    use crate::client::api::adapter::Verbs;
    use informer_core::{DynamicObject, Key, Resource};

    fn pods() -> Verbs {
        Verbs::new(Resource::namespaced("", "v1", "pods", "Pod"), "test")
    }

    #[test]
    fn only_reads_of_the_server_and_reviews_are_harmless() {
        for (verb, target, expected) in [
            (Verb::Get, "/version", true),
            (Verb::Get, "/api/v1/namespaces/a/pods/proxy", true),
            (Verb::Get, "/api/v1/namespaces/a/pods/b/log?container=exec", true),
            (Verb::Create, "/apis/authorization.k8s.io/v1/subjectaccessreviews", true),
            (Verb::Create, "/apis/authorization.k8s.io/v1/x/../../../../api/v1/namespaces", false),
            (Verb::Get, "/api/v1/namespaces/a/services/b/proxy/flush", false),
            (Verb::Get, "/api/v1/nodes/a/pro%78y/", false),
            (Verb::Get, "/api/v1/namespaces/a/pods/b/exec?command=ls", false),
            (Verb::Create, "/api/v1/namespaces?dryRun=All", false),
            (Verb::Update, "/debug/flags/v", false),
        ] {
            assert_eq!(ApiRequest::raw(verb, target.into()).is_harmless(), expected, "{target}");
        }
    }

    #[test]
    fn dry_run_of_a_delete_or_eviction_is_in_the_body() {
        let key = Key::new("a", "b");
        let body = |request: &ApiRequest| serde_json::from_slice::<Value>(&request.as_dry_run().unwrap().body).unwrap();
        for options in [DeleteOptions::default(), DeleteOptions::default().with_uid("u")] {
            let delete = body(pods().delete::<DynamicObject>(key.borrowed(), &options).unwrap().request());
            let eviction = body(pods().evict(key.borrowed(), &options).unwrap().request());
            for sent in [&delete, &eviction["deleteOptions"]] {
                assert_eq!(sent["dryRun"], json!(["All"]));
                assert_eq!(sent["preconditions"]["uid"].as_str(), options.preconditions.uid.as_deref());
            }
        }
    }

    #[test]
    fn delete_whose_body_is_not_json_has_no_dry_run() {
        let delete = pods().delete::<DynamicObject>(Key::new("a", "b").borrowed(), &DeleteOptions::default()).unwrap();
        let delete = delete.with_body("application/yaml", "gracePeriodSeconds: 0");
        assert_eq!(delete.request().as_dry_run().unwrap_err(), "its body is not a JSON object");
    }
}
