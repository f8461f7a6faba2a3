//! [`Feed`]: merges the notifications of all followed kinds for one consumer.
//!
//! It has a handler on each kind's informer. All of them notify one signal, so the consumer needs no thread for each.

use super::delivered::Delivered;
use super::{Cache, Directory, FollowedCore, GroupKind, KindState};
use crate::base::sync::Arc;
use crate::informers::handler::{BorrowedDelivery, Deliveries, HandlerOptions, Next};
use crate::informers::informer::ForAdapters;
use informer_core::Obj;
use informer_core::listener::Notification;
use informer_core::store::Lookup;
use std::collections::{BTreeSet, VecDeque};

/// How many notifications one kind delivers before the next has its turn.
const TURN: usize = 64;

/// What the stream of `FollowedKinds::events` yields.
#[derive(Debug)]
#[non_exhaustive]
pub enum KindEvent<T> {
    /// An object of this kind was added, updated or deleted. The changes of one kind are in order.
    Object(GroupKind, Notification<T>),
    /// The kind has a new state. `Synced` follows its initial objects, and `Gone` its last deletion.
    State(GroupKind, KindState),
    /// Each kind of the first discovery has delivered its objects, is forbidden or is failing. It occurs once.
    Settled,
}

pub(super) struct Feed<T> {
    pub(super) followed: Arc<FollowedCore<T>>,
    /// The directory that `kinds` mirrors.
    directory: Option<Arc<Directory<T>>>,
    /// In the order of their turns.
    kinds: VecDeque<KindFeed<T>>,
    ready: VecDeque<KindEvent<T>>,
    has_settled: bool,
}

/// One kind, as one consumer knows it.
struct KindFeed<T> {
    kind: GroupKind,
    state: KindState,
    reported_state: Option<KindState>,
    handler: Option<Handler<T>>,
    is_paused: bool,
    delivered: Delivered<T>,
}

struct Handler<T> {
    cache: Cache<T>,
    deliveries: Deliveries<T>,
    has_initial_state: bool,
}

/// What [`Feed::poll`] has found.
pub(super) enum Polled<T> {
    Event(KindEvent<T>),
    /// Wait past this generation of the signal.
    Empty(u64),
    Ended,
}

impl<T: Send + Sync + 'static> Feed<T> {
    pub(super) fn new(followed: Arc<FollowedCore<T>>) -> Self {
        Feed { followed, directory: None, kinds: VecDeque::new(), ready: VecDeque::new(), has_settled: false }
    }

    pub(super) fn poll(&mut self) -> Polled<T> {
        if let Some(event) = self.ready.pop_front() {
            return Polled::Event(event);
        }
        let seen = self.followed.signal.generation();
        if self.followed.has_ended() {
            return Polled::Ended;
        }
        self.follow_directory();
        self.take_turns();
        if !self.has_settled && self.is_settled() {
            self.has_settled = true;
            self.ready.push_back(KindEvent::Settled);
        }
        self.ready.pop_front().map_or(Polled::Empty(seen), Polled::Event)
    }

    /// Gives the kinds their turns until one has an event.
    fn take_turns(&mut self) {
        let latest = self.followed.directory.read();
        // A newer directory may pause a kind. Its publication wakes the consumer.
        if !self.mirrors(&latest) {
            return;
        }
        for _ in 0..self.kinds.len() {
            if !self.ready.is_empty() {
                break;
            }
            self.kinds[0].take_turn(&mut self.ready);
            self.kinds.rotate_left(1);
        }
    }

    fn mirrors(&self, directory: &Arc<Directory<T>>) -> bool {
        self.directory.as_ref().is_some_and(|known| Arc::ptr_eq(known, directory))
    }

    fn is_settled(&self) -> bool {
        self.directory.as_ref().is_some_and(|directory| directory.unsettled.is_none())
            && self.kinds.iter().all(|feed| feed.reported_state.is_some() && !feed.awaits_initial_state())
    }

    fn follow_directory(&mut self) {
        let directory = self.followed.directory();
        if self.mirrors(&directory) {
            return;
        }
        let mut new_kinds: BTreeSet<_> = directory.kinds.keys().collect();
        for feed in std::mem::take(&mut self.kinds) {
            if new_kinds.remove(&feed.kind) {
                self.kinds.push_back(feed);
            } else {
                feed.end(&mut self.ready);
            }
        }
        self.kinds.extend(new_kinds.into_iter().map(KindFeed::new));

        for feed in &mut self.kinds {
            let entry = &directory.kinds[&feed.kind];
            feed.state = entry.state;
            feed.is_paused = entry.is_paused;
            feed.read_from(entry.cache.as_ref(), &self.followed, &mut self.ready);
        }
        self.directory = Some(directory);
    }
}

