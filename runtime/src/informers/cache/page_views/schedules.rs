//! Shuttle tests of [`Pages`] with a concurrent writer: live pages never change, and new pages include the caller's own
//! changes.
//!
//! Each `detects_*` test plants a bug, and asserts that shuttle finds it as a failed assertion or a deadlock.

use super::{Entry, ListScope, View};
use crate::base::sync::Arc;
use crate::informers::cache::lister::Lister;
use crate::informers::cache::pages::{Page, Pages};
use crate::schedules::{applied, assert_finds_bug, check_small_sample, manual_informer, object};
use informer_core::lister::Lister as CoreLister;
use informer_core::selector::LabelSelector;
use informer_core::store::Store;
use informer_core::{Key, Obj, Version};
use shuttle::thread::spawn;

const NAMES: [&str; 3] = ["a", "b", "c"];

/// The objects of a list, all at version `n`.
fn all(n: u32) -> [Obj<u32>; 3] {
    NAMES.map(|name| object(name, n))
}

fn contents(page: &Page<u32>) -> Vec<(&str, u32)> {
    page.objects.iter().map(|object| (object.key().name(), **object)).collect()
}

/// Follows the page tokens to the end, as a client would. Includes pages that have moved.
fn follow(nodes: &Lister<u32>, first: Page<u32>) -> Vec<Page<u32>> {
    let mut pages = vec![first];
    while let Some(next) = &pages[pages.len() - 1].next {
        pages.push(nodes.page_after(&next.to_string(), 1).unwrap());
    }
    pages
}

#[test]
fn live_pages_are_one_snapshot_despite_concurrent_writes() {
    check_small_sample(|| {
        let (_factory, informer, feeder) = manual_informer();
        feeder.list(all(1), Version::new("1")).unwrap();
        let writer = spawn(move || {
            feeder.list(all(2), Version::new("2")).unwrap();
            feeder.delete(&Key::new("", "b")).unwrap();
        });
        let nodes = informer.lister();
        let held = nodes.pages(1);
        let pages = follow(&nodes, held.first());
        assert!(pages.iter().all(|page| !page.moved));
        let contents: Vec<_> = pages.iter().flat_map(contents).collect();
        let n = contents[0].1;
        let whole = NAMES.map(|name| (name, n));
        assert!(contents == whole || n == 2 && contents == [whole[0], whole[2]], "{contents:?}");
        writer.join().unwrap();
    });
}

/// The token then continues after its key in a newer snapshot, and the page is marked as moved.
#[test]
fn token_continues_in_a_consistent_state_when_its_pages_are_dropped() {
    check_small_sample(|| {
        let (_factory, informer, feeder) = manual_informer();
        feeder.list(all(1), Version::new("1")).unwrap();
        let nodes = informer.lister();
        let held = nodes.pages(1);
        let first = held.first();
        let drops = spawn(move || drop(held));
        let writer = spawn(move || feeder.list(all(2), Version::new("2")).unwrap());
        let page = nodes.page_after(&first.next.unwrap().to_string(), 0).unwrap();
        let n = if page.version == *"1" { 1 } else { 2 };
        assert_eq!(contents(&page), [("b", n), ("c", n)]);
        assert!(page.moved || n == 1);
        writer.join().unwrap();
        drops.join().unwrap();
    });
}

/// Pages are shared between callers, but only while the cache is unchanged.
#[test]
fn pages_include_earlier_changes_despite_concurrent_readers() {
    check_small_sample(|| {
        let (_factory, informer, feeder) = manual_informer();
        feeder.list(all(1), Version::new("1")).unwrap();
        let readers = [informer.lister(), informer.lister()].map(|nodes| spawn(move || nodes.pages(0)));
        let nodes = informer.lister();
        for n in [2, 3] {
            feeder.apply(applied("a", n)).unwrap();
            assert_eq!(*nodes.pages(0).objects()[0], n);
        }
        let _held = readers.map(|reader| reader.join().unwrap());
        assert_eq!(*nodes.pages(0).objects()[0], 3);
    });
}

#[test]
fn detects_revision_read_after_the_objects() {
    assert_finds_bug(|| {
        let (_factory, informer, feeder) = manual_informer();
        feeder.list(all(1), Version::new("1")).unwrap();
        let nodes = informer.lister();
        let reader = Arc::clone(&informer.0.store);
        // Like `current_view`, but with two separate reads.
        let reader = spawn(move || {
            let everything = LabelSelector::everything();
            let views = &reader.views;
            let scope = ListScope { namespace: "", selector: &everything };
            let objects = reader.read(|store| CoreLister::new(store).select_namespace("").detach()).into_objects();
            let revision = reader.read(Store::revision);
            let view = Arc::new(View::new(views.list(&scope), 7, Version::new("1"), objects.into_vec()));
            let namespace = String::new();
            let selector = everything;
            views.entries.lock().push(Entry { namespace, selector, revision, id: 7, view: Arc::downgrade(&view) });
            Pages::new(view, 0)
        });
        feeder.apply(applied("a", 2)).unwrap();
        let _held = reader.join().unwrap();
        assert_eq!(*nodes.pages(0).objects()[0], 2);
    });
}
