//! [`ReadRestarts`]: finds out when a container of some parents last restarted, which their workloads do not show.

use super::caches::FleetCache;
use super::failure::Failure;
use super::io::Request;
use super::machine::{Machine, Procedure, StepResult};
use super::reads::Reads;
use crate::children::pod_selector;
use crate::pods::{has_pods, last_restart};
use crate::rollout::{Restarts, keeps_running};
use crate::view::metadata;
use alloc::string::String;
use alloc::vec::Vec;
use core::task::{Poll, ready};
use informer_core::object::Key;

/// Its result is about the reconcile's own parent. A restart of another parent is reported to the rollout's slots.
pub(super) struct ReadRestarts {
    lists: Reads<PodList>,
    own: Restarts,
}

/// The Pods of one workload.
struct PodList {
    parent: Key,
    workload: Key,
    labels: String,
}

impl ReadRestarts {
    pub(super) fn new(machine: &Machine<'_>, fleet: &dyn FleetCache, parents: &[Key]) -> Result<Self, Failure> {
        let mut lists = Vec::new();
        let mut own = Restarts::Last(None);
        for parent in parents {
            let fields = fleet.fields(parent)?.unwrap_or_default();
            let uid = metadata(&fields).uid().unwrap_or_default();
            for (_, kind) in machine.caches.kinds().filter(|(_, kind)| keeps_running(kind.resource())) {
                for (key, workload) in kind.children(uid, &machine.parent.manager)? {
                    if let Some(labels) = pod_selector(&workload.to_json()?).filter(|_| has_pods(kind.resource())) {
                        lists.push(PodList { parent: parent.clone(), workload: key, labels });
                    } else if *parent == machine.parent.key && kind.resource().kind != "CronJob" {
                        // Its Pods cannot be found, so their restarts are unknown.
                        own = Restarts::Unreadable;
                    }
                }
            }
        }
        Ok(ReadRestarts { lists: Reads::last_to_first(lists), own })
    }
}

impl Procedure for ReadRestarts {
    type Output = Restarts;

    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<Restarts> {
        let request = |list: &PodList| Request::pods_of(&list.workload, list.labels.clone(), true);
        while let Some((list, pods)) = ready!(self.lists.next(machine, request, Machine::items_if_permitted))? {
            let Some(pods) = pods else { return Poll::Ready(Ok(Restarts::Unreadable)) };
            let parent = &list.parent;
            // A node's clock may be ahead.
            let time = last_restart(&pods).min(Some(machine.clocks.unix.as_secs()));
            if *parent == machine.parent.key {
                self.own = self.own.max(Restarts::Last(time));
            } else if let Some(fleet) = machine.caches.fleet()
                && fleet.state(parent).is_some_and(|state| time > Some(state.since))
            {
                fleet.with_slots(&mut |slots, _| slots.report_crash(parent.clone()));
            }
        }
        Poll::Ready(Ok(self.own))
    }
}
