//! Atomic changes to the store, and the notifications that they produce.

use super::Store;
use super::hash_of;
use super::index::Indexers;
use super::item::{Fresh, Gone, Item};
use super::namespaces::CommitScope;
use super::quarantine::{BadItem, QuarantineChange, Rejected};
use super::slot::Slot;
use super::staged::Staged;
use crate::event::{Cause, Notification};
use crate::guard::{Guard, NoGuard, drop_guarded};
use crate::object::{Key, Obj, Version, same_incarnation};
use alloc::vec::Vec;
use core::hint;

/// The most events that one commit applies: the writer holds its lock for a few microseconds and no longer.
pub const COMMIT_EVENTS: usize = 64;

/// A change that the machine decided on. Carried out by [`Store::commit`].
pub struct Commit<T> {
    pub(crate) change: Change<T>,
    /// The version that the store stands for afterwards.
    pub(crate) version: Moves,
    /// Where notifications are to go.
    pub(crate) told: Vec<Notification<T>>,
    pub(crate) scope: Option<CommitScope>,
}

/// Where the version of the store moves to with a commit.
pub(crate) enum Moves {
    /// To that of the last event that has one: all that came before it is applied.
    WithEvents,
    To(Version),
    /// It stays: an older change waits.
    No,
}

pub(crate) enum Change<T> {
    /// Events of a watch.
    Events(Vec<Item<T>>),
    /// A complete list.
    Replace(Staged<T>),
    /// Only the version moves (a bookmark).
    Nothing,
}

impl<T> Commit<T> {
    /// True for a list: a driver may then build the result aside and swap it in.
    pub fn is_list(&self) -> bool {
        matches!(self.change, Change::Replace(_))
    }

    /// The objects that it brings in, in order, before anybody can see them.
    pub fn objects(&self) -> impl Iterator<Item = &Obj<T>> {
        let (items, listed) = match &self.change {
            Change::Events(items) => (items.as_slice(), &[][..]),
            Change::Replace(staged) => (&[][..], staged.fresh.as_slice()),
            Change::Nothing => (&[][..], &[][..]),
        };
        let events = items.iter().filter_map(|item| match item {
            Item::Fresh { fresh, .. } => Some(&fresh.object),
            Item::Unchanged(_) | Item::Gone { .. } | Item::Bad { .. } => None,
        });
        events.chain(listed.iter().flatten().map(|fresh| &fresh.object))
    }

    /// All objects that were built for it: for a change that is given up, whose objects are dropped one by one.
    pub fn into_objects(self) -> impl Iterator<Item = Obj<T>> {
        let (items, listed) = match self.change {
            Change::Events(items) => (items, None),
            Change::Replace(staged) => (Vec::new(), Some(staged.into_objects())),
            Change::Nothing => (Vec::new(), None),
        };
        items.into_iter().filter_map(Item::into_object).chain(listed.into_iter().flatten())
    }

    /// The staged list, if it is one.
    pub fn staged(&self) -> Option<&Staged<T>> {
        match &self.change {
            Change::Replace(staged) => Some(staged),
            Change::Events(_) | Change::Nothing => None,
        }
    }

    /// Drops from a list what the store turns out to have already, although the content hash did not show it. May
    /// compare contents, which is user code: call it under no lock that a reader takes, with what gives the store's object
    /// of a key and its place; then [`Store::commit`] compares none. A comparison that panics counts as a difference.
    pub fn settle(&mut self, guard: &dyn Guard, known: impl Fn(&str) -> Option<(Slot, Obj<T>)>) {
        if let Change::Replace(staged) = &mut self.change {
            staged.settle(guard, known);
        }
    }

    /// Computes the index values of objects that were decoded before `indexers` were in force. User code: call it under
    /// no lock that a reader takes, then [`Store::commit`] runs none. An object on which an index function panics is
    /// quarantined.
    pub fn reindex(&mut self, indexers: &Indexers<T>, guard: &dyn Guard) {
        match &mut self.change {
            Change::Events(items) => {
                // Not under the write lock: after many frees, one allocation can take milliseconds while glibc merges them.
                self.told.reserve_exact(items.len().next_power_of_two());
                for item in items {
                    let Item::Fresh { known, fresh } = item else { continue };
                    if let Err(bad) = fresh.reindex(indexers, guard) {
                        let bad = Item::Bad { known: *known, bad };
                        drop_guarded(guard, core::mem::replace(item, bad));
                    }
                }
            }
            Change::Replace(staged) => staged.reindex(indexers, guard),
            Change::Nothing => {}
        }
    }
}

