//! [`Deletion`]: the state of an object after a successful delete request.
//!
//! ```text
//! the response                                   the object
//! Status "Success", with the uid in its details  is gone
//! the object, without a deletionTimestamp        is gone, and this was its last state
//! the object, grace period 0 and no finalizer    is gone, and this was its last state
//! the object, with any other deletionTimestamp   is terminating
//! any of these, with the code 202                is terminating
//! ```
//!
//! A Status "Failure", or a body that is neither an object nor a Status, is an error with any code.
//!
//! Most resources respond with a Status. Pods, Services, ServiceAccounts, volumes and their claims, Namespaces and
//! CustomResourceDefinitions respond with the object.

use informer_core::wire::Status;
use informer_core::{Uid, Version};
use serde::Deserialize;
use std::fmt;
use std::time::Duration;

/// The status code for a deletion that is accepted but not complete.
const ACCEPTED: u16 = 202;

/// The state of an object after a successful delete request.
///
/// Pass it to [`OwnWrites::answered`](crate::informers::cache::own_writes::OwnWrites::answered) to see the deletion before the
/// cache does. After a dry run it is not [gone](Self::is_gone), and has no version or object.
#[derive(Clone, PartialEq, Eq)]
#[must_use = "an object that waits for its finalizers or a grace period is still there"]
pub struct Deletion<T> {
    is_terminating: bool,
    dry_run: bool,
    finalizers: Vec<String>,
    grace_period: Option<Duration>,
    uid: Option<Uid>,
    version: Option<Version>,
    object: Option<T>,
}

/// Why a 2xx response to a delete does not show a deletion.
#[derive(Debug)]
pub(super) enum NotADeletion {
    /// The body is a Status that reports a failure.
    Failure(Status),
    /// The body is neither an object nor a Status.
    Unrecognized,
}

impl<T> Deletion<T> {
    /// Parses the body of a 2xx response, with `decode` for the object.
    ///
    /// If `decode` fails, the deletion has still succeeded, and only [`object`](Self::object) is missing.
    pub(super) fn read<'a, E>(
        code: u16,
        body: &'a [u8],
        decode: impl FnOnce(&'a [u8]) -> Result<T, E>,
    ) -> Result<Self, NotADeletion> {
        let response: DeleteResponse = serde_json::from_slice(body).map_err(|_| NotADeletion::Unrecognized)?;
        if response.kind == "Status" && response.api_version == "v1" {
            if response.status.as_str() == Some("Failure") {
                return Err(NotADeletion::Failure(Status::from_response(code, body)));
            }
            let uid = response.details["uid"].as_str().filter(|uid| !uid.is_empty()).map(Uid::new);
            let is_terminating = code == ACCEPTED;
            return Ok(Deletion {
                is_terminating,
                dry_run: false,
                finalizers: Vec::new(),
                grace_period: None,
                uid,
                version: None,
                object: None,
            });
        }
        let meta = response.metadata.ok_or(NotADeletion::Unrecognized)?;
        let finalizers = meta.finalizers.unwrap_or_default();
        let seconds = meta.deletion_grace_period_seconds;
        let is_delayed = !finalizers.is_empty() || seconds != Some(0);
        let is_terminating = code == ACCEPTED || (meta.deletion_timestamp.is_some() && is_delayed);
        let seconds =
            seconds.and_then(|seconds| u64::try_from(seconds).ok()).filter(|&seconds| is_terminating && seconds > 0);
        Ok(Deletion {
            is_terminating,
            dry_run: false,
            finalizers: if is_terminating { finalizers } else { Vec::new() },
            grace_period: seconds.map(Duration::from_secs),
            uid: Some(meta.uid).filter(|uid| !uid.is_empty()).map(|uid| Uid::new(&uid)),
            version: Some(meta.resource_version).filter(|version| !version.is_empty()).map(|v| Version::new(&v)),
            object: decode(body).ok(),
        })
    }

    /// Drops what would make `OwnWrites` hide or replace an object that has not changed.
    pub(super) fn into_dry_run(self) -> Self {
        Deletion { is_terminating: true, dry_run: true, version: None, object: None, ..self }
    }

    /// True if the object is gone. Otherwise it waits for a [finalizer](Self::finalizers), for a Pod to stop within its
    /// [grace period](Self::grace_period), or for a namespace to be emptied. A watch reports when it is gone.
    ///
    /// With [`Background`](super::PropagationPolicy::Background) propagation, its dependents outlive it for a while.
    pub fn is_gone(&self) -> bool {
        !self.is_terminating
    }

