//! Shuttle tests of [`CatchUp`](super::CatchUp): a waiter either sees the version or gets an error.
//!
//! Each `detects_*` test plants a bug, and asserts that shuttle finds it as a failed assertion or a deadlock.

use super::{Inner, Why};
use crate::base::error::Error;
use crate::base::sync::Arc;
use crate::informers::informer::{ForAdapters, InformerHandle, InformerSpec};
use crate::schedules::{assert_finds_bug, check_sampled, factory};
use informer_core::fifo::InOrderQueue;
use informer_core::store::Commit;
use informer_core::wire::ItemKind;
use informer_core::{DynamicObject, Key, Obj, Object, Resource, Version};
use shuttle::thread::spawn;

fn resource() -> Resource {
    Resource::namespaced("", "v1", "pods", "Pod")
}

/// An informer that looks started to waiters.
fn pods() -> InformerHandle<DynamicObject> {
    let factory = factory();
    let pods = factory.informer(InformerSpec::of(resource())).unwrap();
    // Dropping the driver would stop the informer.
    factory.take_unstarted().into_iter().for_each(std::mem::forget);
    pods
}

fn event(version: u32) -> Commit<DynamicObject> {
    let json = format!(r#"{{"metadata":{{"name":"a","uid":"u","resourceVersion":"{version}"}}}}"#);
    let object = DynamicObject::decode(json.as_bytes(), &resource()).unwrap();
    let mut queue = InOrderQueue::default();
    queue.push_event(ItemKind::Modified, Obj::of(object).unwrap());
    queue.pop().unwrap()
}

/// Commits and notifies waiters, as a driver does.
fn commit(inner: &Inner<DynamicObject>, version: u32) {
    drop(inner.store.commit(event(version)));
    inner.status.notify_store_changed();
}

/// Like `CatchUp::wait`, without a deadline.
fn wait(pods: &InformerHandle<DynamicObject>, version: &str) -> Result<(), Error> {
    let mut catch_up = pods.catch_up_to(&Version::new(version));
    loop {
        match catch_up.check()? {
            Ok(()) => return Ok(()),
            Err(seen) => assert!(pods.0.status.store_changed.wait_past(seen, None)),
        }
    }
}

#[test]
fn waiter_sees_a_version_committed_concurrently() {
    check_sampled(|| {
        let pods = pods();
        let inner = Arc::clone(&pods.0);
        let driver = spawn(move || [7, 8].into_iter().for_each(|version| commit(&inner, version)));
        wait(&pods, "8").unwrap();
        let found = pods.lister().get(&Key::new("", "a")).unwrap();
        assert!(found.version() == *"8");
        driver.join().unwrap();
    });
}

#[test]
fn waiters_for_different_versions_both_finish() {
    check_sampled(|| {
        let pods = pods();
        let inner = Arc::clone(&pods.0);
        let other = pods.clone();
        let other = spawn(move || wait(&other, "7").unwrap());
        let driver = spawn(move || [7, 8].into_iter().for_each(|version| commit(&inner, version)));
        wait(&pods, "8").unwrap();
        other.join().unwrap();
        driver.join().unwrap();
    });
}

#[test]
fn waiter_sees_commits_before_a_stop_and_fails_for_later_versions() {
    check_sampled(|| {
        let pods = pods();
        let inner = Arc::clone(&pods.0);
        let driver = spawn(move || {
            commit(&inner, 7);
            inner.end(std::iter::empty());
        });
        assert!(wait(&pods, "7").is_ok(), "committed before the stop");
        let Err(Error::Behind(behind)) = wait(&pods, "8") else { panic!("there is no version 8") };
        assert_eq!(behind.why, Why::Stopped);
        driver.join().unwrap();
    });
}

#[test]
fn detects_notify_before_commit() {
    assert_finds_bug(|| {
        let pods = pods();
        let inner = Arc::clone(&pods.0);
        let driver = spawn(move || {
            inner.status.notify_store_changed();
            drop(inner.store.commit(event(7)));
        });
        wait(&pods, "7").unwrap();
        driver.join().unwrap();
    });
}

#[test]
fn detects_waiter_counted_after_its_check() {
    assert_finds_bug(|| {
        let pods = pods();
        let inner = Arc::clone(&pods.0);
        let driver = spawn(move || commit(&inner, 7));
        let status = &pods.0.status;
        let seen = status.store_changed.generation();
        if pods.read(|store| store.version().is_empty()) {
            let _counted = pods.catch_up_to(&Version::new("7"));
            assert!(status.store_changed.wait_past(seen, None));
        }
        driver.join().unwrap();
    });
}
