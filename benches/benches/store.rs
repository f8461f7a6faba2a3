//! Direct writes to a store of tiny objects. The times include the index functions.
//!
//! - Updates that keep their index values, singly and in batches of 64, with 0, 1 and 3 indexes, in stores of a
//!   thousand to a million objects.
//! - Updates that change index values.
//! - An insert followed by a removal.
//! - An update while a reader holds a snapshot.
//! - Moving an object out of an index bucket of a thousand or a million objects.

use criterion::Criterion;
use informer_benches::{Sample, Widget};
use informer_core::object::Meta;
use informer_core::store::{IndexDef, Store};
use informer_core::{Key, Obj, Object, Uid, Version};

const OBJECTS: u64 = 100_000;
const MILLION: u64 = 1_000_000;
/// Coprime with the store sizes, so its multiples visit every object in a scattered order.
const STRIDE: u64 = 54_321;

/// Returns object `n` with the labels of object `n + 1`, which puts it in other index buckets.
fn relabelled(n: u64, version: u64) -> Obj<Widget> {
    let object = Widget::object(n, version);
    let key = object.key();
    let uid = object.uid();
    let version = object.version();
    Obj::new(key, uid, version, Widget::sample(n + 1, 2))
}

fn store(objects: &[Obj<Widget>], indexes: usize) -> Store<Widget> {
    let label = |name: &'static str| {
        IndexDef::new(name, move |widget: &Obj<Widget>| widget.metadata().label(name).map(String::from))
    };
    let mut store = Store::new(7);
    for def in [IndexDef::namespace(), label("app"), label("tier")].into_iter().take(indexes) {
        store.add_index(def).expect("the names differ");
    }
    for object in objects {
        store.upsert(object.clone());
    }
    store
}

fn scattered(size: u64) -> impl Iterator<Item = u64> {
    (0..size).map(move |n| n * STRIDE % size)
}

fn main() {
    let mut c = informer_benches::criterion();
    index_values_unchanged(&mut c, 1_000);
    mixed_writes(&mut c);
    index_values_unchanged(&mut c, MILLION);
    buckets(&mut c);
    c.final_summary();
}

fn index_values_unchanged(c: &mut Criterion, size: u64) {
    let before: Vec<_> = scattered(size).map(|n| Widget::object(n, 1)).collect();
    // Update at most 100,000 objects. They are still scattered over the whole store.
    let changed = size.min(OBJECTS) as usize;
    let after: Vec<_> = scattered(size).take(changed).map(|n| Widget::object(n, 2)).collect();
    let mut group = c.benchmark_group(format!("store/{size} widgets"));
    for indexes in [0, 1, 3] {
        let mut store = store(&before, indexes);
        let mut next = after.iter().chain(&before[..changed]).cycle();
        group.bench_function(format!("upsert, {indexes} indexes"), |b| {
            b.iter(|| store.upsert(next.next().expect("cycle never ends").clone()).expect("the object was there"));
        });
        group.bench_function(format!("upsert_all, 64 objects, {indexes} indexes"), |b| {
            b.iter(|| store.upsert_all(next.by_ref().take(64).cloned()));
        });
    }
    group.finish();
}

fn mixed_writes(c: &mut Criterion) {
    let before: Vec<_> = scattered(OBJECTS).map(|n| Widget::object(n, 1)).collect();
    let moved: Vec<_> = scattered(OBJECTS).map(|n| relabelled(n, 2)).collect();
    index_values_unchanged(c, OBJECTS);

    let mut group = c.benchmark_group(format!("store/{OBJECTS} widgets"));
    let mut changing = store(&before, 3);
    let mut next = moved.iter().chain(&before).cycle();
    group.bench_function("upsert, 3 indexes, two values move", |b| {
        b.iter(|| changing.upsert(next.next().expect("cycle never ends").clone()).expect("the object was there"));
    });
    let newcomer = Widget::object(OBJECTS, 1);
    group.bench_function("upsert and remove, 3 indexes", |b| {
        b.iter(|| {
            assert!(changing.upsert(newcomer.clone()).is_none());
            changing.remove(newcomer.key().as_str()).expect("it was just inserted")
        });
    });
    let mut next = moved.iter().chain(&before).cycle();
    group.bench_function("snapshot, and an upsert that copies its chunk", |b| {
        b.iter(|| {
            let snapshot = changing.snapshot();
            let old = changing.upsert(next.next().expect("cycle never ends").clone());
            (old.expect("the object was there"), snapshot.len())
        });
    });
    group.finish();
}

/// Moves objects to another index bucket and back, in a store of a million.
fn buckets(c: &mut Criterion) {
    let object = |n: u64, value: u64| Obj::new(Key::new("", &n.to_string()), Uid::new(""), Version::new("1"), value);
    let mut group = c.benchmark_group("store/1000000 numbers");
    for bucket in [1_000, MILLION] {
        let mut store = Store::new(7);
        store.add_index(IndexDef::new("number", |object: &Obj<u64>| **object)).expect("the index name is unused");
        for n in 0..MILLION {
            store.upsert(object(n, n % (MILLION / bucket)));
        }
        // Both bucket sizes use the same thousand objects, so the rest of the update costs the same and stays in the
        // CPU cache.
        let sample_numbers = || (0..1_000).map(|n| n * STRIDE % MILLION);
        let away: Vec<_> = sample_numbers().map(|n| object(n, MILLION + n % (MILLION / bucket))).collect();
        let back: Vec<_> = sample_numbers().map(|n| object(n, n % (MILLION / bucket))).collect();
        let mut next = away.iter().chain(&back).cycle();
        group.bench_function(format!("upsert, the value leaves a bucket of {bucket}, or comes back"), |b| {
            b.iter(|| store.upsert(next.next().expect("cycle never ends").clone()).expect("the object was there"));
        });
    }
    group.finish();
}