    /// The finalizers that the object waits for, including the garbage collector's `foregroundDeletion` and `orphan`.
    /// Empty if it is gone.
    pub fn finalizers(&self) -> &[String] {
        &self.finalizers
    }

    /// How long a Pod has to stop, counted from the first delete request. `None` if the object is gone or has no grace
    /// period.
    ///
    /// This is not a deadline for the removal. The Pod is removed once its node reports that it has stopped and it has no
    /// [finalizers](Self::finalizers) left, which may be earlier or later.
    pub fn grace_period(&self) -> Option<Duration> {
        self.grace_period
    }

    /// The uid of the deleted object, if the response has it.
    pub fn uid(&self) -> Option<&Uid> {
        self.uid.as_ref()
    }

    /// The current version of a waiting object, or the last version of one that is gone. `None` if the response was a
    /// Status.
    pub fn version(&self) -> Option<&Version> {
        self.version.as_ref()
    }

    /// The object in the response. `None` if there was none, or if it does not fit the type.
    pub fn object(&self) -> Option<&T> {
        self.object.as_ref()
    }

    /// Takes the [`object`](Self::object).
    pub fn into_object(self) -> Option<T> {
        self.object
    }
}

impl<T> fmt::Debug for Deletion<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.dry_run {
            return f.write_str("not deleted (dry run)");
        }
        f.write_str(if self.is_terminating { "marked for deletion, and still there" } else { "deleted" })?;
        if let Some(period) = self.grace_period {
            write!(f, ", has {period:?} to stop")?;
        }
        if !self.finalizers.is_empty() {
            write!(f, ", waits for {}", self.finalizers.join(" and "))?;
        }
        if let Some(uid) = &self.uid {
            write!(f, ", uid {uid}")?;
        }
        match &self.version {
            Some(version) => write!(f, ", version {version}"),
            None => Ok(()),
        }
    }
}

