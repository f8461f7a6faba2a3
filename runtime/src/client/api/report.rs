//! [`RequestReport`]: what a request hook learns about each finished request.

use super::request::ApiRequest;
use informer_core::object::StringMap;
use informer_core::wire::Verb;
use informer_core::{Key, Resource, Uid, Version};
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

/// Called on the caller's thread or task after each request of an API call, including each retry.
pub type RequestHook = Arc<dyn Fn(&RequestReport) + Send + Sync>;

/// One finished request.
#[derive(Clone, Debug)]
#[non_exhaustive]
#[cfg_attr(not(feature = "operator"), expect(dead_code, reason = "controllers read the private fields"))]
pub struct RequestReport {
    /// The HTTP method.
    pub method: &'static str,
    /// The status code; `None` if no complete response arrived.
    pub code: Option<u16>,
    /// The time taken, without waits for the rate limit or `Retry-After`.
    pub duration: Duration,
    /// Set for a successful write to one object. Not set for dry runs, raw requests and collection deletes.
    pub written: Option<Written>,
    /// The resource of a write that may or may not have been applied. Not set for dry runs and raw requests.
    pub maybe_written: Option<Resource>,
    /// The delay that the server asked for in an error response.
    pub retry_after: Option<Duration>,
    /// The path, and perhaps the query.
    pub(crate) target: String,
    /// The kind of the requested resource; empty if it is not known.
    pub(crate) kind: Cow<'static, str>,
}

/// The object that a request wrote.
#[derive(Clone, Debug)]
#[non_exhaustive]
#[cfg_attr(not(feature = "operator"), expect(dead_code, reason = "controllers read the private fields"))]
pub struct Written {
    /// The object's resource.
    pub resource: Resource,
    /// The object's key, with the name that the server generated if it did.
    pub key: Key,
    /// The object's uid, if the response has one.
    pub uid: Option<Uid>,
    /// The `resourceVersion` in the response. Always set unless `is_delete`. For a delete, it may be the version from
    /// before the request.
    pub version: Option<Version>,
    /// True for a delete, an eviction, and a write that completes a deletion by removing the last finalizer. After the
    /// first two, the object may still exist with a `deletionTimestamp`.
    pub is_delete: bool,
    /// True if the response shows that the object no longer exists.
    pub is_gone: bool,
    /// The object's labels; `None` if the response is not the object itself.
    pub(crate) labels: Option<StringMap>,
}

/// The fields of a write's response that identify the written object.
#[derive(Deserialize)]
struct Body {
    #[serde(default)]
    metadata: Metadata,
    /// Holds the uid in a Status.
    #[serde(default)]
    details: serde_json::Value,
}

/// The metadata of a write's response. It has no flattened `LossyObjectMeta`, because serde would then build a tree of
/// every response's `managedFields`.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Metadata {
    name: String,
    uid: String,
    resource_version: String,
    deletion_timestamp: Option<IgnoredAny>,
    deletion_grace_period_seconds: Option<i64>,
    finalizers: Option<Vec<IgnoredAny>>,
    labels: Option<StringMap>,
}

impl ApiRequest {
    pub(crate) fn written_resource(&self) -> Option<&Resource> {
        (self.is_write() && !self.dry_run && !self.resource.plural.is_empty()).then_some(&self.resource)
    }
}

impl Written {
    /// Reads the written object from a response. `None` unless it is a successful write to one object.
    pub(crate) fn read(request: &ApiRequest, code: u16, body: &[u8]) -> Option<Self> {
        if request.written_resource().is_none() || !(200..300).contains(&code) {
            return None;
        }
        let Body { metadata: meta, details } = serde_json::from_slice(body).ok()?;
        let finalized =
            meta.deletion_grace_period_seconds == Some(0) && meta.finalizers.is_none_or(|all| all.is_empty());
        let is_delete = request.verb == Verb::Delete || request.subresource == "eviction" || finalized;
        let name = non_empty(&request.name).or(non_empty(&meta.name))?;
        let version = non_empty(&meta.resource_version).map(Version::new);
        (is_delete || version.is_some()).then(|| Written {
            resource: request.resource.clone(),
            key: Key::new(&request.namespace, name),
            uid: non_empty(&meta.uid).or(details["uid"].as_str()).map(Uid::new),
            version,
            is_delete,
            is_gone: finalized || (request.verb == Verb::Delete && meta.deletion_timestamp.is_none()),
            labels: matches!(&*request.subresource, "" | "status").then(|| meta.labels.unwrap_or_default()),
        })
    }
}

fn non_empty(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}
