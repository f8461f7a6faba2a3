//! Runs a [`Term`] through every order of events, and checks for harm to the user instead of for the expected state.
//!
//! The harm is a second holder that works beside this one, and an ending that hangs.

use super::{ABORT_TIMEOUT, Activity, Holder, Term, TermAction};
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use alloc::{format, vec};
use informer_core::time::{Duration, Time};

/// Shorter than [`ABORT_TIMEOUT`], so that events fall before, on and after each deadline.
const TICK: Duration = Duration::from_millis(500);
const TIMEOUTS: [Duration; 3] = [Duration::ZERO, TICK, Duration::from_secs(2)];
/// Events happen until then, which is after the longest chain of deadlines.
const HORIZON: Time = Time::from_millis(5_000);
/// The most actions that one wake-up of the driver can need: abort, stop the informers, and end the election.
const MAX_ACTIONS: usize = 3;

#[derive(Clone, Copy, Debug)]
enum Event {
    Tick,
    AcquireLease,
    LoseLease,
    StartReconcile,
    EndReconcile,
    EndInformers,
    Leave,
    Abort,
    /// The driver wakes up, which can be long after the other events.
    Drive,
}

const EVENTS: [Event; 9] = [
    Event::Tick,
    Event::AcquireLease,
    Event::LoseLease,
    Event::StartReconcile,
    Event::EndReconcile,
    Event::EndInformers,
    Event::Leave,
    Event::Abort,
    Event::Drive,
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lease {
    Wanted,
    Held,
    Lost,
    Released,
    Abandoned,
}

/// Handlers run with the informers, and can write too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Informers {
    Running,
    Stopping,
    Stopped,
}

#[derive(Clone, Debug)]
struct ModelHolder {
    term: Term,
    timeout: Duration,
    now: Time,
    lease: Lease,
    informers: Informers,
    is_reconciling: bool,
    /// A reconcile of this term was cancelled. The server can apply its write even after it has returned.
    has_stray_write: bool,
    /// The controllers were stopped.
    is_leaving: bool,
    was_aborted: bool,
}

impl ModelHolder {
    fn new(term: Term, timeout: Duration) -> Self {
        ModelHolder {
            term,
            timeout,
            now: Time::ZERO,
            lease: Lease::Wanted,
            informers: Informers::Running,
            is_reconciling: false,
            has_stray_write: false,
            is_leaving: false,
            was_aborted: false,
        }
    }

    fn apply(&mut self, event: Event) {
        match event {
            Event::Tick => self.now = self.now + TICK,
            Event::AcquireLease if self.lease == Lease::Wanted => self.lease = Lease::Held,
            Event::LoseLease if self.lease == Lease::Held => self.lease = Lease::Lost,
            Event::StartReconcile if self.lease == Lease::Held && !self.is_leaving => self.is_reconciling = true,
            Event::EndReconcile => self.is_reconciling = false,
            Event::EndInformers if self.informers == Informers::Stopping => self.informers = Informers::Stopped,
            Event::AcquireLease | Event::LoseLease | Event::StartReconcile | Event::EndInformers => {}
            Event::Leave => {
                self.term.leave(self.now, self.timeout);
                self.is_leaving = true;
            }
            Event::Abort => {
                if let Some(action) = self.term.abort(self.now) {
                    self.perform(action);
                }
            }
            Event::Drive => self.drive(),
        }
    }

    fn drive(&mut self) {
        if self.lease == Lease::Lost {
            if let Some(action) = self.term.lose_lease(self.now, self.timeout) {
                self.perform(action);
            }
            assert!(!self.is_reconciling || self.has_stray_write, "a reconcile continues without the Lease: {self:?}");
        }
        for _ in 0..=MAX_ACTIONS {
            let Some(action) = self.term.poll(self.now, self.activity()) else { return };
            self.perform(action);
        }
        panic!("the driver spins: {self:?}");
    }

