//! Shuttle tests of [`ControllerCore`]: a key runs on one worker at a time, its last change is seen, and every worker
//! ends with the factory.
//!
//! Each `detects_*` test plants a bug, and asserts that shuttle finds it as a failed assertion or a deadlock.

use super::{ControllerBuilder, ControllerCore, Work};
use crate::base::sync::Arc;
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::informers::factory::FactoryCore;
use crate::informers::handler::HandlerLoop;
use crate::informers::informer::InformerHandle;
use crate::informers::informer::manual::{FedSpec, Feeder};
use crate::schedules::{assert_finds_bug, check_small_sample, factory};
use informer_core::controller::Verdict;
use informer_core::informer::Change;
use informer_core::time::Duration;
use informer_core::{DynamicObject, Key, Obj, Object, Resource, Version};
use shuttle::thread::{JoinHandle, spawn};

fn node(version: u32) -> Obj<DynamicObject> {
    let json = format!(r#"{{"metadata":{{"name":"a","uid":"u","resourceVersion":"{version}"}}}}"#);
    Obj::of(DynamicObject::decode(json.as_bytes(), &nodes()).unwrap()).unwrap()
}

fn nodes() -> Resource {
    Resource::cluster("", "v1", "nodes", "Node")
}

fn manual_informer() -> (Arc<FactoryCore>, InformerHandle<DynamicObject>, Feeder<DynamicObject>) {
    let factory = factory();
    let (informer, feeder) = factory.fed(FedSpec::of(nodes())).unwrap();
    feeder.list([node(1)], Version::new("1")).unwrap();
    (Arc::new(factory), informer, feeder)
}

/// Runs each source on a thread, as an adapter does.
fn run(sources: Vec<Box<dyn HandlerLoop>>) -> Vec<JoinHandle<()>> {
    sources.into_iter().map(|mut source| spawn(move || source.run())).collect()
}

/// An adapter's worker loop, which ends with the controller.
fn work(core: &ControllerCore, mut reconcile: impl FnMut(&Key)) {
    loop {
        match core.next() {
            Work::Stop => return,
            Work::Wait(seen, _) => assert!(core.signal().wait_past(seen, None)),
            Work::Run(run) => {
                reconcile(run.key());
                core.finished(run, Verdict::Done);
            }
        }
    }
}

#[test]
fn key_runs_on_one_worker_at_a_time_and_sees_its_last_change() {
    check_small_sample(|| {
        let (factory, informer, feeder) = manual_informer();
        let (core, sources) = ControllerBuilder::new(informer.clone()).workers(2).build(&factory);
        let sources = run(sources);
        let is_busy = Arc::new(AtomicBool::new(false));
        let workers = [(), ()].map(|()| {
            let core = Arc::clone(&core);
            let nodes = informer.lister();
            let factory = Arc::clone(&factory);
            let is_busy = Arc::clone(&is_busy);
            spawn(move || {
                work(&core, |key| {
                    assert!(!is_busy.swap(true, Ordering::AcqRel), "{key} runs on two workers");
                    let is_last = nodes.get(key).unwrap().version() == *"3";
                    is_busy.store(false, Ordering::Release);
                    if is_last {
                        factory.request_stop();
                    }
                });
            })
        });
        for version in [2, 3] {
            // A worker may see the last change and stop the factory before `apply` returns.
            let _applied = feeder.apply(Change::Applied(node(version)));
        }
        workers.into_iter().chain(sources).for_each(|thread| thread.join().unwrap());
    });
}

#[test]
fn controller_built_during_stop_ends() {
    check_small_sample(|| {
        let (factory, informer, _feeder) = manual_informer();
        let stops = Arc::clone(&factory);
        let stops = spawn(move || stops.request_stop());
        let (core, sources) = ControllerBuilder::new(informer).build(&factory);
        let sources = run(sources);
        work(&core, |_| {});
        stops.join().unwrap();
        sources.into_iter().for_each(|source| source.join().unwrap());
    });
}

/// Races `enqueue` with a worker that stops once it has received the key.
fn race_enqueue_with_worker(enqueue: fn(&ControllerCore, Key)) {
    let (factory, informer, feeder) = manual_informer();
    let (core, sources) = ControllerBuilder::new(informer).build(&factory);
    let sources = run(sources);
    // This runs the driver, which attaches the sources.
    feeder.apply(Change::Applied(node(2))).unwrap();
    let worker = Arc::clone(&core);
    let worker = spawn(move || {
        work(&worker, |key| {
            if key.name() == "late" {
                worker.stop();
            }
        });
    });
    enqueue(&core, Key::new("", "late"));
    worker.join().unwrap();
    sources.into_iter().for_each(|source| source.join().unwrap());
}

#[test]
fn enqueue_wakes_a_worker_that_is_about_to_sleep() {
    check_small_sample(|| race_enqueue_with_worker(ControllerCore::enqueue));
}

#[test]
fn detects_notify_before_enqueue() {
    assert_finds_bug(|| {
        race_enqueue_with_worker(|core, key| {
            core.signal.notify();
            _ = core.state.lock().dispatcher.enqueue(core.clock.now(), key);
        });
    });
}

/// Races `has_postponed_keys` with a key whose delay ends, and which then waits for its write.
fn race_check_with_end_of_delay(has_postponed_keys: fn(&ControllerCore) -> bool) {
    let (factory, informer, feeder) = manual_informer();
    let (core, sources) = ControllerBuilder::new(informer).build(&factory);
    let sources = run(sources);
    // This runs the driver, which attaches the sources.
    feeder.apply(Change::Applied(node(2))).unwrap();
    let first_run = loop {
        match core.next() {
            Work::Stop => unreachable!("nothing has stopped the controller"),
            Work::Wait(seen, _) => assert!(core.signal().wait_past(seen, None)),
            Work::Run(run) => break run,
        }
    };
    core.state.lock().admission.write_started(first_run.key());
    core.finished(first_run, Verdict::RequeueAfter(Duration::from_secs(3_600)));

    let worker = Arc::clone(&core);
    let worker = spawn(move || {
        worker.run_keys_due_within(None, None);
        assert!(matches!(worker.next(), Work::Wait(..)), "the key has run before its write ended");
    });
    assert!(has_postponed_keys(&core), "the key was missed");
    worker.join().unwrap();
    factory.request_stop();
    for source in sources {
        source.join().unwrap();
    }
}

#[test]
fn postponed_key_is_seen_while_its_delay_ends() {
    check_small_sample(|| race_check_with_end_of_delay(ControllerCore::has_postponed_keys));
}

#[test]
fn detects_postponed_keys_read_under_two_locks() {
    assert_finds_bug(|| race_check_with_end_of_delay(|core| !core.is_idle() || core.state.lock().delayed() > 0));
}
