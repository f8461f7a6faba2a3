//! kube-runtime's scheduler and controller in the jobs `queue` and `reconcile`.

use crate::tiny::object;
use futures_util::stream::{self, LocalBoxStream};
use futures_util::{FutureExt, StreamExt};
use informer_peers::meter::Meter;
use informer_peers::queue::{Queue, WORKERS, reconciles};
use informer_peers::side::Figures;
use kube::runtime::controller::{Action, Config, Controller};
use kube::runtime::scheduler::{ScheduleRequest, scheduler};
use kube::runtime::watcher::Event;
use kube::runtime::{WatchStreamExt, reflector};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::convert::Infallible;
use std::future::ready;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use tokio::time::Instant;

pub(crate) struct Scheduler {
    requests: Rc<RefCell<VecDeque<ScheduleRequest<Arc<str>>>>>,
    due: LocalBoxStream<'static, Arc<str>>,
    /// A key scheduled for "now" would wait for the timer's next millisecond.
    past: Instant,
}

impl Default for Scheduler {
    fn default() -> Self {
        let requests = Rc::new(RefCell::new(VecDeque::new()));
        let past = Instant::now();
        let source = Rc::clone(&requests);
        // No waker is needed: requests are added only between polls.
        let source = stream::poll_fn(move |_| {
            source.borrow_mut().pop_front().map_or(Poll::Pending, |next| Poll::Ready(Some(next)))
        });
        Scheduler { requests, due: scheduler(source).boxed_local(), past }
    }
}

impl Queue for Scheduler {
    fn add(&mut self, message: Arc<str>) {
        self.requests.borrow_mut().push_back(ScheduleRequest { message, run_at: self.past });
    }

    fn take(&mut self) -> Arc<str> {
        let key = self.due.next().now_or_never();
        let key = key.unwrap_or_else(|| tokio::runtime::Handle::current().block_on(self.due.next()));
        key.expect("the stream does not end")
    }
}

pub(crate) fn reconcile(objects: usize) -> Figures {
    let (reader, writer) = reflector::store();
    let (count, wait) = reconciles(objects);
    let added = (0..objects).map(|n| Event::Apply(object(n, 2 + n)));
    let events: Vec<_> = [Event::Init, Event::InitDone].into_iter().chain(added).map(Ok).collect();
    let triggers = reflector(writer, stream::iter(events).chain(stream::pending())).applied_objects();
    let reconciler = move |_, _| {
        count();
        ready(Ok::<_, Infallible>(Action::await_change()))
    };
    let controller =
        Controller::for_stream(triggers, reader).with_config(Config::default().concurrency(WORKERS as u16));
    let meter = Meter::start();
    tokio::spawn(controller.run(reconciler, |_, _, _| Action::await_change(), Arc::new(())).count());
    wait(meter)
}