/// The memory of a commit, which goes around: out of the machine with a [`Commit`], and back with its [`Receipt`].
pub(crate) struct Spare<T> {
    pub(crate) items: Vec<Item<T>>,
    pub(crate) told: Vec<Notification<T>>,
}

impl<T> Default for Spare<T> {
    fn default() -> Self {
        Spare { items: Vec::new(), told: Vec::new() }
    }
}

/// What a commit did.
#[must_use = "handlers must be told"]
pub struct Committed<T> {
    /// What changed, in the order in which handlers are told. If it is drained rather than consumed, its memory serves
    /// the next commit: see [`into_receipt`](Self::into_receipt).
    pub notifications: Vec<Notification<T>>,
    /// Last states of objects that the store did not have, and objects of a list that had a later word about their key.
    /// Nobody is told of them; they are here so that they are dropped behind the lock of the store and not under it.
    pub dropped: Vec<Obj<T>>,
    /// What the machine must hear.
    pub receipt: Receipt<T>,
}

impl<T> Committed<T> {
    /// The keys that entered quarantine, changed in it or left it, in order. The first list reports them too.
    ///
    /// Notifications cover decoded objects only, so this is the only report that a never-decoded object changed or was deleted.
    pub fn quarantine_changes(&self) -> &[QuarantineChange] {
        &self.receipt.quarantine_changes
    }

    /// What the machine must hear, and with it the memory of the notifications, so that the next commit needs none.
    /// Notifications that are still there are dropped.
    pub fn into_receipt(mut self) -> Receipt<T> {
        self.notifications.clear();
        self.receipt.spare.told = self.notifications;
        self.receipt
    }
}

/// The machine's part of a [`Committed`].
#[must_use = "the machine waits for it"]
pub struct Receipt<T> {
    /// True if this was the first complete list of an empty store: handlers get the whole store as their initial
    /// state, and there are no notifications.
    pub(crate) first_list: bool,
    /// Items that could not be built, each reported once per version.
    pub(crate) quarantined: Vec<BadItem>,
    quarantine_changes: Vec<QuarantineChange>,
    pub(crate) spare: Spare<T>,
}

impl<T> Default for Receipt<T> {
    fn default() -> Self {
        Receipt { first_list: false, quarantined: Vec::new(), quarantine_changes: Vec::new(), spare: Spare::default() }
    }
}

impl<T> core::fmt::Debug for Receipt<T> {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        let Receipt { first_list, quarantined, .. } = self;
        f.debug_struct("Receipt").field("first_list", first_list).field("quarantined", quarantined).finish()
    }
}

impl<T> Store<T> {
    /// Prefetches the memory that a commit of events will change. Call it under the read lock to shorten the time under
    /// the write lock. It changes nothing.
    pub fn warm(&self, commit: &Commit<T>) {
        let Change::Events(items) = &commit.change else { return };
        for item in items {
            let known = match item {
                Item::Fresh { known, .. } | Item::Gone { known, .. } => *known,
                Item::Unchanged(_) | Item::Bad { .. } => None,
            };
            let Some(slot) = known else { continue };
            hint::black_box(self.slots.get(slot).map(|object| Obj::key_bytes(object).first().copied()));
            for index in &self.indexes {
                hint::black_box(index.value(slot).map(str::len));
            }
        }
    }

    /// Applies a change from the informer. Runs no user code if [`Commit::settle`] and [`Commit::reindex`] were called
    /// first.
    pub fn commit(&mut self, mut commit: Commit<T>) -> Committed<T> {
        if let Some(scope) = commit.scope.take() {
            return self.commit_in(scope, commit);
        }
        commit.settle(&NoGuard, |key| self.fresh_slot(key));
        let mut done = Committed { notifications: commit.told, dropped: Vec::new(), receipt: Receipt::default() };
        match commit.change {
            Change::Nothing => {}
            Change::Events(mut items) => {
                if let Moves::WithEvents = commit.version {
                    let newest = items.iter().rev().filter_map(Item::version).find(|version| !version.is_empty());
                    if let Some(newest) = newest {
                        self.version.set(newest);
                    }
                }
                done.notifications.reserve(items.len());
                for item in items.drain(..) {
                    self.apply(item, &mut done);
                }
                done.receipt.spare.items = items;
            }
            Change::Replace(staged) => {
                let set_back = matches!(&commit.version, Moves::To(version) if version.is_before(&self.version));
                self.set_backs += u64::from(set_back || staged.set_back);
                self.replace(staged, &mut done);
            }
        }
        if let Moves::To(version) = commit.version {
            self.version.set(version.borrowed());
        }
        self.check();
        done
    }

