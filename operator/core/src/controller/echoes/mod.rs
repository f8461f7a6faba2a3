//! [`Echoes`]: decides whether an update of a parent runs its key, when the reconciler may have caused that update.
//!
//! The *echo* of a write is its watch event. Without this, a reconciler that writes an error with a varying text to its
//! status would skip its backoff, and run again at once, for ever.
//!
//! An update is a *proven* echo if the write's `resourceVersion` precondition shows that. Without a
//! precondition it is at most *likely*. What the update does also depends on how the key's last run has ended:
//!
//! | The last run | Proven echo | Likely echo | Any other update |
//! |---|---|---|---|
//! | Succeeded, and changed the status | Enqueue after the delay of the [`LoopThrottle`] | Enqueue | Enqueue |
//! | Succeeded otherwise | Enqueue | Enqueue | Enqueue |
//! | Failed, and will be retried | Drop | Drop | Enqueue |
//! | Gave up | Drop | Enqueue after 16 s | Enqueue |
//!
//! An update that arrives during a run is *deferred* until the run ends, because it can arrive before the response to
//! its write. Each update arrives once from each source of the parents' kind.

mod peers;
mod throttle;
mod writes;

pub use throttle::StatusChange;
pub use writes::{ParentUpdate, ParentWrite};

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::mem;
use informer_core::__private::controller::{enqueue_after, enqueue_event_since, is_success};
use informer_core::controller::Verdict;
use informer_core::controller::{Controller, Run};
use informer_core::object::Key;
use informer_core::queue::Priority;
use informer_core::time::{Duration, Time};
use peers::PeerLoop;
use throttle::LoopThrottle;
use writes::{Attribution, RecentWrites};

/// How many updates are deferred during one run. Any further update enqueues the key.
const MAX_DEFERRED: usize = 16;

/// The shortest retry delay by the number of failures in a row that have each changed the parent. The
/// default backoff alone would store 11 versions of the parent in 10 s, and send each to all of its watchers.
const RETRY_DELAYS: [Duration; 4] = [Duration::ZERO, Duration::from_secs(1), Duration::from_secs(4), LONGEST_DELAY];
const LONGEST_DELAY: Duration = Duration::from_secs(16);

/// A part of the status, named for people, that keeps a parent from coming to rest.
#[derive(Debug, PartialEq, Eq)]
pub enum StatusLoop {
    /// Its change runs the parent itself. Those runs are delayed.
    Own(String),
    /// Its change runs another parent, whose change runs this one. Those runs are not delayed.
    WithPeers(String),
}

/// The keys that are running, or that have writes whose echoes are to be dropped or delayed.
#[derive(Default)]
pub struct Echoes(BTreeMap<Key, History>);

#[derive(Default)]
struct History {
    activity: Activity,
    /// The last run that has ended. While the key is running, that is the run before.
    last_ended: LastRun,
    writes: RecentWrites,
    /// What has changed in the status since the last run ended.
    status_change: Option<StatusChange>,
    /// An index into [`RETRY_DELAYS`].
    next_retry_delay: usize,
    throttle: LoopThrottle,
    peers: PeerLoop,
}

#[derive(Default)]
enum Activity {
    #[default]
    Idle,
    /// With the updates that have arrived during the run, and the time of each.
    Running { deferred: Vec<(Time, ParentUpdate)> },
}

#[derive(Clone, Copy, Default)]
enum LastRun {
    /// It has succeeded without changing the status, or nothing is known of it.
    #[default]
    Succeeded,
    /// It has succeeded and changed the status.
    ChangedStatus { echo_delay: Duration },
    /// It has failed, and will be retried.
    Failed,
    /// It has failed, and is not retried.
    GaveUp,
}

impl Echoes {
    /// A run of `key` starts.
    pub fn run_started(&mut self, key: &Key) {
        let history = self.0.entry(key.clone()).or_default();
        history.writes.run_started();
        history.activity = Activity::Running { deferred: Vec::new() };
    }

    /// The current run of `key` has received the response to a write.
    pub fn written(&mut self, key: &Key, write: ParentWrite) {
        if let Some(history) = self.0.get_mut(key) {
            let is_retry = matches!(history.last_ended, LastRun::Failed | LastRun::GaveUp);
            history.writes.record(write, is_retry);
        }
    }

    /// The current run of `key` has changed its parent's status.
    pub fn status_changed(&mut self, key: &Key, change: StatusChange) {
        if let Some(history) = self.0.get_mut(key) {
            history.status_change = Some(change);
        }
    }

    /// Handles an update of the parent `key`, now or when its run ends.
    pub fn updated(&mut self, now: Time, controller: &mut Controller, key: Key, update: ParentUpdate) {
        let Some(history) = self.0.get_mut(&key) else {
            controller.enqueue_event(now, key, Priority::Normal, update.source);
            return;
        };
        match &mut history.activity {
            Activity::Idle => history.handle_update(now, now, controller, key, &update),
            Activity::Running { deferred } if deferred.len() < MAX_DEFERRED => deferred.push((now, update)),
            Activity::Running { .. } => _ = controller.enqueue_event(now, key, Priority::Normal, update.source),
        }
    }

