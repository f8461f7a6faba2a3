//! What schedulers and drainers need: flushed handlers, bindings and evictions.

use super::adapter::{ContextExt, DeleteOptions, FieldSelector, MetadataOnly};
use super::*;
use informer_core::rng::Rng;
use informer_sim::{Fault, Served};
use serde_json::json;

const PODS: Resource = Resource::namespaced("", "v1", "pods", "Pod");
const BUDGETS: Resource = Resource::namespaced("policy", "v1", "poddisruptionbudgets", "PodDisruptionBudget");

fn put_pod(served: &Served, name: &str, status: &serde_json::Value) {
    let spec = json!({"containers": [{"name": "c", "image": "i"}]});
    let pod = json!({"metadata": {"namespace": "default", "name": name}, "spec": spec, "status": status});
    served.with(|server, _| server.put(&PODS, &pod.to_string()).unwrap());
}

#[test]
fn flushed_handler_has_processed_what_the_cache_had() {
    on_runtime(|| {
        for seed in test_support::seeds(4) {
            let mut rng = Rng::new(seed);
            let served = serve();
            let factory = factory(&served);
            let maps = factory.informer_with(paged::<ConfigMap>());
            let count = Arc::new(AtomicUsize::new(0));
            let counted = Arc::clone(&count);
            let handler = maps.handle(move |_| {
                thread::sleep(Duration::from_millis(1));
                counted.fetch_add(1, Ordering::SeqCst);
            });
            factory.start();
            let mut total = 0;
            for _ in 0..8 {
                for _ in 0..rng.below(20) {
                    total += 1;
                    put(&served, &format!("web/{total}"), "1");
                }
                if rng.below(2) == 0 {
                    eventually("the cache is current", || maps.lister().len() == total);
                }
                let cached = maps.lister().len();
                let handler = handler.clone();
                thread::spawn(move || handler.flushed(LONG)).join().unwrap().unwrap();
                assert!(count.load(Ordering::SeqCst) >= cached, "seed {seed}");
            }
            block_on(factory.stop(LONG)).unwrap();
        }
    });
}

#[test]
fn flush_fails_for_a_handler_that_is_stuck_has_panicked_or_is_closed() {
    on_runtime(|| {
        let served = serve();
        put(&served, "web/a", "1");
        let factory = factory(&served);
        let maps = factory.informer_with(paged::<ConfigMap>());
        let unread = maps.events();
        let panicking = maps.handle(|_| std::panic::resume_unwind(Box::new("bug")));
        let removed = maps.handle(|_| {});
        removed.remove();
        factory.start();
        for (handler, timeout, reason) in [
            (unread.registration().clone(), Duration::from_millis(50), "in time"),
            (panicking, LONG, "panicked"),
            (removed, LONG, "removed"),
        ] {
            let error = thread::spawn(move || handler.flushed(timeout)).join().unwrap().unwrap_err();
            assert!(matches!(error, Error::NotFlushed { .. }) && error.to_string().contains(reason), "{error}");
        }
        block_on(factory.stop(LONG)).unwrap();
    });
}

#[test]
fn refusal_of_a_budget_is_typed_and_not_retried() {
    on_runtime(|| {
        let served = serve();
        put_pod(&served, "a", &json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}));
        // Its status is outdated, so the response asks for a retry after 10 s.
        let budget = json!({"metadata": {"namespace": "default", "name": "db"}, "spec": {"selector": {}}});
        served.with(|server, _| server.put(&BUDGETS, &budget.to_string()).unwrap());
        let requests = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&requests);
        let client = client(&served).with_request_hook(Arc::new(move |_| _ = counted.fetch_add(1, Ordering::SeqCst)));
        let key = Key::new("default", "a");

        let error = block_on(client.api_of::<DynamicObject>(PODS).evict(&key, DeleteOptions::default())).unwrap_err();
        assert!(error.is_disruption_budget() && error.to_string().contains("budget db is still"), "{error}");
        let Error::Api(refusal) = error else { panic!("{error}") };
        assert_eq!(refusal.causes()[0].reason, "DisruptionBudget");
        assert_eq!(requests.swap(0, Ordering::SeqCst), 1);

        served.with(|server, _| server.inject(Fault::fail(429).always()));
        let pods = client.without_retries().api_of::<DynamicObject>(PODS);
        assert!(!block_on(pods.evict(&key, DeleteOptions::default())).unwrap_err().is_disruption_budget());
        assert_eq!(requests.load(Ordering::SeqCst), 1);
    });
}

