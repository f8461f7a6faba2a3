//! [`Tracker`]: gives the core's readiness rules the time, and runs a parent again when a verdict is due to change.
//!
//! The first row that applies decides a child's readiness:
//!
//! | The child | Is |
//! |---|---|
//! | was judged for good when it was applied | as it was judged |
//! | keeps being changed by another client | in progress |
//! | is changed by a plan | ready, so that the steps which wait for it are planned too |
//! | is cached as metadata only | ready if its kind has no status, and otherwise an error |
//! | is any other | as the rules judge it, with the memory of its earlier states |

use super::host::Host;
use crate::base::sync::{Arc, Mutex, Weak};
use informer_core::Resource;
use informer_operator::__private::readiness::{Judge, ReadinessMemory, ReadinessRule};
use informer_operator::__private::reconcile::{ChildState, Failure};
use informer_operator::Readiness;
use std::sync::OnceLock;

pub(super) const ONLY_METADATA: &str = "its informer caches only metadata; pass `manages` an informer of whole objects";

/// Judges the children of one kind for one controller. It sends no request.
pub(crate) struct Tracker {
    pub(super) resource: Resource,
    pub(super) memory: Mutex<ReadinessMemory>,
    /// True in a run of the test kit's explorer, where the times in `managedFields` are not used. Its runs must be
    /// repeatable, and its restarts must not start a wait again that it has skipped.
    pub(super) is_explored: Box<dyn Fn() -> bool + Send + Sync>,
    pub(super) owner: OnceLock<Owner>,
}

/// The controller, which is built after its kinds.
pub(super) struct Owner {
    pub(super) host: Weak<dyn Host>,
    pub(super) manager: Option<Arc<str>>,
    pub(super) parents: Resource,
    /// The user's rule for this kind.
    pub(super) rule: Option<ReadinessRule>,
}

impl Tracker {
    /// The rules for this kind. Without a field manager, they ignore the times in `managedFields`.
    pub(super) fn judge(&self) -> Judge<'_> {
        let owner = self.owner.get();
        let manager = owner.and_then(|owner| owner.manager.as_deref()).filter(|_| !(self.is_explored)());
        Judge::new(&self.resource, owner.and_then(|owner| owner.rule.as_ref()), manager)
    }

    /// Records a write of `child`, so that a status from before it does not count.
    pub(super) fn changed(&self, child: &ChildState) {
        let judge = self.judge();
        if let Some(host) = self.host().filter(|_| judge.can_settle()) {
            let written = child.masked(judge.fields()).ok().flatten().and_then(|object| judge.write_time(&object));
            self.memory.lock().wrote(&child.id.key, written, host.clocks());
        }
    }

    /// Judges a child by the table above. It takes the controller's lock, and may call the user's rule.
    pub(super) fn readiness(&self, child: &ChildState) -> Result<Readiness, Failure> {
        if let Some(known) = &child.readiness {
            return Ok(known.clone());
        }
        let key = &child.id.key;
        if child.is_contested {
            return Ok(Readiness::in_progress("Contested", "another client keeps changing it"));
        }
        if child.is_planned {
            return Ok(Readiness::ready());
        }

        let judge = self.judge();
        let Some(object) = child.masked(judge.fields())? else {
            if judge.is_ready_without_status() || (judge.uses_schema() && self.memory.lock().lacks_status()) {
                return Ok(Readiness::ready());
            }
            let kind = &self.resource.kind;
            return Err(Failure::Refused(format!("cannot tell whether {kind} {key} is ready: {ONLY_METADATA}")));
        };

        let finding = judge.examine(&object);
        // Without a running controller there is no clock, and no parent to run again.
        let Some((owner, host)) = self.owner.get().zip(self.host()) else { return Ok(finding.without_controller()) };
        let judgement = self.memory.lock().conclude(key, finding, host.clocks());
        if let Some(delay) = judgement.recheck_after
            && let Some(parent) = Judge::parent_of(key, &object, &owner.parents)
        {
            host.enqueue_after(parent, delay);
        }
        Ok(judgement.readiness)
    }

    fn host(&self) -> Option<Arc<dyn Host>> {
        self.owner.get()?.host.upgrade()
    }
}
