//! The StatefulSet controller and the node: Pods that start and crash, and their claims.

use super::app::{container, template};
use super::server::{Change, Kind};
use super::world::World;
use crate::json::{hash, items, text};
use core::ops::Range;
use informer_core::__private::wire::rfc3339;
use serde_json::{Value, json};
use std::format;
use std::prelude::rust_2024::*;

/// How long Pods need to become ready.
pub(super) const START_SECONDS: u64 = 180;
/// How long a Pod of a release that crashes late is ready.
const READY_SECONDS: u64 = 3;
/// How long a container is down after each crash, as on a real node. The first restart is too short for its workload to show.
const BACKOFF_SECONDS: [u64; 7] = [0, 10, 20, 40, 80, 160, 300];
/// A tenant that flaps is ready and then unready for these times.
const FLAP_SECONDS: (u64, u64) = (470, 40);

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Flaw {
    NeverReady,
    CrashesLate,
    /// The container runs for this many seconds each time.
    CrashLoop(u64),
    /// The Pods are unready now and then, without a restart.
    Flaps,
    ForgetsWorkload,
}

impl Flaw {
    /// The Pods are ready at first.
    pub(super) fn is_late(self) -> bool {
        self == Flaw::CrashesLate || self.repeats()
    }

    pub(super) fn repeats(self) -> bool {
        matches!(self, Flaw::CrashLoop(_) | Flaw::Flaps)
    }
}

/// The Pod of a StatefulSet that has its latest template. One that a partition holds back is always ready.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pods {
    pub(super) flaw: Option<Flaw>,
    pub(super) ready_at: u64,
}

impl Pods {
    /// Whether they are ready at `now`, and when that changes.
    pub(super) fn readiness(self, now: u64) -> (bool, Option<u64>) {
        if now < self.ready_at {
            return (false, Some(self.ready_at));
        }
        match self.outages().find(|outage| now < outage.end) {
            None => (true, None),
            Some(outage) if now < outage.start => (true, Some(outage.start)),
            Some(outage) => (false, Some(outage.end).filter(|end| *end < u64::MAX)),
        }
    }

    pub(super) fn last_restart(self, now: u64) -> Option<u64> {
        let crashes = self.outages().map(|outage| outage.start).take_while(|time| *time <= now);
        crashes.last().filter(|_| matches!(self.flaw, Some(Flaw::CrashesLate | Flaw::CrashLoop(_))))
    }

    /// The time of the first failure that an operator can see.
    pub(super) fn first_failure(self, lists_pods: bool) -> Option<u64> {
        self.outages().find(|outage| lists_pods || !outage.is_empty()).map(|outage| outage.start)
    }

    fn outages(self) -> impl Iterator<Item = Range<u64>> {
        (0..).scan(self.ready_at, move |time, round: usize| {
            let (up, down) = match self.flaw.filter(|_| *time < u64::MAX)? {
                Flaw::ForgetsWorkload => return None,
                Flaw::NeverReady => (0, u64::MAX),
                Flaw::CrashesLate => (READY_SECONDS, u64::MAX),
                Flaw::CrashLoop(up) => (up, BACKOFF_SECONDS[round.min(BACKOFF_SECONDS.len() - 1)]),
                Flaw::Flaps => FLAP_SECONDS,
            };
            let start = *time + up;
            *time = start.saturating_add(down);
            Some(start..*time)
        })
    }
}

impl World {
    /// Replaces the Pods if their StatefulSet has another template or size. An [ordered Pod](super::stuck_pods) may
    /// stay.
    pub(super) fn stateful_set_changed(&mut self, index: usize, Change { old, new, .. }: &Change) {
        let is_ordered =
            self.tenants[index].ordered_pod.is_some() && old["spec"]["replicas"] == new["spec"]["replicas"];
        if old["spec"] != new["spec"] && !is_ordered {
            self.replace_pods(index, new);
        }
        self.run_pods(index);
    }

    pub(super) fn replace_pods(&mut self, index: usize, set: &Value) {
        let replicas = set["spec"]["replicas"].as_u64().unwrap_or(0);
        let ready_at = self.seconds() + START_SECONDS;
        let release = template(set).and_then(|template| self.release_flaws[&template]);
        let tenant = &mut self.tenants[index];
        let own = text(&container(set)["args"][0]).parse().ok().and_then(|edits| tenant.flaws.get(&edits).copied());
        let flaw = if own == Some(Flaw::NeverReady) { own } else { release.or(own) };
        tenant.pods = (replicas > 0).then_some(Pods { flaw, ready_at });
        tenant.held_template =
            tenant.held_template.take().or(Some(set["spec"]["template"].clone())).filter(|_| replicas > 1);
        // The operator must not remove the Pod of a deleted claim. A user who does has rescued the volume first.
        let needs_claim = replicas > 0 && set["spec"]["volumeClaimTemplates"].is_array() && self.claim(index).is_null();
        if needs_claim || self.has_deleted_claim(index) {
            self.bind_claim(index);
        }
        self.create_ordered_pod(index, set);
    }

