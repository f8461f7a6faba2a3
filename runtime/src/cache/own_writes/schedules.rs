//! Own writes beside the watch that tells of them: a read never goes back behind one, and a wait for one ends.

use super::OwnWrites;
use crate::error::Error;
use crate::error::Why;
use crate::informer::ForAdapters;
use crate::schedules::{applied, fed, finds, object, seldom};
use crate::sync::Arc;
use informer_core::informer::manual::Change;
use informer_core::lister::overlay::How;
use informer_core::store::Seen;
use informer_core::{Key, Obj, Uid, Version};
use shuttle::thread::spawn;
use std::time::Duration;

fn key() -> Key {
    Key::new("", "a")
}

/// What the view shows of the key, by a look-up and by a list, which come one after the other.
fn reads(own: &OwnWrites<u32>) -> [Option<u32>; 2] {
    let one = own.get(&key()).map(|object| *object);
    let list = own.list();
    assert!(list.len() <= 1, "of a key there is one object");
    [one, list.first().map(|object| **object)]
}

#[test]
fn whoever_has_written_never_reads_what_was_before_it_whenever_the_watch_tells_of_it() {
    seldom(|| {
        let (_factory, informer, feeder) = fed();
        feeder.list([object("a", 1)], Version::new("1")).unwrap();
        let own = informer.own_writes();
        let watch = spawn(move || [2, 3].into_iter().for_each(|n| feeder.apply(applied("a", n)).unwrap()));
        let held = own.put(object("a", 2)).unwrap();
        let settles = own.clone();
        let settles = spawn(move || settles.settle());
        let read = [reads(&own), reads(&own)].concat();
        assert!(read[0] >= Some(2) && read.is_sorted(), "{read:?}");
        watch.join().unwrap();
        let told = [settles.join().unwrap(), own.settle()].concat();
        assert!(told.len() == usize::from(held) && told.iter().all(|told| told.how == How::CaughtUp), "{told:?}");
        assert_eq!((reads(&own), own.len()), ([Some(3); 2], 0));
    });
}

/// Neither a late answer nor a late event brings the deleted one back, and the next of its name is shown.
#[test]
fn whoever_has_deleted_an_object_never_reads_it_again_and_reads_the_next_one_of_its_name() {
    seldom(|| {
        let (_factory, informer, feeder) = fed();
        feeder.list([object("a", 1)], Version::new("1")).unwrap();
        let own = informer.own_writes();
        let watch = spawn(move || {
            feeder.apply(Change::Deleted(object("a", 2))).unwrap();
            feeder.apply(Change::Applied(Obj::new(key(), Uid::new("next"), Version::new("3"), 3))).unwrap();
        });
        own.deleted(key(), Uid::new("u"), Version::new("2")).unwrap();
        assert_eq!(own.put(object("a", 1)), Ok(false), "the answer to an earlier write comes late");
        let read = [reads(&own), reads(&own)].concat();
        assert!(read.is_sorted() && read.iter().all(|n| n.is_none_or(|n| n == 3)), "{read:?}");
        watch.join().unwrap();
        assert_eq!(reads(&own), [Some(3); 2]);
    });
}

#[test]
fn whoever_waits_for_a_write_finds_it_or_that_it_is_gone() {
    seldom(|| {
        let (_factory, informer, feeder) = fed();
        feeder.list([object("a", 1)], Version::new("1")).unwrap();
        let watch = spawn(move || {
            feeder.apply(applied("a", 2)).unwrap();
            feeder.apply(Change::Deleted(object("a", 3))).unwrap();
        });
        let seen = informer.wait_for(&key(), &Version::new("2"), Duration::MAX).unwrap();
        assert!(seen.is_absent() || matches!(&seen, Seen::Present(object) if **object == 2), "{seen:?}");
        assert!(informer.wait_at_least(&Version::new("3"), Duration::MAX).unwrap().is_empty());
        watch.join().unwrap();
    });
}

/// The informer is stopped alone; what was taken before that is found.
#[test]
fn whoever_waits_for_a_write_beside_a_stop_finds_it_exactly_if_it_came_before() {
    seldom(|| {
        let (_factory, informer, feeder) = fed();
        feeder.list([object("a", 1)], Version::new("1")).unwrap();
        let stopped = informer.clone();
        let stop = spawn(move || stopped.request_stop());
        let watch = spawn(move || feeder.apply(applied("a", 2)).is_ok());
        let found = informer.wait_for(&key(), &Version::new("2"), Duration::MAX);
        assert_eq!(watch.join().unwrap(), found.is_ok());
        if let Err(error) = found {
            assert!(matches!(&error, Error::Behind(behind) if behind.why == Why::Stopped), "{error}");
        }
        stop.join().unwrap();
    });
}

#[test]
fn a_look_at_the_cache_and_one_at_the_own_writes_are_not_one() {
    finds(|| {
        let (_factory, informer, feeder) = fed();
        feeder.list([object("a", 1)], Version::new("1")).unwrap();
        let own = Arc::new(informer.own_writes());
        own.put(object("a", 2)).unwrap();
        let watch = spawn(move || feeder.apply(applied("a", 2)).unwrap());
        let cached = own.store.get(&key());
        let overlay = own.own.0.lock();
        let written = own.store.read(|store| overlay.standing(store)).over([], |_| true).pop();
        drop(overlay);
        assert_eq!(written.or(cached).map(|object| *object), Some(2));
        watch.join().unwrap();
    });
}
