//! A stop is not complete until the values that callbacks captured have been dropped.

use super::adapter::Informer;
use super::adapter::sources::{FedSpec, Feeder};
use super::*;

pub(crate) fn pods() -> (Factory, Informer<DynamicObject>, Feeder<DynamicObject>) {
    let factory = Factory::offline();
    let (pods, feeder) = factory.fed(FedSpec::of("pods".parse().unwrap())).unwrap();
    (factory, pods, feeder)
}

#[test]
fn controller_is_not_stopped_until_its_reconciler_is_dropped() {
    on_runtime(|| {
        for started in [false, true] {
            let (factory, pods, _feeder) = pods();
            let (captured, is_dropped, release) = blocks_on_drop();
            let running = Controller::new(pods).start(move |_, _| {
                _ = &captured;
                reconcile!(Ok(Outcome::done()))
            });
            if started {
                factory.start();
            }
            let handle = running.clone();
            let stopping = std::thread::spawn(move || handle.stop());
            is_dropped.recv_timeout(LONG).unwrap();
            assert!(!running.is_stopped(), "started: {started}");
            drop(release);
            block_on(running.wait(LONG)).unwrap();
            stopping.join().unwrap();
        }
    });
}

#[test]
fn informer_is_not_stopped_until_its_handlers_are_dropped() {
    on_runtime(|| {
        for started in [false, true] {
            for asynchronous in [false, true] {
                let (factory, pods, _feeder) = pods();
                let (captured, is_dropped, release) = blocks_on_drop();
                let registration = if asynchronous {
                    handle_async!(pods, move |_| {
                        _ = &captured;
                        reconcile!({})
                    })
                } else {
                    pods.handle(move |_| _ = &captured)
                };
                if started {
                    factory.start();
                }
                let handle = pods.clone();
                let stopping = background!(wait!(handle.stop(LONG)));
                is_dropped.recv_timeout(LONG).unwrap();
                let case = format!("started: {started}, asynchronous: {asynchronous}");
                assert!(registration.is_closed() && !registration.is_finished(), "{case}");
                eventually(&format!("only the handler is left; {case}"), || {
                    matches!(block_on(pods.stop(Duration::from_millis(10))), Err(Error::StillRunning(1)))
                });
                drop(release);
                stopping.join().unwrap().unwrap();
            }
        }
    });
}
