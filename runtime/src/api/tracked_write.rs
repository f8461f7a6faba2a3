//! [`TrackedWrite`]: reports the start and the outcome of a write to the reconcile that made it.

use super::report::Written;
use super::request::ApiRequest;
use crate::transport::send_gate::SendGate;
use std::sync::Arc;

/// The collection that a write goes to.
pub struct WriteTarget {
    pub(crate) server: Arc<str>,
    pub(crate) group: String,
    pub(crate) plural: String,
    pub(crate) namespace: String,
}

/// What became of a write.
pub enum WriteOutcome {
    /// It was not sent, or was rejected.
    NotApplied,
    /// It succeeded, and wrote this object if the response names one.
    Applied(Option<Box<Written>>),
    /// It may have been applied, or may still be.
    Unknown,
}

/// Receives the outcome of one write.
pub type WriteCallback = Box<dyn FnOnce(&WriteTarget, &WriteOutcome) + Send + Sync>;

/// One call with all of its retries. Dropping it reports the outcome, so a cancelled call is reported too.
pub(super) struct TrackedWrite {
    target: WriteTarget,
    callbacks: Vec<WriteCallback>,
    outcome: WriteOutcome,
    /// The gate of an attempt that has no response.
    in_flight: Option<Arc<SendGate>>,
}

impl TrackedWrite {
    /// Returns `None`, without consuming `callbacks`, if the request changes no collection.
    pub(super) fn start(
        request: &ApiRequest,
        server: &Arc<str>,
        callbacks: impl Iterator<Item = WriteCallback>,
    ) -> Option<Self> {
        let (group, plural, namespace) =
            collection(&request.target).filter(|_| request.is_write() && !request.dry_run)?;
        let callbacks = Some(callbacks.collect::<Vec<_>>()).filter(|callbacks| !callbacks.is_empty())?;
        let target = WriteTarget {
            server: Arc::clone(server),
            group: group.into(),
            plural: plural.into(),
            namespace: namespace.into(),
        };
        Some(TrackedWrite { target, callbacks, outcome: WriteOutcome::NotApplied, in_flight: None })
    }

    pub(super) fn sending(&mut self, gate: &Arc<SendGate>) {
        self.in_flight = Some(Arc::clone(gate));
    }

    pub(super) fn responded(&mut self, code: u16, written: Option<Written>) {
        self.in_flight = None;
        if code >= 500 {
            self.outcome = WriteOutcome::Unknown;
        } else if (200..300).contains(&code) {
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

/// The group, plural and namespace in a request target. Raw requests have nothing else to go by.
fn collection(target: &str) -> Option<(&str, &str, &str)> {
    let segments: Vec<_> = target.split('?').next()?.split('/').filter(|segment| !segment.is_empty()).collect();
    let (group, rest) = match segments.as_slice() {
        ["api", _, rest @ ..] => ("", rest),
        ["apis", group, _, rest @ ..] => (*group, rest),
        _ => return None,
    };
    match *rest {
        ["namespaces", namespace, plural, ..] if !matches!(plural, "status" | "finalize") => {
            Some((group, plural, namespace))
        }
        [plural, ..] => Some((group, plural, "")),
        [] => None,
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn collection_is_read_from_the_target() {
        for (target, expected) in [
            ("/api/v1/namespaces/web/pods/a/eviction", Some(("", "pods", "web"))),
            ("/apis/apps/v1/namespaces/web/deployments?labelSelector=a/b", Some(("apps", "deployments", "web"))),
            ("/api/v1/namespaces/web/finalize", Some(("", "namespaces", ""))),
            ("/api/v1/nodes/a/status", Some(("", "nodes", ""))),
            ("/version", None),
        ] {
            assert_eq!(super::collection(target), expected);
        }
    }
}
