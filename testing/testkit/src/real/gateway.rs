//! [`Gateway`]: sends every request to kube-apiserver, and records the writes, because the server shows no history.

use super::http::{Response, Upstream, header};
use super::lock;
use crate::error::Error;
use crate::objects::{Refusal, items, text};
use informer_core::__private::number::parse_value;
use informer_core::__private::wire::{percent_decode, query_pairs};
use informer_core::{Key, Resource};
use informer_sim::__private::ClientWarning;
use informer_sim::HttpRequest;
use rustls::crypto::CryptoProvider;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

/// Asks for a list without specs and data.
pub(super) const METADATA_LIST: &str = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1";

/// kube-apiserver's limit. It may close the connection on a larger request before its response can be read.
const MAX_BODY: usize = 3 << 20;

/// The most warnings that are kept for a test that does not take them.
const MAX_WARNINGS: usize = 200;

pub(crate) struct Gateway {
    upstream: Upstream,
    /// The administrator's.
    pub(super) token: String,
    record: Mutex<Record>,
}

/// Resources here have no kind, and count as namespaced if the request named a namespace.
#[derive(Default)]
pub(super) struct Record {
    /// Write requests that have begun, and those that have ended. These and `writes` leave out Events and Leases.
    begun: u64,
    ended: u64,
    /// How often each object was written successfully.
    writes: BTreeMap<String, usize>,
    written: BTreeSet<Resource>,
    /// The metadata of each deleted object, from just before the delete, by uid.
    pub(super) deleted: BTreeMap<String, (Resource, Value)>,
    /// The uids of the objects that were reported as garbage.
    pub(super) reported: BTreeSet<String>,
    /// The CRDs that were written since they were last waited for.
    pub(super) definitions: BTreeSet<String>,
    /// RBAC objects were written since they were last waited for.
    pub(super) rbac_changed: bool,
    /// The messages of the requests that RBAC has denied.
    pub(super) denied: BTreeSet<String>,
    /// The Leases that clients have created, with their credentials, until an access review allows them to be updated.
    pub(super) created_leases: BTreeSet<(String, Key)>,
    /// The distinct warnings that clients have received.
    warnings: Vec<ClientWarning>,
}

/// What a request is about.
pub(super) struct Target {
    pub(super) resource: Resource,
    /// The name is from the body if the path has none.
    pub(super) key: Key,
    pub(super) subresource: String,
    /// Reads the objects that the request may change.
    reread: String,
}

impl Target {
    /// `None` for discovery and other paths without a resource.
    pub(super) fn of(request: &HttpRequest) -> Option<Target> {
        let parts: Vec<&str> = request.path.trim_end_matches('/').split('/').collect();
        let (group, version, rest) = match parts.as_slice() {
            ["", "api", version, rest @ ..] => ("", version, rest),
            ["", "apis", group, version, rest @ ..] => (*group, version, rest),
            _ => return None,
        };
        let (namespace, rest) = match rest {
            ["namespaces", _] | ["namespaces", _, "status" | "finalize"] => ("", rest),
            ["namespaces", namespace, rest @ ..] => (*namespace, rest),
            _ => ("", rest),
        };
        let resource = Resource::dynamic(group, version, rest.first()?, "", !namespace.is_empty());
        let collection = resource.path(Some(namespace));
        let (name, reread) = match rest.get(1) {
            Some(name) => (percent_decode(name), format!("{collection}/{name}")),
            None => {
                let body: Value = serde_json::from_slice(&request.body).unwrap_or_default();
                (text(&body, "/metadata/name").into(), format!("{collection}?{}", request.query))
            }
        };
        let subresource = rest.get(2).copied().unwrap_or_default().into();
        Some(Target { resource, key: Key::new(namespace, &name), subresource, reread })
    }
}

impl Gateway {
    pub(super) fn new(upstream: Upstream, token: String) -> Self {
        Gateway { upstream, token, record: Mutex::default() }
    }

    pub(super) fn crypto_provider(&self) -> Arc<CryptoProvider> {
        self.upstream.crypto_provider()
    }

    /// Closes the idle connections, which a restart of the server has broken.
    pub(super) fn forget_connections(&self) {
        self.upstream.forget_connections();
    }