    fn activity(&self) -> Activity {
        match self.informers {
            _ if self.is_reconciling => Activity::Busy,
            Informers::Running => Activity::Idle,
            Informers::Stopping => Activity::Busy,
            Informers::Stopped => Activity::Stopped,
        }
    }

    fn perform(&mut self, action: TermAction) {
        match action {
            TermAction::Cancel => self.has_stray_write |= self.is_reconciling,
            TermAction::Abort => {
                self.has_stray_write |= self.is_reconciling;
                self.is_leaving = true;
                self.was_aborted = true;
                if self.term.holder == Holder::Shard && self.informers == Informers::Running {
                    self.informers = Informers::Stopping;
                }
            }
            TermAction::Rejoin => {
                assert!(!self.is_reconciling, "two terms overlap: {self:?}");
                assert!(!self.is_leaving, "a stopped holder competes for the Lease: {self:?}");
                self.lease = Lease::Wanted;
                self.has_stray_write = false;
            }
            TermAction::StopInformers => {
                assert!(!self.is_reconciling, "a reconcile reads a stopped cache: {self:?}");
                self.informers = Informers::Stopping;
            }
            TermAction::Release => {
                assert!(self.is_leaving && !self.is_reconciling, "a reconcile outlives the Lease: {self:?}");
                assert!(self.informers == Informers::Stopped, "a handler outlives the Lease: {self:?}");
                assert!(!self.has_stray_write, "a write outlives the Lease: {self:?}");
                self.lease = Lease::Released;
            }
            TermAction::Abandon => {
                assert!(self.was_aborted || self.lease == Lease::Lost, "the next holder waits needlessly: {self:?}");
                self.lease = Lease::Abandoned;
            }
        }
    }

    fn is_ending(&self) -> bool {
        match self.lease {
            Lease::Wanted | Lease::Held => self.is_leaving,
            Lease::Lost => true,
            Lease::Released | Lease::Abandoned => false,
        }
    }

    /// If the work and the informers end, so does the term, without any timeout.
    fn check_ends_with_its_work(mut self) {
        for event in [Event::EndReconcile, Event::Drive, Event::EndInformers, Event::Drive] {
            self.apply(event);
        }
        assert!(!self.is_ending() && !self.term.is_ending(), "the ending hangs: {self:?}");
    }

    /// If they hang, the manager finds out in time to exit.
    fn check_ends_without_its_work(mut self) {
        let limit = self.now + self.timeout.max(ABORT_TIMEOUT) + ABORT_TIMEOUT;
        self.drive();
        while self.is_ending() && !self.term.is_overdue(self.now) {
            assert!(self.term.is_ending(), "the driver stops polling: {self:?}");
            assert!(self.now < limit, "the ending hangs: {self:?}");
            self.apply(Event::Tick);
            self.drive();
        }
    }
}

/// Visits every reachable state once, and returns what became of the Lease in each.
fn explore(start: ModelHolder) -> Vec<Lease> {
    let mut seen = BTreeSet::new();
    let mut leases = Vec::new();
    let mut unvisited = vec![start];
    while let Some(holder) = unvisited.pop() {
        if holder.now > HORIZON || !seen.insert(format!("{holder:?}")) {
            continue;
        }
        leases.push(holder.lease);
        holder.clone().check_ends_with_its_work();
        holder.clone().check_ends_without_its_work();
        for event in EVENTS {
            let mut next = holder.clone();
            next.apply(event);
            unvisited.push(next);
        }
    }
    leases
}

#[test]
fn no_order_of_events_releases_the_lease_under_work_or_hangs() {
    for holder in [Holder::Manager, Holder::Shard] {
        for rejoins in [false, true] {
            for timeout in TIMEOUTS {
                let leases = explore(ModelHolder::new(Term::new(holder, rejoins), timeout));
                assert!(leases.contains(&Lease::Released) && leases.contains(&Lease::Abandoned));
            }
        }
    }
}
