//! [`Inquiry`]: finds out why one workload is not ready, by polling its Pods and at times their Events.
//!
//! ```text
//! unready ─► wait ─► list the Pods ─┬─ the cause has Events, and it is this workload's turn ─► list the Events
//!             ▲                     │ otherwise                                                      │
//!             └───── back off ◄─────┴────────────────────────────────────────────────────────────────┘
//! ```
//!
//! The caller sends the requests. [`delay`](Inquiry::delay) says when, [`events_of`](Inquiry::events_of) says what to
//! list, and [`listed`](Inquiry::listed) reads the response. Two limits can postpone a list:
//!
//! - Every list needs a permit of the operator's rate limit. If `delay` gets none, the limit *reserves* a later time.
//! - For a list of Events, the workloads of a controller also take *turns*. Call
//!   [`limit_events`](Inquiry::limit_events) after `listed`, to skip that list if it is not this workload's turn.

use super::cause::{Cause, Evidence};
use super::event_turns::EventTicket;
use super::pace::{Permit, SharedPace};
use super::symptoms::causes;
use super::workload::Workload;
use crate::field_mask::FieldMask;
use crate::readiness::Clocks;
use crate::rollout::StuckPod;
use crate::view::MetadataView;
use alloc::boxed::Box;
use alloc::string::String;
use core::hash::BuildHasher;
use core::mem;
use foldhash::quality::FixedState;
use informer_core::time::{Duration, Time};
use serde_json::Value;

/// Most workloads are ready by then, and cost no request.
const FIRST_DELAY: Duration = Duration::from_secs(10);
/// A new status may mean a new Pod. By then it is past the waits of an ordinary start.
const DELAY_AFTER_CHANGE: Duration = Duration::from_secs(25);
/// Even with 1,000 workloads in the queue of the rate limit, a new cause is found within five minutes.
const MAX_DELAY_WITHOUT_CAUSE: Duration = Duration::from_secs(70);
const MAX_DELAY_WITH_CAUSE: Duration = Duration::from_secs(240);

#[derive(Default)]
pub(crate) struct Inquiry {
    /// The cause to report, or empty.
    pub(crate) message: String,
    /// A list has changed `message`, and no reconcile has reported that.
    has_news: bool,
    /// The last list had a Pod that `replace_stuck_pods` deletes.
    pub(crate) has_stuck_pod: bool,

    /// Of the workload's uid and generation. A change starts a new inquiry.
    spec_hash: u64,
    resource_version_hash: u64,
    /// `None` while the workload is ready.
    unready_since: Option<Time>,

    /// The earliest time of the next request.
    due: Time,
    /// The rate limit has reserved `due` for this workload, so that time must not move.
    has_reservation: bool,
    /// `delay` was called since the last `unschedule`, so a timer is set or a request is being sent.
    has_timer: bool,
    next_list: NextList,
    /// This workload's place in the line for a list of Events.
    events_ticket: Option<EventTicket>,
}

#[derive(Default)]
enum NextList {
    #[default]
    Pods,
    EventsAbout(Box<Cause>),
}

impl Inquiry {
    /// What [`unready`](Self::unready) reads of a workload.
    pub(crate) const FIELDS: FieldMask = FieldMask(&[(
        "metadata",
        FieldMask(&[("uid", FieldMask::ALL), ("generation", FieldMask::ALL), ("resourceVersion", FieldMask::ALL)]),
    )]);

    pub(crate) fn unready(&mut self, now: Time, metadata: MetadataView<'_>) {
        let spec_hash = FixedState::default().hash_one((metadata.uid(), metadata.generation()));
        let resource_version_hash = FixedState::default().hash_one(metadata.resource_version());
        if spec_hash != self.spec_hash {
            *self = Inquiry { spec_hash, due: now + FIRST_DELAY, ..Inquiry::default() };
        } else if resource_version_hash != self.resource_version_hash && !self.has_reservation {
            self.due = self.due.min(now + DELAY_AFTER_CHANGE);
        }
        self.resource_version_hash = resource_version_hash;
        self.unready_since.get_or_insert(now);
    }

    /// True if this version of the workload was recorded as [unready](Self::unready).
    pub(crate) fn is_about(&self, version: Option<&str>) -> bool {
        self.unready_since.is_some() && self.resource_version_hash == FixedState::default().hash_one(version)
    }

    /// True if a timer is set for the next request. When it fires, that request may be sent without a reconcile.
    pub(crate) fn is_scheduled(&self) -> bool {
        self.has_timer
    }

    /// True if the next request was due, and waits for the time that the rate limit has reserved.
    pub(crate) fn is_postponed(&self) -> bool {
        self.has_reservation
    }

    /// Forgets the timer as a reconcile ends. If that still polls this workload, it calls [`delay`](Self::delay) again.
    pub(crate) fn unschedule(&mut self) {
        self.has_timer = false;
    }

    pub(crate) fn has_news(&self) -> bool {
        self.has_news
    }

    pub(crate) fn take_news(&mut self) -> bool {
        mem::take(&mut self.has_news)
    }

    pub(crate) fn ready(&mut self) {
        // A Pod in a crash loop is ready at times too. So after a known cause, a relapse is listed at once. A reserved
        // time stays, so that the workload keeps its place in the rate limit.
        let had_cause = !self.message.is_empty();
        let due = if had_cause && !self.has_reservation { Time::ZERO } else { self.due };
        *self = Inquiry { spec_hash: self.spec_hash, due, has_reservation: self.has_reservation, ..Inquiry::default() };
    }

