//! [`ReadRestarts`]: finds out when a container of some parents last restarted, which their workloads do not show.

use super::caches::FleetCache;
use super::failure::Failure;
use super::io::Request;
use super::machine::{Machine, Outcome, Procedure};
use crate::object::Key;
use crate::operator::children::pod_selector;
use crate::operator::pods::{has_pods, last_restart};
use crate::operator::rollout::{Restarts, keeps_running};
use crate::operator::view::metadata;
use alloc::vec::Vec;
use core::task::{Poll, ready};

/// Its result is about the reconcile's own parent. The crashes of the others go to the slots.
pub(super) struct ReadRestarts {
    /// One for each workload, with its parent.
    lists: Vec<(Key, Request)>,
    /// The parent whose Pods are being listed.
    awaited: Option<Key>,
    own: Restarts,
}

impl ReadRestarts {
    pub(super) fn new(machine: &Machine<'_>, fleet: &dyn FleetCache, parents: &[Key]) -> Result<Self, Failure> {
        let mut this = ReadRestarts { lists: Vec::new(), awaited: None, own: Restarts::Last(None) };
        for parent in parents {
            let fields = fleet.fields(parent)?.unwrap_or_default();
            for (_, kind) in machine.caches.kinds().filter(|(_, kind)| keeps_running(kind.resource())) {
                for (key, workload) in
                    kind.children(metadata(&fields).uid().unwrap_or_default(), &machine.parent.manager)?
                {
                    if let Some(labels) = pod_selector(&workload.to_json()?).filter(|_| has_pods(kind.resource())) {
                        this.lists.push((parent.clone(), Request::pods_of(&key, labels, true)));
                    } else if *parent == machine.parent.key && kind.resource().kind != "CronJob" {
                        this.own = Restarts::Hidden;
                    }
                }
            }
        }
        Ok(this)
    }
}

impl Procedure for ReadRestarts {
    type Output = Restarts;

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<Restarts> {
        loop {
            if let (Some(parent), Some(fleet)) = (&self.awaited, machine.caches.fleet()) {
                let Some(pods) = ready!(machine.items_if_permitted())? else {
                    return Poll::Ready(Ok(Restarts::Hidden));
                };
                // A node's clock may be ahead.
                let time = last_restart(&pods).min(Some(machine.clocks.unix.as_secs()));
                if *parent == machine.parent.key {
                    self.own = self.own.max(Restarts::Last(time));
                } else if fleet.state(parent).is_some_and(|state| time > Some(state.since)) {
                    fleet.with_slots(&mut |slots, _| slots.report_crash(parent.clone()));
                }
            }
            let Some((parent, list)) = self.lists.pop() else { return Poll::Ready(Ok(self.own)) };
            self.awaited = machine.send(list, Some(parent));
        }
    }
}
