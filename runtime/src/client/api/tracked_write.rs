//! [`TrackedWrite`]: reports the start and the outcome of a write to the reconcile that made it.

use super::report::Written;
use super::request::ApiRequest;
use crate::client::transport::send_gate::SendGate;
use informer_core::wire::Verb;
use informer_core::{Key, Version};
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::sync::Arc;

/// The collection that a write goes to.
#[cfg_attr(not(feature = "operator"), expect(dead_code, reason = "controllers read the fields"))]
pub struct WriteTarget {
    pub(crate) server: Arc<str>,
    pub(crate) group: String,
    pub(crate) plural: String,
    pub(crate) namespace: String,
    pub(crate) binding: Option<Binding>,
}

/// The binding of one version of a Pod. Its response has no version, but the Pod's next version shows it.
#[derive(Clone)]
#[cfg_attr(not(feature = "operator"), expect(dead_code, reason = "controllers read the fields"))]
pub(crate) struct Binding {
    pub(crate) key: Key,
    /// The version that the binding replaces.
    pub(crate) version: Version,
    pub(crate) node: String,
}

impl Binding {
    fn of(request: &ApiRequest) -> Option<Self> {
        if request.subresource != "binding" {
            return None;
        }
        let body: serde_json::Value = serde_json::from_slice(&request.body).ok()?;
        Some(Binding {
            key: Key::new(&request.namespace, &request.name),
            version: Some(Version::new(body["metadata"]["resourceVersion"].as_str()?)).filter(Version::is_decimal)?,
            node: body["target"]["name"].as_str()?.into(),
        })
    }
}

/// The outcome of a write.
pub enum WriteOutcome {
    /// The write was not sent, or was rejected.
    NotApplied,
    /// The write succeeded, and wrote this object if the response names one.
    Applied(Option<Box<Written>>),
    /// The write may have been applied, or may still be.
    Unknown,
}

/// Receives the outcome of one write.
pub type WriteCallback = Box<dyn FnOnce(&WriteTarget, &WriteOutcome) + Send + Sync>;

/// One call with all of its retries. Dropping it reports the outcome, so a cancelled call is reported too.
pub(crate) struct TrackedWrite {
    target: WriteTarget,
    callbacks: Vec<WriteCallback>,
    outcome: WriteOutcome,
    is_collection_delete: bool,
    /// The gate of an attempt that has no response.
    in_flight: Option<Arc<SendGate>>,
}

impl TrackedWrite {
    /// Reports the start of a write. Returns `None`, without consuming `callbacks`, if the request changes no
    /// collection.
    pub(crate) fn start(
        request: &ApiRequest,
        server: &Arc<str>,
        callbacks: impl Iterator<Item = WriteCallback>,
    ) -> Option<Self> {
        let TargetPath { group, plural, namespace, name, .. } =
            TargetPath::parse(&request.target).filter(|_| request.is_write() && !request.dry_run)?;
        let callbacks = Some(callbacks.collect::<Vec<_>>()).filter(|callbacks| !callbacks.is_empty())?;
        let target = WriteTarget {
            server: Arc::clone(server),
            group: group.into(),
            plural: plural.into(),
            namespace: namespace.into(),
            binding: Binding::of(request),
        };
        let is_collection_delete = request.verb == Verb::Delete && name.is_empty();
        Some(TrackedWrite {
            target,
            callbacks,
            outcome: WriteOutcome::NotApplied,
            is_collection_delete,
            in_flight: None,
        })
    }

    pub(crate) fn sending(&mut self, gate: &Arc<SendGate>) {
        self.in_flight = Some(Arc::clone(gate));
    }

    pub(crate) fn responded(&mut self, code: u16, body: &[u8], is_unknown: bool, written: Option<Written>) {
        self.in_flight = None;
        let is_success = (200..300).contains(&code);
        if is_unknown {
            self.outcome = WriteOutcome::Unknown;
        } else if self.is_collection_delete {
            // The server deletes one object after the other, so a rejection can come after some deletions.
            let has_no_effect = if is_success { is_empty_list(body) } else { matches!(code, 401 | 404 | 405) };
            if !has_no_effect && matches!(self.outcome, WriteOutcome::NotApplied) {
                self.outcome = WriteOutcome::Applied(None);
            }
        } else if is_success {
            self.outcome = WriteOutcome::Applied(written.map(Box::new));
        }
    }
}

impl Drop for TrackedWrite {
    fn drop(&mut self) {
        if self.in_flight.as_ref().is_some_and(|gate| gate.was_passed()) {
            self.outcome = WriteOutcome::Unknown;
        }
        self.callbacks.drain(..).for_each(|callback| callback(&self.target, &self.outcome));
    }
}

/// The response to a collection delete lists the objects that it selected.
fn is_empty_list(body: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct List {
        kind: String,
        /// Go may encode an empty list as null.
        #[serde(deserialize_with = "Option::deserialize")]
        items: Option<Vec<IgnoredAny>>,
    }
    serde_json::from_slice::<List>(body)
        .is_ok_and(|list| list.kind.ends_with("List") && list.items.is_none_or(|items| items.is_empty()))
}

/// The segments of a request target, of which missing ones are empty. Raw requests have nothing else to go by.
#[cfg_attr(not(feature = "operator"), expect(dead_code, reason = "controllers read the fields"))]
pub(crate) struct TargetPath<'a> {
    pub(crate) group: &'a str,
    pub(crate) version: &'a str,
    pub(crate) namespace: &'a str,
    pub(crate) plural: &'a str,
    pub(crate) name: &'a str,
    pub(crate) subresource: &'a str,
}

impl<'a> TargetPath<'a> {
    /// Splits a request target into its segments. Returns `None` if it is not in a collection.
    pub(crate) fn parse(target: &'a str) -> Option<Self> {
        let segments: Vec<_> = target.split('?').next()?.split('/').filter(|segment| !segment.is_empty()).collect();
        let (group, version, rest) = match segments.as_slice() {
            ["api", version, rest @ ..] => ("", *version, rest),
            ["apis", group, version, rest @ ..] => (*group, *version, rest),
            _ => return None,
        };
        let (namespace, rest) = match *rest {
            ["namespaces", namespace, plural, ..] if !matches!(plural, "status" | "finalize") => {
                (namespace, &rest[2..])
            }
            _ => ("", rest),
        };
        let [name, subresource] = [1, 2].map(|index| rest.get(index).copied().unwrap_or_default());
        Some(TargetPath { group, version, namespace, plural: rest.first()?, name, subresource })
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn collection_is_read_from_the_target() {
        for (target, expected) in [
            ("/api/v1/namespaces/web/pods/a/eviction", Some(["", "pods", "web", "a", "eviction"])),
            (
                "/apis/apps/v1/namespaces/web/deployments?labelSelector=a/b",
                Some(["apps", "deployments", "web", "", ""]),
            ),
            ("/api/v1/namespaces/web/finalize", Some(["", "namespaces", "", "web", "finalize"])),
            ("/api/v1/nodes/a/status", Some(["", "nodes", "", "a", "status"])),
            ("/apis/apps/v1", None),
            ("/version", None),
        ] {
            let path = super::TargetPath::parse(target);
            assert_eq!(
                path.map(|path| [path.group, path.plural, path.namespace, path.name, path.subresource]),
                expected
            );
        }
    }
}
