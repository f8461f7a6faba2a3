//! Hands `Decode` and `Commit` jobs to the driver, one at a time, and handles their results.
//!
//! ```text
//! watch events ──► Decode ───────────────────────────────► fifo ──► Commit
//! list items ────► Decode ──► staged ──the list is complete──┘
//! ```

use super::work::{Work, fit_in_one_job};
use super::{Control, StoreState};
use crate::decode::{DecodeJob, Ticket, Trust};
use crate::informer::Notice;
use crate::informer::pending::{AnyPending, Content, Destination};
use crate::informer::untyped::Action;
use crate::reflector::failure::subject;
use crate::reflector::{CompleteList, Failure, NotInstalled, Phase, reason};
use crate::store::BadItem;
use crate::time::Time;
use crate::wire::RawBatch;
use alloc::string::ToString;

/// The attempt number of a manually fed list. The reflector's attempts start at 1.
const NO_ATTEMPT: u64 = 0;

/// The driver's current job, and the lists on their way to the store.
pub(super) struct Jobs {
    outstanding: Option<Job>,
    /// The attempt whose items are staged.
    staged_attempt: u64,
    /// The list that waits in the fifo for its commit.
    queued_list: Option<FinishedList>,
    /// Until a list of this attempt or a later one is committed, no object counts as unchanged.
    refresh_until: Option<u64>,
    /// One undecodable item fails its whole list.
    strict_decode: bool,
}

/// A job whose result the driver has not passed back.
#[derive(Clone, Copy)]
enum Job {
    Decode {
        ticket: Ticket,
        bytes: usize,
        /// The items belong to a list that has been aborted since.
        is_discarded: bool,
    },
    /// The commit of a list, or else of events or a bookmark.
    Commit(Option<FinishedList>),
}

/// A complete list on its way into the store.
#[derive(Clone, Copy, PartialEq, Eq)]
struct FinishedList {
    attempt: u64,
    /// `Listing` or `Streaming`, for failure reports.
    phase: Phase,
}

impl Jobs {
    pub(super) fn new(strict_decode: bool) -> Self {
        Jobs { outstanding: None, staged_attempt: NO_ATTEMPT, queued_list: None, refresh_until: None, strict_decode }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.outstanding.is_none()
    }

    /// The ticket for items that arrive now.
    pub(super) fn ticket(&self, attempt: u64, staged: bool) -> Ticket {
        let trust = if self.refresh_until.is_some() { Trust::Nothing } else { Trust::Contents };
        Ticket { attempt, staged, trust }
    }
}

/// The path of every event, in order.
impl Control {
    pub(super) fn queue_for_decode(&mut self, ticket: Ticket, batch: RawBatch) {
        if !self.join_unpolled_job(ticket, &batch) {
            self.work.push(Work::Decode(ticket, batch));
        }
    }

    /// Appends a batch to a `Decode` that the driver has not polled yet, since a driver may pass many chunks before it
    /// polls. Returns false if there is no such job, or the batch cannot join it.
    fn join_unpolled_job(&mut self, ticket: Ticket, batch: &RawBatch) -> bool {
        let Some(Action::Decode(job)) = self.outputs.back_mut() else { return false };
        let Some(Job::Decode { bytes, .. }) = &mut self.jobs.outstanding else { return false };
        let joins = self.work.is_empty() && job.ticket == ticket && fit_in_one_job(&job.batch, batch);
        if joins {
            *bytes += batch.bytes_len();
            job.batch.extend(batch);
        }
        joins
    }

    /// The bytes that wait for the decoder or are being decoded.
    pub(super) fn undecoded_bytes(&self) -> usize {
        let decoding = if let Some(Job::Decode { bytes, .. }) = self.jobs.outstanding { bytes } else { 0 };
        self.work.undecoded_bytes() + decoding
    }

    /// Starts one piece of work, and returns false if there is none. Commits go first, so that the fifo stays short.
    pub(super) fn step(&mut self, now: Time, pending: &mut dyn AnyPending) -> bool {
        if let Some(content) = pending.prepare_commit() {
            self.start_commit(content);
            return true;
        }
        let Some(work) = self.work.pop() else { return false };
        match work {
            Work::Decode(ticket, batch) => self.start_decode(ticket, batch),
            Work::Finish(list) => self.finish_list(now, list, pending),
            Work::NotInstalled(finding) => self.not_installed(finding, pending),
            Work::Bookmark(version) => pending.queue_bookmark(version),
            Work::CaughtUp(round) => self.reflector.catch_up_committed(round),
            Work::Fed => {
                if pending.queue_fed() == Content::List {
                    self.jobs.queued_list = Some(FinishedList { attempt: NO_ATTEMPT, phase: Phase::Listing });
                }
            }
        }
        true
    }

    fn start_decode(&mut self, ticket: Ticket, batch: RawBatch) {
        self.jobs.outstanding = Some(Job::Decode { ticket, bytes: batch.bytes_len(), is_discarded: false });
        self.outputs.push_back(Action::Decode(DecodeJob::new(ticket, batch, self.resource())));
    }

