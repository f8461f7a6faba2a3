//! [`Pipeline`]: the part of a driver that handles objects. It decodes, commits to the store and fills the rings.
//!
//! A watch event passes through [`run`](AnyPipeline::run) twice, because the state machine calls no user code and takes
//! no lock:
//!
//! ```text
//! Output::Decode ─► decode ─► Input::Decoded       raw items become objects, which enter the FIFO
//! Output::Commit ─► commit ─► Input::Committed     the FIFO's changes reach the store, and then the handlers' rings
//! ```
//!
//! The pipeline is compiled for each object type, so code that needs no object belongs in the driver or [`Handlers`].

use super::IoAction;
use super::handlers::Handlers;
use crate::base::clock::random_seed;
use crate::base::guard::{CatchDropPanic, drop_each};
use crate::base::sync::Arc;
use crate::informers::cache::mutation_detector::{BETWEEN_SLICES, Detector, SLICE};
use crate::informers::handler::{AnyChannel, CommitInfo};
use crate::informers::informer::decode_pool::{KeptThreads, Weight};
use crate::informers::informer::machine::Machine;
use crate::informers::informer::reclaim::Reclaimer;
use crate::informers::informer::{InformerSpec, Inner};
use informer_core::__private::decode::{
    Filter, decode_as_parents, filter_mut, fresh_objects, index_undecodable, keep_secret_values, value_bytes,
};
use informer_core::__private::informer::Fed;
use informer_core::__private::informer::{AnyMachine, ControlInput, changes_namespaces, left_out};
use informer_core::__private::projection::decode_unchanged_again;
use informer_core::decode::{Codec, DecodeJob};
use informer_core::informer::Change;
use informer_core::informer::{Input, Notice, Output};
use informer_core::listener::Batch;
use informer_core::reflector::Phase;
use informer_core::store::{Commit, Snapshot};
use informer_core::time::{Deadline, Time};
use std::any::Any;

/// An informer's state machine, and what its objects pass through.
pub(super) struct Pipeline<T> {
    machine: Machine<T>,
    codec: CatchDropPanic<Codec<T>>,
    /// The first list decodes the preloaded objects again even if their versions are unchanged. Their type may have
    /// gained fields, and a `Compact<T>` saves only the fields of `T`.
    distrusts_preloaded: bool,
    /// The store, and the other state that the informer's handles share.
    inner: Arc<Inner<T>>,
    /// The objects that commits have replaced. The next decode drops them, and reuses their memory.
    reclaimer: Reclaimer<T>,
    /// How many objects were decoded since the last commit. During a list, the store has none of them yet.
    uncommitted: usize,
    /// Present from the first time that the cache is heavy.
    kept_threads: Option<KeptThreads>,
    /// The mutation detector, if the program has enabled it.
    detector: Option<CatchDropPanic<Box<Detector<T>>>>,
    delayed: Option<DelayedCommit<T>>,
}

/// A commit that is delayed until the mutation detector has hashed all of its objects.
struct DelayedCommit<T> {
    commit: Commit<T>,
    /// How many of the commit's objects are hashed.
    hashed: usize,
}

/// Why a pipeline has returned to its driver.
pub(super) enum Yield {
    /// The adapter must do this.
    Io(IoAction),
    /// The driver must publish this, and run the pipeline again.
    Notice(Notice),
    /// The machine has no more outputs, and needs a `Tick` at this deadline.
    Idle(Option<Deadline>),
}

