//! Limits a handler's notifications to the objects that pass a filter.
//!
//! An object that starts or stops passing the filter is reported as added or deleted:
//!
//! | handler has the object | change | passes the filter | delivered as |
//! |---|---|---|---|
//! | no | added | yes | added, unchanged |
//! | no | updated | yes | added; `initial` only in the history of a saved state |
//! | yes | updated | yes | updated; `old` is the handler's object |
//! | yes | updated | no | deleted; `object` and `old` are the handler's object; final state unknown if the uid changed |
//! | yes | deleted | not tested | deleted; `old` is the handler's object |
//! | no | any | no | nothing |
//!
//! The filter remembers which objects the handler has and does not test old objects again. Add, update and delete
//! therefore stay in order, and `old` is what the handler last saw, whatever the function returns. A changed result
//! takes effect at the object's next change or resync. If the function panics, the notification is skipped and no
//! delete is generated.
//!
//! To filter on changes, such as a new generation, use a controller's [`Predicate`](crate::controller::Predicate). It
//! can drop any notification, because a controller works on keys.
//!
//! Memory: one handle for each object that the handler has.
//!
//! ```
//! use informer_core::__private::listener::Filter;
//! use informer_core::listener::{Cause, Notification};
//! use informer_core::{Key, Obj, Uid, Version};
//!
//! let pod = |version: &str, phase| Obj::new(Key::new("web", "a"), Uid::new("u"), Version::new(version), phase);
//! let pending = pod("1", "Pending");
//! let running = pod("2", "Running");
//! let failed = pod("3", "Failed");
//! let mut running_only = Filter::new(7, |pod: &Obj<&str>| **pod == "Running");
//!
//! let added = Notification::Added { object: pending.clone(), initial: true, cause: Cause::List };
//! assert!(running_only.apply(&added).is_none());
//! let starts = Notification::Updated { old: pending, new: running.clone(), cause: Cause::Watch };
//! assert_eq!(running_only.apply(&starts).unwrap().to_string(), "added web/a@2");
//! assert_eq!(running_only.get(&Key::new("web", "a")).unwrap().version().as_str(), "2");
//! let fails = Notification::Updated { old: running, new: failed, cause: Cause::Watch };
//! assert_eq!(running_only.apply(&fails).unwrap().to_string(), "deleted web/a@2");
//! ```

use crate::listener::last_delivered::LastDelivered;
use crate::listener::{Cause, Notification};
use crate::object::{Key, Obj, same_incarnation};
use alloc::borrow::Cow;
use alloc::boxed::Box;
use core::fmt;

type Keep<T> = dyn FnMut(&Obj<T>) -> bool + Send + Sync;

/// Passes a handler only the objects that satisfy a predicate.
#[doc(alias = "FilteringResourceEventHandler")]
pub struct Filter<T> {
    keep: Box<Keep<T>>,
    /// The objects that the handler currently has.
    seen: LastDelivered<T>,
}

impl<T> Filter<T> {
    /// Creates a filter for a handler that has received nothing yet. `seed` seeds its hash table.
    pub fn new(seed: u64, keep: impl FnMut(&Obj<T>) -> bool + Send + Sync + 'static) -> Self {
        Filter { keep: Box::new(keep), seen: LastDelivered::new(seed) }
    }

    /// Removes and returns the remembered objects, so that the caller can drop them one at a time.
    pub fn take_objects(&mut self) -> impl Iterator<Item = Obj<T>> + use<T> {
        self.seen.take()
    }

