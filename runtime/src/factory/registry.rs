//! Tracks a factory's informers, which of them wait for a start, and how many leases each has.
//!
//! ```text
//! requested ──► unstarted ──► driven ──► stopped: the next request creates a new informer
//!                   └──────────────────────┘
//! ```
//!
//! An informer leaves the registry when it is stopped, or when its last lease is dropped and it was never requested
//! without one. It leaves before its driver is notified, so a later request never gets an informer that is about to
//! stop. An informer whose driver died stays until it is requested again, so that a wait for the sync can name it.
//! Informers hold a weak reference to their registry.

#[cfg(all(test, shuttle))]
mod schedules;

use crate::cache::mutation_detector::MutationCheck;
use crate::error::Error;
use crate::guard::drop_quietly;
use crate::informer::driver::{Drive, InformerDriver};
use crate::informer::manual::{FedSpec, Feeder};
use crate::informer::source::Source;
use crate::informer::{AnyCache, InformerHandle, InformerSpec, Inner, Owner, Round, Shared, Status};
use crate::observe::Observed;
use crate::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use crate::sync::{Arc, Mutex, Weak};
use informer_core::informer::registry::{Fingerprint, Registry, Scope};
use std::any::Any;

/// The informers of one factory.
pub(crate) struct InformerRegistry {
    members: Mutex<Members>,
    stopping: AtomicBool,
    /// Feeders that were asked for: no two are one.
    feeders: AtomicU64,
    namespace_sets: AtomicU64,
    /// For a shard: the informers of its manager.
    parent: Weak<InformerRegistry>,
    consistent_first_lists: bool,
}

#[derive(Default)]
struct Members {
    informers: Registry<Member>,
    unstarted: Vec<Unstarted>,
}

struct Member {
    handle: Box<dyn Any + Send>,
    cache: Arc<dyn AnyCache>,
    status: Arc<Status>,
    /// Somebody asked for it without a lease: it stays until it is stopped by name.
    pinned: bool,
    leases: usize,
}

struct Unstarted {
    status: Arc<Status>,
    drive: Box<dyn Drive>,
}

impl InformerRegistry {
    pub(crate) fn new(parent: Weak<InformerRegistry>, consistent_first_lists: bool) -> Self {
        InformerRegistry {
            parent,
            consistent_first_lists,
            members: Mutex::default(),
            stopping: AtomicBool::new(false),
            feeders: AtomicU64::new(0),
            namespace_sets: AtomicU64::new(0),
        }
    }

