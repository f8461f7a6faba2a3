//! [`Tracker`]: gives the core's readiness rules the time, and runs a parent again when a verdict is due to change.

use super::host::Host;
use super::state::OperatorState;
use crate::clock::system_wall_clock;
use crate::sync::{Arc, Mutex, Weak};
use informer_core::__private::{Clocks, Judge, ReadinessMemory, ReadinessRule};
use informer_core::controller::Readiness;
use informer_core::{Key, Resource};
use serde_json::Value;
use std::sync::OnceLock;

/// Judges the children of one kind for one controller. It sends no request.
pub(crate) struct Tracker {
    pub(super) memory: Mutex<ReadinessMemory>,
    /// True in a run of the explorer. Its runs must be repeatable, and its restarts must not start a wait again that it has
    /// skipped, so the times in `managedFields` are not used.
    is_explored: Box<dyn Fn() -> bool + Send + Sync>,
    owner: OnceLock<Owner>,
}

/// The controller, which is built after its kinds.
struct Owner {
    host: Weak<dyn Host>,
    manager: Option<Arc<str>>,
    parents: Resource,
}

impl Tracker {
    pub(super) fn new(is_explored: impl Fn() -> bool + Send + Sync + 'static) -> Self {
        Tracker { memory: Mutex::default(), is_explored: Box::new(is_explored), owner: OnceLock::new() }
    }

    pub(super) fn judge<'a>(&'a self, resource: &'a Resource, rule: Option<&'a ReadinessRule>) -> Judge<'a> {
        let manager = self.owner.get().and_then(|owner| owner.manager.as_deref());
        Judge::new(resource, rule, manager.filter(|_| !(self.is_explored)()))
    }

    /// Records that this process has just changed `child`.
    pub(super) fn wrote(&self, child: &Key, written: Option<u64>) {
        if let Some(host) = self.host() {
            self.memory.lock().wrote(child, written, clocks(&*host));
        }
    }

    /// It takes the controller's lock, and may call the user's rule, so the caller must hold no lock.
    pub(super) fn readiness(&self, judge: &Judge<'_>, child: &Key, object: &Value) -> Readiness {
        let finding = judge.examine(object);
        let Some((owner, host)) = self.owner.get().zip(self.host()) else { return finding.without_controller() };
        let judgement = self.memory.lock().conclude(child, finding, clocks(&*host));
        if let Some(delay) = judgement.recheck_after
            && let Some(parent) = Judge::parent_of(child, object, &owner.parents)
        {
            host.enqueue_after(parent, delay);
        }
        judgement.readiness
    }

    fn host(&self) -> Option<Arc<dyn Host>> {
        self.owner.get()?.host.upgrade()
    }
}

fn clocks(host: &dyn Host) -> Clocks {
    Clocks { now: host.now(), unix: system_wall_clock() }
}

impl OperatorState {
    /// Connects the trackers to their controller. Call it before the first reconcile.
    pub(crate) fn attach(&self, host: &Weak<dyn Host>, parents: &Resource) {
        for kind in &self.kinds {
            let owner = Owner { host: host.clone(), manager: self.field_manager.clone(), parents: parents.clone() };
            _ = kind.tracker().owner.set(owner);
        }
    }

    /// Lets every child count as settled. For the test kit.
    pub(crate) fn skip_settling(&self) {
        for kind in &self.kinds {
            kind.tracker().memory.lock().skip_delays();
        }
    }
}
