//! The ways to consume an informer, each of which maintains a copy of the objects.

use super::server::matches_filter;
use informer_core::listener::{Notification, Overflow, Recreated};
use informer_core::queue::Limiter;
use informer_core::rng::Rng;
use informer_core::time::Duration;
use informer_core::{DynamicObject, Obj};
use informer_runtime::events::acked::{Item, ItemOptions, ItemSource, NextItem};
use informer_runtime::events::{Events, filtered};
use informer_runtime::handler::{HandlerLoop, HandlerOptions, Step};
use informer_runtime::informer::{ForAdapters, InformerHandle};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// The version of each object by uid. With names as keys, a recreation would hide a lost deletion.
pub(super) type Versions = BTreeMap<String, String>;

pub(super) fn versions_of<'a>(pods: impl IntoIterator<Item = &'a Obj<DynamicObject>>) -> Versions {
    pods.into_iter().map(|pod| (pod.uid().to_string(), pod.version().to_string())).collect()
}

/// What the user keeps outside the program, so it survives a restart.
#[derive(Clone, Default)]
struct Replica(Arc<Mutex<Versions>>);

impl Replica {
    fn replace(&self, old: Option<&Obj<DynamicObject>>, new: Option<&Obj<DynamicObject>>) {
        let mut versions = self.0.lock().unwrap();
        if let Some(old) = old {
            versions.remove(&old.uid().to_string());
        }
        versions.extend(versions_of(new));
    }

    fn apply(&self, event: &Notification<DynamicObject>) {
        let is_deletion = matches!(event, Notification::Deleted { .. });
        self.replace(event.old(), (!is_deletion).then(|| event.object()));
    }
}

#[derive(Clone, Copy, Debug)]
enum Way {
    Handler,
    Events,
    Items,
}

/// A consumer's connection to the informer of one run.
enum Subscription {
    Handler(Box<dyn HandlerLoop>),
    Events(Box<Events<DynamicObject>>),
    Items { source: ItemSource<DynamicObject>, in_flight: Vec<Item<DynamicObject>> },
}

pub(super) struct Consumer {
    way: Way,
    is_filtered: bool,
    options: HandlerOptions,
    copy: Replica,
    subscription: Option<Subscription>,
}

impl Consumer {
    /// Each way to consume, with and without a filter, and with random options.
    pub(super) fn all(rng: &mut Rng) -> Vec<Consumer> {
        let mut consumers = Vec::new();
        for way in [Way::Handler, Way::Events, Way::Items] {
            for is_filtered in [false, true] {
                let overflow = match rng.below(5) {
                    4 => Overflow::Unbounded,
                    limit => Overflow::Coalesce { limit: limit as usize },
                };
                let recreated = if rng.below(2) == 0 { Recreated::Split } else { Recreated::Flagged };
                let options = HandlerOptions::default().with_overflow(overflow).with_recreated(recreated);
                consumers.push(Consumer { way, is_filtered, options, copy: Replica::default(), subscription: None });
            }
        }
        consumers
    }

    pub(super) fn subscribe(&mut self, informer: &InformerHandle<DynamicObject>) {
        let options = self.options.clone();
        let copy = self.copy.clone();
        let apply = move |event: &Notification<DynamicObject>| copy.apply(event);
        let mut item_options = ItemOptions::default().limiter(Limiter::exponential(Duration::ZERO, Duration::ZERO));
        item_options.handler = options.clone();
        let items = |source| Subscription::Items { source, in_flight: Vec::new() };
        self.subscription = Some(match (self.way, self.is_filtered) {
            (Way::Handler, false) => Subscription::Handler(informer.handler(options, apply).1),
            (Way::Handler, true) => Subscription::Handler(informer.handler(options, filtered(matches_filter, apply)).1),
            (Way::Events, false) => Subscription::Events(Box::new(Events::new(informer, options))),
            (Way::Events, true) => Subscription::Events(Box::new(Events::filtered(informer, options, matches_filter))),
            (Way::Items, false) => items(ItemSource::new(informer, item_options)),
            (Way::Items, true) => items(ItemSource::filtered(informer, item_options, matches_filter)),
        });
    }

    /// Takes one notification or item, or acknowledges an item. Returns false if there is nothing to do.
    pub(super) fn step(&mut self, rng: &mut Rng) -> bool {
        match self.subscription.as_mut().expect("the consumer has subscribed") {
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
        }
    }

    /// Fails unless the copy has exactly those of the `cached` objects that pass the consumer's filter.
    pub(super) fn compare_with(&self, cached: &[Obj<DynamicObject>]) -> Result<(), String> {
        let expected = versions_of(cached.iter().filter(|pod| !self.is_filtered || matches_filter(pod)));
        let copy = self.copy.0.lock().unwrap();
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