    /// Notes for [`PeerLoop`] that an update of the parent `peer` enqueues the other parents `keys`.
    pub fn peer_updated(&mut self, peer: &Key, keys: &[Key]) {
        let Some(rounds) = self.0.get(peer).map(|history| history.peers.rounds()) else { return };
        for key in keys {
            if let Some(history) = self.0.get_mut(key) {
                history.peers.peer_updated(rounds);
            }
        }
    }

    /// Handles the updates that arrived during `run`, and may delay its retry. Call it before [`Controller::finished`].
    ///
    /// Returns a status field, once, if it keeps the parent from coming to rest.
    pub fn run_ended(
        &mut self,
        now: Time,
        controller: &mut Controller,
        run: &mut Run,
        verdict: &Verdict,
    ) -> Option<StatusLoop> {
        let (key, mut history) = self.0.remove_entry(run.key())?;
        let status_loop = history.record_end(run.started(), verdict);
        history.delay_retry_after_write(run, verdict);
        if let Activity::Running { deferred } = mem::take(&mut history.activity) {
            for (arrived, update) in deferred {
                history.handle_update(now, arrived, controller, key.clone(), &update);
            }
        }
        if !history.writes.is_empty() {
            self.0.insert(key, history);
        }
        status_loop
    }

    /// The keys that keep changing their status, and whose next run is delayed for that.
    pub fn throttled_keys(&self) -> impl Iterator<Item = &Key> {
        self.0.iter().filter(|(_, history)| history.throttle.delays_echo()).map(|(key, _)| key)
    }

    /// Forgets the writes of `key`, but not its deferred updates. Call it when its parent is deleted or was listed
    /// again, because a restored server reuses versions, and when the key leaves the controller.
    pub fn forget(&mut self, key: &Key) {
        let Some(History { activity, .. }) = self.0.remove(key) else { return };
        if matches!(activity, Activity::Running { .. }) {
            self.0.insert(key.clone(), History { activity, ..History::default() });
        }
    }
}

impl History {
    /// Makes the run that began at `started` the last run. Returns a status loop when it is time to report it.
    fn record_end(&mut self, started: Time, verdict: &Verdict) -> Option<StatusLoop> {
        let change = self.status_change.take();
        let peer_loop = self.peers.run_ended(change.as_ref()).map(StatusLoop::WithPeers);
        if !is_success(verdict) {
            self.record_failure(verdict);
            return peer_loop;
        }
        let Some(change) = change else {
            // The parent has come to rest.
            self.writes.clear();
            self.throttle = LoopThrottle::default();
            self.last_ended = LastRun::Succeeded;
            return peer_loop;
        };
        let own_loop = self.throttle.count_run(started, change).map(StatusLoop::Own);
        self.last_ended = LastRun::ChangedStatus { echo_delay: self.throttle.delay(verdict) };
        own_loop.or(peer_loop)
    }

    fn record_failure(&mut self, verdict: &Verdict) {
        // The run before has succeeded, and the echo of its write may still arrive. That echo has to run the key. But
        // after a failure, a proven echo is dropped, so the write is forgotten.
        let run_before = self.last_ended;
        if matches!(run_before, LastRun::ChangedStatus { .. }) {
            self.writes.forget_earlier_run();
        }
        self.throttle = LoopThrottle::default();
        self.last_ended = if matches!(verdict, Verdict::GiveUp(_)) { LastRun::GaveUp } else { LastRun::Failed };
    }

    /// Delays the retry of a failed run that has changed the parent, by the next of the [`RETRY_DELAYS`].
    fn delay_retry_after_write(&mut self, run: &mut Run, verdict: &Verdict) {
        if !is_success(verdict) && self.writes.has_changed_parent() {
            run.delay_retry(RETRY_DELAYS[self.next_retry_delay]);
            self.next_retry_delay = (self.next_retry_delay + 1).min(RETRY_DELAYS.len() - 1);
        } else {
            self.next_retry_delay = 0;
        }
    }

    /// Enqueues, delays or drops an update, by the table of the [module](self). The key is not running.
    fn handle_update(
        &mut self,
        now: Time,
        arrived: Time,
        controller: &mut Controller,
        key: Key,
        update: &ParentUpdate,
    ) {
        if update.changes_generation {
            self.throttle.spec_changed();
        }
        let delay = match (self.last_ended, self.writes.attribute(update)) {
            (LastRun::ChangedStatus { echo_delay }, Attribution::Proven) => {
                self.throttle.echo_arrived(now + echo_delay);
                echo_delay
            }
            (LastRun::Failed, Attribution::Proven | Attribution::Likely) => return,
            (LastRun::GaveUp, Attribution::Proven) => return,
            // It may be another client's change after all, and no retry would see it.
            (LastRun::GaveUp, Attribution::Likely) => LONGEST_DELAY,
            (LastRun::ChangedStatus { .. } | LastRun::Succeeded, _) | (_, Attribution::Unknown) => Duration::ZERO,
        };
        if delay.is_zero() {
            enqueue_event_since(controller, now, arrived, key, update.source);
        } else {
            enqueue_after(controller, now, key, delay);
        }
    }
}

#[cfg(test)]
mod tests;
