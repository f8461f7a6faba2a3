//! [`Follower`]: decides, without IO, when to run discovery, and which informers to start and to stop.

use super::offers::{SpecOf, offers};
use super::slot::Slot;
use super::{Directory, Entry, FollowedCore, GroupKind, KindState};
use crate::base::error::{Error, Lagging};
use crate::base::observe::tracing::log_warning;
use crate::base::sync::atomic::Ordering;
use crate::base::sync::{Arc, Weak};
use crate::client::api::{ApiResource, Discovery};
use crate::informers::factory::FactoryCore;
use crate::informers::informer::InformerSpec;
use informer_core::time::{Duration, Time};
use std::collections::{BTreeMap, BTreeSet};

/// How many first lists run at once. Each can take the server hundreds of megabytes.
const MAX_FIRST_LISTS: usize = 8;

/// How often the informers are checked, and how long discovery gets to show a change of a CRD.
const TICK: Duration = Duration::from_secs(1);

/// How many forbidden kinds the summary names.
const NAMED_KINDS: usize = 10;

/// The state of one `follow_kinds`. An adapter calls [`step`](Self::step) on a thread or task of its own.
pub struct Follower<T> {
    followed: Weak<FollowedCore<T>>,
    spec_of: SpecOf<T>,
    slots: BTreeMap<GroupKind, Slot<T>>,
    /// The interval of discovery. A forbidden kind is tried again after two.
    interval: Duration,
    discover_at: Time,
    has_discovered: bool,
    /// The errors of the last discovery, which were logged.
    discovery_errors: Vec<String>,
    signs_of_change: u64,
    /// The forbidden kinds at the last summary.
    reported: BTreeSet<GroupKind>,
    /// The earliest time for the next summary. A revoked role shows in one kind after the other.
    next_summary: Time,
}

/// What the adapter does next.
pub enum FollowerStep {
    /// Run discovery, and pass the result to [`Follower::discovered`]. Give up if the factory stops meanwhile.
    Discover,
    /// Wait until the factory's `changed` signal is notified, or for this long.
    Wait(Duration),
    /// Drop the follower.
    End,
}

