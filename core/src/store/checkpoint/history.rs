//! Replays the *earlier objects* of a saved state: those that the cache has deleted or replaced, but that a consumer may
//! still have.
//!
//! | The cache has under that key | A consumer receives, before its initial state |
//! |---|---|
//! | Nothing, or another uid | `Added` and `Deleted` |
//! | A newer version | Nothing, because the initial state has the object |
//! | A newer version, and the consumer has a filter | `Added` and `Updated`, in case the object has stopped matching |

use super::unfinished::EarlierObjects;
use crate::event::{Cause, Notification};
use crate::object::{Obj, same_incarnation};
use crate::store::Store;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::ops::Range;

/// Returns the notifications that take a consumer from the `earlier` objects to the contents of `store`.
pub fn history<T>(earlier: EarlierObjects<Obj<T>>, store: &Store<T>, is_filtered: bool) -> Vec<Notification<T>> {
    let EarlierObjects { needed: mut earlier, finished_by_another } = keep_versions_together(earlier);
    let keeps_its_name = |object: &Obj<T>| store.get(object.key().as_str()).is_none_or(|it| is_same_object(object, it));
    earlier.extend(finished_by_another.into_iter().filter(keeps_its_name));
    sort(&mut earlier);
    let mut history = Vec::new();
    for objects in earlier.chunk_by(|a, b| a.key() == b.key()) {
        let cached = store.get(objects[0].key().as_str());
        let is_cached_object = |object: &&Obj<T>| cached.is_some_and(|cached| is_same_object(object, cached));

        let deleted: Vec<_> = objects.iter().filter(|object| !is_cached_object(object)).collect();
        for versions in deleted.chunk_by(|a, b| is_same_object(a, b)) {
            push_versions(versions, &mut history);
            let old = versions[versions.len() - 1].clone();
            let object = old.clone();
            history.push(Notification::Deleted { object, old, cause: Cause::Relist, final_state_known: false });
        }

        if let (Some(cached), true) = (cached, is_filtered) {
            let mut versions: Vec<_> = objects.iter().filter(|object| is_replaced_by(object, cached)).collect();
            if !versions.is_empty() {
                versions.push(cached);
                push_versions(&versions, &mut history);
            }
        }
    }
    history
}

/// Pushes the add of an object's first version, and an update for each further one. All belong to the initial state.
fn push_versions<T>(versions: &[&Obj<T>], history: &mut Vec<Notification<T>>) {
    history.push(Notification::Added { object: versions[0].clone(), initial: true, cause: Cause::List });
    for pair in versions.windows(2) {
        history.push(Notification::Updated { old: pair[0].clone(), new: pair[1].clone(), cause: Cause::List });
    }
}

/// Returns the `earlier` objects to save, in order and without duplicates. Under a key that `cached` has, those are only
/// the older versions of the cached object.
pub(super) fn missing_from<T>(mut earlier: Vec<Obj<T>>, cached: &[Obj<T>]) -> Vec<Obj<T>> {
    if earlier.is_empty() {
        return earlier;
    }
    sort(&mut earlier);
    let mut is_kept = alloc::vec![true; earlier.len()];
    for cached in cached {
        for index in of_same_key(&earlier, cached) {
            is_kept[index] = is_replaced_by(&earlier[index], cached);
        }
    }
    earlier.into_iter().zip(is_kept).filter_map(|(object, is_kept)| is_kept.then_some(object)).collect()
}

/// Marks every version of a needed object as needed. Its deletion is replayed anyway, and a filter may pass just one version.
fn keep_versions_together<T>(earlier: EarlierObjects<Obj<T>>) -> EarlierObjects<Obj<T>> {
    let mut needed = earlier.needed;
    sort(&mut needed);
    let (versions, finished_by_another): (Vec<_>, Vec<_>) = earlier
        .finished_by_another
        .into_iter()
        .partition(|object| needed[of_same_key(&needed, object)].iter().any(|needed| is_same_object(needed, object)));
    needed.extend(versions);
    EarlierObjects { needed, finished_by_another }
}