    /// The informer that is there, or a new one. A lease counts from here on; without one it is pinned.
    pub(crate) fn informer<T: Send + Sync + 'static>(
        self: &Arc<Self>,
        spec: InformerSpec<T>,
        shared: &Arc<Shared>,
        lease: bool,
    ) -> Result<InformerHandle<T>, Error> {
        let mut spec = shared.defaults.apply(spec);
        spec.config.accept = spec.codec.accept();
        let options = options(&spec);
        self.get_or_make(spec, options, shared, lease, |driver, _| Box::new(driver))
    }

    /// A new informer that is fed. None is there before, nor is it shared: whoever asks for the same has a conflict.
    pub(crate) fn fed<T: Send + Sync + 'static>(
        self: &Arc<Self>,
        spec: FedSpec<T>,
        shared: &Arc<Shared>,
    ) -> Result<(InformerHandle<T>, Feeder<T>), Error> {
        let spec = shared.defaults.apply_resync(spec.into_spec());
        let number = self.feeders.fetch_add(1, Ordering::Relaxed) + 1;
        let options = options(&spec).with("source", format_args!("feeder {number}"));
        let mut made = None;
        let informer = self.get_or_make(spec, options, shared, false, |driver, inner| {
            let (feeder, drive) = Feeder::new(driver, inner, shared);
            made = Some(feeder);
            Box::new(drive)
        })?;
        Ok((informer, made.expect("nobody else asks for this feeder")))
    }

    /// A new informer that reads from a custom source. Like a fed informer, it is never shared.
    pub(crate) fn with_source<T: Send + Sync + 'static>(
        self: &Arc<Self>,
        source: &Source,
        spec: InformerSpec<T>,
        shared: &Arc<Shared>,
    ) -> Result<InformerHandle<T>, Error> {
        let spec = shared.defaults.apply_resync(spec.for_custom_source()?);
        let number = self.feeders.fetch_add(1, Ordering::Relaxed) + 1;
        let options = options(&spec).with("source", format_args!("custom source {number}"));
        self.get_or_make(spec, options, shared, false, |mut driver, _| {
            driver.source = Some(source.clone());
            Box::new(driver)
        })
    }

    fn get_or_make<T: Send + Sync + 'static>(
        self: &Arc<Self>,
        mut spec: InformerSpec<T>,
        options: Fingerprint,
        shared: &Arc<Shared>,
        lease: bool,
        drive: impl FnOnce(InformerDriver<T>, Arc<Inner<T>>) -> Box<dyn Drive>,
    ) -> Result<InformerHandle<T>, Error> {
        let (scope, subject) = self.identify(&spec);
        if let Some(saved) = &spec.saved {
            saved.check_for(&scope.origin(), spec.saved_as())?;
        }
        let ignored = spec.take_ignored();
        // Dropped behind the lock if nobody needs it: it holds what users gave us, perhaps a lease of another informer.
        let (mut asked, mut twice) = (Some(spec), Vec::new());
        let mut members = self.members.lock();
        let Members { informers, unstarted } = &mut *members;
        // A stop raises its flag before it takes what is not started, under this lock: it finds ours, or we see the flag.
        if self.is_stopping() {
            return Err(Error::Stopped);
        }
        // Whose driver died keeps nothing up to date. Who holds it sees that it has stopped, and its leases count no more.
        let dead = |member: &&mut Member| member.status.stopped.load(Ordering::Acquire);
        let dead = informers.get_mut::<T>(&scope).filter(dead).is_some().then(|| informers.remove::<T>(&scope));
        let known_as = scope.clone();
        let member = informers.get_or_insert::<T>(scope, options, || {
            let mut spec = asked.take().expect("it is made once");
            let status = Arc::new(Status::new(&subject, spec.config.fed));
            let inner =
                Arc::new(Inner::new(&spec, known_as, Arc::clone(&status), shared, Arc::<Self>::downgrade(self)));
            let saved = spec.saved.take();
            spec.config.preloaded = saved.as_ref().map(|saved| saved.version().clone());
            if let Some(saved) = saved {
                twice = inner.store.preload(saved);
            }
            let handle = Box::new(InformerHandle(Arc::clone(&inner)));
            let cache = Arc::clone(&inner);
            let driver = InformerDriver::new(spec, Arc::clone(&inner), Arc::clone(shared));
            unstarted.push(Unstarted { status: Arc::clone(&status), drive: drive(driver, inner) });
            Member { handle, cache, status, pinned: false, leases: 0 }
        })?;
        member.pinned |= !lease;
        member.leases += usize::from(lease);
        let handle = member.handle.downcast_ref::<InformerHandle<T>>().expect("the registry keeps types apart").clone();
        drop(members);
        drop(dead);
        twice.into_iter().for_each(drop_quietly);
        for setting in ignored.into_iter().chain(asked.iter().flat_map(InformerSpec::ignored_if_shared)) {
            shared.observe(&Observed::Ignored(&format!("{}: {setting}", handle.0.status.subject)));
        }
        Ok(handle)
    }

    /// The informer's key in the registry, and its name in reports.
    ///
    /// A multi-namespace informer is never shared, because one user could remove a namespace that another needs. Its key has
    /// a unique text that is not a valid namespace, and it is called `pods in namespace set 1`.
    fn identify<T>(&self, spec: &InformerSpec<T>) -> (Scope, String) {
        let mut scope = Scope::of(&spec.config.reflector);
        let mut subject = scope.to_string();
        if spec.namespaces.is_some() {
            let set = format!("set {}", self.namespace_sets.fetch_add(1, Ordering::Relaxed) + 1);
            scope.namespace = Some(set.clone());
            subject = scope.to_string().replacen(&format!("{set:?}"), &set, 1);
        }
        if let Some(shard) = spec.config.reflector.shard {
            subject = format!("{subject} ({shard})");
        }
        (scope, subject)
    }

    pub(crate) fn parent(&self) -> Option<Arc<InformerRegistry>> {
        self.parent.upgrade()
    }

    pub(crate) fn has_unstarted(&self) -> bool {
        !self.members.lock().unstarted.is_empty()
    }

    /// The informers that were asked for since the last start, for whoever drives them; none after a stop.
    pub(crate) fn take_unstarted(&self) -> Vec<Box<dyn Drive>> {
        if self.is_stopping() {
            return Vec::new();
        }
        let mut members = self.members.lock();
        // Said under the lock: who starts beside this finds nothing left to take, and must not hear that it was never started.
        members.unstarted.iter().for_each(|one| one.status.started.store(true, Ordering::Release));
        let unstarted = std::mem::take(&mut members.unstarted);
        drop(members);
        if self.consistent_first_lists {
            unstarted.iter().for_each(|one| _ = one.status.freshness.request(Round::now()));
        }
        unstarted.into_iter().map(|one| one.drive).collect()
    }

    /// The informers that are there, in the order of their scopes.
    pub(crate) fn statuses(&self) -> Vec<Arc<Status>> {
        self.members.lock().informers.iter().map(|(_, member)| Arc::clone(&member.status)).collect()
    }

    /// The caches that this factory's reconcilers can be expected to read.
    pub(crate) fn caches(&self) -> Vec<Arc<dyn AnyCache>> {
        let mut caches = self.parent.upgrade().map(|parent| parent.caches()).unwrap_or_default();
        caches.extend(self.members.lock().informers.iter().map(|(_, member)| Arc::clone(&member.cache)));
        caches
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.load(Ordering::Acquire)
    }

    /// No informer comes any more. False if that was said before.
    pub(crate) fn close(&self) -> bool {
        if self.stopping.swap(true, Ordering::AcqRel) {
            return false;
        }
        // Informers that never started have no driver to close their handlers: dropping theirs does.
        let unstarted = std::mem::take(&mut self.members.lock().unstarted);
        drop(unstarted); // not under the lock: it drops what users gave us
        true
    }

    /// Takes one informer out, if `leave` says so of what is there under its scope, and it is that informer.
    fn remove<T: Send + Sync + 'static>(&self, inner: &Arc<Inner<T>>, leave: impl FnOnce(&mut Member) -> bool) {
        let mut members = self.members.lock();
        let is_it = |member: &Member| {
            member.handle.downcast_ref::<InformerHandle<T>>().is_some_and(|handle| Arc::ptr_eq(&handle.0, inner))
        };
        let member = members.informers.get_mut::<T>(&inner.scope).filter(|member| is_it(member));
        if !member.is_some_and(leave) {
            return;
        }
        let member = members.informers.remove::<T>(&inner.scope);
        let at = members.unstarted.iter().position(|other| Arc::ptr_eq(&other.status, &inner.status));
        let unstarted = at.map(|at| members.unstarted.remove(at));
        drop(members);
        inner.leave();
        drop((member, unstarted)); // what users gave us, under no lock
    }
}

impl<T: Send + Sync + 'static> Owner<T> for InformerRegistry {
    fn stop(&self, inner: &Arc<Inner<T>>) {
        self.remove(inner, |_| true);
    }

    fn retain(&self, inner: &Arc<Inner<T>>) {
        self.remove(inner, |member| {
            member.leases += 1;
            false
        });
    }

    fn release(&self, inner: &Arc<Inner<T>>) {
        self.remove(inner, |member| {
            member.leases -= 1;
            member.leases == 0 && !member.pinned
        });
    }

    fn is_stopping(&self) -> bool {
        InformerRegistry::is_stopping(self)
    }
}

/// What must agree where two ask for one informer.
fn options<T: 'static>(spec: &InformerSpec<T>) -> Fingerprint {
    Fingerprint::of(&spec.config)
        .with("resync", format_args!("{:?}", spec.resync))
        .with("mutation check", spec.mutations.as_ref().map_or("none".to_string(), MutationCheck::describe))
        .with("managed fields", if spec.codec.keeps_managed_fields() { "kept" } else { "removed" })
        .with("schema", spec.saved_as())
        .with("transform", if spec.transform.is_empty() { "none" } else { spec.transform.trim() })
}
