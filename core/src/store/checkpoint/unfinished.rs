//! [`Unfinished`]: keeps each deleted object until the informer's consumers have finished with its deletion.
//!
//! The next run reports only the deletions of objects that are in the saved state. The cache is ahead of its consumers,
//! so a saved state must also have the objects that are kept here.
//!
//! | A consumer that | Keeps an object | Until |
//! |---|---|---|
//! | Is running | From the commit that deletes it | It has processed that commit, and its own queue is done with the key |
//! | Has panicked | If that was on the object's deletion | The run ends |
//! | Has ended | That it may have seen, from the commit that deletes it | The run ends |
//! | Is not added yet | Of the saved state that this run has started from | The next save |
//!
//! For a consumer with a filter, an update can mean a deletion. So it keeps the object that an update replaces too.
//!
//! The next run cannot tell its consumers apart, so all of them receive a kept deletion. One that has finished with it may
//! have gone on to a new object of that name, whose data a repeated cleanup would delete. [`EarlierObjects`] marks those objects.

use crate::object::{Key, KeyRef};
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use foldhash::fast::FixedState;
use hashbrown::HashSet;

/// The most objects that one list keeps, unless the cache has had more. It equals the default limit of a handler's ring.
const MIN_LIMIT: usize = 10_000;

/// The position of the objects from a saved state. That of each commit is greater.
const PRELOADED: u64 = 1;

/// Identifies a consumer among those of its informer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConsumerId(pub u64);

/// What a commit has done to one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeKind {
    /// The key was not cached.
    Added,
    /// Its object has a new version.
    Replaced,
    /// Its object has left the cache.
    Deleted,
}

/// The objects that an informer keeps for its consumers. `O` is a handle to an object.
///
/// No method drops an object. Released ones wait in [`take_released`](Self::take_released), so that the caller can drop
/// them outside its lock.
pub struct Unfinished<O> {
    running: Vec<Consumer<O>>,
    panicked: VecDeque<O>,
    ended: Absent<O>,
    /// What the consumers that are not added yet will start with.
    not_added: Absent<O>,
    has_listed: bool,
    /// The position of the current commit.
    position: u64,
    limit: usize,
    released: Vec<O>,
}

/// The objects that a saved state or a new consumer needs beside the cached ones. Some can occur twice.
pub struct EarlierObjects<O> {
    /// These are always passed on.
    pub needed: Vec<O>,
    /// Another consumer has finished with their change. They are left out if a new object has their name.
    pub finished_by_another: Vec<O>,
}

impl<O: Clone> EarlierObjects<O> {
    fn split<'a>(entries: impl Iterator<Item = &'a Entry<O>>, is_finished: impl Fn(&Entry<O>) -> bool) -> Self
    where
        O: 'a,
    {
        let mut objects = EarlierObjects { needed: Vec::new(), finished_by_another: Vec::new() };
        for entry in entries {
            let list = if is_finished(entry) { &mut objects.finished_by_another } else { &mut objects.needed };
            list.push(entry.object.clone());
        }
        objects
    }
}

#[derive(Clone)]
struct Entry<O> {
    /// The position of the commit that has deleted or replaced the object.
    position: u64,
    key: Key,
    object: O,
    /// Another consumer is past that commit, and has no unfinished change of the key.
    is_finished_by_another: bool,
    /// That was so before the consumer that has this entry was added. It may be the same consumer, added again.
    was_finished_before_add: bool,
}

impl<O> Entry<O> {
    fn new(position: u64, key: Key, object: O) -> Self {
        Entry { position, key, object, is_finished_by_another: false, was_finished_before_add: false }
    }
}

struct Consumer<O> {
    id: ConsumerId,
    is_filtered: bool,
    /// Oldest first.
    entries: VecDeque<Entry<O>>,
    /// The position of the last entry that the limit has removed, until the consumer has caught up.
    incomplete_until: Option<u64>,
}

