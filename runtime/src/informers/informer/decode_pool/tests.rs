//! Which threads decode a batch, and what happens when one ends or panics.

use super::*;
use informer_core::informer::{Informer, InformerConfig, Input, Output};
use informer_core::reflector::{End, ListStrategy};
use informer_core::store::Store;
use informer_core::time::Time;
use informer_core::wire::{Head, RequestId};
use informer_core::{DynamicObject, Resource, Version};
use std::collections::BTreeSet;
use std::sync::Barrier;
use std::thread::{ThreadId, current};

pub(super) fn widgets() -> Resource {
    Resource::namespaced("example.com", "v1", "widgets", "Widget")
}

/// Lists `objects` widgets of 1 KiB each, and returns the store.
pub(super) fn list<T: Send + Sync + 'static>(objects: usize, codec: &Codec<T>, pool: &Arc<DecodePool>) -> Store<T> {
    relist(Store::new(7), objects, codec, pool, Weight::Light)
}

/// Like [`list`], for a cache that counts as heavy.
pub(super) fn heavy_list<T: Send + Sync + 'static>(
    objects: usize,
    codec: &Codec<T>,
    pool: &Arc<DecodePool>,
) -> Store<T> {
    relist(Store::new(7), objects, codec, pool, Weight::Heavy)
}

/// Returns a store that is preloaded with the objects of `from`.
fn preloaded<T: Send + Sync + 'static>(from: &Store<T>) -> Store<T> {
    let mut store = Store::new(7);
    let left = store.preload(from.snapshot().iter().cloned(), Version::new("9"));
    assert_eq!(left.len(), 0);
    store
}

