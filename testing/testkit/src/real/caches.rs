//! Decides whether an informer's cache is current, by comparing it with a consistent list.
//!
//! A real server cannot be asked for a bookmark. `Factory::catch_up` would make the informer list again, which merges the
//! events that its handlers see and uses up fault rules, so the informer is only observed.

use super::Real;
use super::gateway::METADATA_LIST;
use crate::error::Error;
use crate::objects::{Refusal, encode, items, key_of, text};
use informer_core::__private::registry::Scope;
use informer_core::Key;
use informer_core::selector::LabelSelector;
use informer_runtime::Config;
use informer_runtime::operators::testing::Probe;
use informer_sim::HttpRequest;
use std::collections::BTreeMap;

impl Real {
    /// Fails if the client of `config` may not list and watch what the informer reads. `installed` is what an optional
    /// informer knows of its resource.
    pub(crate) fn is_current(&self, informer: &Probe, installed: Option<bool>, config: &Config) -> Result<bool, Error> {
        let (mut versions, scopes) = (BTreeMap::new(), informer.scopes());
        for scope in &scopes {
            let list = match self.list_as(scope, config) {
                Ok(_) if installed == Some(false) => return Ok(false),
                Ok(list) => list,
                Err(Refusal { code: 404, .. }) if installed.is_some() => return Ok(installed == Some(false)),
                Err(Refusal { code: 429 | 503 | 504, .. }) => return Ok(false),
                Err(Refusal { code: 404, .. }) => {
                    return Err(Error::Setup(format!("{} is watched but not served", scope.resource)));
                }
                Err(refusal) => {
                    return Err(Error::setup(format_args!("informer {}", informer.subject()), refusal.message));
                }
            };
            let own =
                items(&list, "/items").iter().filter(|it| informer.is_in_shard(&key_of(it), text(it, "/metadata/uid")));
            for object in own {
                let version = text(object, "/metadata/resourceVersion");
                if informer.keeps(|| object.to_string()) {
                    versions.insert(key_of(object).to_string(), version.to_string());
                } else if !informer.has_version(&key_of(object), version) {
                    return Ok(false);
                }
            }
        }
        // In this order: an object that came and went must have arrived before its absence counts.
        Ok(scopes.iter().all(|scope| self.has_seen_deleted(informer, scope)) && informer.versions() == versions)
    }

    fn list_as(&self, scope: &Scope, config: &Config) -> Result<serde_json::Value, Refusal> {
        let [labels, fields] =
            [&scope.label_selector, &scope.field_selector].map(|it| it.as_deref().unwrap_or_default());
        let path = scope.resource.path(scope.namespace.as_deref());
        let target = format!("{path}?labelSelector={}&fieldSelector={}", encode(labels), encode(fields));
        let credentials = config.authorization(false).ok().flatten();
        let credentials = credentials.as_ref().map_or("", |secret| secret.expose());
        let get = |target: &str| HttpRequest::get(target).header("authorization", credentials);
        let list = self.gateway.call(get(&target).header("accept", METADATA_LIST))?;
        if !credentials.ends_with(&self.gateway.token) {
            let version = text(&list, "/metadata/resourceVersion");
            self.gateway.call(get(&format!("{target}&watch=true&resourceVersion={version}")))?;
        }
        Ok(list)
    }

    /// Only the server can evaluate a field selector, so informers with one are not checked.
    fn has_seen_deleted(&self, informer: &Probe, scope: &Scope) -> bool {
        let selector = scope.label_selector.as_deref().unwrap_or_default().parse::<LabelSelector>();
        let (Ok(selector), None) = (selector, &scope.field_selector) else { return true };
        self.gateway.record().deleted.iter().all(|(uid, (resource, metadata))| {
            let key = Key::new(text(metadata, "/namespace"), text(metadata, "/name"));
            let is_watched = (&resource.group, &resource.plural) == (&scope.resource.group, &scope.resource.plural)
                && scope.namespace.as_ref().is_none_or(|namespace| namespace == key.namespace())
                && selector.matches_labels(|name| metadata["labels"][name].as_str())
                && informer.is_in_shard(&key, uid);
            !is_watched || informer.has_version(&key, text(metadata, "/resourceVersion"))
        })
    }
}