    pub(super) fn record(&self) -> MutexGuard<'_, Record> {
        lock(&self.record)
    }

    /// A number that changes with every write request; `None` while one is in flight.
    pub(crate) fn activity(&self) -> Option<u64> {
        let record = self.record();
        (record.begun == record.ended).then_some(record.ended)
    }

    pub(crate) fn writes(&self) -> BTreeMap<String, usize> {
        self.record().writes.clone()
    }

    pub(super) fn written(&self) -> BTreeSet<Resource> {
        self.record().written.clone()
    }

    /// Records the `Warning` headers of a response to a client.
    pub(super) fn note_warnings(&self, target: &Target, headers: &[(String, String)]) {
        for (_, value) in headers.iter().filter(|(name, _)| name.eq_ignore_ascii_case("warning")) {
            let quoted = value.strip_prefix("299 - ").unwrap_or(value);
            let text = serde_json::from_str(quoted).unwrap_or_else(|_| quoted.to_owned());
            let warning = ClientWarning { resource: target.resource.to_string(), key: target.key.clone(), text };
            let warnings = &mut self.record().warnings;
            if warnings.len() < MAX_WARNINGS && !warnings.contains(&warning) {
                warnings.push(warning);
            }
        }
    }

    pub(crate) fn take_warnings(&self) -> Vec<ClientWarning> {
        std::mem::take(&mut self.record().warnings)
    }

    /// Sends a request with the credentials that it has.
    pub(super) fn forward(&self, request: &HttpRequest) -> io::Result<Response<'_>> {
        let is_dry_run = query_pairs(&request.query).any(|(name, _)| name == "dryRun");
        let is_write = matches!(&*request.method, "POST" | "PUT" | "PATCH" | "DELETE") && !is_dry_run;
        let Some(target) = is_write.then(|| Target::of(request)).flatten() else { return self.upstream.send(request) };
        let counts = !informer_sim::is_background(&target.resource);
        self.record().begun += u64::from(counts);
        let deletes = request.method == "DELETE" || target.subresource == "eviction";
        let doomed = if deletes { self.metadata(&target) } else { Vec::new() };
        let response = self.upstream.send(request);

        let mut record = self.record();
        record.ended += u64::from(counts);
        if response.as_ref().is_ok_and(|response| response.status < 300) {
            let Target { resource, key, .. } = target;
            if counts {
                *record.writes.entry(format!("{resource} {key}")).or_default() += 1;
            }
            if resource.group == "apiextensions.k8s.io" && !key.name().is_empty() {
                record.definitions.insert(key.name().into());
            }
            record.rbac_changed |= resource.group == "rbac.authorization.k8s.io";
            record.deleted.extend(doomed.into_iter().map(|it| (text(&it, "/uid").into(), (resource.clone(), it))));
            record.written.insert(resource);
        }
        response
    }

    /// The current metadata of the objects that a request other than a create is about.
    pub(super) fn metadata(&self, target: &Target) -> Vec<Value> {
        let Ok(Some(found)) = self.get(&target.reread) else { return Vec::new() };
        let objects = if found["metadata"]["name"].is_string() { &[found][..] } else { items(&found, "/items") };
        objects.iter().map(|object| object["metadata"].clone()).collect()
    }

    /// Sends a request, as the administrator unless it has credentials. A body that is not JSON gives null.
    pub(super) fn call(&self, mut request: HttpRequest) -> Result<Value, Refusal> {
        if request.body.len() > MAX_BODY {
            return Err(Refusal { code: 413, message: format!("Request entity too large: limit is {MAX_BODY}") });
        }
        let defaults = [("authorization", &*format!("Bearer {}", self.token)), ("content-type", "application/json")];
        for (name, value) in defaults.into_iter().chain([("user-agent", "testkit")]) {
            if header(&request.headers, name).is_none() {
                request = request.header(name, value);
            }
        }
        let failed = |error: io::Error| {
            let state = if error.kind() == io::ErrorKind::ConnectionRefused { ", which is not running" } else { "" };
            Refusal { code: 0, message: format!("no response from kube-apiserver{state}: {error}") }
        };
        let mut response = self.forward(&request).map_err(failed)?;
        if response.status == 200 && is_watch(&request) {
            return Ok(Value::Null);
        }
        let (code, bytes) = (response.status, response.bytes().map_err(failed)?);
        let body = parse_value(&bytes).unwrap_or_default();
        if code < 300 {
            return Ok(body);
        }
        let message = body["message"].as_str().map_or_else(|| String::from_utf8_lossy(&bytes), Into::into);
        Err(Refusal { code, message: format!("{code} {}: {message}", text(&body, "/reason")) })
    }

    pub(super) fn get(&self, target: &str) -> Result<Option<Value>, Error> {
        match self.call(HttpRequest::get(target)) {
            Ok(body) => Ok(Some(body)),
            Err(Refusal { code: 404, .. }) => Ok(None),
            Err(refusal) => Err(Error::setup(target, refusal.message)),
        }
    }

    /// Empty if the resource is gone, or cannot be listed like the review APIs.
    pub(super) fn list(&self, path: &str, accept: &str) -> Result<Vec<Value>, Error> {
        match self.call(HttpRequest::get(path).header("accept", accept)) {
            Ok(list) => Ok(items(&list, "/items").to_vec()),
            Err(Refusal { code: 404 | 405, .. }) => Ok(Vec::new()),
            Err(refusal) => Err(Error::setup(path, refusal.message)),
        }
    }

    pub(super) fn send_json(&self, method: &str, target: &str, body: &Value) -> Result<Value, Error> {
        let request = HttpRequest::new(method, target).body(body.to_string());
        self.call(request).map_err(|refusal| Error::setup(target, refusal.message))
    }
}

pub(super) fn is_watch(request: &HttpRequest) -> bool {
    query_pairs(&request.query).any(|(name, value)| name == "watch" && !matches!(&*value, "false" | "0"))
}