    /// Returns the notification to deliver, if any. It is borrowed if unchanged. Pass every notification of the
    /// handler, in order.
    ///
    /// # Panics
    ///
    /// If the predicate panics. The filter is then unchanged and remains usable.
    #[must_use]
    pub fn apply<'a>(&mut self, notification: &'a Notification<T>) -> Option<Cow<'a, Notification<T>>> {
        match notification {
            Notification::Added { object, .. } => {
                if !(self.keep)(object) {
                    return None;
                }
                match self.seen.put(object.clone()) {
                    None => Some(Cow::Borrowed(notification)),
                    // The history of a saved state can end with an object that the initial state repeats.
                    Some(seen) if Obj::ptr_eq(&seen, object) => None,
                    Some(old) => {
                        Some(Cow::Owned(Notification::Updated { old, new: object.clone(), cause: Cause::Relist }))
                    }
                }
            }
            Notification::Updated { old, new, cause } => {
                let keeps = (self.keep)(new);
                // A resync that changes the handler's view is new to it, so it must not look like a skippable repeat.
                let cause = if *cause == Cause::Resync { Cause::Relist } else { *cause };
                let seen = if keeps { self.seen.put(new.clone()) } else { self.seen.remove(&new.key()) };
                match seen {
                    Some(seen) if keeps && Obj::ptr_eq(&seen, old) => Some(Cow::Borrowed(notification)),
                    Some(seen) if keeps => {
                        Some(Cow::Owned(Notification::Updated { old: seen, new: new.clone(), cause }))
                    }
                    // If the uid changed, the handler's object was deleted and its final state was never seen.
                    Some(seen) => Some(Cow::Owned(Notification::Deleted {
                        final_state_known: same_incarnation(seen.uid(), new.uid()),
                        object: seen.clone(),
                        old: seen,
                        cause,
                    })),
                    None if keeps => {
                        let initial = cause == Cause::List;
                        Some(Cow::Owned(Notification::Added { object: new.clone(), initial, cause }))
                    }
                    None => None,
                }
            }
            Notification::Deleted { object, old, cause, final_state_known } => {
                let seen = self.seen.remove(&object.key())?;
                if Obj::ptr_eq(&seen, old) {
                    return Some(Cow::Borrowed(notification));
                }
                Some(Cow::Owned(Notification::ended(seen, object.clone(), *cause, *final_state_known)))
            }
        }
    }

    /// Returns the object that the handler has for this key.
    pub fn get<S: AsRef<str>>(&self, key: &Key<S>) -> Option<&Obj<T>> {
        self.seen.get(key)
    }

    /// How many objects the handler has.
    pub fn len(&self) -> usize {
        self.seen.len()
    }

    /// True if the handler has none.
    pub fn is_empty(&self) -> bool {
        self.seen.is_empty()
    }
}