impl<T: Send + Sync + 'static> Follower<T> {
    /// Creates a follower, and the handle that keeps it running.
    pub fn new(
        factory: &FactoryCore,
        spec_of: impl FnMut(&ApiResource) -> Option<InformerSpec<T>> + Send + 'static,
    ) -> (Self, Arc<FollowedCore<T>>) {
        let followed = Arc::new(FollowedCore::new(factory));
        let follower = Follower {
            followed: Arc::downgrade(&followed),
            spec_of: Box::new(spec_of),
            slots: BTreeMap::new(),
            interval: factory.poll_interval(),
            discover_at: Time::ZERO,
            has_discovered: false,
            discovery_errors: Vec::new(),
            signs_of_change: 0,
            reported: BTreeSet::new(),
            next_summary: Time::ZERO,
        };
        (follower, followed)
    }

    /// Starts and stops informers, and publishes the result.
    pub fn step(&mut self, factory: &FactoryCore) -> FollowerStep {
        let Some(followed) = self.followed.upgrade().filter(|_| !factory.is_stopping()) else {
            return FollowerStep::End;
        };
        if !factory.has_started.load(Ordering::Acquire) {
            return FollowerStep::Wait(TICK);
        }
        let now = factory.clock().now();
        self.advance_slots(factory, now);
        self.publish(&followed, now);
        for slot in self.slots.values_mut() {
            slot.begin_catch_up();
        }

        let signs = self.slots.iter().map(|(kind, slot)| slot.signs_of_change(kind)).fold(0, u64::wrapping_add);
        if std::mem::replace(&mut self.signs_of_change, signs) != signs {
            self.discover_at = self.discover_at.min(now + TICK);
        }
        if now >= self.discover_at {
            FollowerStep::Discover
        } else {
            FollowerStep::Wait(self.discover_at.since(now).min(TICK))
        }
    }

    /// Takes the result of [`FollowerStep::Discover`].
    pub fn discovered(&mut self, factory: &FactoryCore, result: Result<Discovery, Error>) {
        let now = factory.clock().now();
        self.discover_at = now + self.interval;
        let errors = match &result {
            Ok(discovery) => discovery.failures().iter().map(ToString::to_string).collect(),
            Err(_) if factory.is_stopping() => return,
            Err(error) => vec![format!("discovery failed: {error}")],
        };
        for error in errors.iter().filter(|error| !self.discovery_errors.contains(error)) {
            log_warning(format_args!("{error}; the kinds that are followed stay"));
        }
        self.discovery_errors = errors;
        match result {
            Ok(discovery) => self.apply(&discovery, now),
            // The delay of an informer whose connections are refused.
            Err(_) => self.discover_at = now + self.interval.min(3 * TICK),
        }
    }

    fn apply(&mut self, discovery: &Discovery, now: Time) {
        self.has_discovered = true;
        let has_failed = |kind: &GroupKind| discovery.failures().iter().any(|failure| failure.group == kind.group());
        let offers = offers(discovery, &mut self.spec_of);
        for (kind, slot) in &mut self.slots {
            if !offers.contains_key(kind) && !has_failed(kind) {
                slot.withdraw();
            }
        }
        for (kind, spec) in offers {
            match self.slots.get_mut(&kind) {
                Some(slot) => slot.offer(spec, discovery, now),
                None => _ = self.slots.insert(kind, Slot::new(spec)),
            }
        }
    }

    fn advance_slots(&mut self, factory: &FactoryCore, now: Time) {
        let retry_at = now + 2 * self.interval;
        self.slots.retain(|_, slot| !slot.is_gone());
        for slot in self.slots.values_mut() {
            slot.advance(now, retry_at);
        }
        let mut listing = self.slots.values().filter(|slot| slot.is_listing(now)).count();
        for (kind, slot) in &mut self.slots {
            if listing < MAX_FIRST_LISTS && slot.start(kind, factory, retry_at) {
                listing += 1;
            }
        }
    }

    /// Replaces the directory if it has changed.
    fn publish(&mut self, followed: &FollowedCore<T>, now: Time) {
        let old = followed.directory();
        let entry = |(kind, slot): (&GroupKind, &Slot<T>)| {
            (kind.clone(), slot.entry(now, old.kinds.get(kind).map(|entry| entry.state)))
        };
        let kinds: BTreeMap<_, _> = self.slots.iter().map(entry).collect();
        let is_settled = self.has_discovered && kinds.values().all(|entry| entry.state != KindState::Listing);
        if is_settled && now >= self.next_summary {
            self.report_forbidden(&kinds, now);
        }

        let unsettled = (old.unsettled.is_some() && !is_settled).then(|| self.lagging());
        let describe = |lagging: &Vec<Lagging>| lagging.iter().map(ToString::to_string).collect::<Vec<_>>();
        if kinds != old.kinds || unsettled.as_ref().map(describe) != old.unsettled.as_ref().map(describe) {
            followed.publish(Directory { kinds, unsettled });
        }
    }

    fn lagging(&self) -> Vec<Lagging> {
        let errors = self.discovery_errors.iter().filter(|_| !self.has_discovered);
        let discovery = errors.map(|error| Lagging::of(error.clone(), true));
        discovery.chain(self.slots.values().filter_map(Slot::lagging)).collect()
    }

    /// Logs one line for all forbidden kinds, if one of them is new.
    fn report_forbidden(&mut self, kinds: &BTreeMap<GroupKind, Entry<T>>, now: Time) {
        let forbidden = kinds.iter().filter(|(_, entry)| entry.state == KindState::Forbidden);
        let forbidden: BTreeSet<_> = forbidden.map(|(kind, _)| kind.clone()).collect();
        let new: Vec<_> = forbidden.difference(&self.reported).take(NAMED_KINDS).map(ToString::to_string).collect();
        if !new.is_empty() {
            self.next_summary = now + self.interval;
            log_warning(format_args!(
                "{} of {} kinds are forbidden, including {}; grant list and watch on them, or reject them in the function \
                 of follow_kinds",
                forbidden.len(),
                kinds.len(),
                new.join(", ")
            ));
        }
        self.reported = forbidden;
    }
}

impl<T> Drop for Follower<T> {
    fn drop(&mut self) {
        if let Some(followed) = self.followed.upgrade() {
            followed.end();
        }
    }
}

impl<T> PartialEq for Entry<T> {
    fn eq(&self, other: &Self) -> bool {
        let address = |entry: &Self| entry.cache.as_ref().map(Arc::as_ptr);
        self.state == other.state
            && self.is_paused == other.is_paused
            && self.resource == other.resource
            && address(self) == address(other)
    }
}
