//! Finds a request's resource, namespace, name and verb, and calls its handler.

use super::prepare::WriteOptions;
use super::{MAX_BODY, Reply, Server, patch};
use crate::message::HttpRequest;
use crate::protobuf;
use crate::query::ListOptions;
use crate::status::Status;
use crate::table::Table;
use informer_core::__private::wire::percent_decode;

/// The key of [`Server::routes`].
pub(super) fn of(group: &str, version: &str, plural: &str) -> String {
    format!("{group}/{version}/{plural}")
}

/// A parsed request path.
#[derive(Clone, Debug, Default)]
pub(super) struct Target {
    pub(super) table: usize,
    /// Empty for all namespaces, and for a cluster-scoped resource.
    pub(super) namespace: String,
    /// Empty for a collection.
    pub(super) name: String,
    /// Empty for the object itself.
    pub(super) subresource: &'static str,
    /// The path contains `/watch/`, the deprecated way to request a watch.
    pub(super) watch: bool,
}

impl Target {
    pub(super) fn is_status(&self) -> bool {
        self.subresource == "status"
    }
}

/// Why a path could not be resolved.
pub(super) enum RouteError {
    /// An unknown resource in any version of a served built-in group, or an invalid path within a resource: 404 with a
    /// JSON Status.
    UnknownResource,
    /// Any other unknown path, including that of a removed custom resource: 404 in plain text.
    UnknownPath,
    /// The request fails with this Status.
    Rejected(Status),
}

impl Server {
    /// Authenticates a request, and passes it to the handler for its path and method.
    pub(super) fn route(&mut self, request: &HttpRequest) -> Result<Reply, Status> {
        if let Some(token) = &self.config.token {
            let given = request.value("authorization").and_then(|value| value.strip_prefix("Bearer "));
            if given.map(str::trim) != Some(token.as_str()) {
                return Err(Status::unauthorized());
            }
        }
        if request.body.len() > MAX_BODY {
            let text = format!("Request entity too large: limit is {MAX_BODY}");
            return Err(Status::new(413, "RequestEntityTooLarge", text));
        }
        if matches!(request.path.as_str(), "/healthz" | "/livez" | "/readyz") {
            return Ok(Reply::Text { status: 200, text: "ok" });
        }
        if let Some(document) = self.discover(&request.path) {
            return if request.method == "GET" { Ok(document) } else { Err(Status::method_not_allowed()) };
        }
        let target = match self.target(&request.path) {
            Ok(target) => target,
            Err(RouteError::Rejected(status)) => return Err(status),
            Err(RouteError::UnknownResource) => return Err(Status::not_found()),
            Err(RouteError::UnknownPath) => return Ok(Reply::Text { status: 404, text: "404 page not found\n" }),
        };
        if !accepts_json(request) {
            let text = "only the following media types are accepted: application/json, application/json;stream=watch";
            return Err(Status::new(406, "NotAcceptable", text));
        }
        let converted = self.convert_body(&target, request)?;
        let request = converted.as_ref().unwrap_or(request);
        let writes = matches!(request.method.as_str(), "POST" | "PUT" | "PATCH");
        let options = if writes { WriteOptions::parse(&target, request)? } else { WriteOptions::default() };
        self.set_dry_run(options.dry_run);
        let all_namespaces = self.tables[target.table].resource.namespaced && target.namespace.is_empty();
        match (request.method.as_str(), target.name.is_empty(), target.subresource) {
            ("GET", true, _) => {
                let mut options = ListOptions::parse(&request.query)?;
                options.watch |= target.watch;
                if options.watch { self.watch(&target, options) } else { self.list_page(&target, options) }
            }
            ("POST", true, _) if !all_namespaces => self.create(&target, &request.body, options),
            ("DELETE", true, _) if !all_namespaces => self.delete_collection(&target, request),
            ("GET", false, "" | "status") => self.get_one(&target, request),
            ("PUT", false, "" | "status") => self.update(&target, request, options),
            ("PATCH", false, "" | "status") => self.patch(&target, request, options),
            ("DELETE", false, "") => self.delete_one(&target, request),
            ("GET", false, "scale") => self.get_scale(&target),
            ("PUT" | "PATCH", false, "scale") => self.write_scale(&target, request, options),
            ("POST", false, "binding") => self.bind(&target, &request.body),
            ("POST", false, "eviction") => self.evict(&target, &request.body),
            _ => Err(Status::method_not_allowed()),
        }
    }