    /// Finishes a decode job, and decides where its items go.
    pub(in crate::informer) fn decoded(&mut self, ticket: Ticket) -> Destination {
        let Some(Job::Decode { is_discarded, .. }) = self.jobs.outstanding else {
            panic!("Input::Decoded without an outstanding Output::Decode")
        };
        self.jobs.outstanding = None;
        if is_discarded || self.is_stopped() {
            Destination::Unwanted
        } else if ticket.staged {
            self.jobs.staged_attempt = ticket.attempt;
            Destination::Staged
        } else {
            Destination::Queue
        }
    }

    fn start_commit(&mut self, content: Content) {
        let list = if content == Content::List { self.jobs.queued_list.take() } else { None };
        if list.is_some() && self.store == StoreState::Preloaded {
            self.handlers.begin_all(&mut self.outputs);
        }
        self.jobs.outstanding = Some(Job::Commit(list));
        self.outputs.push_back(Action::Commit);
    }

    /// Finishes a commit. `first_list` is true if it was a list that found the store empty and unused.
    pub(in crate::informer) fn committed(&mut self, now: Time, first_list: bool, quarantined: &[BadItem]) {
        let Some(Job::Commit(list)) = self.jobs.outstanding else {
            panic!("Input::Committed without an outstanding Output::Commit")
        };
        self.jobs.outstanding = None;
        for bad in quarantined {
            self.report_quarantined(bad, list.map_or(Phase::Watching, |list| list.phase));
        }
        if let Some(list) = list {
            self.list_committed(now, list.attempt, first_list);
        }
    }

    fn report_quarantined(&mut self, bad: &BadItem, phase: Phase) {
        let config = self.reflector.config();
        self.report(Failure {
            subject: subject(&config.resource, config.namespace.as_deref()),
            phase,
            code: 0,
            reason: reason::UNDECODABLE.into(),
            message: bad.to_string(),
            repeats: 0,
            retry_in: None,
            quarantined: true,
            is_routine: false,
        });
    }
}

/// The further steps of a list.
impl Control {
    /// Lists again. The same uid and version may have different content, so no object counts as unchanged.
    pub(super) fn refresh(&mut self, now: Time) {
        if let Some(attempt) = self.reflector.refresh(now) {
            self.jobs.refresh_until = Some(attempt);
        }
    }

    /// Moves the staged items to the fifo as one list, unless strict decoding rejects it.
    fn finish_list(&mut self, now: Time, list: CompleteList, pending: &mut dyn AnyPending) {
        let CompleteList { attempt, phase, version, rolled_back } = list;
        if !version.is_empty() {
            pending.require_versions();
        }
        match pending.first_bad() {
            Some(bad) if self.jobs.strict_decode => {
                let text = bad.to_string();
                pending.discard_staged();
                // The events that follow the list are changes to it.
                self.work.discard_leading_events();
                self.reflector.list_undecodable(now, attempt, &text);
            }
            Some(_) | None => {
                self.jobs.queued_list = Some(FinishedList { attempt, phase });
                pending.queue_staged(version, rolled_back);
            }
        }
    }

    /// Lets the reflector continue, and marks the informer as synced if this was its first list.
    fn list_committed(&mut self, now: Time, attempt: u64, first_list: bool) {
        self.stats.lists += 1;
        self.jobs.refresh_until.take_if(|awaited| attempt >= *awaited);
        self.reflector.list_committed(now, attempt);
        if self.absent.take_if(|absent| *absent < attempt).is_some() {
            self.notify(Notice::Installed);
        }

        match self.store {
            StoreState::Synced => return,
            StoreState::Preloaded => assert!(
                !first_list,
                "InformerConfig::preloaded is set, but the store was not filled with Store::preload"
            ),
            StoreState::Empty => debug_assert!(
                first_list,
                "the store was populated before this informer's first list: give each informer its own store, and set \
                 InformerConfig::preloaded if it was preloaded"
            ),
        }
        self.mark_synced();
    }

    /// Drops what was read of the list of `attempt`. Earlier complete lists and watch events are kept.
    pub(super) fn discard_list(&mut self, attempt: u64, pending: &mut dyn AnyPending) {
        if let Some(Job::Decode { ticket, is_discarded, .. }) = &mut self.jobs.outstanding {
            *is_discarded |= ticket.is_of_list(attempt);
        }
        if self.jobs.staged_attempt == attempt {
            pending.discard_staged();
        }
        self.work.discard_list(attempt);
    }

    /// Syncs without a list from the server. Cached objects stay, unless they are known to be deleted.
    fn not_installed(&mut self, finding: NotInstalled, pending: &mut dyn AnyPending) {
        let NotInstalled { attempt, version, objects_deleted } = finding;
        if self.absent.replace(attempt).is_none() {
            self.notify(Notice::NotInstalled);
        }
        if objects_deleted || self.store == StoreState::Empty {
            self.jobs.queued_list = Some(FinishedList { attempt, phase: Phase::Listing });
            pending.queue_empty_list(version);
            return;
        }
        self.reflector.absence_applied(attempt);
        if !self.has_synced() {
            self.mark_synced();
        }
    }
}
