//! [`Summaries`]: the state of all members, sorted, so that a poll does not have to visit each.

use super::member::MemberId;
use crate::reflector::{Health, Phase};
use crate::time::Time;
use alloc::collections::BTreeSet;

/// What the informer needs to know of a member that has no outputs. The default is that of no member.
#[derive(Clone, Copy, Default)]
pub(super) struct Summary {
    pub(super) deadline: Option<Time>,
    pub(super) phase: Option<Phase>,
    pub(super) health: Health,
    pub(super) is_unsynced: bool,
    pub(super) progress: Option<Progress>,
}

/// How far a member has caught up.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Progress {
    /// It is forbidden, or its first list fails. Whether a round waits for it depends on the time.
    Failing,
    Round(u64),
}

/// The last [`Summary`] of each member.
#[derive(Default)]
pub(super) struct Summaries {
    deadlines: Sorted<Time>,
    phases: Sorted<Severity>,
    contacts: Sorted<Time>,
    events: Sorted<Time>,
    outages: Sorted<Time>,
    unsynced: Sorted<()>,
    progress: Sorted<Progress>,
}

impl Summaries {
    pub(super) fn replace(&mut self, id: MemberId, old: Summary, new: Summary) {
        self.deadlines.replace(id, old.deadline, new.deadline);
        self.phases.replace(id, old.phase.map(Severity::of), new.phase.map(Severity::of));
        self.contacts.replace(id, old.health.last_contact, new.health.last_contact);
        self.events.replace(id, old.health.last_event, new.health.last_event);
        self.outages.replace(id, old.health.degraded_since, new.health.degraded_since);
        self.unsynced.replace(id, old.is_unsynced.then_some(()), new.is_unsynced.then_some(()));
        self.progress.replace(id, old.progress, new.progress);
    }

    /// The member with the earliest deadline.
    pub(super) fn next_due(&self) -> Option<MemberId> {
        self.deadlines.0.first().map(|(_, id)| *id)
    }

    pub(super) fn due(&self, now: Time) -> BTreeSet<MemberId> {
        self.deadlines.up_to(now).collect()
    }

    /// The member whose phase is that of the informer.
    pub(super) fn in_worst_phase(&self) -> Option<MemberId> {
        self.phases.0.last().map(|(_, id)| *id)
    }

    pub(super) fn health(&self) -> Health {
        Health { last_contact: self.contacts.max(), last_event: self.events.max(), degraded_since: self.outages.min() }
    }

    pub(super) fn unsynced(&self) -> impl Iterator<Item = MemberId> {
        self.unsynced.up_to(())
    }

    pub(super) fn failing(&self) -> impl Iterator<Item = MemberId> {
        self.progress.up_to(Progress::Failing)
    }

    /// The lowest round of the members that are not failing.
    pub(super) fn lowest_round(&self) -> Option<u64> {
        self.progress.0.iter().find_map(|(progress, _)| match progress {
            Progress::Failing => None,
            Progress::Round(round) => Some(*round),
        })
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Severity {
    Following,
    Busy,
    BackingOff,
}

impl Severity {
    fn of(phase: Phase) -> Self {
        match phase {
            Phase::Watching | Phase::Polling => Severity::Following,
            Phase::Idle | Phase::Listing | Phase::Streaming | Phase::Opening | Phase::Stopped => Severity::Busy,
            Phase::Backoff => Severity::BackingOff,
        }
    }
}

/// The members that have a value, sorted by that and then by age.
struct Sorted<V>(BTreeSet<(V, MemberId)>);

impl<V> Default for Sorted<V> {
    fn default() -> Self {
        Sorted(BTreeSet::new())
    }
}

impl<V: Copy + Ord> Sorted<V> {
    fn replace(&mut self, id: MemberId, old: Option<V>, new: Option<V>) {
        if old == new {
            return;
        }
        if let Some(old) = old {
            self.0.remove(&(old, id));
        }
        if let Some(new) = new {
            self.0.insert((new, id));
        }
    }

    fn min(&self) -> Option<V> {
        self.0.first().map(|(value, _)| *value)
    }

    fn max(&self) -> Option<V> {
        self.0.last().map(|(value, _)| *value)
    }

    fn up_to(&self, last: V) -> impl Iterator<Item = MemberId> {
        self.0.range(..=(last, MemberId::MAX)).map(|(_, id)| *id)
    }
}
