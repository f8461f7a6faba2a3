//! The workers of a `WorkQueue`, and `Informer::enqueue_to`.

use super::adapter::objects::{DecodeError, Version};
use super::adapter::queues::{RateLimiter, WorkQueue};
use super::adapter::sources::Change;
use super::adapter::{Informer, Lookup};
use super::fed::{light, lights};
use super::*;
use std::collections::BTreeSet;
use std::fmt;
use std::panic::resume_unwind;

const HOUR: Duration = Duration::from_secs(3_600);

/// Panics without a line on stderr.
fn panic_with(text: &'static str) -> ! {
    resume_unwind(Box::new(text))
}

#[test]
fn worker_retries_errors_and_panics_with_backoff_and_forgets_after_a_success() {
    on_runtime(|| {
        warnings_with("");
        let delays = Log::default();
        let requested = delays.clone();
        let queue = WorkQueue::with_rate_limiter(RateLimiter::from_fn(move |_, failures| {
            requested.add(failures.to_string());
            Duration::from_millis(1)
        }));
        let key = Key::new("retried", "a\nb");
        queue.add(key.clone());

        let own = queue.clone();
        let worker = spawn_worker!(queue, move |key: Key| {
            let queue = own.clone();
            reconcile!(match queue.num_requeues(&key) {
                0 => Err("busy\nERROR forged"),
                1 => panic_with("broken"),
                _ => {
                    queue.shut_down();
                    Ok(())
                }
            })
        });
        worker.join().unwrap();

        assert_eq!(delays.lines(), ["0", "1"]);
        assert_eq!(queue.num_requeues(&key), 0);
        let warnings = warnings_with("retried/a");
        assert_eq!(warnings.len(), 2, "{warnings:?}");
        assert!(warnings[0].contains(r"retried/a\nb: attempt 1 failed: busy\nERROR forged; the key will be retried"));
        assert!(warnings[1].contains(r"retried/a\nb: attempt 2 panicked: broken; the key will be retried"));
        assert!(warnings.iter().all(|warning| warning.lines().count() == 1), "{warnings:?}");
    });
}

#[test]
fn worker_logs_the_sources_of_each_form_of_error() {
    #[derive(Debug)]
    struct Outer(std::io::Error);
    impl fmt::Display for Outer {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("cannot write")
        }
    }
    impl std::error::Error for Outer {
        fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
            Some(&self.0)
        }
    }
    macro_rules! check {
        ($key:literal, $error:ty) => {
            let queue = WorkQueue::new();
            queue.add($key);
            queue.shut_down();
            let worker = spawn_worker!(queue, |_: &'static str| {
                reconcile!(Err(<$error>::from(Outer(std::io::Error::other("disk full")))))
            });
            worker.join().unwrap();
            assert_eq!(warnings_with(concat!($key, "\": attempt 1 failed: cannot write: disk full;")).len(), 1);
        };
    }

    on_runtime(|| {
        warnings_with("");
        check!("own", Outer);
        check!("boxed", Box<dyn std::error::Error>);
        check!("sendable", Box<dyn std::error::Error + Send + Sync>);
        check!("of a reconcile", informer_core::controller::ReconcileError);
    });
}

#[test]
fn failed_key_waits_for_its_backoff_while_other_keys_run() {
    on_runtime(|| {
        let queue = WorkQueue::with_rate_limiter(RateLimiter::exponential(HOUR, HOUR));
        let calls = Log::default();
        let log = calls.clone();
        let worker = spawn_worker!(queue, move |key: &'static str| {
            log.add(key);
            reconcile!(key.parse::<u8>().map(drop))
        });
        for key in ["bad", "1", "2"] {
            queue.add(key);
        }
        calls.wait_for(3);
        assert!(queue.drain(LONG));
        worker.join().unwrap();
        assert_eq!(calls.lines(), ["bad", "1", "2"]);
        assert_eq!(["bad", "1"].map(|key| queue.num_requeues(&key)), [1, 0]);
    });
}

