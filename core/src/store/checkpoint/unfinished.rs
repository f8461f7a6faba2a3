//! [`Unfinished`]: keeps each deleted object until the informer's consumers have finished with its deletion.
//!
//! **Within the limit, a save loses no deletion, unless a newer object has the name. No run receives a deletion after that
//! newer object.**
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
//! Every consumer of the next run receives a kept deletion. One of them may have gone on to a new object of that name, whose
//! data a repeated cleanup would delete. A consumer's progress is known only roughly, so a save always leaves such a deletion out.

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
    panicked: VecDeque<Entry<O>>,
    ended: Absent<O>,
    /// What the consumers that are not added yet will start with.
    not_added: Absent<O>,
    has_listed: bool,
    /// The position of the current commit.
    position: u64,
    limit: usize,
    released: Vec<O>,
}

/// The objects that a new consumer needs beside the cached ones. Some can occur twice.
pub struct EarlierObjects<O> {
    /// These are always passed on.
    pub needed: Vec<O>,
    /// Another consumer has finished with their change. They are left out if a new object has their name.
    pub finished_by_another: Vec<O>,
}

#[derive(Clone)]
struct Entry<O> {
    /// The position of the commit that has deleted or replaced the object.
    position: u64,
    key: Key,
    object: O,
    kind: ChangeKind,
    /// Another consumer had finished with that commit before this one was added. It may be the same consumer, added again.
    is_finished_by_another: bool,
}

impl<O> Entry<O> {
    fn new(position: u64, kind: ChangeKind, key: Key, object: O) -> Self {
        Entry { position, key, object, kind, is_finished_by_another: false }
    }
}

/// Which of a list's entries the limit removes first.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Expendable {
    Oldest,
    Newest,
}

/// Removes and returns the entries beyond `limit`. Replaced versions go before deletions.
fn take_excess<O>(entries: &mut VecDeque<Entry<O>>, limit: usize, first: Expendable) -> Vec<Entry<O>> {
    let excess = entries.len().saturating_sub(limit);
    if excess == 0 {
        return Vec::new();
    }
    let mut order = Vec::from_iter(0..entries.len());
    if first == Expendable::Newest {
        order.reverse();
    }
    order.sort_by_key(|index| entries[*index].kind == ChangeKind::Deleted);
    let mut is_removed = alloc::vec![false; entries.len()];
    for index in &order[..excess] {
        is_removed[*index] = true;
    }

    let mut removed = Vec::new();
    for (entry, is_removed) in core::mem::take(entries).into_iter().zip(is_removed) {
        if is_removed { removed.push(entry) } else { entries.push_back(entry) }
    }
    removed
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
        // The file does not say which of them were only replaced.
        self.not_added
            .entries
            .extend(earlier.map(|(key, object)| Entry::new(PRELOADED, ChangeKind::Deleted, key, object)));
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
        let entry = || Entry::new(position, kind, key.to_key(), previous());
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
    pub fn record_panic(&mut self, is_filtered: bool, kind: ChangeKind, key: KeyRef<'_>, previous: &dyn Fn() -> O) {
        if Interest::of_consumer(is_filtered).includes(kind) {
            self.panicked.push_back(Entry::new(self.position, kind, key.to_key(), previous()));
        }
    }
}

/// Following the consumers. Each method ignores an id that has ended.
impl<O: Clone> Unfinished<O> {
    /// Adds a consumer, which has not finished with the changes since the saved state.
    pub fn add(&mut self, id: ConsumerId, is_filtered: bool) {
        let entries = self.not_added.entries.clone();
        self.running.push(Consumer { id, is_filtered, entries, incomplete_until: None });
    }

    /// The objects that are kept for a consumer. It needs each change that was unfinished when it was added.
    pub fn objects_of(&self, id: ConsumerId) -> EarlierObjects<O> {
        let mut objects = EarlierObjects { needed: Vec::new(), finished_by_another: Vec::new() };
        for entry in self.entries_of(id) {
            let list =
                if entry.is_finished_by_another { &mut objects.finished_by_another } else { &mut objects.needed };
            list.push(entry.object.clone());
        }
        objects
    }

    /// The keys of the objects that a consumer keeps from the commits up to `position`.
    pub fn keys_until(&self, id: ConsumerId, position: u64) -> Vec<Key> {
        self.entries_of(id).take_while(|entry| entry.position <= position).map(|entry| entry.key.clone()).collect()
    }

    fn entries_of(&self, id: ConsumerId) -> impl Iterator<Item = &Entry<O>> {
        self.running.iter().filter(move |consumer| consumer.id == id).flat_map(|consumer| &consumer.entries)
    }

    /// Records that a consumer has processed the commits up to `position`, except for what its own queue still has.
    /// `first_queued` returns the position of the first commit whose change of a key may be there.
    pub fn advance(&mut self, id: ConsumerId, position: u64, first_queued: &dyn Fn(&Key) -> Option<u64>) {
        let Some(consumer) = self.running.iter_mut().find(|consumer| consumer.id == id) else { return };
        for entry in core::mem::take(&mut consumer.entries) {
            if entry.position <= position && first_queued(&entry.key).is_none_or(|first| entry.position < first) {
                self.released.push(entry.object);
            } else {
                consumer.entries.push_back(entry);
            }
        }
        consumer.incomplete_until.take_if(|until| *until <= position && consumer.entries.is_empty());

        // A consumer that is stuck has seen the oldest objects, and few of the newest.
        for entry in take_excess(&mut consumer.entries, self.limit, Expendable::Newest) {
            consumer.incomplete_until = consumer.incomplete_until.max(Some(entry.position));
            self.released.push(entry.object);
        }
        self.mark_finished(id, position);
    }

