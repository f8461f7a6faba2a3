//! The ways to consume an informer, each of which maintains a copy of the objects.

use super::server::matches_filter;
use informer_core::listener::{Notification, Overflow, Recreated};
use informer_core::queue::Limiter;
use informer_core::rng::Rng;
use informer_core::store::checkpoint::Saved;
use informer_core::time::Duration;
use informer_core::{DynamicObject, Key, Obj, Version};
use informer_runtime::__private::{enqueuing_handler, mapping_handler, with_filter};
use informer_runtime::informers::cache::lister::Lister;
use informer_runtime::informers::events::acked::{Item, ItemOptions, ItemSource, NextItem};
use informer_runtime::informers::events::{Events, filtered};
use informer_runtime::informers::handler::{HandlerLoop, HandlerOptions, Registration, Step};
use informer_runtime::informers::informer::{ForAdapters, InformerHandle};
use informer_runtime::informers::workqueue::WorkQueue;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

/// The name of the one key of [`Way::Mapped`].
const EVERYTHING: &str = "everything";

/// The version of each object by uid. With names as keys, a recreation would hide a lost deletion.
pub(super) type Versions = BTreeMap<String, String>;

pub(super) fn versions_of<'a>(pods: impl IntoIterator<Item = &'a Obj<DynamicObject>>) -> Versions {
    pods.into_iter().map(|pod| (pod.uid().to_string(), pod.version().to_string())).collect()
}

/// The version of each object by key, which is all that a worker knows of a deleted object.
fn versions_by_key(pods: &[Obj<DynamicObject>]) -> Versions {
    pods.iter().map(|pod| (pod.key().to_string(), pod.version().to_string())).collect()
}

/// What the user keeps outside the program, so it survives a restart.
#[derive(Clone, Default)]
struct Replica {
    versions: Arc<Mutex<Versions>>,
    protected: Arc<Mutex<Protected>>,
}

/// The living objects that a consumer had at the last save. A cleanup by name would delete their data.
#[derive(Default)]
struct Protected {
    objects: Vec<Obj<DynamicObject>>,
    violation: Option<String>,
}

impl Protected {
    fn check_deletion(&mut self, deleted: &Obj<DynamicObject>) {
        let is_newer = |pod: &&Obj<DynamicObject>| {
            pod.key() == deleted.key() && pod.uid() != deleted.uid() && deleted.version().is_before(&pod.version())
        };
        if let Some(newer) = self.objects.iter().find(is_newer) {
            self.violation = Some(format!("has received the deletion of {deleted:?} after {newer:?}"));
        }
    }
}

impl Replica {
    fn replace(&self, old: Option<&Obj<DynamicObject>>, new: Option<&Obj<DynamicObject>>) {
        let mut versions = self.versions.lock().unwrap();
        if let Some(old) = old {
            versions.remove(&old.uid().to_string());
            if new.is_none_or(|new| new.uid() != old.uid()) {
                self.protected.lock().unwrap().check_deletion(old);
            }
        }
        versions.extend(versions_of(new));
    }

    fn apply(&self, event: &Notification<DynamicObject>) {
        let is_deletion = matches!(event, Notification::Deleted { .. });
        self.replace(event.old(), (!is_deletion).then(|| event.object()));
    }

    fn reconcile(&self, key: &Key, pods: &Lister<DynamicObject>) {
        let mut versions = self.versions.lock().unwrap();
        if key.name() == EVERYTHING {
            *versions = versions_by_key(&Vec::from_iter(pods.list().iter().cloned()));
            return;
        }
        match pods.get(key) {
            Some(pod) => versions.insert(key.to_string(), pod.version().to_string()),
            None => versions.remove(&key.to_string()),
        };
    }
}

#[derive(Clone, Copy, Debug)]
enum Way {
    Handler,
    Events,
    Items,
    Queue,
    /// `enqueue_mapped` with one key for all objects.
    Mapped,
}

impl Way {
    fn has_workers(self) -> bool {
        matches!(self, Way::Queue | Way::Mapped)
    }
}

/// A consumer's connection to the informer of one run.
enum Subscription {
    Handler(Box<dyn HandlerLoop>),
    Events(Box<Events<DynamicObject>>),
    Items { source: ItemSource<DynamicObject>, in_flight: Vec<Item<DynamicObject>> },
    Queue { handler: Box<dyn HandlerLoop>, queue: WorkQueue<Key>, pods: Lister<DynamicObject> },
}

