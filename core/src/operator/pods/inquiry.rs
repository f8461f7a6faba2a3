//! [`Inquiry`]: what is known about the Pods of one unready workload, and when to look again.

use super::cause::{Cause, Evidence};
use super::event_turns::EventTicket;
use super::pace::{Permit, SharedPace};
use super::symptoms::causes;
use super::workload::Workload;
use crate::operator::field_mask::FieldMask;
use crate::operator::readiness::Clocks;
use crate::operator::rollout::StuckPod;
use crate::operator::view::MetadataView;
use crate::time::{Duration, Time};
use alloc::boxed::Box;
use alloc::string::String;
use core::hash::BuildHasher;
use core::mem;
use foldhash::quality::FixedState;
use serde_json::Value;

/// Most workloads are ready by then, and cost no request.
const FIRST_DELAY: Duration = Duration::from_secs(10);
/// A new status may mean a new Pod. By then it is past the waits of an ordinary start.
const DELAY_AFTER_CHANGE: Duration = Duration::from_secs(25);
/// With the queue of 1,000 workloads, this is below five minutes.
const MAX_DELAY_WITHOUT_CAUSE: Duration = Duration::from_secs(70);
const MAX_DELAY: Duration = Duration::from_secs(240);

#[derive(Default)]
pub(crate) struct Inquiry {
    /// The cause to report, or empty.
    pub(crate) message: String,
    /// Hashes of the workload's uid and generation, and of its version.
    spec: u64,
    version: u64,
    /// `None` while the workload is ready.
    unready_since: Option<Time>,
    due: Time,
    /// `due` is a turn of the rate limit.
    is_queued: bool,
    /// The next request is for the Events about this.
    open: Option<Box<Cause>>,
    /// Set while the workload waits for its turn to list Events.
    ticket: Option<EventTicket>,
    /// The last list had a Pod that `replace_stuck_pods` deletes.
    pub(crate) has_stuck_pod: bool,
    /// A list has changed `message`, and no reconcile has reported that.
    has_news: bool,
    /// The last reconcile has set a timer for the next request.
    is_scheduled: bool,
}

impl Inquiry {
    /// What [`unready`](Self::unready) reads of a workload.
    pub(crate) const FIELDS: FieldMask = FieldMask(&[(
        "metadata",
        FieldMask(&[("uid", FieldMask::ALL), ("generation", FieldMask::ALL), ("resourceVersion", FieldMask::ALL)]),
    )]);

    /// Records that the workload with this `metadata` is not ready.
    pub(crate) fn unready(&mut self, now: Time, metadata: MetadataView<'_>) {
        let spec = FixedState::default().hash_one((metadata.uid(), metadata.generation()));
        let version = FixedState::default().hash_one(metadata.resource_version());
        if spec != self.spec {
            *self = Inquiry { spec, due: now + FIRST_DELAY, ..Inquiry::default() };
        } else if version != self.version && !self.is_queued {
            self.due = self.due.min(now + DELAY_AFTER_CHANGE);
        }
        self.version = version;
        self.unready_since.get_or_insert(now);
    }

    /// True if this version of the workload was recorded as [unready](Self::unready).
    pub(crate) fn is_about(&self, version: Option<&str>) -> bool {
        self.unready_since.is_some() && self.version == FixedState::default().hash_one(version)
    }

    /// True if a follow-up has to send the next request.
    pub(crate) fn is_scheduled(&self) -> bool {
        self.is_scheduled
    }

    /// A reconcile ends, which may not come as far as this workload.
    pub(crate) fn unschedule(&mut self) {
        self.is_scheduled = false;
    }

    pub(crate) fn has_news(&self) -> bool {
        self.has_news
    }

    /// Returns true once after `message` has changed.
    pub(crate) fn take_news(&mut self) -> bool {
        mem::take(&mut self.has_news)
    }

    /// Records that it is ready. So is a Pod in a crash loop at times, so a relapse does not get the first delay again.
    pub(crate) fn ready(&mut self) {
        let due = if self.message.is_empty() || self.is_queued { self.due } else { Time::ZERO };
        *self = Inquiry { spec: self.spec, due, is_queued: self.is_queued, ..Inquiry::default() };
    }

