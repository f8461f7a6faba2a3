//! Converts between the election's records and the JSON of a Lease.

use crate::client::api::micro_time;
use informer_core::__private::parse::parse_timestamp;
use informer_core::object::Metadata;
use informer_core::{Key, Resource, Version};
use informer_operator::__private::leader::ListedLease;
use informer_operator::leader::{Record, Request};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::time::Duration;

/// The Lease resource.
pub const LEASES: Resource = Resource::namespaced("coordination.k8s.io", "v1", "leases", "Lease");

/// An API call on the Lease, with its body.
#[derive(Debug)]
pub enum LeaseCall {
    /// `Api::get`.
    Get,
    /// `Api::create`.
    Create(Value),
    /// `Api::update`.
    Update(Value),
}

/// A Lease. Fields that the election does not use are written back unchanged.
#[derive(Clone, Default, Deserialize)]
pub(crate) struct Lease {
    metadata: Metadata,
    #[serde(default)]
    spec: Spec,
}

/// The `spec` of a Lease.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
struct Spec {
    holder_identity: Option<String>,
    lease_duration_seconds: Option<u64>,
    lease_transitions: Option<i32>,
    acquire_time: Option<String>,
    renew_time: Option<String>,
    #[serde(flatten)]
    other: Map<String, Value>,
}

impl Lease {
    pub(crate) fn name(&self) -> &str {
        &self.metadata.name
    }

    pub(crate) fn record(&self) -> Record {
        // Not the resource version: an annotation on a dead holder's Lease must not count as a renewal.
        let Spec { lease_transitions, acquire_time, renew_time, .. } = &self.spec;
        Record {
            version: Version::new(&format!("{:?}", (&self.metadata.uid, lease_transitions, acquire_time, renew_time))),
            holder: self.spec.holder_identity.clone().unwrap_or_default(),
            duration: Duration::from_secs(self.spec.lease_duration_seconds.unwrap_or_default()),
        }
    }

    pub(crate) fn listed(&self, unix_now: Duration) -> ListedLease {
        let renewed = self.spec.renew_time.as_deref().and_then(parse_timestamp);
        let renewed = renewed.and_then(|(seconds, _)| seconds.try_into().ok()).map(Duration::from_secs);
        ListedLease {
            key: Key::new(&self.metadata.namespace, &self.metadata.name),
            record: self.record(),
            age: renewed.map_or(Duration::ZERO, |renewed| unix_now.saturating_sub(renewed)),
        }
    }

    /// Builds the call for `request`. `self` is the Lease in the last response.
    pub(super) fn call(&self, name: &str, request: Request, unix_now: Duration) -> LeaseCall {
        match request {
            Request::Get => LeaseCall::Get,
            Request::Create(record) => LeaseCall::Create(Lease::default().body(name, record, unix_now)),
            Request::Update(record) => LeaseCall::Update(self.clone().body(name, record, unix_now)),
        }
    }

    pub(super) fn to_json(&self) -> Value {
        json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": self.metadata, "spec": self.spec})
    }

    fn body(self, name: &str, record: Record, unix_now: Duration) -> Value {
        let Lease { mut metadata, mut spec } = self;
        let mut now = micro_time(unix_now);
        // Other candidates must see a change even if the wall clock has not moved.
        if spec.renew_time.as_ref() == Some(&now) {
            now = micro_time(unix_now + Duration::from_micros(1));
        }
        if spec.holder_identity.as_ref() != Some(&record.holder) {
            let is_takeover = !record.version.is_empty() && !record.holder.is_empty();
            spec.lease_transitions = Some(spec.lease_transitions.unwrap_or(0).saturating_add(is_takeover.into()));
            spec.acquire_time = Some(now.clone());
        }
        spec.holder_identity = Some(record.holder);
        spec.lease_duration_seconds = Some(record.duration.as_secs());
        spec.renew_time = Some(now);
        metadata.name = name.into();
        Lease { metadata, spec }.to_json()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn record_changes_with_each_renewal_but_not_with_the_metadata() {
        let parse = |json: &Value| serde_json::from_str::<Lease>(&json.to_string()).unwrap();
        let renew = |json: &Value| parse(json).body("lock", parse(json).record(), Duration::from_secs(1));
        let lease = renew(&json!({"metadata": {"resourceVersion": "7"}, "spec": {"holderIdentity": "a"}}));
        let mut annotated = lease.clone();
        annotated["metadata"] = json!({"resourceVersion": "8", "annotations": {"a": "b"}});
        assert_eq!(parse(&annotated).record(), parse(&lease).record());
        assert_ne!(parse(&renew(&lease)).record(), parse(&lease).record());
    }

    #[test]
    fn update_keeps_other_fields_and_counts_only_takeovers() {
        let before = "1970-01-01T00:00:00.000000Z";
        let now = "1970-01-01T00:00:01.000042Z";
        let metadata = json!({"name": "lock", "resourceVersion": "7", "labels": {"team": "a"}});
        let spec = json!({"holderIdentity": "a", "leaseTransitions": 3, "acquireTime": before, "strategy": "x"});
        let lease: Lease = serde_json::from_str(&json!({"metadata": metadata, "spec": spec}).to_string()).unwrap();
        for (holder, transitions, acquired) in [("a", 3, before), ("b", 4, now), ("", 3, now)] {
            let record = Record { holder: holder.into(), duration: Duration::from_secs(15), ..lease.record() };
            let body = lease.clone().body("lock", record, Duration::from_micros(1_000_042));
            let expected = json!({
                "holderIdentity": holder, "leaseDurationSeconds": 15, "leaseTransitions": transitions,
                "acquireTime": acquired, "renewTime": now, "strategy": "x",
            });
            assert_eq!((&body["metadata"], &body["spec"]), (&metadata, &expected));
        }
    }
}