/// A [`Pipeline`] without its object type.
pub(super) trait AnyPipeline: Any + Send {
    /// Decodes, commits and delivers until the driver must do something.
    fn run(&mut self, now: Time, handlers: &mut Handlers) -> Yield;
    fn machine(&self) -> &dyn AnyMachine;
    fn machine_mut(&mut self) -> &mut dyn AnyMachine;
    /// As [`Machine::update_namespaces`].
    fn update_namespaces(&mut self, now: Time);
    /// The codec's filter.
    fn filter_mut(&mut self) -> &mut Option<Filter>;
    /// The store's resource version.
    #[cfg(feature = "operator")]
    fn version(&self) -> String;
    /// Drops the objects that were kept for the next decode.
    fn drop_replaced(&mut self);
    /// Gives the preloaded objects to the mutation detector, if there is one.
    fn begin_mutation_checks(&mut self);
    /// Checks the cached objects for mutation, if a check is due.
    fn detect_mutations(&mut self, now: Time);
    fn next_mutation_check(&self) -> Option<Deadline>;
    /// True while a commit waits for the mutation detector.
    fn has_delayed_commit(&self) -> bool;
}

impl dyn AnyPipeline {
    /// Passes an input to the state machine. It continues in the core's `Control::handle`.
    pub(super) fn handle(&mut self, now: Time, input: ControlInput<'_>) {
        self.machine_mut().handle_control(now, input);
    }

    /// The pipeline itself. `T` must be the object type of its informer.
    pub(super) fn typed<T: 'static>(&mut self) -> &mut Pipeline<T> {
        (self as &mut dyn Any).downcast_mut().expect("a feeder has the object type of its informer")
    }
}

impl<T: Send + Sync + 'static> AnyPipeline for Pipeline<T> {
    fn run(&mut self, now: Time, handlers: &mut Handlers) -> Yield {
        if let Some(DelayedCommit { commit, hashed }) = self.delayed.take() {
            self.commit_or_delay(now, commit, hashed, handlers);
        }
        while !self.has_delayed_commit() {
            match self.machine.poll_output() {
                // Objects.
                Output::Decode(job) => {
                    // The handlers can work on the previous commits during the decode.
                    handlers.wake();
                    self.decode(now, job);
                }
                Output::Commit(commit) => self.commit_or_delay(now, commit, 0, handlers),
                Output::Unwanted(objects) => drop_each(objects.into_iter()),

                // One handler's initial state, resync or removal.
                Output::Attach(id) => handlers.attach(id, &|channel| channel.typed().replay(self.prepare(channel))),
                Output::Begin(id) => handlers.attach(id, &|channel| channel.typed().begin(self.prepare(channel))),
                Output::Complete(id) => handlers.complete(id),
                Output::Resync(id) => {
                    if let Some(channel) = handlers.find(id) {
                        channel.typed().resync(self.inner.store.snapshot());
                    }
                }
                Output::Detach(id) => handlers.detach(id),

                // Work for the driver or its adapter.
                Output::Send(request) => return Yield::Io(IoAction::Send(request)),
                Output::Cancel(id) => return Yield::Io(IoAction::Cancel(id)),
                Output::Pause(id) => return Yield::Io(IoAction::Pause(id)),
                Output::Resume(id) => return Yield::Io(IoAction::Resume(id)),
                Output::Notice(notice) => return Yield::Notice(notice),
                Output::Wait(deadline) => return Yield::Idle(deadline),
            }
        }
        wait_for_next_slice(now)
    }

    fn machine(&self) -> &dyn AnyMachine {
        self.machine.untyped()
    }

    fn machine_mut(&mut self) -> &mut dyn AnyMachine {
        self.machine.untyped_mut()
    }

    fn update_namespaces(&mut self, now: Time) {
        self.machine.update_namespaces(now);
    }

    fn filter_mut(&mut self) -> &mut Option<Filter> {
        filter_mut(&mut self.codec)
    }

    #[cfg(feature = "operator")]
    fn version(&self) -> String {
        self.inner.store.read(|store| store.version().to_string())
    }

    fn drop_replaced(&mut self) {
        self.reclaimer.clear();
    }

    fn begin_mutation_checks(&mut self) {
        if let Some(detector) = &mut self.detector {
            detector.methods().begin(self.inner.store.snapshot());
        }
    }

    fn detect_mutations(&mut self, now: Time) {
        // While a commit is delayed, the detector's records are ahead of the store.
        if let (Some(detector), None) = (&mut self.detector, &self.delayed) {
            let inner = &self.inner;
            detector.methods().tick(now, &inner.store, &inner.status.subject, inner.shared.observer.as_ref());
        }
    }

    fn next_mutation_check(&self) -> Option<Deadline> {
        self.detector.as_ref()?.deadline()
    }

    fn has_delayed_commit(&self) -> bool {
        self.delayed.is_some()
    }
}