    fn apply(&mut self, item: Item<T>, done: &mut Committed<T>) {
        match item {
            // Only a list is probed for unchanged objects.
            Item::Unchanged(_) => {}
            Item::Fresh { known, fresh } => {
                let known = self.find_near(known, Obj::key_bytes(&fresh.object));
                if !self.quarantine.is_empty() {
                    self.release(fresh.object.key().as_str(), done);
                }
                self.upsert_and_tell(known, fresh, Cause::Watch, done);
            }
            Item::Gone { known, gone } => {
                if !self.quarantine.is_empty() {
                    self.release(gone.key().as_str(), done);
                }
                let Some(slot) = self.find_near(known, gone.key().as_str().as_bytes()) else {
                    if let Gone::Last(last) = gone {
                        done.dropped.push(last);
                    }
                    return;
                };
                let old = self.take(slot);
                // Also of another incarnation than ours: the server said how the key ended, and nothing was missed.
                let (object, final_state_known) = match gone {
                    Gone::Last(last) => (last, true),
                    Gone::Named { .. } => (old.clone(), false),
                };
                done.notifications.push(Notification::Deleted { object, old, cause: Cause::Watch, final_state_known });
            }
            Item::Bad { bad, .. } => self.quarantine(bad, done),
        }
    }

    /// Deletions first, then what is new or changed in the list's order, as client-go does it today.
    fn replace(&mut self, mut staged: Staged<T>, done: &mut Committed<T>) {
        staged.probe(|key| self.find_bytes(key));
        done.receipt.first_list = !self.populated && !self.preloaded && self.is_empty();
        self.populated = true;
        for slot in self.missing_from(&staged) {
            let old = self.take(slot);
            let (object, cause) = (old.clone(), Cause::Relist);
            done.notifications.push(Notification::Deleted { object, old, cause, final_state_known: false });
        }
        let released: Vec<Key> = self
            .quarantine
            .keys()
            .filter(|key| staged.covers(key.namespace()) && !staged.bad_keys.contains(*key))
            .cloned()
            .collect();
        released.iter().for_each(|key| self.release(key.as_str(), done));
        done.dropped.extend(staged.passed_over);
        // Growing step by step would look at every key again and again.
        let (slots, hasher) = (&self.slots, &self.hasher);
        self.by_key.reserve(staged.fresh.len().saturating_sub(self.by_key.len()), |slot| hash_of(slots, hasher, *slot));
        for fresh in staged.fresh.into_iter().flatten() {
            let known = self.find_bytes(Obj::key_bytes(&fresh.object));
            if done.receipt.first_list {
                self.put(known, fresh);
            } else {
                self.upsert_and_tell(known, fresh, Cause::Relist, done);
            }
        }
        // After the good ones: what is bad here is the last word of the list about its key.
        for bad in staged.bad {
            self.quarantine(bad, done);
        }
    }

    fn upsert_and_tell(&mut self, known: Option<Slot>, fresh: Fresh<T>, cause: Cause, done: &mut Committed<T>) {
        let new = fresh.object.clone();
        let added = |object| Notification::Added { object, initial: false, cause };
        match self.put(known, fresh) {
            None => done.notifications.push(added(new)),
            Some(old) if same_incarnation(old.uid(), new.uid()) => {
                done.notifications.push(Notification::Updated { old, new, cause });
            }
            // Deleted and made again, unseen (I17).
            Some(old) => {
                let object = old.clone();
                done.notifications.push(Notification::Deleted { object, old, cause, final_state_known: false });
                done.notifications.push(added(new));
            }
        }
    }

    fn quarantine(&mut self, bad: Rejected, done: &mut Committed<T>) {
        let Some(key) = bad.key.clone() else {
            done.receipt.quarantined.push(BadItem::clone(&bad));
            return;
        };
        if let Some(slot) = self.find(key.as_str()) {
            self.stale.insert(slot);
        }
        let before = self.quarantine.insert(key.clone(), bad.clone());
        if before.as_ref().is_none_or(|before| before.version != bad.version) {
            done.receipt.quarantined.push(BadItem::clone(&bad));
        }
        if before.as_ref().is_none_or(|before| before.metadata() != bad.metadata()) {
            done.receipt.quarantine_changes.push(QuarantineChange { key, before, after: Some(bad) });
        }
    }

    /// Takes a key out of quarantine, if it is there.
    fn release(&mut self, key: &str, done: &mut Committed<T>) {
        if let Some((key, before)) = self.quarantine.remove_entry(key) {
            done.receipt.quarantine_changes.push(QuarantineChange { key, before: Some(before), after: None });
        }
    }
}
