//! [`Pages`] beside a writer: what is held stays as it is, and nobody is given what was before their own change.

use super::{Held, Part, View};
use crate::cache::lister::Lister;
use crate::cache::pages::{Page, Pages};
use crate::schedules::{applied, fed, finds, object, seldom};
use crate::sync::Arc;
use informer_core::lister::Lister as CoreLister;
use informer_core::selector::LabelSelector;
use informer_core::store::Store;
use informer_core::{Key, Obj, Version};
use shuttle::thread::spawn;

const NAMES: [&str; 3] = ["a", "b", "c"];

/// Every object is at the version of the list.
fn all(n: u32) -> [Obj<u32>; 3] {
    NAMES.map(|name| object(name, n))
}

fn told(page: &Page<u32>) -> Vec<(&str, u32)> {
    page.objects.iter().map(|object| (object.key().name(), **object)).collect()
}

/// As a client that comes back with the token of each page, until there is none: also the pages that have moved.
fn follow(nodes: &Lister<u32>, first: Page<u32>) -> Vec<Page<u32>> {
    let mut pages = vec![first];
    while let Some(next) = &pages[pages.len() - 1].next {
        pages.push(nodes.page_after(&next.to_string(), 1).unwrap());
    }
    pages
}

#[test]
fn pages_that_somebody_holds_are_of_one_instant_whatever_is_written_or_listed() {
    seldom(|| {
        let (_factory, informer, feeder) = fed();
        feeder.list(all(1), Version::new("1")).unwrap();
        let writer = spawn(move || {
            feeder.list(all(2), Version::new("2")).unwrap();
            feeder.delete(&Key::new("", "b")).unwrap();
        });
        let nodes = informer.lister();
        let held = nodes.pages(1);
        let pages = follow(&nodes, held.first());
        assert!(pages.iter().all(|page| !page.moved));
        let told: Vec<_> = pages.iter().flat_map(told).collect();
        let n = told[0].1;
        let whole = NAMES.map(|name| (name, n));
        assert!(told == whole || n == 2 && told == [whole[0], whole[2]], "{told:?}");
        writer.join().unwrap();
    });
}

/// Its token goes on behind its key, in another instant, and the page says so.
#[test]
fn a_token_whose_pages_are_dropped_beside_it_goes_on_in_a_state_that_is_whole() {
    seldom(|| {
        let (_factory, informer, feeder) = fed();
        feeder.list(all(1), Version::new("1")).unwrap();
        let nodes = informer.lister();
        let held = nodes.pages(1);
        let first = held.first();
        let drops = spawn(move || drop(held));
        let writer = spawn(move || feeder.list(all(2), Version::new("2")).unwrap());
        let page = nodes.page_after(&first.next.unwrap().to_string(), 0).unwrap();
        let n = if page.version == *"1" { 1 } else { 2 };
        assert_eq!(told(&page), [("b", n), ("c", n)]);
        assert!(page.moved || n == 1);
        writer.join().unwrap();
        drops.join().unwrap();
    });
}

/// The pages that another one holds, which are shared, are no older than the last change.
#[test]
fn whoever_asks_for_pages_after_a_change_finds_it_in_them_beside_others_who_ask() {
    seldom(|| {
        let (_factory, informer, feeder) = fed();
        feeder.list(all(1), Version::new("1")).unwrap();
        let asks = [informer.lister(), informer.lister()].map(|nodes| spawn(move || nodes.pages(0)));
        let nodes = informer.lister();
        for n in [2, 3] {
            feeder.apply(applied("a", n)).unwrap();
            assert_eq!(*nodes.pages(0).objects()[0], n);
        }
        let _held = asks.map(|asks| asks.join().unwrap());
        assert_eq!(*nodes.pages(0).objects()[0], 3);
    });
}

#[test]
fn pages_whose_revision_is_read_after_their_objects_hide_a_change() {
    finds(|| {
        let (_factory, informer, feeder) = fed();
        feeder.list(all(1), Version::new("1")).unwrap();
        let nodes = informer.lister();
        let asks = Arc::clone(&informer.0.store);
        // What `present` does, in two looks.
        let asks = spawn(move || {
            let (everything, views) = (LabelSelector::everything(), &asks.views);
            let part = Part { namespace: "", selector: &everything };
            let objects = asks.read(|store| CoreLister::new(store).select_namespace("").detach()).into_objects();
            let revision = asks.read(Store::revision);
            let view = Arc::new(View::new(views.list(&part), 7, Version::new("1"), objects.into_vec()));
            let (namespace, selector) = (String::new(), everything);
            views.held.lock().push(Held { namespace, selector, revision, id: 7, view: Arc::downgrade(&view) });
            Pages::new(view, 0)
        });
        feeder.apply(applied("a", 2)).unwrap();
        let _held = asks.join().unwrap();
        assert_eq!(*nodes.pages(0).objects()[0], 2);
    });
}