    /// The delay until the next request, or `None` if that is to be sent now.
    pub(crate) fn delay(&mut self, now: Time, pace: &dyn SharedPace) -> Option<Duration> {
        self.is_scheduled = true;
        if now < self.due {
            return Some(self.due.since(now));
        }
        match pace.request(self.is_queued.then(|| now.since(self.due))) {
            Permit::Granted => {
                self.is_queued = false;
                None
            }
            Permit::Queued(delay) => {
                self.is_queued = true;
                self.due = now + delay;
                Some(delay)
            }
            Permit::Busy(delay) => Some(delay),
        }
    }

    /// The uid of the object whose Events are listed next. `None` means the Pods.
    pub(crate) fn events_of(&self) -> Option<&str> {
        Some(&self.open.as_ref()?.events.as_ref()?.uid)
    }

    /// Takes the items of that list, or `None` if the operator may not list them.
    pub(crate) fn listed(&mut self, clocks: Clocks, workload: Workload<'_>, items: Option<&[Value]>) {
        let earlier = self.message.clone();
        match (self.open.take(), items) {
            (Some(cause), events) => self.read_events(*cause, events.unwrap_or_default()),
            (None, Some(pods)) => self.read_pods(workload, pods, clocks.unix.as_secs()),
            (None, None) => self.message.clear(),
        }
        self.has_news |= self.message != earlier;
        if self.open.is_none() {
            self.back_off(clocks.now);
        }
    }

    /// Skips the list of Events that the [listed](Self::listed) Pods call for, unless it is this workload's turn. The known
    /// cause stays, and the next list of Pods does not wait for that turn.
    pub(crate) fn limit_events(&mut self, now: Time, pace: &dyn SharedPace) {
        if self.open.is_none() {
            self.ticket = None;
        } else if let Some(delay) = pace.request_events(self.ticket.get_or_insert_default()) {
            self.back_off(now);
            // The turn begins with a list of Pods, because another Pod may be the cause by then.
            self.due = self.due.min(now + delay);
        }
    }

    /// Schedules the next list of Pods. The delay grows with the time for which the workload has not been ready.
    pub(crate) fn back_off(&mut self, now: Time) {
        let elapsed = now.since(self.unready_since.unwrap_or(now)).max(FIRST_DELAY);
        let has_cause = !self.message.is_empty();
        self.due = now + if has_cause { MAX_DELAY.min(elapsed) } else { MAX_DELAY_WITHOUT_CAUSE.min(elapsed / 2) };
        self.open = None;
    }

    /// True if the Pods of this version of the workload are being polled, and none was stuck.
    pub(crate) fn watches_for_stuck_pod(&self, now: Time, metadata: MetadataView<'_>) -> bool {
        let is_polling = self.unready_since.is_some_and(|since| now.since(since) >= FIRST_DELAY);
        is_polling && !self.has_stuck_pod && self.is_about(metadata.resource_version())
    }

    fn read_pods(&mut self, workload: Workload<'_>, pods: &[Value], unix: u64) {
        self.has_stuck_pod = StuckPod::find(workload.object, pods).is_some();
        let mut causes = causes(workload, pods, unix);
        let reported = causes.iter().position(|cause| cause.is_reported(&cause.detail, &self.message));
        if reported.is_none() {
            let certain = causes.first().filter(|cause| cause.evidence == Evidence::Certain);
            self.message = certain.map(Cause::message).unwrap_or_default();
        }
        let chosen = causes.drain(..).nth(reported.unwrap_or(0));
        self.open = chosen.filter(|cause| cause.events.is_some() && cause.evidence != Evidence::Past).map(Box::new);
    }

    fn read_events(&mut self, cause: Cause, events: &[Value]) {
        let details = cause.events.as_ref().map(|query| query.details(events)).unwrap_or_default();
        match details.first() {
            _ if details.iter().any(|detail| cause.is_reported(detail, &self.message)) => {}
            Some(latest) => self.message = cause.with_detail(latest).message(),
            None if cause.evidence == Evidence::Suspected => self.message.clear(),
            None => {}
        }
    }
}