    pub(super) fn claim(&self, index: usize) -> &Value {
        self.server.get(&self.setup.app(index).claim(self.tenants[index].spec))
    }

    /// Creates the claim, or rescues a deleted one.
    pub(super) fn bind_claim(&mut self, index: usize) {
        let id = self.setup.app(index).claim(self.tenants[index].spec);
        self.server.delete(&id);
        self.server.store(&id, id.with(json!({"spec": {"volumeName": id.key.name()}, "status": {"phase": "Bound"}})));
    }

    /// Writes the status of the StatefulSet.
    pub(super) fn run_pods(&mut self, index: usize) {
        self.run_ordered_pod(index);
        let id = self.setup.app(index).child(Kind::StatefulSet);
        let set = self.server.get(&id);
        let tenant = &self.tenants[index];
        let (is_ready, next) = tenant.pods.map_or((false, None), |pods| pods.readiness(self.seconds()));
        self.pod_timers.extend(next.map(|time| (time, index)));
        let latest = &set["spec"]["template"];
        let held = tenant.held_template.as_ref();
        let available = u8::from(is_ready) + u8::from(held.is_some());
        let is_updated = tenant.pods.is_some() && tenant.ordered_pod.as_ref().is_none_or(|pod| pod.template == *latest);
        // It names the last template that all Pods had while they were ready.
        let unfinished =
            set["status"]["currentRevision"].as_str().filter(|_| tenant.ordered_pod.is_some() && !is_ready);
        let status = json!({
            "observedGeneration": set["metadata"]["generation"],
            "replicas": set["spec"]["replicas"],
            "updatedReplicas": u8::from(is_updated) + u8::from(held == Some(latest)),
            "readyReplicas": available,
            "availableReplicas": available,
            "currentRevision": unfinished.map_or_else(|| revision(held.unwrap_or(latest)), String::from),
            "updateRevision": revision(latest),
        });
        if !set.is_null() && set["status"] != status {
            self.note(format_args!("  {index} has ready Pods: {is_ready}"));
            self.server.patch(&id, None, &json!({"status": status})).unwrap();
        }
    }

    pub(super) fn list_pods(&self, index: usize) -> Vec<Value> {
        let set = self.stateful_set(index);
        let tenant = &self.tenants[index];
        let held = tenant.held_template.as_ref().map(|template| (template, Pods { flaw: None, ready_at: 0 }));
        let last = tenant.ordered_pod.as_ref().map_or(&set["spec"]["template"], |pod| &pod.template);
        let all = held.into_iter().chain(tenant.pods.map(|pods| (last, pods)));
        let pod = |(ordinal, (template, pods)): (usize, (&Value, Pods))| {
            let name = format!("{}-{ordinal}", text(&set["metadata"]["name"]));
            let is_ready = pods.readiness(self.seconds()).0;
            let mut container = json!({"name": "app", "ready": is_ready, "state": {"running": {}}});
            if let Some(time) = pods.last_restart(self.seconds()) {
                container["restartCount"] = 1.into();
                container["lastState"] = json!({"terminated": {"exitCode": 1, "finishedAt": rfc3339(time)}});
            }
            let owner = json!({"kind": "StatefulSet", "uid": set["metadata"]["uid"], "controller": true});
            let labels = json!({"controller-revision-hash": revision(template)});
            let ready = json!({"type": "Ready", "status": if is_ready { "True" } else { "False" }});
            json!({
                "metadata": {"name": name, "uid": name, "labels": labels, "ownerReferences": [owner]},
                "spec": template["spec"],
                "status": {"phase": "Running", "conditions": [ready], "containerStatuses": [container]},
            })
        };
        let mut list = Vec::from_iter(all.enumerate().map(pod));
        if let Some((pod, json)) = tenant.ordered_pod.as_ref().zip(list.last_mut()) {
            pod.describe(json);
        }
        list
    }

    /// True if a Pod of the parent cannot start again without this Secret.
    pub(super) fn is_mounted(&self, index: usize, secret: &str) -> bool {
        let mounts = |pod: &Value| {
            items(&pod["spec"]["containers"][0]["envFrom"]).iter().any(|it| it["secretRef"]["name"] == secret)
        };
        self.list_pods(index).iter().any(mounts)
    }
}

pub(super) fn revision(template: &Value) -> String {
    format!("{:x}", hash(template))
}
