//! The model's objects: releases, parents, and children whose Pods start and crash.

use crate::object::{Key, Resource};
use crate::operator::rollout::{StoredChild, child_id};
use alloc::format;
use alloc::rc::Rc;
use core::ops::Range;
use serde_json::{Value, json};

/// How long a Pod of a release that crashes late is ready.
const READY_SECONDS: u64 = 3;
/// How long a container is down after each crash, as on a real node. The first restart is too short for its workload to show.
const BACKOFF_SECONDS: [u64; 7] = [0, 10, 20, 40, 80, 160, 300];
/// A tenant that flaps is ready and then unready for these times.
const FLAP_SECONDS: (u64, u64) = (470, 40);

/// The indexes of the children, in the order in which they are applied.
pub(super) const CONFIG: usize = 0;
pub(super) const WORKLOAD: usize = 1;
pub(super) const SERVICE: usize = 2;

pub(super) static KINDS: [Resource; 3] = [
    Resource::namespaced("", "v1", "configmaps", "ConfigMap"),
    Resource::namespaced("apps", "v1", "statefulsets", "StatefulSet"),
    Resource::namespaced("", "v1", "services", "Service"),
];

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

/// A release of the operator. Equal numbers give equal children.
#[derive(Clone, Copy, Debug)]
pub(super) struct Release {
    pub(super) revision: &'static str,
    pub(super) template: u64,
    pub(super) config: u64,
    pub(super) flaw: Option<Flaw>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Spec {
    pub(super) edits: u64,
    pub(super) is_paused: bool,
    pub(super) is_scaled_to_zero: bool,
    /// Its Pods have this flaw with any release.
    pub(super) flaw: Option<Flaw>,
}

/// A parent with its children, at one time.
#[derive(Clone)]
pub(super) struct Parent {
    pub(super) json: Rc<Value>,
    pub(super) spec: Spec,
    pub(super) children: [Option<Child>; 3],
    /// The version of the Secret that the reconciler reads after its first child, and puts into the workload.
    pub(super) secret: Option<u64>,
    /// What the notes of `Ready` say about that.
    pub(super) recorded_secret: Option<Option<u64>>,
    /// Its status does not show which spec its children have.
    pub(super) is_restored: bool,
}

impl Parent {
    pub(super) fn new(uid: u64, spec: Spec) -> Self {
        let metadata = json!({"uid": format!("{uid}"), "resourceVersion": format!("{uid}"), "generation": 1});
        Parent {
            json: Rc::new(json!({"metadata": metadata})),
            spec,
            children: [None, None, None],
            secret: Some(0),
            recorded_secret: None,
            is_restored: false,
        }
    }

    pub(super) fn metadata(&self, name: &str) -> &Value {
        &self.json["metadata"][name]
    }

    pub(super) fn is_ready(&self) -> bool {
        let conditions = crate::operator::json::items(&self.json["status"]["conditions"]);
        conditions.iter().any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
    }

    pub(super) fn has_wanted_pods(&self) -> bool {
        self.children[WORKLOAD].as_ref().is_some_and(|child| !child.is_scaled_by_hand)
    }

    pub(super) fn works(&self) -> bool {
        self.has_wanted_pods()
            && self.children.iter().all(|child| child.as_ref().is_some_and(|child| child.stored.is_ready))
    }
}

#[derive(Clone)]
pub(super) struct Child {
    pub(super) hash: u64,
    pub(super) stored: StoredChild,
    /// `None` unless it is a workload with replicas.
    pub(super) pods: Option<Pods>,
    pub(super) is_scaled_by_hand: bool,
}

impl Child {
    /// What `release` wants for `parent`. Its Pods would be ready at `ready_at`.
    pub(super) fn new(kind: usize, key: &Key, release: Release, parent: &Parent, ready_at: u64) -> Self {
        let flaw = match parent.spec.flaw {
            Some(Flaw::NeverReady) => parent.spec.flaw,
            own => release.flaw.or(own),
        };
        let pods = (kind == WORKLOAD && !parent.spec.is_scaled_to_zero).then_some(Pods { flaw, ready_at });
        Child::with_pods(kind, key, Child::hash(kind, release, parent), pods)
    }

    pub(super) fn with_pods(kind: usize, key: &Key, hash: u64, pods: Option<Pods>) -> Self {
        let object = json!({
            "metadata": {"annotations": {"informer-child": format!("1 uid {hash:016x} prune operator")}},
            "spec": {"replicas": u8::from(pods.is_some())},
        });
        let mut stored = StoredChild::new(child_id(key, &KINDS[kind], key), &KINDS[kind], &object);
        stored.is_ready = pods.is_none();
        Child { hash, stored, pods, is_scaled_by_hand: false }
    }

    /// The low half of a workload's hash is what its tenant has asked for.
    pub(super) fn hash(kind: usize, release: Release, parent: &Parent) -> u64 {
        match kind {
            CONFIG => release.config,
            WORKLOAD => release.template << 32 | parent.secret.unwrap_or(0xffff) << 8 | parent.spec.edits,
            _ => 1,
        }
    }
}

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
