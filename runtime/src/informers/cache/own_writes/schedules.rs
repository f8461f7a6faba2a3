//! Shuttle tests of own writes racing with their watch events: a read is never older than a write, and a wait for a
//! write ends.
//!
//! Each `detects_*` test plants a bug, and asserts that shuttle finds it as a failed assertion or a deadlock.

use super::OwnWrites;
use crate::base::error::Error;
use crate::base::error::Why;
use crate::base::sync::Arc;
use crate::informers::informer::ForAdapters;
use crate::schedules::{applied, assert_finds_bug, check_small_sample, manual_informer, object};
use informer_core::__private::overlay::How;
use informer_core::informer::Change;
use informer_core::store::Seen;
use informer_core::{Key, Obj, Uid, Version};
use shuttle::thread::spawn;
use std::time::Duration;

fn key() -> Key {
    Key::new("", "a")
}

/// Reads the key with `get`, and then with `list`.
fn reads(own: &OwnWrites<u32>) -> [Option<u32>; 2] {
    let one = own.get(&key()).map(|object| *object);
    let list = own.list();
    assert!(list.len() <= 1, "a key has at most one object");
    [one, list.first().map(|object| **object)]
}

#[test]
fn read_after_put_is_never_older_whenever_the_event_arrives() {
    check_small_sample(|| {
        let (_factory, informer, feeder) = manual_informer();
        feeder.list([object("a", 1)], Version::new("1")).unwrap();
        let own = informer.own_writes();
        let watch = spawn(move || [2, 3].into_iter().for_each(|n| feeder.apply(applied("a", n)).unwrap()));
        let held = own.put(object("a", 2)).unwrap();
        let settles = own.clone();
        let settles = spawn(move || settles.settle());
        let read = [reads(&own), reads(&own)].concat();
        assert!(read[0] >= Some(2) && read.is_sorted(), "{read:?}");
        watch.join().unwrap();
        let settled = [settles.join().unwrap(), own.settle()].concat();
        assert!(
            settled.len() == usize::from(held) && settled.iter().all(|write| write.how == How::CaughtUp),
            "{settled:?}"
        );
        assert_eq!((reads(&own), own.len()), ([Some(3); 2], 0));
    });
}

/// Neither a late response nor a late event restores the deleted object.
#[test]
fn deleted_object_stays_hidden_and_its_recreation_is_shown() {
    check_small_sample(|| {
        let (_factory, informer, feeder) = manual_informer();
        feeder.list([object("a", 1)], Version::new("1")).unwrap();
        let own = informer.own_writes();
        let watch = spawn(move || {
            feeder.apply(Change::Deleted(object("a", 2))).unwrap();
            feeder.apply(Change::Applied(Obj::new(key(), Uid::new("next"), Version::new("3"), 3))).unwrap();
        });
        own.deleted(key(), Uid::new("u"), Version::new("2")).unwrap();
        assert_eq!(own.put(object("a", 1)), Ok(false), "a late response to an earlier write is ignored");
        let read = [reads(&own), reads(&own)].concat();
        assert!(read.is_sorted() && read.iter().all(|n| n.is_none_or(|n| n == 3)), "{read:?}");
        watch.join().unwrap();
        assert_eq!(reads(&own), [Some(3); 2]);
    });
}

#[test]
fn wait_for_a_write_finds_the_object_or_its_deletion() {
    check_small_sample(|| {
        let (_factory, informer, feeder) = manual_informer();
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

/// Only the informer is stopped, not its factory.
#[test]
fn wait_racing_with_stop_succeeds_only_for_an_accepted_write() {
    check_small_sample(|| {
        let (_factory, informer, feeder) = manual_informer();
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
fn detects_cache_and_overlay_read_separately() {
    assert_finds_bug(|| {
        let (_factory, informer, feeder) = manual_informer();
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