    /// Returns the delay until the next request, for which the caller sets a timer. `None` means to send it now.
    pub(crate) fn delay(&mut self, now: Time, pace: &dyn SharedPace) -> Option<Duration> {
        self.has_timer = true;
        if now < self.due {
            return Some(self.due.since(now));
        }
        // With a reservation, the request goes before those without one. A reservation can expire.
        let since_reservation = self.has_reservation.then(|| now.since(self.due));
        match pace.request(since_reservation) {
            Permit::Granted => {
                self.has_reservation = false;
                None
            }
            // The rate limit has reserved a later time.
            Permit::Queued(delay) => {
                self.has_reservation = true;
                self.due = now + delay;
                Some(delay)
            }
            // The reservation stands, but the last second has had too many requests.
            Permit::Busy(delay) => Some(delay),
        }
    }

    /// The uid of the object whose Events are listed next. `None` means the Pods.
    pub(crate) fn events_of(&self) -> Option<&str> {
        let NextList::EventsAbout(cause) = &self.next_list else { return None };
        Some(&cause.events.as_ref()?.uid)
    }

    /// Reads the response to the list of Pods or Events. `items` is `None` if the operator may not list them.
    pub(crate) fn listed(&mut self, clocks: Clocks, workload: Workload<'_>, items: Option<&[Value]>) {
        let earlier = self.message.clone();
        match (mem::take(&mut self.next_list), items) {
            (NextList::EventsAbout(cause), events) => self.read_events(*cause, events.unwrap_or_default()),
            (NextList::Pods, Some(pods)) => self.read_pods(workload, pods, clocks.unix.as_secs()),
            (NextList::Pods, None) => self.message.clear(),
        }
        self.has_news |= self.message != earlier;
        if matches!(self.next_list, NextList::Pods) {
            self.back_off(clocks.now);
        }
    }

    /// If Events are to be listed next but it is not this workload's turn, schedules a list of Pods instead. The
    /// workload keeps its place in the line, and its known cause.
    pub(crate) fn limit_events(&mut self, now: Time, pace: &dyn SharedPace) {
        let needs_events = matches!(self.next_list, NextList::EventsAbout(_));
        if !needs_events {
            // Dropping the ticket leaves the line.
            self.events_ticket = None;
            return;
        }
        if let Some(until_turn) = pace.request_events(self.events_ticket.get_or_insert_default()) {
            self.back_off(now);
            // Even the turn begins with a list of Pods, because another Pod may be the cause by then.
            self.due = self.due.min(now + until_turn);
        }
    }

    /// Schedules the next list of Pods. The delay grows with the time for which the workload has not been ready.
    pub(crate) fn back_off(&mut self, now: Time) {
        let elapsed = now.since(self.unready_since.unwrap_or(now)).max(FIRST_DELAY);
        let without_cause = MAX_DELAY_WITHOUT_CAUSE.min(elapsed / 2);
        self.due = now + if self.message.is_empty() { without_cause } else { MAX_DELAY_WITH_CAUSE.min(elapsed) };
        self.next_list = NextList::Pods;
    }

    /// True if the Pods of this version of the workload are being polled, and none was stuck.
    pub(crate) fn watches_for_stuck_pod(&self, now: Time, metadata: MetadataView<'_>) -> bool {
        let is_polling = self.unready_since.is_some_and(|since| now.since(since) >= FIRST_DELAY);
        is_polling && !self.has_stuck_pod && self.is_about(metadata.resource_version())
    }

    /// Chooses the cause. The reported one stays while the Pods show it, so that the message does not alternate.
    fn read_pods(&mut self, workload: Workload<'_>, pods: &[Value], unix_seconds: u64) {
        self.has_stuck_pod = StuckPod::find(workload.object, pods).is_some();

        let mut causes = causes(workload, pods, unix_seconds);
        let chosen = match causes.iter().position(|cause| cause.is_reported(&cause.detail, &self.message)) {
            Some(reported) => Some(causes.swap_remove(reported)),
            None => {
                // The strongest evidence is first. A cause that is only suspected waits for an Event to confirm it.
                let strongest = causes.into_iter().next();
                let certain = strongest.as_ref().filter(|cause| cause.evidence == Evidence::Certain);
                self.message = certain.map(Cause::message).unwrap_or_default();
                strongest
            }
        };
        let with_events = chosen.filter(|cause| cause.events.is_some() && cause.evidence != Evidence::Past);
        self.next_list = with_events.map_or(NextList::Pods, |cause| NextList::EventsAbout(Box::new(cause)));
    }

    /// Reports `cause` with the words of its latest Event, unless the message already has those of one of its Events.
    fn read_events(&mut self, cause: Cause, events: &[Value]) {
        let details = cause.events.as_ref().map(|query| query.details(events)).unwrap_or_default();
        if details.iter().any(|detail| cause.is_reported(detail, &self.message)) {
            return;
        }
        match details.first() {
            Some(latest) => self.message = cause.with_detail(latest).message(),
            None if cause.evidence == Evidence::Suspected => self.message.clear(),
            None => {}
        }
    }
}
