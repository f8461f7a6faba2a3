//! [`OrderedPod`]: a Pod that its StatefulSet replaces only once it is ready, and the oracle for its deletion.

use super::app::index;
use super::driver::Run;
use super::pods::{Flaw, revision};
use super::server::Reply;
use super::world::World;
use crate::children::Deletion;
use alloc::rc::Rc;
use informer_core::__private::wire::rfc3339;
use informer_core::object::Key;
use serde_json::{Value, json};
use std::format;
use std::prelude::rust_2024::*;

/// The last Pod of a StatefulSet.
#[derive(Clone)]
pub(super) struct OrderedPod {
    pub(super) template: Value,
    uid: String,
    /// Its `resourceVersion`, which counts the changes of `phase`.
    version: u64,
    phase: Phase,
    started_at: u64,
    /// When it has last become ready or unready.
    changed_at: u64,
    /// Its StatefulSet has had another template at some time. A request may arrive after that was taken back.
    was_outdated: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Phase {
    NeverReady,
    Ready,
    /// It waits in `CrashLoopBackOff`.
    Crashed,
    /// It has been ready, and its container still runs.
    Recovering,
}

impl OrderedPod {
    /// Adds to `pod` what only the rule for stuck Pods reads.
    pub(super) fn describe(&self, pod: &mut Value) {
        pod["metadata"]["uid"] = self.uid.as_str().into();
        pod["metadata"]["resourceVersion"] = self.version.to_string().into();
        let status = &mut pod["status"];
        status["startTime"] = rfc3339(self.started_at).into();
        status["conditions"][0]["lastTransitionTime"] = rfc3339(self.changed_at).into();
        if self.phase == Phase::Crashed {
            status["containerStatuses"][0]["state"] = json!({"waiting": {"reason": "CrashLoopBackOff"}});
        }
    }
}

impl World {
    /// Call it when `set` has got new Pods, or has none any more.
    pub(super) fn create_ordered_pod(&mut self, index: usize, set: &Value) {
        if !self.setup.waits_for_pods {
            return;
        }
        self.server.version += 1;
        self.tenants[index].ordered_pod = self.tenants[index].pods.map(|_| OrderedPod {
            template: set["spec"]["template"].clone(),
            uid: format!("uid-{}", self.server.version),
            version: 1,
            phase: Phase::NeverReady,
            started_at: self.seconds(),
            changed_at: self.seconds(),
            was_outdated: false,
        });
    }

    /// Updates the status of the Pod, and replaces it if it is ready and outdated.
    pub(super) fn run_ordered_pod(&mut self, index: usize) {
        let Some((mut pod, pods)) = self.tenants[index].ordered_pod.take().zip(self.tenants[index].pods) else {
            return;
        };
        let now = self.seconds();
        let phase = match pod.phase {
            _ if pods.readiness(now).0 => Phase::Ready,
            Phase::NeverReady => Phase::NeverReady,
            _ if matches!(pods.flaw, Some(Flaw::CrashesLate | Flaw::CrashLoop(_))) => Phase::Crashed,
            Phase::Ready | Phase::Crashed | Phase::Recovering => Phase::Recovering,
        };
        if phase != pod.phase {
            pod.phase = phase;
            pod.version += 1;
            pod.changed_at = now;
        }

        let set = self.stateful_set(index);
        let is_outdated = !set.is_null() && pod.template != set["spec"]["template"];
        pod.was_outdated |= is_outdated;
        if is_outdated && phase == Phase::Ready {
            self.replace_pods(index, &set.clone());
        } else {
            self.tenants[index].ordered_pod = Some(pod);
        }
    }

    /// Responds to the operator's request, and fails if the deletion does harm.
    pub(super) fn delete_pod(&mut self, run: &Run, key: &Key, deletion: &Deletion) -> Reply {
        let index = index(key);
        let name = key.name();
        assert!(self.setup.replaces_stuck_pods, "safety: {name} was deleted without replace_stuck_pods");
        let tenant = &self.tenants[index];
        assert!(tenant.held_template.is_none() || name.ends_with("-1"), "safety: a partition holds {name} back");
        let pod = tenant.ordered_pod.as_ref().ok_or(404_u16)?;
        if deletion.uid != pod.uid || deletion.version != pod.version.to_string() {
            return Err(409);
        }

        let set = self.stateful_set(index).clone();
        let has_last_good_template = set["status"]["currentRevision"] == revision(&pod.template);
        assert!(pod.phase != Phase::Ready, "safety: {name} was ready");
        assert!(pod.was_outdated, "safety: {name} had the latest template");
        assert!(pod.phase != Phase::Recovering || !has_last_good_template, "safety: {name} was recovering");
        let had_deleted_claim = run.witness.borrow().had_deleted_claim;
        assert!(!had_deleted_claim || !self.has_deleted_claim(index), "safety: {name} has lost its volume");

        self.note(format_args!("  {index} loses its stuck Pod"));
        self.deletions.stuck_pods += 1;
        self.replace_pods(index, &set);
        self.run_pods(index);
        Ok(Rc::default())
    }
}