#[test]
fn failure_during_a_drain_is_logged_and_not_retried() {
    on_runtime(|| {
        warnings_with("");
        let queue = WorkQueue::new();
        queue.add(("drained", 7));
        queue.shut_down();
        let worker = spawn_worker!(queue, |_: (&'static str, u8)| reconcile!(Err("busy")));
        assert!(queue.drain(LONG));
        let warnings = warnings_with(r#"("drained", 7): attempt 1 failed: busy; the queue is shut down"#);
        assert_eq!(warnings.len(), 1);
        worker.join().unwrap();
    });
}

#[test]
fn worker_survives_panics_of_the_error_and_of_the_rate_limiter() {
    struct Unprintable(#[expect(dead_code, reason = "it is only dropped")] PanicsOnDrop);
    impl fmt::Display for Unprintable {
        fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
            panic_with("in Display")
        }
    }
    impl fmt::Debug for Unprintable {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("Unprintable")
        }
    }
    impl std::error::Error for Unprintable {}

    on_runtime(|| {
        let queue = WorkQueue::with_rate_limiter(RateLimiter::from_fn(|_, _| panic_with("in the rate limiter")));
        queue.add(1);
        let drops = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&drops);
        let own = queue.clone();
        let worker = spawn_worker!(queue, move |key: u8| {
            if own.num_requeues(&key) == 2 {
                own.shut_down();
            }
            let error = Unprintable(PanicsOnDrop(Arc::clone(&counter)));
            reconcile!(Err(error))
        });
        worker.join().unwrap();
        assert_eq!(drops.load(Ordering::SeqCst), 3);
    });
}

#[test]
fn worker_may_stop_a_factory() {
    on_runtime(|| {
        let factory = Factory::offline();
        factory.start();
        let queue = WorkQueue::new();
        queue.add(());
        queue.shut_down();
        let (sender, results) = mpsc::channel();
        let worker = spawn_worker!(queue, move |(): ()| {
            let factory = factory.clone();
            let sender = sender.clone();
            reconcile!(sender.send(wait!(factory.stop(LONG)).map_err(|error| error.to_string())))
        });
        worker.join().unwrap();
        assert_eq!(results.recv().unwrap(), Ok(()));
    });
}

/// An informer that quarantines the ConfigMaps whose value is `bad`.
pub(super) fn picky_informer(factory: &Factory) -> Informer<ConfigMap> {
    let reject_bad = |map: ConfigMap| if map.text() == "bad" { Err(DecodeError::new("bad")) } else { Ok(map) };
    factory.informer_with(InformerSpec::<ConfigMap>::new().transform(reject_bad))
}

/// Empties the queue, and returns what a worker finds for each key.
fn take_all(queue: &WorkQueue<Key>, maps: &Informer<ConfigMap>) -> Vec<String> {
    let found = std::iter::from_fn(|| queue.try_get()).map(|key| match maps.lister().lookup(&key) {
        Lookup::Present(map) => format!("{}={}", key.name(), map.text()),
        Lookup::Unknown(cause) => cause.to_string(),
        Lookup::Gone => format!("{} is gone", key.name()),
        Lookup::Undecodable(_) => format!("{} is undecodable", key.name()),
    });
    Vec::from_iter(BTreeSet::from_iter(found))
}

#[test]
fn enqueue_to_has_enqueued_good_and_quarantined_keys_when_it_is_synced() {
    on_single_thread(|| {
        let served = serve();
        put(&served, "web/a", "1");
        put(&served, "web/b", "bad");
        let factory = factory(&served);
        let maps = picky_informer(&factory);
        let early = WorkQueue::new();
        let handler = maps.enqueue_to(&early);
        factory.start();
        assert!(handler_syncs(&handler));
        assert_eq!(take_all(&early, &maps), ["a=1", "b is undecodable"]);

        let late = WorkQueue::new();
        assert!(handler_syncs(&maps.enqueue_to(&late)));
        assert_eq!(take_all(&late, &maps), ["a=1", "b is undecodable"]);
        assert!(early.is_empty());
        block_on(factory.stop(STOP)).unwrap();
    });
}

#[test]
fn enqueue_to_reports_each_change_of_a_quarantined_object_until_it_is_removed() {
    on_single_thread(|| {
        let served = serve();
        let factory = factory(&served);
        let maps = picky_informer(&factory);
        let queue = WorkQueue::new();
        let handler = maps.enqueue_to(&queue);
        let witness = WorkQueue::new();
        let witness_handler = maps.enqueue_to(&witness);
        factory.start();
        assert!(handler_syncs(&handler) && handler_syncs(&witness_handler));

        // The key of a marker follows all keys of the earlier change, so that none of them is left for the next step.
        let mut markers = 0;
        let mut changes = |queue: &WorkQueue<Key>| {
            markers += 1;
            put(&served, &format!("web/z{markers}"), "0");
            let marker = format!("z{markers}=0");
            let mut found = BTreeSet::new();
            eventually("the marker is enqueued", || {
                found.extend(take_all(queue, &maps));
                found.contains(&marker)
            });
            Vec::from_iter(found.into_iter().filter(|line| !line.starts_with('z')))
        };

        put(&served, "web/a", "bad");
        assert_eq!(changes(&queue), ["a is undecodable"], "created");
        let relabelled = r#"{"metadata": {"namespace": "web", "name": "a"}, "data": {"v": "bad"}}"#;
        served.with(|server, _| server.put(&ConfigMap::resource(), relabelled).unwrap());
        assert_eq!(changes(&queue), ["a is undecodable"], "changed");
        delete(&served, "web/a");
        assert_eq!(changes(&queue), ["a is gone"], "deleted without a good version");

        put(&served, "web/b", "1");
        assert_eq!(changes(&queue), ["b=1"]);
        put(&served, "web/b", "bad");
        assert_eq!(changes(&queue), ["b is undecodable"], "broken");
        put(&served, "web/b", "2");
        assert_eq!(changes(&queue), ["b=2"], "repaired");
        delete(&served, "web/b");
        assert_eq!(changes(&queue), ["b is gone"]);

        handler.remove();
        put(&served, "web/c", "bad");
        assert!(changes(&witness).contains(&"c is undecodable".to_string()));
        assert!(queue.is_empty());
        block_on(factory.stop(STOP)).unwrap();
    });
}

#[test]
fn enqueue_to_misses_no_short_lived_object_in_a_large_burst() {
    const OBJECTS: u32 = 1_500;
    on_single_thread(|| {
        let factory = Factory::offline();
        let (informer, feeder) = factory.fed(lights()).unwrap();
        let queue = WorkQueue::new();
        let handler = informer.enqueue_to(&queue);
        // An async adapter's handler does not run before the start, so all changes wait for it.
        feeder.list([], Version::new("1")).unwrap();
        for number in 0..OBJECTS {
            let name = number.to_string();
            feeder.apply(Change::Applied(light(&name, 2 * number + 2))).unwrap();
            feeder.apply(Change::Deleted(light(&name, 2 * number + 3))).unwrap();
        }
        factory.start();
        assert!(drain(&handler));
        assert_eq!(queue.len(), OBJECTS as usize);
        block_on(factory.stop(STOP)).unwrap();
    });
}