pub(super) struct Consumer {
    way: Way,
    is_filtered: bool,
    options: HandlerOptions,
    copy: Replica,
    /// `None` after the consumer was dropped.
    subscription: Option<Subscription>,
    registration: Option<Registration>,
    /// Makes a handler panic on its next deletion.
    is_poisoned: Arc<AtomicBool>,
    /// Only the next run can correct the copy.
    needs_restart: bool,
}

impl Consumer {
    /// Each way to consume, with and without a filter, and with random options.
    pub(super) fn all(rng: &mut Rng) -> Vec<Consumer> {
        let mut consumers = vec![Consumer::new(Way::Queue, false, rng), Consumer::new(Way::Mapped, false, rng)];
        for way in [Way::Handler, Way::Events, Way::Items] {
            for is_filtered in [false, true] {
                consumers.push(Consumer::new(way, is_filtered, rng));
            }
        }
        // A consumer must not depend on the objects that are kept for another.
        if rng.below(2) == 0 {
            let index = rng.below(consumers.len() as u64) as usize;
            consumers = vec![consumers.swap_remove(index)];
        }
        consumers
    }

    fn new(way: Way, is_filtered: bool, rng: &mut Rng) -> Self {
        let limit = rng.below(4) as usize;
        let overflow = match rng.below(5) {
            0 => Overflow::default(),
            1 | 2 => Overflow::Grow { limit },
            _ => Overflow::Coalesce { limit },
        };
        let recreated = if rng.below(2) == 0 { Recreated::Split } else { Recreated::Flagged };
        Consumer {
            way,
            is_filtered,
            options: HandlerOptions::default().with_overflow(overflow).with_recreated(recreated),
            copy: Replica::default(),
            subscription: None,
            registration: None,
            is_poisoned: Arc::default(),
            needs_restart: false,
        }
    }

    pub(super) fn subscribe(&mut self, informer: &InformerHandle<DynamicObject>) {
        self.needs_restart = false;
        self.is_poisoned = Arc::default();
        let options = self.options.clone();
        let copy = self.copy.clone();
        let is_poisoned = Arc::clone(&self.is_poisoned);
        let apply = move |event: &Notification<DynamicObject>| {
            if matches!(event, Notification::Deleted { .. }) && is_poisoned.swap(false, Ordering::Relaxed) {
                // Unlike `panic!`, this prints nothing.
                std::panic::resume_unwind(Box::new("on purpose"));
            }
            copy.apply(event);
        };
        let mut item_options = ItemOptions::default().limiter(Limiter::exponential(Duration::ZERO, Duration::ZERO));
        item_options.handler = options.clone();

        let handler = |(registration, handler)| (registration, Subscription::Handler(handler));
        let events = |events: Events<_>| (events.registration().clone(), Subscription::Events(Box::new(events)));
        let items = |source: ItemSource<_>| {
            (source.registration().clone(), Subscription::Items { source, in_flight: Vec::new() })
        };
        let (registration, subscription) = match (self.way, self.is_filtered) {
            (Way::Handler, false) => handler(informer.handler(options, apply)),
            (Way::Handler, true) => handler(informer.handler(with_filter(options), filtered(matches_filter, apply))),
            (Way::Events, false) => events(Events::new(informer, options)),
            (Way::Events, true) => events(Events::filtered(informer, options, matches_filter)),
            (Way::Items, false) => items(ItemSource::new(informer, item_options)),
            (Way::Items, true) => items(ItemSource::filtered(informer, item_options, matches_filter)),
            (Way::Queue, _) => {
                let queue = WorkQueue::new();
                let (registration, handler) = enqueuing_handler(informer, &queue);
                (registration, Subscription::Queue { handler, queue, pods: informer.lister() })
            }
            (Way::Mapped, _) => {
                let queue = WorkQueue::new();
                let (registration, handler) = mapping_handler(informer, &queue, |_| [Key::new("", EVERYTHING)]);
                (registration, Subscription::Queue { handler, queue, pods: informer.lister() })
            }
        };
        self.registration = Some(registration);
        self.subscription = Some(subscription);
    }