impl<T> fmt::Debug for Filter<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "filter that let {} objects through", self.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::{Uid, Version};
    use alloc::sync::Arc;
    use alloc::vec::Vec;
    use core::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
    use proptest::prelude::*;
    use std::collections::BTreeMap;
    use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
    use std::string::{String, ToString};
    use std::{format, vec};

    /// What the predicate does for an object.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    enum PredicateResult {
        Keep,
        Drop,
        Panic,
    }

    fn outcome() -> impl Strategy<Value = PredicateResult> {
        prop_oneof![4 => Just(PredicateResult::Keep), 4 => Just(PredicateResult::Drop), 1 => Just(PredicateResult::Panic)]
    }

    #[derive(Clone, Copy, Debug)]
    enum Op {
        Put(u8, PredicateResult),
        Delete(u8, bool),
        Resync(u8),
        /// The predicate switches from the first outcome to the second.
        Flip(PredicateResult, PredicateResult),
    }

    fn op() -> impl Strategy<Value = Op> {
        prop_oneof![
            8 => (0u8..4, outcome()).prop_map(|(key, outcome)| Op::Put(key, outcome)),
            2 => (0u8..4, any::<bool>()).prop_map(|(key, known)| Op::Delete(key, known)),
            2 => (0u8..4).prop_map(Op::Resync),
            1 => (outcome(), outcome()).prop_map(|(from, to)| Op::Flip(from, to)),
        ]
    }

    fn object(key: u8, version: u64, outcome: PredicateResult) -> Obj<PredicateResult> {
        Obj::new(Key::new("ns", &format!("k{key}")), Uid::new("u"), Version::new(&version.to_string()), outcome)
    }

    /// Applies a notification to the handler's view. Checks the order of add, update and delete, and that `old` is the
    /// same handle that the handler has.
    fn see(view: &mut BTreeMap<Key, Obj<PredicateResult>>, delivered: &Notification<PredicateResult>) {
        let key = delivered.key().to_key();
        let has = view.get(delivered.key().as_str());
        let repeats = matches!(delivered, Notification::Updated { old, new, .. } if Obj::ptr_eq(old, new));
        assert!(delivered.cause() != Cause::Resync || repeats, "a resync must repeat the handler's object");
        match delivered {
            Notification::Added { object, .. } => {
                assert!(has.is_none(), "added twice");
                view.insert(key, object.clone());
            }
            Notification::Updated { old, new, .. } => {
                assert!(Obj::ptr_eq(old, has.expect("update of an unknown key")));
                view.insert(key, new.clone());
            }
            Notification::Deleted { old, .. } => {
                assert!(Obj::ptr_eq(old, has.expect("deletion of an unknown key")));
                view.remove(&key);
            }
        }
    }

    /// A filter with a changeable predicate, and the resulting view of its handler.
    struct Filtered {
        filter: Filter<PredicateResult>,
        remap: Arc<Remap>,
        view: BTreeMap<Key, Obj<PredicateResult>>,
        /// Keys for which the predicate panicked on the latest change.
        panicked: BTreeMap<Key, ()>,
    }

    const OUTCOMES: [PredicateResult; 3] = [PredicateResult::Keep, PredicateResult::Drop, PredicateResult::Panic];

    /// Maps the outcome stored in an object to the predicate's current outcome, as indexes into [`OUTCOMES`].
    struct Remap([AtomicUsize; 3]);

    impl Remap {
        fn of(&self, outcome: PredicateResult) -> PredicateResult {
            OUTCOMES[self.0[outcome as usize].load(Ordering::Relaxed)]
        }

        fn change(&self, from: PredicateResult, to: PredicateResult) {
            for now in &self.0 {
                _ = now.compare_exchange(from as usize, to as usize, Ordering::Relaxed, Ordering::Relaxed);
            }
        }
    }

    impl Filtered {
        fn new() -> Self {
            let now = Arc::new(Remap([0, 1, 2].map(AtomicUsize::new)));
            let inside = Arc::clone(&now);
            let filter = Filter::new(7, move |object: &Obj<PredicateResult>| {
                let outcome = inside.of(**object);
                match outcome {
                    PredicateResult::Keep => true,
                    PredicateResult::Drop => false,
                    PredicateResult::Panic => resume_unwind(Box::new("on purpose")), // without a line on stderr
                }
            });
            Filtered { filter, remap: now, view: BTreeMap::new(), panicked: BTreeMap::new() }
        }

        fn notify(&mut self, event: &Notification<PredicateResult>) {
            let before = self.view.clone();
            match catch_unwind(AssertUnwindSafe(|| self.filter.apply(event).map(Cow::into_owned))) {
                Ok(delivered) => {
                    self.panicked.remove(event.key().as_str());
                    delivered.iter().for_each(|delivered| see(&mut self.view, delivered));
                }
                Err(_) => {
                    self.panicked.insert(event.key().to_key(), ());
                    assert_eq!(before.len(), self.view.len(), "a panic delivers nothing");
                }
            }
        }
    }

    proptest! {
        /// The predicate panics and changes its results. The sequence stays valid, and the view is right for every key
        /// on which the predicate returned.
        #[test]
        fn sequence_stays_valid_under_any_predicate(ops in prop::collection::vec(op(), 0..120)) {
            let mut world = BTreeMap::<u8, Obj<PredicateResult>>::new();
            let mut filtered = Filtered::new();
            // The expected view: whether each key passed the filter at its last change.
            let mut kept = BTreeMap::<Key, bool>::new();
            for (version, op) in ops.into_iter().enumerate() {
                let cause = Cause::Watch;
                let event = match op {
                    Op::Put(key, outcome) => {
                        let new = object(key, version as u64, outcome);
                        match world.insert(key, new.clone()) {
                            None => Notification::Added { object: new, initial: false, cause },
                            Some(old) => Notification::Updated { old, new, cause },
                        }
                    }
                    Op::Delete(key, known) => {
                        let Some(old) = world.remove(&key) else { continue };
                        let object = if known { object(key, version as u64, PredicateResult::Drop) } else { old.clone() };
                        Notification::Deleted { object, old, cause, final_state_known: known }
                    }
                    Op::Resync(key) => {
                        let Some(new) = world.get(&key) else { continue };
                        Notification::Updated { old: new.clone(), new: new.clone(), cause: Cause::Resync }
                    }
                    Op::Flip(from, to) => {
                        filtered.remap.change(from, to);
                        continue;
                    }
                };
                filtered.notify(&event);
                let outcome = filtered.remap.of(**event.object());
                match (&event, outcome) {
                    (Notification::Deleted { .. }, _) => _ = kept.remove(event.key().as_str()),
                    (_, PredicateResult::Panic) => {}
                    (_, outcome) => _ = kept.insert(event.key().to_key(), outcome == PredicateResult::Keep),
                }
                let want: Vec<_> = kept.iter().filter(|(_, keep)| **keep).map(|(key, _)| key.clone()).collect();
                prop_assert_eq!(filtered.view.keys().cloned().collect::<Vec<_>>(), want);
                prop_assert_eq!(filtered.filter.len(), filtered.view.len());
                for (key, has) in &filtered.view {
                    let newest = world.values().find(|object| object.key() == *key).expect("nothing outlives its object");
                    prop_assert!(filtered.panicked.contains_key(key) || Obj::ptr_eq(has, newest));
                }
            }
        }
    }

    fn lines(filtered: &mut Filter<PredicateResult>, events: &[Notification<PredicateResult>]) -> Vec<String> {
        let show = |event: Cow<'_, Notification<PredicateResult>>| {
            let initial = matches!(*event, Notification::Added { initial: true, .. });
            format!("{:?}{}", *event, if initial { ", initial" } else { "" })
        };
        events.iter().filter_map(|event| filtered.apply(event).map(show)).collect()
    }

    fn keeps() -> Filter<PredicateResult> {
        Filter::new(7, |object: &Obj<PredicateResult>| match **object {
            PredicateResult::Keep => true,
            PredicateResult::Drop => false,
            PredicateResult::Panic => resume_unwind(Box::new("on purpose")),
        })
    }

    fn added(object: &Obj<PredicateResult>) -> Notification<PredicateResult> {
        Notification::Added { object: object.clone(), initial: true, cause: Cause::List }
    }

    fn updated(old: &Obj<PredicateResult>, new: &Obj<PredicateResult>, cause: Cause) -> Notification<PredicateResult> {
        Notification::Updated { old: old.clone(), new: new.clone(), cause }
    }

    #[test]
    fn trap68_object_that_starts_passing_is_a_non_initial_add() {
        let out = object(1, 1, PredicateResult::Drop);
        let inside = object(1, 2, PredicateResult::Keep);
        let delivered = lines(&mut keeps(), &[added(&out), updated(&out, &inside, Cause::Watch)]);
        assert_eq!(delivered, ["added ns/k1@2 by Watch"]);
        assert_eq!(lines(&mut keeps(), &[added(&inside)]), ["added ns/k1@2 by List, initial"]);
    }

    #[test]
    fn deletion_is_delivered_even_if_final_state_fails_filter() {
        let inside = object(1, 1, PredicateResult::Keep);
        let last = object(1, 2, PredicateResult::Drop);
        let deleted = |object: &Obj<PredicateResult>, final_state_known| Notification::Deleted {
            object: object.clone(),
            old: inside.clone(),
            cause: Cause::Watch,
            final_state_known,
        };
        let delivered = lines(&mut keeps(), &[added(&inside), deleted(&last, true)]);
        assert_eq!(delivered[1], "deleted ns/k1@2 by Watch");
        let delivered = lines(&mut keeps(), &[added(&inside), deleted(&inside, false)]);
        assert_eq!(delivered[1], "deleted ns/k1@1 (final state unknown) by Watch");
        let unasked = object(1, 3, PredicateResult::Panic);
        assert_eq!(
            lines(&mut keeps(), &[deleted(&unasked, true)]),
            Vec::<String>::new(),
            "the handler never had the object"
        );
    }

    #[test]
    fn deletion_after_panic_on_recreation_deletes_handlers_object() {
        let first = object(1, 1, PredicateResult::Keep);
        let second = Obj::new(first.key().to_key(), Uid::new("v"), Version::new("2"), PredicateResult::Panic);
        let mut filter = keeps();
        assert!(filter.apply(&added(&first)).is_some());
        let recreated = updated(&first, &second, Cause::Relist);
        assert!(catch_unwind(AssertUnwindSafe(|| filter.apply(&recreated).is_some())).is_err());
        let object = second.clone();
        let old = second;
        let gone = Notification::Deleted { object, old, cause: Cause::Watch, final_state_known: true };
        assert_eq!(lines(&mut filter, &[gone]), ["deleted ns/k1@1 (final state unknown) by Watch"]);
    }

    #[test]
    fn resync_repeats_only_passing_objects() {
        let inside = object(1, 1, PredicateResult::Keep);
        let out = object(2, 2, PredicateResult::Drop);
        let resync = |object| updated(object, object, Cause::Resync);
        let delivered = lines(&mut keeps(), &[added(&inside), added(&out), resync(&inside), resync(&out)]);
        assert_eq!(delivered, ["added ns/k1@1 by List, initial", "resync ns/k1@1 by Resync"]);
    }

    #[test]
    fn panic_skips_change_without_inventing_a_deletion() {
        let versions = [
            PredicateResult::Keep,
            PredicateResult::Panic,
            PredicateResult::Keep,
            PredicateResult::Panic,
            PredicateResult::Drop,
        ];
        let versions: Vec<_> = (1..).zip(versions).map(|(version, outcome)| object(1, version, outcome)).collect();
        let mut events = vec![added(&versions[0])];
        events.extend(versions.windows(2).map(|pair| updated(&pair[0], &pair[1], Cause::Watch)));
        let mut filter = keeps();
        let delivered: Vec<_> = events
            .iter()
            .map(|event| {
                match catch_unwind(AssertUnwindSafe(|| filter.apply(event).map(|delivered| delivered.to_string()))) {
                    Ok(delivered) => delivered.unwrap_or_default(),
                    Err(_) => "panicked".to_string(),
                }
            })
            .collect();
        assert_eq!(delivered, ["added ns/k1@1", "panicked", "updated ns/k1@3 (was 1)", "panicked", "deleted ns/k1@3"]);
    }

    #[test]
    fn resync_delivers_change_skipped_by_panic_as_relist() {
        let panics = Arc::new(AtomicBool::new(true));
        let inside = Arc::clone(&panics);
        let mut filter = Filter::new(7, move |object: &Obj<PredicateResult>| {
            let panics = inside.load(Ordering::Relaxed);
            if panics && object.version().as_str() == "2" { resume_unwind(Box::new("on purpose")) } else { true }
        });
        let first = object(1, 1, PredicateResult::Keep);
        let second = object(1, 2, PredicateResult::Keep);
        assert_eq!(lines(&mut filter, &[added(&first)]).len(), 1);
        let update = updated(&first, &second, Cause::Watch);
        assert!(catch_unwind(AssertUnwindSafe(|| filter.apply(&update).is_some())).is_err());
        panics.store(false, Ordering::Relaxed);
        let delivered = lines(&mut filter, &[updated(&second, &second, Cause::Resync)]);
        assert_eq!(delivered, ["updated ns/k1@2 (was 1) by Relist"]);
    }
}