/// A reconcile sees the binding or eviction of its predecessor in every cache, which takes no list while the watches work.
#[test]
fn bindings_and_evictions_are_read_back_from_their_events() {
    const SELECTORS: [&str; 5] = ["", "spec.nodeName=", "spec.nodeName!=", "spec.nodeName=n0", "status.phase!=Failed"];
    const COUNT: usize = 6;
    on_runtime(|| {
        for seed in test_support::seeds(2) {
            let lags = seed % 2 == 1;
            let served = Arc::new(serve());
            for number in 0..COUNT {
                put_pod(&served, &format!("p{number}"), &json!({"phase": "Pending"}));
            }
            let lists = Arc::new(AtomicUsize::new(0));
            let counted = Arc::clone(&lists);
            let options = FactoryOptions::observed(Arc::new(move |observed| {
                counted.fetch_add(usize::from(matches!(observed, Observed::Request(_))), Ordering::SeqCst);
            }));
            let factory = Factory::with_options(client(&served), options);
            let caches = SELECTORS.map(|selector| {
                let selector: FieldSelector = selector.parse().unwrap();
                factory.informer_with(
                    InformerSpec::<MetadataOnly<DynamicObject>>::of(PODS).fields(&selector).tuning(tuning()),
                )
            });
            factory.start();
            block_on(factory.synced(LONG)).unwrap();
            eventually("the watches are open", || served.with(|server, _| server.open_calls()) == SELECTORS.len());
            let lists_before = lists.load(Ordering::SeqCst);

            let listers = caches.each_ref().map(|cache| cache.lister());
            let (sender, seen) = mpsc::channel();
            let server = Arc::clone(&served);
            let rng = Mutex::new(Rng::new(seed));
            let running = Controller::new(caches[0].clone()).when_fn(|_| false).start(move |_, cx| {
                let living =
                    |at: usize| Vec::from_iter(listers[at].list().into_iter().filter(|pod| !is_terminating(pod)));
                let counts = [0, 1, 2, 3, 4].map(|at| living(at).len());
                sender.send(counts).unwrap();
                let unbound = living(1).pop();
                let bound = living(2).pop();
                if lags && rng.lock().unwrap().below(3) == 0 {
                    server.with(|server, _| server.hold_watches(&PODS).unwrap());
                } else {
                    server.with(|server, _| server.release_watches());
                }
                let pods = cx.client().api_of::<MetadataOnly<DynamicObject>>(PODS);
                reconcile!({
                    match (unbound, bound) {
                        (Some(pod), _) => wait!(pods.bind(&pod, if counts[2] % 2 == 0 { "n0" } else { "n1" }))?,
                        (None, Some(pod)) => wait!(pods.evict(&pod.key(), DeleteOptions::default()))?,
                        (None, None) => return Ok(Outcome::done()),
                    }
                    Ok(Outcome::requeue_after(Duration::ZERO))
                })
            });
            running.enqueue(Key::new("default", "job"));
            for bound in 0..=COUNT {
                let expected = [COUNT, COUNT - bound, bound, bound.div_ceil(2), COUNT];
                assert_eq!(seen.recv_timeout(LONG), Ok(expected), "seed {seed}");
            }
            for left in (0..COUNT).rev() {
                let [all, unbound, bound, _, active] = seen.recv_timeout(LONG).unwrap();
                assert_eq!([all, unbound, bound, active], [left, 0, left, left], "seed {seed}");
            }
            // Without the events, each of the 12 writes would cost each of the 5 caches a request. A busy machine can delay a few.
            let requests = lists.load(Ordering::SeqCst) - lists_before;
            assert!(lags || requests < 20, "seed {seed}: {requests} requests");
            block_on(factory.stop(LONG)).unwrap();
        }
    });
}

fn is_terminating(pod: &Obj<MetadataOnly<DynamicObject>>) -> bool {
    adapter::Meta::is_terminating(pod.metadata())
}
