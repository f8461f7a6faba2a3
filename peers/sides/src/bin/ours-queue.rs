//! Our work queue and controllers in the jobs of `peers/run queue`.

use informer_blocking::{Change, Context, FedSpec, Feeder, Key, Outcome, ReconcileError, Version, WorkQueue};
use informer_peers::meter::Meter;
use informer_peers::queue::{Queue, WORKERS, cycle, delayed, reconciles};
use informer_peers::side::Figures;
use informer_sides::tiny::{TinyObject, object};
use std::sync::Arc;
use std::time::Duration;

fn main() {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = args.iter().map(String::as_str).collect();
    let number = |word: &str| word.parse().expect("a number");
    let figures = match words[..] {
        ["cycle", calls, waiting] => cycle::<Ours>(number(calls), number(waiting)),
        ["delayed", keys] => delayed::<Ours>(number(keys), |queue, key, delay| queue.0.add_after(key, delay)),
        ["reconcile", objects, "tokio"] => on_tokio(number(objects)),
        ["reconcile", objects, "blocking"] => on_threads(number(objects)),
        _ => panic!("usage: ours-queue cycle CALLS WAITING | delayed KEYS | reconcile OBJECTS tokio|blocking"),
    };
    figures.print_and_exit()
}

#[derive(Default)]
struct Ours(WorkQueue<Arc<str>>);

impl Queue for Ours {
    fn add(&mut self, key: Arc<str>) {
        self.0.add(key);
    }

    fn take(&mut self) -> Arc<str> {
        let item = self.0.get().expect("the queue is not shut down");
        let key = Arc::clone(&item);
        item.done();
        key
    }
}

fn reconcile(key: &Key, cx: &Context<TinyObject>, count: impl Fn()) -> Result<Outcome, ReconcileError> {
    assert!(cx.get(key).is_some());
    count();
    Ok(Outcome::done())
}

/// Waits until the controller has started, then starts a meter and feeds the objects.
fn feed(feeder: &Feeder<TinyObject>, objects: usize, is_idle: impl Fn() -> bool) -> Meter {
    feeder.list([], Version::new("1")).expect("no handler is full");
    let changes: Vec<_> = (0..objects).map(|n| Change::Applied(object(n, 2 + n as u64))).collect();
    while !is_idle() {
        std::thread::sleep(Duration::from_millis(1));
    }
    let meter = Meter::start();
    changes.into_iter().for_each(|change| feeder.apply(change).expect("no handler is full"));
    meter
}

fn on_threads(objects: usize) -> Figures {
    let factory = informer_blocking::Factory::offline();
    let (count, wait) = reconciles(objects);
    let (informer, feeder) = factory.fed(FedSpec::new()).expect("a new factory");
    let controller = informer_blocking::Controller::new(informer).workers(WORKERS);
    let running = controller.start(move |key, cx| reconcile(&key, &cx, &count));
    factory.start();
    wait(feed(&feeder, objects, || running.is_idle()))
}

fn on_tokio(objects: usize) -> Figures {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().expect("a runtime");
    let _entered = runtime.enter();
    let factory = informer_tokio::Factory::offline();
    let (count, wait) = reconciles(objects);
    let (informer, feeder) = factory.fed(FedSpec::new()).expect("a new factory");
    let controller = informer_tokio::Controller::new(informer).workers(WORKERS);
    let running = controller.start(move |key, cx| std::future::ready(reconcile(&key, &cx, &count)));
    factory.start();
    wait(feed(&feeder, objects, || running.is_idle()))
}