/// The fields of an object or a Status that show the outcome of a deletion.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct DeleteResponse {
    #[serde(default)]
    kind: String,
    #[serde(default)]
    api_version: String,
    /// A string in a Status; any JSON in an object.
    #[serde(default)]
    status: serde_json::Value,
    /// Holds the uid in a Status; any JSON in a custom resource.
    #[serde(default)]
    details: serde_json::Value,
    metadata: Option<DeletionMeta>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct DeletionMeta {
    #[serde(default)]
    uid: String,
    #[serde(default)]
    resource_version: String,
    deletion_timestamp: Option<String>,
    deletion_grace_period_seconds: Option<i64>,
    finalizers: Option<Vec<String>>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn read(code: u16, body: &Value) -> Result<Deletion<Value>, NotADeletion> {
        Deletion::read(code, body.to_string().as_bytes(), serde_json::from_slice::<Value>)
    }

    fn deleted(code: u16, body: &Value) -> Deletion<Value> {
        read(code, body).expect("a deletion")
    }

    fn pod(metadata: &Value) -> Value {
        json!({"kind": "Pod", "apiVersion": "v1", "metadata": metadata, "status": {"phase": "Running"}})
    }

    #[test]
    fn status_response_gives_the_uid_but_no_version() {
        let body = json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Success",
            "details": {"name": "a", "kind": "configmaps", "uid": "u-1"}});
        let gone = deleted(200, &body);
        assert!(gone.is_gone() && gone.object().is_none() && gone.version().is_none());
        assert_eq!(gone.uid(), Some(&Uid::new("u-1")));
        assert_eq!(format!("{gone:?}"), "deleted, uid u-1");
        assert!(!deleted(202, &body).is_gone(), "accepted is not done");
        let bare = deleted(200, &json!({"kind": "Status", "apiVersion": "v1", "status": "Success"}));
        assert!(bare.is_gone() && bare.uid().is_none());
    }

    #[test]
    fn object_is_gone_unless_a_finalizer_or_grace_period_delays_it() {
        const NOW: &str = "2026-01-01T00:00:00Z";
        for (marks, gone, why) in [
            (json!({}), true, "the resource has no graceful deletion"),
            (json!({"deletionTimestamp": NOW, "deletionGracePeriodSeconds": 0}), true, "the grace period is over"),
            (json!({"deletionTimestamp": NOW, "deletionGracePeriodSeconds": 0, "finalizers": null}), true, "as above"),
            (json!({"deletionTimestamp": NOW, "deletionGracePeriodSeconds": 0, "finalizers": ["x/y"]}), false, "held"),
            (json!({"deletionTimestamp": NOW, "deletionGracePeriodSeconds": 30}), false, "a Pod has to stop"),
            (json!({"deletionTimestamp": NOW}), false, "a namespace is emptied first"),
            (json!({"finalizers": ["x/y"]}), true, "no deletionTimestamp"),
        ] {
            let mut metadata = json!({"name": "a", "uid": "u", "resourceVersion": "9"});
            metadata.as_object_mut().unwrap().extend(marks.as_object().unwrap().clone());
            let response = deleted(200, &pod(&metadata));
            assert_eq!(response.is_gone(), gone, "{why}: {marks}");
            assert_eq!((response.uid(), response.version()), (Some(&Uid::new("u")), Some(&Version::new("9"))));
            assert_eq!(response.into_object().unwrap()["metadata"], metadata);
        }
    }

    #[test]
    fn terminating_object_reports_its_finalizers_and_grace_period() {
        let marked = |grace: Value, finalizers: Value| {
            deleted(
                200,
                &pod(&json!({"uid": "u", "resourceVersion": "9", "deletionTimestamp": "2026-01-01T00:00:00Z",
                    "deletionGracePeriodSeconds": grace, "finalizers": finalizers})),
            )
        };
        let delays = |deletion: &Deletion<Value>| (deletion.finalizers().join(" "), deletion.grace_period());
        let within = |seconds| Some(Duration::from_secs(seconds));
        for (grace, finalizers, expected) in [
            (json!(30), json!(null), (String::new(), within(30))),
            (json!(0), json!(["foregroundDeletion"]), ("foregroundDeletion".into(), None)),
            (json!(0), json!(["orphan", "x/y"]), ("orphan x/y".into(), None)),
            (json!(1), json!(["x/y"]), ("x/y".into(), within(1))),
            (json!(null), json!(null), (String::new(), None)),
            (json!(-1), json!([]), (String::new(), None)),
        ] {
            let deletion = marked(grace, finalizers);
            assert_eq!((deletion.is_gone(), delays(&deletion)), (false, expected));
        }
        assert_eq!(
            format!("{:?}", marked(json!(1), json!(["x/y", "orphan"]))),
            "marked for deletion, and still there, has 1s to stop, waits for x/y and orphan, uid u, version 9"
        );
        let gone = deleted(200, &pod(&json!({"uid": "u", "finalizers": ["x/y"], "deletionGracePeriodSeconds": 7})));
        assert_eq!(
            (gone.is_gone(), delays(&gone)),
            (true, (String::new(), None)),
            "a deleted object waits for nothing"
        );
    }

    #[test]
    fn custom_resource_may_have_its_own_details_field() {
        for details in [json!("text"), json!(7), json!([1, 2]), json!({"uid": 7}), json!({"uid": "other"})] {
            let body = json!({"kind": "Widget", "apiVersion": "example.com/v1", "details": details, "metadata": {
                "uid": "u", "deletionTimestamp": "2026-01-01T00:00:00Z", "finalizers": ["x/y"]}});
            let deletion = deleted(200, &body);
            assert_eq!((deletion.is_gone(), deletion.uid()), (false, Some(&Uid::new("u"))), "{details}");
        }
    }

    #[test]
    fn undecodable_object_still_counts_as_deleted() {
        let body = pod(&json!({"uid": "u", "resourceVersion": "9"})).to_string();
        let response = Deletion::<u8>::read(200, body.as_bytes(), serde_json::from_slice::<u8>).unwrap();
        assert!(response.is_gone() && response.object().is_none());
        assert_eq!(response.version(), Some(&Version::new("9")));
    }

    #[test]
    fn body_that_is_neither_object_nor_status_is_rejected() {
        for body in [json!("ok"), json!([]), json!({}), json!({"metadata": 7}), json!({"kind": "Pod"})] {
            assert!(matches!(read(200, &body), Err(NotADeletion::Unrecognized)), "{body}");
        }
        let html = Deletion::read(200, b"<html>", serde_json::from_slice::<Value>);
        assert!(matches!(html, Err(NotADeletion::Unrecognized)));
        let failed =
            json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": 409, "reason": "Conflict"});
        assert!(matches!(read(200, &failed), Err(NotADeletion::Failure(status)) if status.code == 409));
    }
}