impl<T: Send + Sync + 'static> KindFeed<T> {
    fn new(kind: &GroupKind) -> Self {
        KindFeed {
            kind: kind.clone(),
            state: KindState::Listing,
            reported_state: None,
            handler: None,
            is_paused: false,
            delivered: Delivered::new(),
        }
    }

    /// Moves the handler to `cache`, if that is another one.
    fn read_from(&mut self, cache: Option<&Cache<T>>, followed: &FollowedCore<T>, ready: &mut VecDeque<KindEvent<T>>) {
        if cache.map(Arc::as_ptr) == self.handler.as_ref().map(|handler| Arc::as_ptr(&handler.cache)) {
            return;
        }
        let Some(cache) = cache else {
            // The kind was removed and installed again since the consumer's last call.
            let again = KindFeed { state: self.state, ..KindFeed::new(&self.kind) };
            return std::mem::replace(self, again).end(ready);
        };
        let options = HandlerOptions { signal: Some(Arc::clone(&followed.signal)), ..HandlerOptions::default() };
        let (_, deliveries) = cache.channel(options);
        deliveries.channel().mark_as_pulled();
        self.handler = Some(Handler { cache: Arc::clone(cache), deliveries, has_initial_state: false });
        self.delivered.begin_again();
    }

    fn awaits_initial_state(&self) -> bool {
        self.handler.as_ref().is_some_and(|handler| !handler.has_initial_state)
    }

    fn take_turn(&mut self, ready: &mut VecDeque<KindEvent<T>>) {
        if let Some(Handler { cache, deliveries, has_initial_state }) = &mut self.handler
            && !self.is_paused
        {
            let mut emit = |notification| ready.push_back(KindEvent::Object(self.kind.clone(), notification));
            for _ in 0..TURN {
                match deliveries.try_next() {
                    Next::Delivery(BorrowedDelivery::Notification(it)) => self.delivered.apply(it.clone(), &mut emit),
                    Next::Delivery(BorrowedDelivery::Synced) => {
                        let lister = cache.lister();
                        let is_undecodable = |it: &Obj<T>| matches!(lister.lookup(&it.key()), Lookup::Undecodable(_));
                        self.delivered.end_initial_state(is_undecodable).into_iter().for_each(&mut emit);
                        deliveries.synced(None, |_| {});
                        *has_initial_state = true;
                    }
                    Next::Empty(_) | Next::Closed => break,
                }
            }
        }
        if !self.awaits_initial_state() && self.reported_state.replace(self.state) != Some(self.state) {
            ready.push_back(KindEvent::State(self.kind.clone(), self.state));
        }
    }

    /// Ends a kind whose cache was empty. Its handler may not have delivered the last deletions yet.
    fn end(self, ready: &mut VecDeque<KindEvent<T>>) {
        ready.extend(self.delivered.into_deletions().map(|deletion| KindEvent::Object(self.kind.clone(), deletion)));
        ready.push_back(KindEvent::State(self.kind, KindState::Gone));
    }
}
