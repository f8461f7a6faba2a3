//! A save loses no deletion unless a newer object has the name, and no run receives a deletion after that object.
//!
//! `runtime/tests/drive/copies` checks the same for every kind of consumer, without sockets.

use super::adapter::queues::WorkQueue;
use super::deletions::put_in_cache;
use super::saving::{delete_from_cache, next_run, saving_informer};
use super::*;
use informer_core::rng::Rng;
use std::collections::BTreeSet;

#[test]
fn save_has_exactly_the_unfinished_deletions_of_unused_names() {
    on_runtime(|| {
        for seed in test_support::seeds(12) {
            let mut rng = Rng::new(seed);
            let served = serve();
            let (factory, maps) = saving_informer(&served);
            let queue = WorkQueue::new();
            maps.enqueue_mapped(&queue, |_| ["everything"]);
            maps.handle(|event| {
                if line(event).starts_with('-') && event.object().text() == "poisoned" {
                    // Unlike `panic!`, this prints nothing.
                    std::panic::resume_unwind(Box::new("on purpose"));
                }
            });

            // The queue's one key is never idle: a change adds it again before each attempt ends.
            let mut living = BTreeSet::new();
            let mut panicked = BTreeSet::new();
            let mut before_attempt = BTreeSet::new();
            let mut after_attempt = BTreeSet::new();
            let mut attempt = None;
            for step in 0..20 {
                let name = ["a", "b", "poisoned"][rng.below(3) as usize];
                let key = format!("web/{name}");
                if living.remove(&key) {
                    delete_from_cache(&served, &maps, &key);
                    panicked.extend((name == "poisoned").then(|| key.clone()));
                    after_attempt.insert(key);
                } else {
                    put_in_cache(&served, &maps, &key, name);
                    living.insert(key);
                }
                put_in_cache(&served, &maps, "web/busy", &step.to_string());
                let saved = block_on(maps.save(LONG)).unwrap();

                let unfinished = &(&panicked | &before_attempt) | &after_attempt;
                let lines = next_run(&served, saved);
                let deletions = lines.iter().filter_map(|line| line.strip_prefix('?')?.split('=').next());
                let deletions = BTreeSet::from_iter(deletions.map(str::to_string));
                assert_eq!(deletions, &unfinished - &living, "seed {seed}, step {step}");

                if rng.below(2) == 0 {
                    drop(attempt.take());
                    attempt = Some(queue.try_get().unwrap());
                    before_attempt = std::mem::take(&mut after_attempt);
                }
            }
            block_on(factory.stop(LONG)).unwrap();
        }
    });
}

#[test]
fn save_without_a_schema_fails_and_leaves_the_handlers_running() {
    on_runtime(|| {
        let served = serve();
        let factory = factory(&served);
        let maps = factory.informer::<ConfigMap>();
        let log = Log::default();
        maps.handle(log.handler());
        factory.start();
        for result in [block_on(maps.save(LONG)), block_on(maps.drain_and_save(LONG))] {
            let error = result.map(drop).unwrap_err().to_string();
            assert!(error.contains("schema"), "{error}");
        }
        put(&served, "web/a", "1");
        log.wait_for(1);
        assert_eq!(maps.saved().unwrap().objects().len(), 1);
        block_on(factory.stop(LONG)).unwrap();
    });
}