    /// Checks the content type. Returns the request with a JSON body if it has a protobuf one.
    fn convert_body(&self, target: &Target, request: &HttpRequest) -> Result<Option<HttpRequest>, Status> {
        let patches = patch::media_types(self.tables[target.table].shape.custom);
        match request.media_type() {
            media if request.method == "PATCH" && !patches.contains(&media) => {
                Err(Status::unsupported_media_type(patches))
            }
            _ if request.body.is_empty() => Ok(None),
            protobuf::MEDIA_TYPE => match protobuf::to_json(&request.body) {
                Ok(json) => Ok(Some(request.clone().body(json.to_string()))),
                Err(why) => Err(Status::bad_request(format!("error decoding protobuf: {why}"))),
            },
            "application/yaml" | "application/cbor" if !request.body.starts_with(b"{") => {
                Err(Status::not_simulated("a YAML or CBOR request body"))
            }
            _ => Ok(None),
        }
    }

    /// Parses a path into the resource, namespace, name and subresource that it addresses.
    pub(super) fn target(&self, path: &str) -> Result<Target, RouteError> {
        let parts: Vec<String> = path.split('/').skip(1).map(percent_decode).collect();
        let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
        let (group, version, mut rest) = match parts.as_slice() {
            ["api", version, rest @ ..] => ("", *version, rest),
            ["apis", group, version, rest @ ..] if !group.is_empty() => (*group, *version, rest),
            _ => return Err(RouteError::UnknownPath),
        };
        let mut target = Target::default();
        if let ["watch", after @ ..] = rest {
            target.watch = true;
            rest = after;
        }
        let mut in_namespace = false;
        match rest {
            // These are subresources of a Namespace, not resources in it.
            ["namespaces", _, "status" | "finalize"] => {}
            ["namespaces", namespace, after @ ..] if !after.is_empty() => {
                in_namespace = true;
                target.namespace = (*namespace).into();
                rest = after;
            }
            _ => {}
        }
        let [plural, rest @ ..] = rest else { return Err(RouteError::UnknownPath) };
        let Some(&table) = self.routes.get(&of(group, version, plural)) else {
            if crate::common::is_computed(group, plural) {
                return Err(RouteError::Rejected(Status::not_simulated(format_args!("the resource {plural}"))));
            }
            let served = |table: &Table| !table.gone && !table.shape.custom && table.resource.group == group;
            return Err(if self.tables.iter().any(served) {
                RouteError::UnknownResource
            } else {
                RouteError::UnknownPath
            });
        };
        self.check_convertible(table).map_err(RouteError::Rejected)?;
        target.table = table;
        let table = &self.tables[table];
        match rest {
            [] | [""] => {}
            [name] => target.name = (*name).into(),
            [name, subresource] => {
                target.name = (*name).into();
                target.subresource = match table.subresources().find(|served| served == subresource) {
                    Some(served) => served,
                    // A real server reports the custom object as missing, even if it exists.
                    None if table.shape.custom => {
                        return Err(RouteError::Rejected(Status::missing(&self.by_plural(&target))));
                    }
                    None if is_real_subresource(plural, subresource) => {
                        return Err(RouteError::Rejected(Status::not_simulated(format_args!(
                            "{plural}/{subresource}"
                        ))));
                    }
                    None => return Err(RouteError::UnknownResource),
                };
            }
            _ => return Err(RouteError::UnknownResource),
        }
        let needs_namespace = table.resource.namespaced && !target.name.is_empty();
        if (in_namespace && !table.resource.namespaced)
            || (needs_namespace && target.namespace.is_empty())
            || (target.watch && !target.name.is_empty())
        {
            return Err(RouteError::UnknownResource);
        }
        Ok(target)
    }
}

fn is_real_subresource(plural: &str, subresource: &str) -> bool {
    matches!(
        (plural, subresource),
        ("pods", "attach" | "ephemeralcontainers" | "exec" | "log" | "portforward" | "resize")
            | ("pods" | "nodes" | "services", "proxy")
            | ("certificatesigningrequests", "approval")
            | ("namespaces", "finalize")
            | ("replicationcontrollers", "scale")
            | ("serviceaccounts", "token")
    )
}

/// Returns true if the client accepts plain JSON. Tables and partial metadata (`as=`) do not count.
fn accepts_json(request: &HttpRequest) -> bool {
    request.value("accept").is_none_or(|value| {
        value.split(',').any(|range| {
            let mut parts = range.split(';').map(str::trim);
            matches!(parts.next(), Some("" | "*/*" | "application/*" | "application/json"))
                && parts.all(|parameter| !parameter.starts_with("as=") && parameter != "q=0")
        })
    })
}