/// The objects kept for consumers that receive no changes.
struct Absent<O> {
    /// Oldest first.
    entries: VecDeque<Entry<O>>,
    interest: Interest,
    /// The cached keys that need no further entry: their object is new, or an entry has the version that was seen.
    unseen: HashSet<Key, FixedState>,
}

/// The changes that absent consumers need to learn of.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Interest {
    Nothing,
    Deletions,
    DeletionsAndUpdates,
}

impl Interest {
    fn of_consumer(is_filtered: bool) -> Self {
        if is_filtered { Interest::DeletionsAndUpdates } else { Interest::Deletions }
    }

    fn includes(self, kind: ChangeKind) -> bool {
        match kind {
            ChangeKind::Added => false,
            ChangeKind::Replaced => self == Interest::DeletionsAndUpdates,
            ChangeKind::Deleted => self != Interest::Nothing,
        }
    }
}

impl<O> Absent<O> {
    fn new(seed: u64) -> Self {
        let unseen = HashSet::with_hasher(FixedState::with_seed(seed));
        Absent { entries: VecDeque::new(), interest: Interest::Nothing, unseen }
    }

    /// Notes a change, and returns whether the key's previous object must be kept.
    fn needs(&mut self, kind: ChangeKind, key: KeyRef<'_>) -> bool {
        match kind {
            ChangeKind::Added if self.interest != Interest::Nothing => {
                self.unseen.insert(key.to_key());
                false
            }
            ChangeKind::Replaced if self.interest.includes(kind) => self.unseen.insert(key.to_key()),
            ChangeKind::Deleted if self.interest.includes(kind) => !self.unseen.remove(&key.to_key()),
            ChangeKind::Added | ChangeKind::Replaced | ChangeKind::Deleted => false,
        }
    }

    /// Counts every cached object as seen, and keeps it after a change that `interest` includes.
    fn restart(&mut self, interest: Interest) {
        self.interest = interest;
        self.unseen.clear();
        self.unseen.shrink_to_fit();
    }
}

/// Recording changes.
impl<O: Clone> Unfinished<O> {
    /// Creates the record of an informer that starts without saved state. `seed` seeds its hash tables.
    pub fn new(seed: u64) -> Self {
        Unfinished {
            running: Vec::new(),
            panicked: VecDeque::new(),
            ended: Absent::new(seed),
            not_added: Absent::new(seed),
            has_listed: false,
            position: PRELOADED,
            limit: MIN_LIMIT,
            released: Vec::new(),
        }
    }

    /// Starts from a saved state that has these `earlier` objects. Call it before any other method.
    pub fn preload(&mut self, earlier: impl Iterator<Item = (Key, O)>) {
        self.not_added.entries.extend(earlier.map(|(key, object)| Entry::new(PRELOADED, key, object)));
        self.not_added.restart(Interest::DeletionsAndUpdates);
    }

    /// Starts a commit, and returns its position. `cached` is the most objects that the cache has before or after it.
    pub fn begin_commit(&mut self, is_list: bool, cached: usize) -> u64 {
        self.limit = self.limit.max(cached);
        self.position += 1;
        self.has_listed |= is_list;
        self.position
    }

    /// The position of the last commit.
    pub fn position(&self) -> u64 {
        self.position
    }

    /// Records one change of the current commit. `previous` returns the object that it has deleted or replaced.
    pub fn record(&mut self, kind: ChangeKind, key: KeyRef<'_>, previous: &dyn Fn() -> O) {
        let position = self.position;
        let entry = || Entry::new(position, key.to_key(), previous());
        for consumer in &mut self.running {
            if Interest::of_consumer(consumer.is_filtered).includes(kind) {
                consumer.entries.push_back(entry());
            }
        }
        for absent in [&mut self.ended, &mut self.not_added] {
            if absent.needs(kind, key) {
                absent.entries.push_back(entry());
            }
        }
    }

    /// Records that a consumer has panicked on a change. `previous` is as for [`record`](Self::record).
    pub fn record_panic(&mut self, is_filtered: bool, kind: ChangeKind, previous: &dyn Fn() -> O) {
        if Interest::of_consumer(is_filtered).includes(kind) {
            self.panicked.push_back(previous());
        }
    }
}

