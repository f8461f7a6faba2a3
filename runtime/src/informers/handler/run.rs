//! [`HandlerLoop`]: delivers notifications to one handler, a step at a time. The adapter supplies the thread or task.

use super::{Deliveries, Lent, Next, OnSynced};
use crate::guard::{self, Quiet};
use crate::observe::{Observed, Observer, notify_observer};
use crate::sync::Life;
use crate::sync::Signal;
use informer_core::listener::Notification;

/// The loop of one handler, without its thread or task.
pub trait HandlerLoop: Send {
    /// Delivers the next few notifications or the end of the initial state, without waiting.
    fn step(&mut self) -> Step;
    /// What to wait on after [`Step::Empty`].
    fn signal(&self) -> &Signal;

    /// Whether a step may block. If not, an async adapter can run it on a task.
    fn may_block(&self) -> bool {
        true
    }

    /// Delivers on this thread until the handler is closed.
    fn run(&mut self) {
        loop {
            match self.step() {
                Step::Delivered => {}
                Step::Empty(seen) => self.signal().wait_for_work(seen, None),
                Step::Closed => return,
            }
        }
    }
}

/// What a [`HandlerLoop`] did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Delivered something.
    Delivered,
    /// Nothing is buffered. Wait past this generation of the signal.
    Empty(u64),
    /// The handler was removed or the informer stopped: drop the loop.
    Closed,
}

/// The loop of a handler that is a function.
///
/// The field order matters: the callbacks are dropped before `deliveries`, whose drop marks the handler as finished.
pub(crate) struct FunctionLoop<T, F> {
    function: Quiet<F>,
    on_synced: Option<OnSynced>,
    deliveries: Deliveries<T>,
    observer: Option<Observer>,
    _wait_guard: Life,
}

impl<T, F> FunctionLoop<T, F> {
    pub(crate) fn new(
        deliveries: Deliveries<T>,
        function: Quiet<F>,
        on_synced: Option<OnSynced>,
        observer: Option<Observer>,
        wait_guard: Life,
    ) -> Self {
        FunctionLoop { function, on_synced, deliveries, observer, _wait_guard: wait_guard }
    }

    fn panicked(&self, text: &str) {
        self.deliveries.mark_panic(text, reporter(self.observer.as_ref()));
    }
}

impl<T: Send + Sync, F: FnMut(&Notification<T>) + Send> HandlerLoop for FunctionLoop<T, F> {
    fn step(&mut self) -> Step {
        match self.deliveries.try_next() {
            Next::Empty(seen) => return Step::Empty(seen),
            Next::Closed => return Step::Closed,
            Next::Delivery(Lent::Notification(_)) => {
                let function = &mut *self.function;
                let deliveries = &mut self.deliveries;
                // One `catch_unwind` covers the whole claim. After a panic, the next step resumes at the next
                // notification.
                let mut last = 0;
                let delivered = guard::call(|| {
                    for (number, notification) in deliveries.claimed().iter().enumerate() {
                        if number > 0 && deliveries.is_closed() {
                            break;
                        }
                        last = number;
                        deliveries.begin_call(number);
                        function(notification);
                    }
                });
                deliveries.go_to(last);
                if let Err(text) = delivered {
                    self.panicked(&text);
                }
            }
            Next::Delivery(Lent::Synced) => {
                self.deliveries.synced(self.on_synced.take(), reporter(self.observer.as_ref()));
            }
        }
        Step::Delivered
    }

    fn signal(&self) -> &Signal {
        self.deliveries.signal()
    }
}

/// Outside the generic code, so that the callbacks of all handlers have one type.
fn reporter(observer: Option<&Observer>) -> impl FnOnce(&Observed<'_>) {
    move |panic| notify_observer(observer, panic)
}
