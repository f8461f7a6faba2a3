//! A captured value that panics on drop does not affect other callbacks or the stop.

use crate::shared::captured::pods;
use crate::support::PanicsOnDrop;
use informer_tokio::handlers::HandlerOptions;
use informer_tokio::triggers::mapped;
use informer_tokio::{Controller, DynamicObject, Informer, Outcome, RunningController};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Registers every kind of callback, each with a captured value that panics on drop. Returns the number of values.
fn add_all(pods: &Informer<DynamicObject>, dropped: &Arc<AtomicUsize>) -> (usize, RunningController) {
    let mut captured = 0;
    let mut panicking = || {
        captured += 1;
        PanicsOnDrop(Arc::clone(dropped))
    };
    let mut options = || {
        let panicking = panicking();
        let mut options = HandlerOptions::default();
        options.on_synced = Some(Arc::new(move || _ = &panicking));
        options
    };
    let all = [options(), options(), options()];
    let [plain, asynchronous, filtered] = all;
    let function = panicking();
    let keep = panicking();
    let passes = panicking();
    let maps = panicking();
    let reconciles = panicking();
    pods.handle_with(plain, move |_| _ = &function);
    let function = panicking();
    pods.handle_async_with(asynchronous, move |_| {
        _ = &function;
        async {}
    });
    let function = panicking();
    let keep = move |_: &_| {
        _ = &keep;
        true
    };
    pods.handle_filtered(filtered, keep, move |_| _ = &function);
    let predicate = move |_: &_| {
        _ = &passes;
        true
    };
    let mapper = mapped(move |_: &_| {
        _ = &maps;
        []
    });
    let running = Controller::new(pods.clone()).when(predicate).watches(pods, mapper).start(move |_, _| {
        _ = &reconciles;
        async { Ok(Outcome::done()) }
    });
    (captured, running)
}

#[test]
fn captured_values_that_panic_on_drop_are_all_dropped_without_a_start() {
    for stopped_before in [false, true] {
        let (factory, pods, _feeder) = pods();
        if stopped_before {
            factory.request_stop();
        }
        let dropped = Arc::default();
        let (captured, running) = add_all(&pods, &dropped);
        running.stop();
        factory.request_stop();
        let found = (dropped.load(Ordering::Relaxed), running.is_stopped());
        assert_eq!(found, (captured, true), "stopped before: {stopped_before}");
    }
}