/// Following the consumers. Each method ignores an id that has ended.
impl<O: Clone> Unfinished<O> {
    /// Adds a consumer, which has not finished with the changes since the saved state.
    pub fn add(&mut self, id: ConsumerId, is_filtered: bool) {
        let mut entries = self.not_added.entries.clone();
        for entry in &mut entries {
            entry.was_finished_before_add = entry.is_finished_by_another;
        }
        self.running.push(Consumer { id, is_filtered, entries, incomplete_until: None });
    }

    /// The objects that are kept for a consumer. It needs each change that was unfinished when it was added.
    pub fn objects_of(&self, id: ConsumerId) -> EarlierObjects<O> {
        EarlierObjects::split(self.entries_of(id), |entry| entry.was_finished_before_add)
    }

    /// The keys of the objects that a consumer keeps from the commits up to `position`.
    pub fn keys_until(&self, id: ConsumerId, position: u64) -> Vec<Key> {
        self.entries_of(id).take_while(|entry| entry.position <= position).map(|entry| entry.key.clone()).collect()
    }

    fn entries_of(&self, id: ConsumerId) -> impl Iterator<Item = &Entry<O>> {
        self.running.iter().filter(move |consumer| consumer.id == id).flat_map(|consumer| &consumer.entries)
    }

    /// Records that a consumer has processed the commits up to `position`, except for the keys that are `queued`.
    pub fn advance(&mut self, id: ConsumerId, position: u64, is_queued: &dyn Fn(&Key) -> bool) {
        let Some(consumer) = self.running.iter_mut().find(|consumer| consumer.id == id) else { return };
        for entry in core::mem::take(&mut consumer.entries) {
            if entry.position <= position && !is_queued(&entry.key) {
                self.released.push(entry.object);
            } else {
                consumer.entries.push_back(entry);
            }
        }
        consumer.incomplete_until.take_if(|until| *until <= position && consumer.entries.is_empty());

        // A consumer that is stuck has seen the oldest objects, and few of the newest.
        while consumer.entries.len() > self.limit {
            let Some(newest) = consumer.entries.pop_back() else { break };
            consumer.incomplete_until = consumer.incomplete_until.max(Some(newest.position));
            self.released.push(newest.object);
        }
        self.mark_finished(id, position);
    }

    /// Marks the entries of all others that this consumer has finished with, having processed the commits up to `position`.
    fn mark_finished(&mut self, id: ConsumerId, position: u64) {
        let mut unfinished = self.keys_until(id, position);
        unfinished.sort_unstable_by(|a, b| a.as_str().cmp(b.as_str()));
        let is_unfinished = |key: &Key| unfinished.binary_search_by(|other| other.as_str().cmp(key.as_str())).is_ok();

        let others = self.running.iter_mut().filter(|other| other.id != id).flat_map(|other| &mut other.entries);
        for entry in others.chain(&mut self.ended.entries).chain(&mut self.not_added.entries) {
            if !entry.is_finished_by_another && entry.position <= position {
                entry.is_finished_by_another = !is_unfinished(&entry.key);
            }
        }
    }

    /// True if the limit has released an object whose deletion this consumer has not processed.
    pub fn is_incomplete(&self, id: ConsumerId) -> bool {
        self.running.iter().any(|consumer| consumer.id == id && consumer.incomplete_until.is_some())
    }

    /// Records that a consumer will process nothing more.
    pub fn end(&mut self, id: ConsumerId) {
        let Some(index) = self.running.iter().position(|consumer| consumer.id == id) else { return };
        let consumer = self.running.swap_remove(index);

        // The limit counts each change once, and drops the oldest.
        let mut entries: Vec<_> = self.ended.entries.drain(..).chain(consumer.entries).collect();
        entries.sort_by(|a, b| (a.position, a.key.as_str()).cmp(&(b.position, b.key.as_str())));
        for entry in entries {
            // Only a saved state can have several objects of one key at one position.
            let is_same_change = |last: &Entry<O>| last.position == entry.position && last.key == entry.key;
            if entry.position != PRELOADED && self.ended.entries.back().is_some_and(is_same_change) {
                self.released.push(entry.object);
            } else {
                self.ended.entries.push_back(entry);
            }
        }
        self.ended.restart(self.ended.interest.max(Interest::of_consumer(consumer.is_filtered)));
    }
}