/// Like [`list`], into a store that may be preloaded.
fn relist<T: Send + Sync + 'static>(
    mut store: Store<T>,
    objects: usize,
    codec: &Codec<T>,
    pool: &Arc<DecodePool>,
    weight: Weight,
) -> Store<T> {
    let item = |n: usize| {
        let pad = "x".repeat(1024);
        format!(r#"{{"metadata":{{"name":"w{n:04}","uid":"u","resourceVersion":"{n}"}},"pad":"{pad}"}}"#)
    };
    let items: Vec<String> = (0..objects).map(item).collect();
    let body = format!(r#"{{"kind":"L","metadata":{{"resourceVersion":"9"}},"items":[{}]}}"#, items.join(","));

    let mut config = InformerConfig::new(widgets());
    config.reflector.strategy = ListStrategy::Paged;
    config.preloaded = (!store.is_empty()).then(|| store.version().to_version());
    let mut machine = Informer::new(config, 7);
    let id = RequestId(1);
    let head = Head::new(200);
    let inputs = [
        Input::Start,
        Input::Head { id, head: &head },
        Input::Body { id, bytes: body.as_bytes() },
        Input::End { id, end: &End::Closed },
    ];
    for input in inputs {
        machine.handle(Time::ZERO, input);
        loop {
            #[allow(clippy::wildcard_enum_match_arm)] // the rest is IO
            match machine.poll_output() {
                Output::Decode(mut job) => {
                    job.probe(&store);
                    let decoded = pool.decode(job, codec, &store.indexers(), Vec::new(), weight);
                    machine.handle(Time::ZERO, Input::Decoded(decoded));
                }
                Output::Commit(commit) => {
                    let receipt = store.commit(commit).receipt;
                    machine.handle(Time::ZERO, Input::Committed(receipt));
                }
                Output::Wait(_) => break,
                _ => {}
            }
        }
    }
    store
}

fn names<T>(store: &Store<T>) -> Vec<String> {
    store.snapshot().iter().map(|object| object.key().to_string()).collect()
}

fn close_and_wait(pool: &DecodePool) {
    pool.close();
    let mut seen = pool.wait_group.signal().generation();
    while pool.wait_group.count() > 0 {
        pool.wait_group.signal().wait_past(seen, None);
        seen = pool.wait_group.signal().generation();
    }
}

#[test]
fn large_batch_is_decoded_by_two_threads_in_order() {
    let pool = Arc::new(DecodePool::new(1, Arc::default()));
    // The first two calls wait for each other, which would hang on a single thread.
    let both = Barrier::new(2);
    let calls = AtomicUsize::new(0);
    let codec = Codec::<DynamicObject>::new(widgets()).map(move |_| {
        if calls.fetch_add(1, Ordering::Relaxed) < 2 {
            both.wait();
        }
        Ok(current().id())
    });
    let store = list(200, &codec, &pool);
    let threads: BTreeSet<String> = store.snapshot().iter().map(|object| format!("{:?}", **object)).collect();
    assert_eq!(threads.len(), 2, "{threads:?}");
    let expected: Vec<String> = (0..200).map(|n| format!("w{n:04}")).collect();
    assert_eq!(names(&store), expected);
    close_and_wait(&pool);
}

#[test]
fn decode_threads_record_the_driven_lock_level() {
    let pool = Arc::new(DecodePool::for_tasks(2, Arc::default()));
    let codec = Codec::<DynamicObject>::new(widgets()).map(|_| Ok(lock_order::inside(lock_order::Level::Driven)));
    let places: BTreeSet<_> = list(200, &codec, &pool).snapshot().iter().map(|place| (**place).clone()).collect();
    let want = "a decoder, a transform or other code that an informer waits for".to_string();
    assert_eq!(places, [Some(want)].into());
    close_and_wait(&pool);
}

fn on_which_threads(objects: usize, pool: &Arc<DecodePool>) -> BTreeSet<String> {
    let codec = Codec::<DynamicObject>::new(widgets()).map(|_| Ok::<ThreadId, _>(current().id()));
    list(objects, &codec, pool).snapshot().iter().map(|object| format!("{:?}", **object)).collect()
}

#[test]
fn a_small_batch_starts_no_thread() {
    let pool = Arc::new(DecodePool::new(3, Arc::default()));
    assert_eq!(on_which_threads(10, &pool), [format!("{:?}", current().id())].into());
    assert_eq!(pool.wait_group.count(), 0);
}

#[test]
fn large_list_with_few_changes_starts_no_thread() {
    let codec = Codec::<DynamicObject>::new(widgets()).map(|_| Ok::<ThreadId, _>(current().id()));
    let none = Arc::new(DecodePool::new(0, Arc::default()));
    for pool in [DecodePool::new(3, Arc::default()), DecodePool::for_tasks(3, Arc::default())] {
        let pool = Arc::new(pool);
        let store = relist(preloaded(&list(200, &codec, &none)), 210, &codec, &pool, Weight::Light);
        assert_eq!((store.len(), pool.wait_group.count()), (210, 0));
        // Two hundred new objects are enough to start a thread.
        assert_eq!(relist(preloaded(&store), 410, &codec, &pool, Weight::Light).len(), 410);
        assert_ne!(pool.wait_group.count(), 0);
        close_and_wait(&pool);
    }
}

#[test]
fn task_driver_leaves_large_batches_to_the_pool_while_it_has_threads() {
    let pool = Arc::new(DecodePool::for_tasks(2, Arc::default()));
    let me = format!("{:?}", current().id());
    let threads = on_which_threads(200, &pool);
    assert!(!threads.is_empty() && !threads.contains(&me), "{threads:?}");
    assert_eq!(on_which_threads(10, &pool), [me.clone()].into(), "the driver decodes a small batch");
    close_and_wait(&pool);
    assert_eq!(on_which_threads(200, &pool), [me].into());
}

#[test]
fn idle_threads_end_and_the_next_large_batch_starts_one() {
    let pool = Arc::new(DecodePool::for_tasks(2, Arc::default()));
    let me = format!("{:?}", current().id());
    assert!(!on_which_threads(200, &pool).contains(&me));
    pool.wait_group.wait_none(Duration::from_secs(60)).unwrap();
    assert!(!on_which_threads(200, &pool).contains(&me));
    close_and_wait(&pool);
}

/// The thread that decodes one small batch of a heavy cache.
fn thread_of_small_batch(pool: &Arc<DecodePool>) -> ThreadId {
    let codec = Codec::<DynamicObject>::new(widgets()).map(|_| Ok(current().id()));
    **heavy_list(1, &codec, pool).get("w0000").unwrap()
}

fn wait_until_idle(pool: &DecodePool, threads: usize) {
    while pool.state.lock().idle < threads {
        std::thread::sleep(Duration::from_millis(1));
    }
}

#[test]
fn driver_on_a_thread_takes_its_turn_at_a_heavy_cache() {
    let pool = Arc::new(DecodePool::new(1, Arc::default()));
    let _kept = pool.keep_threads();
    for _ in 0..3 {
        assert_ne!(thread_of_small_batch(&pool), current().id());
        wait_until_idle(&pool, 1);
        assert_eq!(thread_of_small_batch(&pool), current().id());
    }
    close_and_wait(&pool);
}

#[test]
fn heavy_cache_keeps_idle_threads_until_the_pool_closes() {
    let pool = Arc::new(DecodePool::for_tasks(1, Arc::default()));
    let _kept = pool.keep_threads();
    drop(pool.keep_threads());
    let first = thread_of_small_batch(&pool);
    assert_ne!(first, current().id());
    assert!(pool.wait_group.wait_none(IDLE_TIMEOUT + Duration::from_millis(500)).is_err());
    wait_until_idle(&pool, 1);
    assert_eq!(thread_of_small_batch(&pool), first);
    close_and_wait(&pool);
    assert_eq!(thread_of_small_batch(&pool), current().id());
}

#[test]
fn small_batch_of_a_heavy_cache_does_not_wait_for_a_busy_thread() {
    let pool = Arc::new(DecodePool::for_tasks(1, Arc::default()));
    let gate = Arc::new(Barrier::new(2));
    let decoder_gate = Arc::clone(&gate);
    let stuck = Codec::<DynamicObject>::new(widgets()).map(move |_| {
        decoder_gate.wait();
        decoder_gate.wait();
        Ok(())
    });
    std::thread::scope(|scope| {
        scope.spawn(|| heavy_list(1, &stuck, &pool));
        gate.wait();
        assert_eq!(thread_of_small_batch(&pool), current().id());
        gate.wait();
    });
    close_and_wait(&pool);
}

#[test]
fn abandoned_batch_is_decoded_by_its_driver() {
    let shared = shared_job(3);
    shared.abandon();
    assert_eq!(shared.join().len(), 3);
}

#[test]
fn empty_or_closed_pool_leaves_decoding_to_the_driver() {
    let alone: BTreeSet<String> = [format!("{:?}", current().id())].into();
    let none = Arc::new(DecodePool::new(0, Arc::default()));
    assert_eq!(on_which_threads(200, &none), alone);
    assert_eq!(none.wait_group.count(), 0);

    let closed = Arc::new(DecodePool::new(3, Arc::default()));
    assert!(!on_which_threads(200, &closed).is_empty());
    close_and_wait(&closed);
    assert_eq!(on_which_threads(200, &closed), alone);
    assert_eq!(closed.wait_group.count(), 0);
    assert!(closed.state.lock().batches.is_empty());
}

#[test]
fn decoder_panic_loses_only_its_object() {
    let pool = Arc::new(DecodePool::new(3, Arc::default()));
    let codec = Codec::<DynamicObject>::new(widgets()).map(|object| {
        assert!(!object.json().contains("w0100"), "not this one");
        Ok(())
    });
    let store = list(200, &codec, &pool);
    assert_eq!(store.len(), 199);
    assert!(store.get("w0100").is_none() && store.get("w0101").is_some());
    close_and_wait(&pool);
}

#[test]
fn lost_part_makes_join_panic_instead_of_hang() {
    let shared = shared_job(2);
    drop(ClaimedPart { shared: &shared, items: 1, part: None });
    drop(ClaimedPart { shared: &shared, items: 1, part: None });
    let joined = crate::base::guard::call(|| shared.join().len());
    assert!(joined.unwrap_err().contains("has panicked outside of user code"));
}

/// A batch with no claimed part.
fn shared_job(objects: usize) -> SharedJob<()> {
    SharedJob {
        part: 1,
        job: probed(objects),
        codec: CatchDropPanic::new(Codec::<DynamicObject>::new(widgets()).map(|_| Ok(()))),
        indexers: CatchDropPanic::new(Store::new(7).indexers()),
        next: AtomicUsize::new(0),
        replaced: vec![Mutex::default()],
        state: Mutex::new(Parts { decoded: 0, parts: Vec::new(), lost: false, abandoned: false }),
        changed: Condvar::new(),
    }
}

fn probed(objects: usize) -> DecodeJob {
    let body: Vec<String> = (0..objects).map(|n| format!(r#"{{"metadata":{{"name":"{n}"}}}}"#)).collect();
    let body = format!(r#"{{"kind":"L","metadata":{{"resourceVersion":"9"}},"items":[{}]}}"#, body.join(","));
    let mut config = InformerConfig::new(widgets());
    config.reflector.strategy = ListStrategy::Paged;
    let mut machine = Informer::<()>::new(config, 7);
    let id = RequestId(1);
    let head = Head::new(200);
    machine.handle(Time::ZERO, Input::Start);
    machine.handle(Time::ZERO, Input::Head { id, head: &head });
    machine.handle(Time::ZERO, Input::Body { id, bytes: body.as_bytes() });
    loop {
        #[allow(clippy::wildcard_enum_match_arm)] // only the batch is wanted
        match machine.poll_output() {
            Output::Decode(mut job) => {
                job.probe(&Store::<()>::new(7));
                return job;
            }
            Output::Wait(_) => panic!("a body of items gives a batch"),
            _ => {}
        }
    }
}