/// The indexes of the `sorted` objects that have the key of `object`.
fn of_same_key<T>(sorted: &[Obj<T>], object: &Obj<T>) -> Range<usize> {
    let first = sorted.partition_point(|other| other.key().as_str() < object.key().as_str());
    first..first + sorted[first..].iter().take_while(|other| other.key() == object.key()).count()
}

/// Sorts by key and then by age, and removes duplicates.
fn sort<T>(objects: &mut Vec<Obj<T>>) {
    objects.sort_by(by_key_and_age);
    objects.dedup_by(|a, b| a.key() == b.key() && a.version() == b.version() && is_same_object(a, b));
}

/// Decimal versions sort by length and then by text. The same rule gives other versions a total order.
fn by_key_and_age<T>(a: &Obj<T>, b: &Obj<T>) -> Ordering {
    let by_key = a.key().as_str().cmp(b.key().as_str());
    let by_length = a.version().as_str().len().cmp(&b.version().as_str().len());
    by_key.then(by_length).then_with(|| a.version().as_str().cmp(b.version().as_str()))
}

/// True if two objects of one key are versions of each other.
fn is_same_object<T>(a: &Obj<T>, b: &Obj<T>) -> bool {
    same_incarnation(a.uid(), b.uid())
}

/// True if `cached` is another version of `object`, and is not known to be the older one.
fn is_replaced_by<T>(object: &Obj<T>, cached: &Obj<T>) -> bool {
    is_same_object(object, cached)
        && object.version() != cached.version()
        && !cached.version().is_before(&object.version())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::{Key, Uid, Version};
    use std::format;
    use std::string::{String, ToString};

    fn object(name: &str, uid: &str, version: u32) -> Obj<()> {
        Obj::new(Key::new("ns", name), Uid::new(uid), Version::new(&version.to_string()), ())
    }

    fn replay(earlier: &[Obj<()>], cached: &[Obj<()>], is_filtered: bool) -> Vec<String> {
        let mut store = Store::new(1);
        store.preload(cached.iter().cloned(), Version::new("99"));
        history(EarlierObjects { needed: earlier.to_vec(), finished_by_another: Vec::new() }, &store, is_filtered)
            .iter()
            .map(ToString::to_string)
            .collect()
    }

    #[test]
    fn deleted_objects_of_one_key_are_replayed_from_the_oldest() {
        let earlier = [object("a", "u2", 10), object("a", "u1", 9), object("a", "u1", 8), object("a", "u1", 9)];
        let expected = [
            "added ns/a@8",
            "updated ns/a@9 (was 8)",
            "deleted ns/a@9 (final state unknown)",
            "added ns/a@10",
            "deleted ns/a@10 (final state unknown)",
        ];
        assert_eq!(replay(&earlier, &[object("a", "u3", 11)], false), expected);
    }

    #[test]
    fn older_version_of_a_cached_object_is_replayed_only_through_a_filter() {
        let earlier = [object("a", "u", 1), object("a", "u", 2), object("a", "u", 3)];
        let cached = [object("a", "u", 2)];
        assert!(replay(&earlier, &cached, false).is_empty());
        assert_eq!(replay(&earlier, &cached, true), ["added ns/a@1", "updated ns/a@2 (was 1)"]);
    }

    #[test]
    fn saved_state_keeps_only_what_its_cached_objects_lack() {
        let cached = [object("a", "a1", 5), object("b", "b2", 7)];
        let earlier = [("c", "c1", 1), ("a", "a1", 4), ("a", "a1", 5), ("a", "a1", 6), ("b", "b1", 2), ("c", "c1", 1)];
        let earlier = earlier.map(|(name, uid, version)| object(name, uid, version)).to_vec();
        assert_eq!(format!("{:?}", missing_from(earlier, &cached)), "[ns/a@4, ns/c@1]");
    }
}
