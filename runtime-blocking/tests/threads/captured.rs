//! A captured value that panics on drop does not affect other callbacks or the stop.

use crate::shared::captured::pods;
use crate::support::{LONG, PanicsOnDrop};
use informer_blocking::handlers::HandlerOptions;
use informer_blocking::triggers::mapped;
use informer_blocking::{Controller, Outcome};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

#[test]
fn captured_values_that_panic_on_drop_are_all_dropped() {
    let (factory, pods, _feeder) = pods();
    let dropped = Arc::<AtomicUsize>::default();
    let mut captured = 0;
    let mut panicking = || {
        captured += 1;
        PanicsOnDrop(Arc::clone(&dropped))
    };
    let mut options = || {
        let panicking = panicking();
        let mut options = HandlerOptions::default();
        options.on_synced = Some(Arc::new(move || _ = &panicking));
        options
    };
    let [plain, filtered] = [options(), options()];
    let function = panicking();
    let other = panicking();
    let keep = panicking();
    pods.handle_with(plain, move |_| _ = &function);
    let keep = move |_: &_| {
        _ = &keep;
        true
    };
    pods.handle_filtered(filtered, keep, move |_| _ = &other);
    let passes = panicking();
    let maps = panicking();
    let reconciles = panicking();
    let predicate = move |_: &_| {
        _ = &passes;
        true
    };
    let mapper = mapped(move |_: &_| {
        _ = &maps;
        []
    });
    let running = Controller::new(pods.clone()).when(predicate).watches(&pods, mapper).start(move |_, _| {
        _ = &reconciles;
        Ok(Outcome::done())
    });
    factory.stop(LONG).unwrap();
    assert_eq!((dropped.load(Ordering::Relaxed), running.is_stopped()), (captured, true));
}
