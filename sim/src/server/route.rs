//! Finds a request's resource, namespace, name and verb, and calls its handler.

use super::prepare::WriteOptions;
use super::{Answer, MAX_BODY, Server, patch};
use crate::message::HttpRequest;
use crate::protobuf;
use crate::query::ListOptions;
use crate::status::Status;
use crate::table::Table;
use informer_core::wire::percent_decode;

/// The key of [`Server::routes`].
pub(super) fn of(group: &str, version: &str, plural: &str) -> String {
    format!("{group}/{version}/{plural}")
}

/// A path, taken apart.
#[derive(Clone, Debug, Default)]
pub(super) struct Target {
    pub(super) table: usize,
    /// Empty for all namespaces, or none.
    pub(super) namespace: String,
    /// Empty for a collection.
    pub(super) name: String,
    /// Empty for the object itself.
    pub(super) subresource: &'static str,
    /// `/watch/` stood in the path, an older way to ask for one.
    pub(super) watch: bool,
}

impl Target {
    pub(super) fn is_status(&self) -> bool {
        self.subresource == "status"
    }
}

/// The path leads nowhere.
pub(super) enum Lost {
    /// In a built-in group that is served, in whatever version: JSON.
    Resource,
    /// Anywhere else: plain text, as also for a custom resource that is gone (W15).
    Page,
    /// With an error of its own.
    Refused(Status),
}

impl Server {
    pub(super) fn route(&mut self, request: &HttpRequest) -> Result<Answer, Status> {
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
            return Ok(Answer::Text { status: 200, text: "ok" });
        }
        if let Some(document) = self.discover(&request.path) {
            return if request.method == "GET" { Ok(document) } else { Err(Status::method_not_allowed()) };
        }
        let target = match self.target(&request.path) {
            Ok(target) => target,
            Err(Lost::Refused(status)) => return Err(status),
            Err(Lost::Resource) => return Err(Status::not_found()),
            Err(Lost::Page) => return Ok(Answer::Text { status: 404, text: "404 page not found\n" }),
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
        let everywhere = self.tables[target.table].resource.namespaced && target.namespace.is_empty();
        match (request.method.as_str(), target.name.is_empty(), target.subresource) {
            ("GET", true, _) => {
                let mut options = ListOptions::parse(&request.query)?;
                options.watch |= target.watch;
                if options.watch { self.watch(&target, options) } else { self.list_page(&target, options) }
            }
            ("POST", true, _) if !everywhere => self.create(&target, &request.body, options),
            ("DELETE", true, _) if !everywhere => self.delete_collection(&target, request),
            ("GET", false, "" | "status") => self.get_one(&target, request),
            ("PUT", false, "" | "status") => self.update(&target, request, options),
            ("PATCH", false, "" | "status") => self.patch(&target, request, options),
            ("DELETE", false, "") => self.delete_one(&target, request),
            ("GET", false, "scale") => {
                Ok(Answer::Json { status: 200, text: self.scale_of(&target, self.find(&target)?.json())? })
            }
            ("PUT" | "PATCH", false, "scale") => self.write_scale(&target, request, options),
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

    pub(super) fn target(&self, path: &str) -> Result<Target, Lost> {
        let parts: Vec<String> = path.split('/').skip(1).map(percent_decode).collect();
        let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
        let (group, version, mut rest) = match parts.as_slice() {
            ["api", version, rest @ ..] => ("", *version, rest),
            ["apis", group, version, rest @ ..] if !group.is_empty() => (*group, *version, rest),
            _ => return Err(Lost::Page),
        };
        let mut target = Target::default();
        if let ["watch", after @ ..] = rest {
            target.watch = true;
            rest = after;
        }
        let mut in_namespace = false;
        match rest {
            // A namespace has subresources of its own.
            ["namespaces", _, "status" | "finalize"] => {}
            ["namespaces", namespace, after @ ..] if !after.is_empty() => {
                in_namespace = true;
                target.namespace = (*namespace).into();
                rest = after;
            }
            _ => {}
        }
        let [plural, rest @ ..] = rest else { return Err(Lost::Page) };
        let Some(&table) = self.routes.get(&of(group, version, plural)) else {
            if crate::common::is_computed(group, plural) {
                return Err(Lost::Refused(Status::not_simulated(format_args!("the resource {plural}"))));
            }
            let served = |table: &Table| !table.gone && !table.shape.custom && table.resource.group == group;
            return Err(if self.tables.iter().any(served) { Lost::Resource } else { Lost::Page });
        };
        self.check_convertible(table).map_err(Lost::Refused)?;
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
                    None if table.shape.custom => return Err(Lost::Refused(Status::missing(&self.by_plural(&target)))),
                    None if is_real_subresource(plural, subresource) => {
                        return Err(Lost::Refused(Status::not_simulated(format_args!("{plural}/{subresource}"))));
                    }
                    None => return Err(Lost::Resource),
                };
            }
            _ => return Err(Lost::Resource),
        }
        let needs_namespace = table.resource.namespaced && !target.name.is_empty();
        if (in_namespace && !table.resource.namespaced)
            || (needs_namespace && target.namespace.is_empty())
            || (target.watch && !target.name.is_empty())
        {
            return Err(Lost::Resource);
        }
        Ok(target)
    }
}

fn is_real_subresource(plural: &str, subresource: &str) -> bool {
    matches!(
        (plural, subresource),
        ("pods", "attach" | "binding" | "ephemeralcontainers" | "exec" | "log" | "portforward" | "resize")
            | ("pods" | "nodes" | "services", "proxy")
            | ("certificatesigningrequests", "approval")
            | ("namespaces", "finalize")
            | ("replicationcontrollers", "scale")
            | ("serviceaccounts", "token")
    )
}

/// True if plain JSON is among what the client takes; tables and partial metadata are other representations.
fn accepts_json(request: &HttpRequest) -> bool {
    request.value("accept").is_none_or(|value| {
        value.split(',').any(|range| {
            let mut parts = range.split(';').map(str::trim);
            matches!(parts.next(), Some("" | "*/*" | "application/*" | "application/json"))
                && parts.all(|parameter| !parameter.starts_with("as=") && parameter != "q=0")
        })
    })
}
