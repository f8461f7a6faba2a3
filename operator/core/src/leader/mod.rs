//! Leader election over a `coordination.k8s.io` Lease, compatible with client-go's `leaderelection`.
//!
//! ```text
//! Standby ──write succeeded──► Leading ──renew deadline, or another holder──► Ended
//!    └────────Release──► Releasing ◄──Release──┘      Releasing ──► Ended ──Rejoin, after a loss──► Standby
//! ```
//!
//! A leader may act for the renew deadline, counted from before it *sent* its last successful write. A standby takes over
//! after the lease duration, counted from after it *received* that write, and only if the Lease has not changed since. Each
//! uses its own monotonic clock. Two candidates therefore do not lead together, whatever the delays and clock offsets, as
//! long as the ratio of their clock rates is less than that of the two durations.
//!
//! ```
//! use informer_operator::leader::{Election, Input, Output, Request, Response, Timing};
//! use informer_core::time::Time;
//!
//! let mut election = Election::new("replica-1", Timing::default(), 7);
//! assert!(matches!(election.poll_output(), Output::Send { request: Request::Get, .. }));
//! election.handle(Time::from_millis(5), Input::Response(Response::NotFound));
//! let Output::Send { request: Request::Create(lease), .. } = election.poll_output() else { panic!() };
//! election.handle(Time::from_millis(9), Input::Response(Response::Lease(lease)));
//!
//! assert!(election.is_leader(Time::from_millis(10_004)));
//! assert!(!election.is_leader(Time::from_millis(10_005)));
//! ```

mod config;
pub(crate) mod elsewhere;
mod io;
#[cfg(test)]
mod simulation;
pub(crate) mod term;
#[cfg(test)]
mod tests;

pub use config::{Timing, TimingError};
pub use io::{End, Input, Output, Record, Request, Response};

use alloc::string::String;
use core::mem;
use informer_core::object::Version;
use informer_core::rng::Rng;
use informer_core::time::{Clock, Deadline, Duration, Time};

/// The duration that client-go writes into a released Lease; the server rejects zero.
const RELEASED_DURATION: Duration = Duration::from_secs(1);

/// One candidate for one Lease. It leads at most once, unless it [rejoins](Input::Rejoin).
#[derive(Debug)]
#[doc(alias = "LeaderElector")]
pub struct Election {
    identity: String,
    timing: Timing,
    clock: Clock,
    rng: Rng,
    role: Role,
    step: NextRequest,
    /// The Lease in the last response that returned it; `None` if it does not exist.
    lease: Option<Record>,
    /// When the other candidate that holds `lease` has certainly stopped leading.
    free_at: Time,
    /// A write of this candidate may have been applied. Until then, its identity in the Lease is another process's.
    may_have_written: bool,
    /// A watch reported a new holder while a request was in flight.
    recheck: bool,
    /// The last write was rejected or failed.
    write_failed: bool,
}

/// This candidate's state in the election.
#[derive(Clone, Copy, Debug)]
enum Role {
    Standby,
    Leading { until: Time },
    Releasing { until: Time },
    Ended(End),
}

/// The next request and when it is due, or the request in flight.
#[derive(Clone, Copy, Debug)]
enum NextRequest {
    Due(Action, Time),
    Sent(Action, Time),
}

/// A request about the Lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Read,
    /// Acquire or renew.
    Claim,
    Free,
}

impl Election {
    /// Creates a standby. `identity` must be unique among the candidates; `seed` drives the jitter.
    ///
    /// # Panics
    ///
    /// If `identity` is empty, which in a Lease means that nobody holds it.
    pub fn new(identity: &str, timing: Timing, seed: u64) -> Self {
        assert!(!identity.is_empty(), "a candidate's identity must not be empty");
        Election {
            identity: identity.into(),
            timing,
            clock: Clock::default(),
            rng: Rng::derive(seed, identity),
            role: Role::Standby,
            step: NextRequest::Due(Action::Read, Time::ZERO),
            lease: None,
            free_at: Time::ZERO,
            may_have_written: false,
            recheck: false,
            write_failed: false,
        }
    }

    /// Returns true if this candidate may act at `now`. It needs no tick, so it is correct right after a pause.
    pub fn is_leader(&self, now: Time) -> bool {
        self.leading_until().is_some_and(|until| now < until)
    }