    /// Makes the consumer fail or leave in one of the ways that it has, and says how.
    pub(super) fn disturb(&mut self, rng: &mut Rng) -> &'static str {
        self.needs_restart = true;
        match (&self.subscription, rng.below(3)) {
            (Some(Subscription::Handler(_)), 0) => {
                self.is_poisoned.store(true, Ordering::Relaxed);
                "will panic on a deletion"
            }
            (Some(Subscription::Queue { queue, .. }), 0) => {
                queue.shut_down();
                "shuts its queue down"
            }
            (Some(_), 1) => {
                self.registration.as_ref().unwrap().drain(Duration::ZERO).unwrap();
                "begins to drain"
            }
            _ => {
                self.registration.as_ref().unwrap().remove();
                self.subscription = None;
                "is dropped"
            }
        }
    }

    /// Takes one notification, item or key, or acknowledges an item. Returns false if there is nothing to do.
    pub(super) fn step(&mut self, rng: &mut Rng) -> bool {
        let Some(subscription) = &mut self.subscription else { return false };
        match subscription {
            Subscription::Handler(handler) => handler.step() == Step::Delivered,
            Subscription::Events(events) => {
                let Some(event) = events.next_within(Duration::ZERO) else { return false };
                self.copy.apply(&event);
                true
            }
            Subscription::Items { source, in_flight } => {
                let wants_another = in_flight.is_empty() || rng.below(3) == 0;
                if wants_another && let NextItem::Item(item) = source.next_item() {
                    in_flight.push(item);
                    return true;
                }
                if in_flight.is_empty() {
                    return false;
                }
                let item = in_flight.swap_remove(rng.below(in_flight.len() as u64) as usize);
                process(item, &self.copy, rng);
                true
            }
            Subscription::Queue { handler, queue, pods } => {
                let has_enqueued = (queue.is_empty() || rng.below(2) == 0) && handler.step() == Step::Delivered;
                if has_enqueued {
                    return true;
                }
                let Some(key) = queue.try_get() else { return false };
                if rng.below(4) == 0 {
                    queue.add(Key::clone(&key))
                } else {
                    self.copy.reconcile(&key, pods)
                }
                true
            }
        }
    }

    /// Excuses what a worker has read after the state was taken. Workers read the live cache, and no run reports the
    /// deletion of an object that was created after the last save.
    pub(super) fn forget_objects_after(&self, saved: &Saved<DynamicObject>) {
        if self.way.has_workers() {
            let is_saved = |key: &str| saved.objects().iter().any(|pod| pod.key().as_str() == key);
            let is_newer = |version: &str| saved.version().is_before(&Version::new(version));
            self.copy.versions.lock().unwrap().retain(|key, version| is_saved(key) || !is_newer(version));
        }
    }

    /// Notes which of the saved objects the consumer has, among those with the `living` uids.
    pub(super) fn protect(&self, saved: &Saved<DynamicObject>, living: &[String]) {
        let copy = self.copy.versions.lock().unwrap();
        let is_protected = |uid: String| copy.contains_key(&uid) && living.contains(&uid);
        let objects = saved.objects().iter().filter(|pod| is_protected(pod.uid().to_string()));
        self.copy.protected.lock().unwrap().objects = objects.cloned().collect();
    }

    /// Excuses a deleted object whose name a new object has.
    pub(super) fn forget_replaced_objects(&self, saved: &Saved<DynamicObject>) {
        if !self.way.has_workers() {
            let is_saved = |uid: &str| saved.objects().iter().any(|pod| pod.uid().to_string() == uid);
            let has_name = |uid: &str| saved.objects().iter().any(|pod| uid.starts_with(pod.key().name()));
            self.copy.versions.lock().unwrap().retain(|uid, _| is_saved(uid) || !has_name(uid));
        }
    }

    /// Fails unless the copy has exactly those of the `cached` objects that pass the consumer's filter.
    pub(super) fn compare_with(&self, cached: &[Obj<DynamicObject>]) -> Result<(), String> {
        if let Some(violation) = &self.copy.protected.lock().unwrap().violation {
            return Err(format!("{self} {violation}"));
        }
        if self.needs_restart {
            return Ok(());
        }
        let expected = match self.way {
            Way::Queue | Way::Mapped => versions_by_key(cached),
            Way::Handler | Way::Events | Way::Items => {
                versions_of(cached.iter().filter(|pod| !self.is_filtered || matches_filter(pod)))
            }
        };
        let copy = self.copy.versions.lock().unwrap();
        if *copy == expected { Ok(()) } else { Err(format!("{self} has {copy:?}, but the cache has {expected:?}")) }
    }
}

impl std::fmt::Display for Consumer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let filter = if self.is_filtered { "filtered, " } else { "" };
        write!(f, "{:?} ({filter}{:?}, {:?})", self.way, self.options.overflow, self.options.recreated)
    }
}

fn process(item: Item<DynamicObject>, copy: &Replica, rng: &mut Rng) {
    let fails = rng.below(4) == 0;
    // An object counts as delivered whatever the verdict, so only a failed deletion leaves the copy as it was.
    if !fails || item.object().is_some() {
        copy.replace(item.last(), item.object());
    }
    if fails { item.retry("on purpose") } else { item.done() }
}