    /// Marks what this consumer has finished with for those that are added later. It has processed the commits up to `position`.
    fn mark_finished(&mut self, id: ConsumerId, position: u64) {
        let mut unfinished = self.keys_until(id, position);
        unfinished.sort_unstable_by(|a, b| a.as_str().cmp(b.as_str()));
        let is_unfinished = |key: &Key| unfinished.binary_search_by(|other| other.as_str().cmp(key.as_str())).is_ok();

        for entry in &mut self.not_added.entries {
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
    pub fn save(&mut self, position: u64) -> Vec<O> {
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
        entries.into_iter().chain(&self.panicked).map(|entry| entry.object.clone()).collect()
    }

    /// Applies the limit to the objects of consumers that have panicked or ended. Returns true if that releases any.
    ///
    /// The oldest go first. A consumer that has just ended is the most likely one to return in the next run.
    pub fn enforce_limit(&mut self) -> bool {
        let released_before = self.released.len();
        for entries in [&mut self.panicked, &mut self.ended.entries] {
            let excess = take_excess(entries, self.limit, Expendable::Oldest);
            self.released.extend(excess.into_iter().map(|entry| entry.object));
        }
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

        unfinished.advance(PLAIN, done, &|key| (key.name() == "a").then_some(0));
        assert_eq!(unfinished.save(NOW), [queued, waiting]);
        assert_eq!(unfinished.save(done), [queued]);
        assert_eq!(unfinished.take_released(), [done]);
        unfinished.advance(PLAIN, waiting, &|_| None);
        assert!(unfinished.save(NOW).is_empty());
    }

    #[test]
    fn limit_drops_replaced_versions_before_deletions() {
        for has_ended in [false, true] {
            let mut unfinished = Unfinished::new(1);
            unfinished.add(FILTERED, true);
            let first = commit(&mut unfinished, Deleted, "first");
            for _ in 0..MIN_LIMIT {
                commit(&mut unfinished, Replaced, "busy");
            }
            let last = commit(&mut unfinished, Deleted, "last");
            if has_ended {
                unfinished.end(FILTERED);
                assert!(unfinished.enforce_limit());
            } else {
                unfinished.advance(FILTERED, 0, &|_| None);
            }
            let saved = unfinished.save(NOW);
            assert_eq!((saved.len(), saved[0], saved[MIN_LIMIT - 1]), (MIN_LIMIT, first, last));
        }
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
        assert_eq!(unfinished.save(NOW), [seen]);
    }

    #[test]
    fn ended_consumer_with_a_filter_keeps_the_version_that_it_has_seen() {
        let mut unfinished = Unfinished::new(1);
        unfinished.add(FILTERED, true);
        unfinished.end(FILTERED);
        let seen = commit(&mut unfinished, Replaced, "a");
        commit(&mut unfinished, Replaced, "a");
        commit(&mut unfinished, Deleted, "a");
        assert_eq!(unfinished.save(NOW), [seen]);
    }

    #[test]
    fn later_consumer_starts_with_the_changes_since_the_saved_state_until_the_next_save() {
        let mut unfinished = Unfinished::new(1);
        unfinished.preload([(Key::new("ns", "earlier"), 0)].into_iter());
        assert_eq!(unfinished.save(NOW), [0], "nothing is listed yet");
        let listed = commit(&mut unfinished, Replaced, "a");
        unfinished.add(ConsumerId(3), false);
        let replaced = commit(&mut unfinished, Replaced, "b");
        let watched = commit(&mut unfinished, Deleted, "b");
        unfinished.advance(ConsumerId(3), listed, &|_| None);
        unfinished.add(PLAIN, false);
        unfinished.advance(ConsumerId(3), watched, &|_| None);
        let objects = unfinished.objects_of(PLAIN);
        assert_eq!(objects.finished_by_another, [0, listed]);
        assert_eq!(objects.needed, [replaced], "it was unfinished when the consumer was added");

        unfinished.advance(PLAIN, watched, &|_| None);
        assert!(unfinished.save(NOW).is_empty());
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
        assert_eq!(unfinished.save(NOW), deleted);
    }

    #[test]
    fn limit_keeps_the_oldest_objects_of_a_stuck_consumer_and_the_newest_of_ended_ones() {
        let mut unfinished = Unfinished::new(1);
        unfinished.add(PLAIN, false);
        let positions: Vec<_> = (0..=MIN_LIMIT).map(|n| commit(&mut unfinished, Deleted, &format!("{n}"))).collect();
        unfinished.advance(PLAIN, 0, &|_| None);
        assert!(unfinished.is_incomplete(PLAIN));
        assert_eq!(unfinished.take_released(), [positions[MIN_LIMIT]]);

        unfinished.end(PLAIN);
        assert!(!unfinished.enforce_limit());
        commit(&mut unfinished, Deleted, "last");
        assert!(unfinished.enforce_limit());
        assert_eq!(unfinished.take_released(), [positions[0]]);
    }
}