    /// Returns when leadership ends unless it is renewed, or `None` if this candidate is not leading.
    pub fn leading_until(&self) -> Option<Time> {
        if let Role::Leading { until } = self.role { Some(until) } else { None }
    }

    /// Returns the holder that the server last reported.
    pub fn holder(&self) -> Option<&str> {
        self.lease.as_ref().map(|lease| lease.holder.as_str()).filter(|holder| !holder.is_empty())
    }

    /// Returns the durations that it was created with.
    pub fn timing(&self) -> Timing {
        self.timing
    }

    /// Returns why the election ended, if it has.
    pub fn ended(&self) -> Option<End> {
        if let Role::Ended(end) = self.role { Some(end) } else { None }
    }

    /// Fires the timers that are due at `now`, then applies `input`.
    pub fn handle(&mut self, now: Time, input: Input<'_>) {
        let now = self.clock.advance(now);
        match self.role {
            Role::Leading { until } if now >= until => self.role = Role::Ended(End::Expired),
            Role::Releasing { until } if now >= until => self.role = Role::Ended(End::Abandoned),
            Role::Standby | Role::Leading { .. } | Role::Releasing { .. } | Role::Ended(_) => {}
        }
        if let Role::Ended(end) = self.role {
            return self.handle_after_end(now, end, &input);
        }
        match input {
            Input::Tick | Input::Rejoin => {}
            Input::Response(response) => self.on_response(now, response),
            Input::Watched(holder) => self.on_watched(now, holder),
            Input::Release => self.release(now),
            Input::Abandon => self.role = Role::Ended(End::Abandoned),
        }
    }

    fn handle_after_end(&mut self, now: Time, end: End, input: &Input<'_>) {
        match input {
            Input::Response(_) => self.step = NextRequest::Due(Action::Read, now),
            Input::Rejoin if matches!(end, End::Expired | End::Displaced) => {
                self.role = Role::Standby;
                if matches!(self.step, NextRequest::Due(..)) {
                    self.step = NextRequest::Due(Action::Read, now);
                }
            }
            Input::Rejoin | Input::Tick | Input::Watched(_) | Input::Release | Input::Abandon => {}
        }
    }

    /// Returns what to do next, as of the last [`handle`](Self::handle).
    pub fn poll_output(&mut self) -> Output {
        let now = self.clock.now();
        let limit = match self.role {
            Role::Ended(end) => return Output::Ended(end),
            Role::Standby => None,
            Role::Leading { until } => Some(Deadline { at: until, why: "renew deadline" }),
            Role::Releasing { until } => Some(Deadline { at: until, why: "release timeout" }),
        };
        match self.step {
            NextRequest::Sent(..) => Output::Wait(limit),
            NextRequest::Due(_, at) if at > now => {
                Output::Wait(Deadline::sooner(limit, Some(Deadline { at, why: "retry period" })))
            }
            NextRequest::Due(action, _) => {
                self.step = NextRequest::Sent(action, now);
                // Half the deadline leaves time for a second attempt after a request that hangs.
                let timeout =
                    limit.map_or(Duration::MAX, |limit| limit.at.since(now)).min(self.timing.renew_deadline / 2);
                Output::Send { request: self.request(action), timeout }
            }
        }
    }

    fn request(&self, action: Action) -> Request {
        let (holder, duration) = match action {
            Action::Read => return Request::Get,
            Action::Claim => (self.identity.clone(), self.timing.lease_duration),
            Action::Free => (String::new(), RELEASED_DURATION),
        };
        match &self.lease {
            Some(lease) => Request::Update(Record { version: lease.version.clone(), holder, duration }),
            None => Request::Create(Record { version: Version::new(""), holder, duration }),
        }
    }

    fn on_watched(&mut self, now: Time, holder: &str) {
        match self.step {
            // The response in flight may be older than this event, even if the event matches the previous response.
            NextRequest::Sent(..) => self.recheck = holder != self.identity,
            NextRequest::Due(action, _) if holder != self.holder().unwrap_or_default() => {
                self.step = NextRequest::Due(action, now)
            }
            NextRequest::Due(..) => {}
        }
    }