impl<T: Send + Sync + 'static> Pipeline<T> {
    pub(super) fn new(spec: InformerSpec<T>, inner: Arc<Inner<T>>) -> Self {
        // A transform's result can hold what the server does not, such as the time of its first sight.
        let distrusts_preloaded = spec.config.preloaded.is_some() && spec.transform.is_empty();
        let seed = inner.shared.fixed_seed.unwrap_or_else(random_seed);
        Pipeline {
            machine: Machine::new(spec.config, seed, inner.namespaces.clone()),
            distrusts_preloaded,
            codec: CatchDropPanic::new(spec.codec),
            inner,
            reclaimer: Reclaimer::new(),
            uncommitted: 0,
            kept_threads: None,
            detector: spec.mutations.map(|check| CatchDropPanic::new(Box::new(Detector::new(check)))),
            delayed: None,
        }
    }

    pub(super) fn changes(&mut self, changes: impl IntoIterator<Item = Change<T>>) -> Fed<T> {
        self.machine.changes(changes)
    }

    pub(super) fn feed(&mut self, now: Time, fed: Fed<T>) {
        self.reclaimer.drop_passed(1);
        self.machine.handle(now, Input::Fed(fed));
    }

    /// Queues what precedes a handler's initial state, and returns that state.
    fn prepare(&self, channel: &dyn AnyChannel) -> Snapshot<T> {
        if let Some(kept) = &self.inner.kept {
            if let Some(push_history) = self.inner.push_history.get() {
                push_history(channel.typed(), &self.inner.store, kept);
            }
            channel.start_at(kept.position());
        }
        self.inner.store.snapshot()
    }

    /// Turns raw items into objects with their index values, and passes them back to the state machine.
    fn decode(&mut self, now: Time, mut job: DecodeJob) {
        // A controller can make these objects its parents after the informer has started.
        if let Some(find_misfit) = self.inner.parent_probe.get() {
            decode_as_parents(&mut self.codec, *find_misfit);
        }
        if let Some(find_misfit) = self.inner.read_probe.get() {
            keep_secret_values(&mut self.codec);
            index_undecodable(&mut self.codec, *find_misfit);
        }
        job.hash_for(&self.codec);
        if self.distrusts_preloaded && !self.machine.untyped().has_synced() {
            decode_unchanged_again(&mut job);
        }

        // `probe` looks the items up in the store, so that unchanged objects are not decoded again. If an index is
        // removed during the decode, `indexers` drops its function, and `CatchDropPanic` catches a panic of that drop.
        let (indexers, cached) = self.inner.store.read(|store| {
            job.probe(store);
            (CatchDropPanic::new(store.indexers()), store.len())
        });

        let weight = Weight::of(cached.max(self.uncommitted), value_bytes(&self.codec));
        if weight == Weight::Heavy && self.kept_threads.is_none() {
            self.kept_threads = Some(self.inner.shared.decode_pool.keep_threads());
        }
        let replaced = self.reclaimer.take(&job);
        let decoded = self.inner.shared.decode_pool.decode(job, &self.codec, &indexers, replaced, weight);
        self.uncommitted += fresh_objects(&decoded);
        self.machine.handle(now, Input::Decoded(decoded));
    }

    /// Commits at once, unless a mutation detector must first hash more objects than fit in one slice. `hashed` counts
    /// the objects of the earlier slices.
    fn commit_or_delay(&mut self, now: Time, commit: Commit<T>, hashed: usize, handlers: &mut Handlers) {
        if let Some(detector) = &mut self.detector {
            let was_delayed = hashed > 0;
            if was_delayed && self.machine.untyped().phase() == Phase::Stopped {
                drop_each(commit.into_objects());
                return;
            }
            let observer = self.inner.shared.observer.as_ref();
            let has_more = detector.methods().before_commit(&commit, hashed, &self.inner.status.subject, observer);
            if has_more {
                self.delayed = Some(DelayedCommit { commit, hashed: hashed + SLICE });
                return;
            }
        }
        self.commit(now, commit, handlers);
    }

    /// Applies a commit to the store and delivers its notifications. This is client-go's `processDeltas`.
    fn commit(&mut self, now: Time, commit: Commit<T>, handlers: &mut Handlers) {
        self.uncommitted = 0;
        let inner = &*self.inner;
        let is_list = commit.is_list();
        let may_be_reinstalled = is_list && self.may_be_reinstalled();

        // The store comes first, so that the cache is never older than a notification.
        let mut info = CommitInfo::default();
        let mut committed = inner.store.commit_and_record(commit, &mut |notifications, cached| {
            // Each deleted object has a notification.
            info.cached = cached + notifications.len();
            if let Some(kept) = &inner.kept {
                info.position = kept.record(notifications, is_list, info.cached);
            }
        });
        inner.status.notify_store_changed();
        if is_list {
            inner.status.count_list(changes_namespaces(&committed));
            inner.note_first_list_progress();
        }

        if may_be_reinstalled {
            handlers.install_changed();
        }
        handlers.run_hooks(left_out(&committed), committed.quarantine_changes());
        if let Some(detector) = &mut self.detector {
            let observer = inner.shared.observer.as_ref();
            detector.methods().after_commit(&committed.notifications, &inner.store, &inner.status.subject, observer);
        }

        // Deliver before the receipt, so that the state machine learns of a full handler before it continues.
        if is_list {
            // What a list has replaced is not kept for the next decode, which may be a long way off.
            let batch = Batch::from(std::mem::take(&mut committed.notifications));
            if !batch.is_empty() {
                self.deliver(now, batch, info, handlers);
            }
        } else if let Some(batch) = self.reclaimer.make_batch(&mut committed.notifications) {
            self.deliver(now, batch, info, handlers);
        }

        if let Some(kept) = &self.inner.kept {
            kept.sweep_if_due(now);
        }
        if !committed.dropped.is_empty() {
            drop_each(std::mem::take(&mut committed.dropped).into_iter());
        }
        self.machine.handle(now, Input::Committed(committed.into_receipt()));
    }

    /// Pushes the notifications of one commit to the ring of each handler. The rings share the batch.
    fn deliver(&mut self, now: Time, batch: Batch<T>, info: CommitInfo, handlers: &mut Handlers) {
        handlers.deliver(now, self.machine.untyped_mut(), &|channel| channel.typed().push(&batch, info));
        // Frees the objects of a list if no handler holds the batch.
        drop_each(batch.into_objects());
    }

    /// Whether the list that is about to be committed may come from a CRD that was deleted and created again.
    ///
    /// If that happens between two requests, it causes no 404, only a relist of an empty cache. A list for catching up
    /// does not count, because the reconciles that follow could ask for the next one.
    fn may_be_reinstalled(&self) -> bool {
        let status = &self.inner.status;
        self.inner.is_optional
            && status.lifecycle.has_synced()
            && !status.is_absent()
            && !self.machine.untyped().is_catching_up()
            && self.inner.store.inspect(|store| store.is_empty())
    }
}

impl<T> Drop for Pipeline<T> {
    fn drop(&mut self) {
        if let Some(delayed) = self.delayed.take() {
            drop_each(delayed.commit.into_objects());
        }
    }
}

/// Lets the adapter serve IO before the mutation detector hashes the next slice of a delayed commit.
fn wait_for_next_slice(now: Time) -> Yield {
    Yield::Io(IoAction::Wait(Some(Deadline { at: now + BETWEEN_SLICES, why: "mutation check" })))
}
