//! [`HandlerLoop`]: delivers notifications to one handler, a step at a time. The adapter supplies the thread or task.

use super::{BorrowedDelivery, Deliveries, Next, OnSynced};
use crate::base::guard::{CatchDropPanic, CatchUnwind};
use crate::base::observe::{Observed, Observer, notify_observer};
use crate::base::sync::Signal;
use crate::base::sync::WaitGroupGuard;
use informer_core::decode::Guard;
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

/// The loop of a handler that calls no user code.
pub(crate) struct NonBlocking(pub(crate) Box<dyn HandlerLoop>);

impl HandlerLoop for NonBlocking {
    fn step(&mut self) -> Step {
        self.0.step()
    }

    fn signal(&self) -> &Signal {
        self.0.signal()
    }

    fn may_block(&self) -> bool {
        false
    }
}

/// The loop of a handler that is a function.
///
/// The field order matters: the callbacks are dropped before `deliveries`, whose drop marks the handler as finished.
pub(crate) struct FunctionLoop<T, F> {
    function: CatchDropPanic<F>,
    on_synced: Option<OnSynced>,
    deliveries: Deliveries<T>,
    observer: Option<Observer>,
    _wait_guard: WaitGroupGuard,
}

impl<T, F> FunctionLoop<T, F> {
    pub(crate) fn new(
        deliveries: Deliveries<T>,
        function: CatchDropPanic<F>,
        on_synced: Option<OnSynced>,
        observer: Option<Observer>,
        wait_guard: WaitGroupGuard,
    ) -> Self {
        FunctionLoop { function, on_synced, deliveries, observer, _wait_guard: wait_guard }
    }

    /// Calls the user's function for the current notification and the rest of its claim.
    ///
    /// One `catch_unwind` covers the whole claim. After a panic, the next step resumes at the next notification.
    fn deliver_claim(&mut self)
    where
        F: FnMut(&Notification<T>),
    {
        let function = &mut *self.function;
        let deliveries = &mut self.deliveries;
        let mut last_called = 0;
        // A `catch_unwind` of this closure's own type would be compiled again after each edit of the user's function.
        let outcome = CatchUnwind.run(&mut || {
            for (index, notification) in deliveries.claimed().iter().enumerate() {
                // For the first notification, `try_next` has just found the handler open.
                let is_first = index == 0;
                if !is_first && deliveries.is_closed() {
                    break;
                }
                last_called = index;
                deliveries.begin_call(index);
                function(notification);
            }
        });

        deliveries.go_to(last_called);
        if let Err(text) = outcome {
            deliveries.mark_panic(&text, reporter(self.observer.as_ref()));
        }
    }
}

impl<T: Send + Sync, F: FnMut(&Notification<T>) + Send> HandlerLoop for FunctionLoop<T, F> {
    fn step(&mut self) -> Step {
        match self.deliveries.try_next() {
            Next::Empty(seen) => return Step::Empty(seen),
            Next::Closed => return Step::Closed,
            Next::Delivery(BorrowedDelivery::Notification(_)) => self.deliver_claim(),
            Next::Delivery(BorrowedDelivery::Synced) => {
                self.deliveries.synced(self.on_synced.take(), reporter(self.observer.as_ref()));
            }
        }
        Step::Delivered
    }

    fn signal(&self) -> &Signal {
        self.deliveries.signal()
    }
}

/// Passes a panic to the observer. It is outside the generic code, so that the closure has one type for all handlers.
fn reporter(observer: Option<&Observer>) -> impl FnOnce(&Observed<'_>) {
    move |panic| notify_observer(observer, panic)
}