    fn release(&mut self, now: Time) {
        if matches!(self.role, Role::Releasing { .. }) {
            return;
        }
        self.role = Role::Releasing { until: now + self.timing.renew_deadline };
        match self.step {
            NextRequest::Sent(Action::Claim | Action::Free, _) => {}
            NextRequest::Sent(Action::Read, _) | NextRequest::Due(..) if !self.may_have_written => {
                self.role = Role::Ended(End::Released)
            }
            NextRequest::Sent(Action::Read, _) => {}
            NextRequest::Due(..) => {
                self.step = NextRequest::Due(if self.holds_lease() { Action::Free } else { Action::Read }, now)
            }
        }
    }

    fn on_response(&mut self, now: Time, response: Response) {
        let NextRequest::Sent(action, sent) = self.step else { return };
        match (action, response) {
            (Action::Read, Response::Lease(lease)) => self.on_read(now, Some(lease)),
            (Action::Read, Response::NotFound) => self.on_read(now, None),
            (Action::Read, Response::Conflict | Response::Failed) => self.retry_later(sent),
            (Action::Claim | Action::Free, Response::Lease(lease)) => self.on_written(now, sent, lease),
            (Action::Claim | Action::Free, Response::NotFound | Response::Conflict) => self.on_write_failed(now, sent),
            (Action::Claim | Action::Free, Response::Failed) => {
                self.may_have_written = true;
                self.on_write_failed(now, sent);
            }
        }
        if mem::take(&mut self.recheck)
            && let NextRequest::Due(action, _) = self.step
        {
            self.step = NextRequest::Due(action, now);
        }
    }

    fn on_read(&mut self, now: Time, lease: Option<Record>) {
        self.observe(now, lease);
        match self.role {
            Role::Standby if self.holds_lease() || now >= self.free_at => {
                self.step = NextRequest::Due(Action::Claim, now)
            }
            Role::Standby => self.step = NextRequest::Due(Action::Read, self.free_at.min(now + self.poll_interval())),
            Role::Leading { .. } if self.holds_lease() || self.lease.is_none() => {
                self.step = NextRequest::Due(Action::Claim, now)
            }
            Role::Leading { .. } => {
                self.role = Role::Ended(End::Displaced);
                self.step = NextRequest::Due(Action::Read, now);
            }
            Role::Releasing { .. } if self.holds_lease() => self.step = NextRequest::Due(Action::Free, now),
            Role::Releasing { .. } => self.role = Role::Ended(End::Released),
            Role::Ended(_) => {}
        }
    }

    fn on_written(&mut self, now: Time, sent: Time, lease: Record) {
        self.may_have_written = true;
        self.write_failed = false;
        let until = sent + self.timing.renew_deadline;
        if lease.holder != self.identity || until <= now || matches!(self.role, Role::Releasing { .. }) {
            return self.on_read(now, Some(lease));
        }
        self.observe(now, Some(lease));
        self.role = Role::Leading { until };
        self.step = NextRequest::Due(Action::Claim, sent + self.timing.retry_period);
    }

    /// Reads the Lease again: at once after the first failure, and after the retry period while failures continue.
    fn on_write_failed(&mut self, now: Time, sent: Time) {
        match mem::replace(&mut self.write_failed, true) {
            true => self.retry_later(sent),
            false => self.step = NextRequest::Due(Action::Read, now),
        }
    }

    fn retry_later(&mut self, sent: Time) {
        match self.role {
            Role::Standby => self.step = NextRequest::Due(Action::Read, sent + self.poll_interval()),
            Role::Leading { .. } => self.step = NextRequest::Due(Action::Read, sent + self.timing.retry_period),
            // Waiting for the server would delay the shutdown, and the Lease expires anyway.
            Role::Releasing { .. } => self.role = Role::Ended(End::Abandoned),
            Role::Ended(_) => {}
        }
    }

    /// Records the Lease as received at `now`.
    pub(crate) fn observe(&mut self, now: Time, lease: Option<Record>) {
        if lease == self.lease {
            return;
        }
        // The holder of a deleted Lease does not know about the deletion, and may have renewed just before it.
        let held = lease.as_ref().or(self.lease.as_ref()).filter(|lease| !lease.holder.is_empty());
        self.free_at = now + held.map_or(Duration::ZERO, |lease| lease.duration);
        self.lease = lease;
    }

    fn holds_lease(&self) -> bool {
        self.may_have_written && self.holder() == Some(&self.identity)
    }

    fn poll_interval(&mut self) -> Duration {
        self.timing.retry_period + self.rng.span(self.timing.max_jitter())
    }
}