/// Saving, and releasing objects.
impl<O: Clone> Unfinished<O> {
    /// Returns the objects that a saved state needs beside the cache as it was at `position`.
    pub fn save(&mut self, position: u64) -> EarlierObjects<O> {
        let mut entries: Vec<_> = self.ended.entries.iter().collect();
        for consumer in &self.running {
            entries.extend(&consumer.entries);
        }

        // A run that has not listed yet saves the state that it has started from.
        if self.has_listed {
            self.not_added.restart(Interest::Nothing);
            self.released.extend(core::mem::take(&mut self.not_added.entries).into_iter().map(|entry| entry.object));
        } else {
            entries.extend(&self.not_added.entries);
        }

        // An object of a later commit is either in that cache, or newer than it.
        entries.retain(|entry| entry.position <= position);
        let mut objects = EarlierObjects::split(entries.into_iter(), |entry| entry.is_finished_by_another);
        objects.needed.extend(self.panicked.iter().cloned());
        objects
    }

    /// Applies the limit to the objects of consumers that have panicked or ended. Returns true if that releases any.
    ///
    /// The oldest go first. A consumer that has just ended is the most likely one to return in the next run.
    pub fn enforce_limit(&mut self) -> bool {
        let released_before = self.released.len();
        let excess = self.panicked.len().saturating_sub(self.limit);
        self.released.extend(self.panicked.drain(..excess));
        let excess = self.ended.entries.len().saturating_sub(self.limit);
        self.released.extend(self.ended.entries.drain(..excess).map(|entry| entry.object));
        self.released.len() > released_before
    }

    /// Returns the objects that are no longer kept.
    pub fn take_released(&mut self) -> Vec<O> {
        core::mem::take(&mut self.released)
    }
}

#[cfg(test)]
mod tests {
    use super::ChangeKind::{Added, Deleted, Replaced};
    use super::*;
    use std::format;

    const NOW: u64 = u64::MAX;
    const PLAIN: ConsumerId = ConsumerId(1);
    const FILTERED: ConsumerId = ConsumerId(2);

    /// Commits one change. The previous object is represented by the position of the commit.
    fn commit(unfinished: &mut Unfinished<u64>, kind: ChangeKind, name: &str) -> u64 {
        let position = unfinished.begin_commit(true, 0);
        unfinished.record(kind, Key::new("ns", name).borrowed(), &|| position);
        position
    }

    #[test]
    fn running_consumer_keeps_a_deletion_until_it_is_processed_and_leaves_the_queue() {
        let mut unfinished = Unfinished::new(1);
        unfinished.add(PLAIN, false);
        commit(&mut unfinished, Replaced, "a");
        let queued = commit(&mut unfinished, Deleted, "a");
        let done = commit(&mut unfinished, Deleted, "b");
        let waiting = commit(&mut unfinished, Deleted, "c");

        unfinished.advance(PLAIN, done, &|key| key.name() == "a");
        assert_eq!(unfinished.save(NOW).needed, [queued, waiting]);
        assert_eq!(unfinished.save(done).needed, [queued]);
        assert_eq!(unfinished.take_released(), [done]);
        unfinished.advance(PLAIN, waiting, &|_| false);
        assert!(unfinished.save(NOW).needed.is_empty());
    }

