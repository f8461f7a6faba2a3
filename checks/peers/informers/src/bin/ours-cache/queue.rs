//! Our work queue and controller in the jobs `queue` and `reconcile`.

use crate::tiny::{TinyObject, object};
use informer_blocking::queues::WorkQueue;
use informer_peers::meter::Meter;
use informer_peers::queue::{Queue, WORKERS, reconciles};
use informer_peers::side::Figures;
use informer_tokio::objects::Version;
use informer_tokio::sources::{Change, FedSpec};
use informer_tokio::{Controller, Factory, Outcome, ReconcileError};
use std::sync::Arc;
use std::time::Duration;

#[derive(Default)]
pub(crate) struct Ours(WorkQueue<Arc<str>>);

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

pub(crate) fn reconcile(objects: usize) -> Figures {
    let factory = Factory::offline();
    let (count, wait) = reconciles(objects);
    let (informer, feeder) = factory.fed(FedSpec::<TinyObject>::new()).expect("a new factory");
    let running = Controller::new(informer).workers(WORKERS).start(move |key, cx| {
        assert!(cx.get(&key).is_some());
        count();
        std::future::ready(Ok::<_, ReconcileError>(Outcome::done()))
    });
    factory.start();
    feeder.list([], Version::new("1")).expect("no handler is full");
    let changes: Vec<_> = (0..objects).map(|n| Change::Applied(object(n, 2 + n as u64))).collect();
    while !running.is_idle() {
        std::thread::sleep(Duration::from_millis(1));
    }
    let meter = Meter::start();
    for change in changes {
        feeder.apply(change).expect("no handler is full");
    }
    wait(meter)
}
