//! [`Feed`]: merges the notifications of all followed kinds for one consumer.
//!
//! It has a handler on each kind's informer. All of them notify one signal, so the consumer needs no thread for each.
//!
//! **When a kind gets another informer, the consumer receives nothing that is older than what it already has.** The former
//! informer has gone on delivering during the new one's first list. So the feed stops reading it, and reads the new one
//! once that has caught up with the server.

use super::delivered::Delivered;
use super::{Cache, Directory, FollowedCore, GroupKind, KindState};
use crate::base::sync::Arc;
use crate::informers::handler::{BorrowedDelivery, Deliveries, HandlerOptions, Next};
use crate::informers::informer::{AnyCache, ChangeListener, ForAdapters, Round};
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
    source: Source<T>,
    delivered: Delivered<T>,
}

/// Where the notifications of one kind come from.
enum Source<T> {
    None,
    CatchingUp(CatchingUp<T>),
    Handler(Handler<T>),
}

/// An informer that may be behind the one that it replaces.
struct CatchingUp<T> {
    cache: Cache<T>,
    /// It is later than the last delivery from the former informer.
    round: Round,
    listener: Arc<ChangeListener>,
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

        for _ in 0..self.kinds.len() {
            if !self.ready.is_empty() {
                break;
            }
            self.kinds[0].take_turn(&self.followed, &mut self.ready);
            self.kinds.rotate_left(1);
        }
        if !self.has_settled && self.is_settled() {
            self.has_settled = true;
            self.ready.push_back(KindEvent::Settled);
        }
        self.ready.pop_front().map_or(Polled::Empty(seen), Polled::Event)
    }

    fn is_settled(&self) -> bool {
        self.directory.as_ref().is_some_and(|directory| directory.unsettled.is_none())
            && self.kinds.iter().all(|feed| feed.reported_state.is_some() && !feed.awaits_initial_state())
    }

    fn follow_directory(&mut self) {
        let directory = self.followed.directory();
        if self.directory.as_ref().is_some_and(|known| Arc::ptr_eq(known, &directory)) {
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
            feed.read_from(entry.cache.as_ref(), &self.followed, &mut self.ready);
        }
        self.directory = Some(directory);
    }
}

impl<T: Send + Sync + 'static> KindFeed<T> {
    fn new(kind: &GroupKind) -> Self {
        let delivered = Delivered::new();
        KindFeed {
            kind: kind.clone(),
            state: KindState::Listing,
            reported_state: None,
            source: Source::None,
            delivered,
        }
    }

    /// Makes `cache` the source, if that is another one.
    fn read_from(&mut self, cache: Option<&Cache<T>>, followed: &FollowedCore<T>, ready: &mut VecDeque<KindEvent<T>>) {
        if cache.map(Arc::as_ptr) == self.source.cache().map(Arc::as_ptr) {
            return;
        }
        let Some(cache) = cache else {
            // The kind was removed and installed again since the consumer's last call.
            let again = KindFeed { state: self.state, ..KindFeed::new(&self.kind) };
            return std::mem::replace(self, again).end(ready);
        };
        self.source = match self.source {
            Source::None => Source::Handler(Handler::new(cache, followed)),
            Source::CatchingUp(_) | Source::Handler(_) => Source::CatchingUp(CatchingUp::start(cache, followed)),
        };
        self.delivered.begin_again();
    }

    fn awaits_initial_state(&self) -> bool {
        match &self.source {
            Source::None => false,
            // An informer that fails may never catch up, and the consumer has to learn of the failure.
            Source::CatchingUp(_) => self.state == KindState::Synced,
            Source::Handler(handler) => !handler.has_initial_state,
        }
    }

    fn take_turn(&mut self, followed: &FollowedCore<T>, ready: &mut VecDeque<KindEvent<T>>) {
        if let Source::CatchingUp(catching_up) = &self.source
            && catching_up.poll()
        {
            self.source = Source::Handler(Handler::new(&catching_up.cache, followed));
        }
        if let Source::Handler(Handler { cache, deliveries, has_initial_state }) = &mut self.source {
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

impl<T> Source<T> {
    fn cache(&self) -> Option<&Cache<T>> {
        match self {
            Source::None => None,
            Source::CatchingUp(CatchingUp { cache, .. }) | Source::Handler(Handler { cache, .. }) => Some(cache),
        }
    }
}

impl<T: Send + Sync + 'static> CatchingUp<T> {
    fn start(cache: &Cache<T>, followed: &FollowedCore<T>) -> Self {
        let round = Round::now();
        <dyn AnyCache>::request_catch_up(&*cache.0, round);
        CatchingUp { cache: Arc::clone(cache), round, listener: ChangeListener::new(Arc::clone(&followed.signal)) }
    }

    /// True if the informer has caught up. Otherwise the consumer is woken when it has.
    fn poll(&self) -> bool {
        let cache: &dyn AnyCache = &*self.cache.0;
        cache.status().freshness.listen(&self.listener);
        cache.has_caught_up(self.round)
    }
}

impl<T: Send + Sync + 'static> Handler<T> {
    fn new(cache: &Cache<T>, followed: &FollowedCore<T>) -> Self {
        let options = HandlerOptions { signal: Some(Arc::clone(&followed.signal)), ..HandlerOptions::default() };
        let (_, deliveries) = cache.channel(options);
        deliveries.channel().mark_as_pulled();
        Handler { cache: Arc::clone(cache), deliveries, has_initial_state: false }
    }
}