    #[test]
    fn deletion_that_one_consumer_has_finished_is_marked_for_the_others() {
        let mut unfinished = Unfinished::new(1);
        unfinished.add(PLAIN, false);
        unfinished.add(FILTERED, true);
        let queued = commit(&mut unfinished, Deleted, "b");
        let finished = commit(&mut unfinished, Deleted, "a");
        unfinished.advance(PLAIN, finished, &|key| key.name() == "b");
        let saved = unfinished.save(NOW);
        assert_eq!(saved.finished_by_another, [finished]);
        assert_eq!(saved.needed, [queued, queued]);
    }

    #[test]
    fn ended_consumer_keeps_only_the_objects_that_it_may_have_seen() {
        let mut unfinished = Unfinished::new(1);
        unfinished.add(PLAIN, false);
        unfinished.end(PLAIN);
        commit(&mut unfinished, Replaced, "seen");
        let seen = commit(&mut unfinished, Deleted, "seen");
        for name in ["seen", "new"] {
            commit(&mut unfinished, Added, name);
            commit(&mut unfinished, Deleted, name);
        }
        assert_eq!(unfinished.save(NOW).needed, [seen]);
    }

    #[test]
    fn ended_consumer_with_a_filter_keeps_the_version_that_it_has_seen() {
        let mut unfinished = Unfinished::new(1);
        unfinished.add(FILTERED, true);
        unfinished.end(FILTERED);
        let seen = commit(&mut unfinished, Replaced, "a");
        commit(&mut unfinished, Replaced, "a");
        commit(&mut unfinished, Deleted, "a");
        assert_eq!(unfinished.save(NOW).needed, [seen]);
    }

    #[test]
    fn later_consumer_starts_with_the_changes_since_the_saved_state_until_the_next_save() {
        let mut unfinished = Unfinished::new(1);
        unfinished.preload([(Key::new("ns", "earlier"), 0)].into_iter());
        assert_eq!(unfinished.save(NOW).needed, [0], "nothing is listed yet");
        let listed = commit(&mut unfinished, Replaced, "a");
        unfinished.add(ConsumerId(3), false);
        let replaced = commit(&mut unfinished, Replaced, "b");
        let watched = commit(&mut unfinished, Deleted, "b");
        unfinished.advance(ConsumerId(3), listed, &|_| false);
        unfinished.add(PLAIN, false);
        unfinished.advance(ConsumerId(3), watched, &|_| false);
        let objects = unfinished.objects_of(PLAIN);
        assert_eq!(objects.finished_by_another, [0, listed]);
        assert_eq!(objects.needed, [replaced], "it was unfinished when the consumer was added");

        unfinished.advance(PLAIN, watched, &|_| false);
        assert!(unfinished.save(NOW).needed.is_empty());
        unfinished.add(FILTERED, true);
        assert!(unfinished.objects_of(FILTERED).needed.is_empty());
    }

    #[test]
    fn deletion_that_two_ended_consumers_lack_is_kept_once() {
        let mut unfinished = Unfinished::new(1);
        unfinished.add(PLAIN, false);
        unfinished.add(FILTERED, true);
        let deleted = ["a", "b"].map(|name| commit(&mut unfinished, Deleted, name));
        unfinished.end(PLAIN);
        unfinished.end(FILTERED);
        assert_eq!(unfinished.save(NOW).needed, deleted);
    }

    #[test]
    fn limit_keeps_the_oldest_objects_of_a_stuck_consumer_and_the_newest_of_ended_ones() {
        let mut unfinished = Unfinished::new(1);
        unfinished.add(PLAIN, false);
        let positions: Vec<_> = (0..=MIN_LIMIT).map(|n| commit(&mut unfinished, Deleted, &format!("{n}"))).collect();
        unfinished.advance(PLAIN, 0, &|_| false);
        assert!(unfinished.is_incomplete(PLAIN));
        assert_eq!(unfinished.take_released(), [positions[MIN_LIMIT]]);

        unfinished.end(PLAIN);
        assert!(!unfinished.enforce_limit());
        commit(&mut unfinished, Deleted, "last");
        assert!(unfinished.enforce_limit());
        assert_eq!(unfinished.take_released(), [positions[0]]);
    }
}
