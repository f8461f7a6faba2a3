//! Shares one driver between the threads that feed an informer and the adapter that runs its timers.
//!
//! ```text
//! Feeder ─────── wait ──────► DriverSlot ──► Turn: runs the driver under no lock, and returns it on drop
//! ManualDrive ── try_take ──►
//! ```
//!
//! A feeder blocks until the driver is free. The adapter may be an async task, so it does not block: it is woken when
//! the driver is returned.

use crate::base::error::Refusal;
use crate::base::guard;
use crate::base::guard::CatchDropPanic;
use crate::base::guard::lock_order::{self, Held, Level, Section};
use crate::base::sync::{Arc, Condvar, Mutex, WaitGroupGuard};
use crate::informers::informer::driver::{Drive, FeedKind, InformerDriver, IoAction, IoEvent};
use crate::informers::informer::wakeups::{DriverId, WakerGuard};
use crate::informers::informer::{FactoryShared, Inner, Status};
use informer_core::__private::informer::Fed;
use informer_core::fifo::COMMIT_EVENTS;
use informer_core::informer::Change;
use informer_core::time::Time;
use std::task::Waker;

/// Lends an informer's driver to one thread at a time.
pub(crate) struct DriverSlot {
    pub(super) state: Mutex<SlotState>,
    /// Notified when the driver is returned while a feeder waits.
    pub(super) free: Condvar,
    pub(super) shared: Arc<FactoryShared>,
    id: DriverId,
}

/// The shared driver, and the threads that wait for it.
pub(super) struct SlotState {
    /// The driver. `None` while a thread has taken it, so that callbacks run outside this lock.
    pub(super) driver: Option<Box<InformerDriver>>,
    /// Feeders that wait for the driver. Notifying is a system call even if there is none.
    pub(super) waiting: usize,
    /// The adapter or a `wait_room` caller found the driver taken, and must be woken when it is returned.
    wake_on_return: bool,
    /// The next thread that returns the driver must stop the informer.
    adapter_is_gone: bool,
    /// A panic interrupted a step, and the driver was dropped.
    broken: bool,
    /// When the adapter will next poll without being woken.
    adapter_deadline: Option<Time>,
}

/// Exclusive use of the driver. Dropping it returns the driver to the slot.
pub(super) struct Turn<'a> {
    slot: &'a DriverSlot,
    /// The driver. `None` only during the drop.
    driver: Option<Box<InformerDriver>>,
    /// The driver's next deadline, if this thread has run it.
    due: Option<Time>,
    /// A large batch was fed, so more is likely to follow at once.
    expects_more: bool,
    /// The thread was already panicking when it took the driver.
    was_unwinding: bool,
    /// Keeps the lock-order record until the driver is returned.
    _section: Section,
}

impl DriverSlot {
    pub(super) fn new(
        mut driver: InformerDriver,
        status: &Arc<Status>,
        shared: &Arc<FactoryShared>,
    ) -> (Arc<Self>, ManualDrive) {
        let wait_guard = driver.take_wait_guard();
        let state = SlotState {
            driver: Some(Box::new(driver)),
            waiting: 0,
            wake_on_return: false,
            adapter_is_gone: false,
            broken: false,
            adapter_deadline: None,
        };
        let slot = Arc::new(DriverSlot {
            state: Mutex::new(state),
            free: Condvar::new(),
            shared: Arc::clone(shared),
            id: status.driver,
        });
        let drive = ManualDrive {
            slot: Arc::clone(&slot),
            status: Arc::clone(status),
            deferred: None,
            _wait_guard: wait_guard,
        };
        (slot, drive)
    }

    /// Waits for the driver, unless the lock order forbids that on this thread.
    pub(super) fn wait(&self) -> Result<Turn<'_>, Refusal> {
        if let Some(callback) = lock_order::inside(Level::Fed) {
            return Err(Refusal::Inside { place: callback });
        }
        let mut state = self.state.lock();
        loop {
            if let Some(driver) = state.driver.take() {
                return Ok(self.turn(driver));
            }
            if state.broken {
                return Err(Refusal::Stopped);
            }
            state.waiting += 1;
            state = self.free.wait(state);
            state.waiting -= 1;
        }
    }

    /// True if no handler is full, or the next call would be refused at once for another reason. Never waits: while
    /// another thread has the driver it returns false, and `Wakeups::any` is notified at the driver's return.
    pub(super) fn has_room(&self) -> bool {
        if lock_order::inside(Level::Fed).is_some() {
            return true;
        }
        let mut state = self.state.lock();
        match &state.driver {
            Some(driver) => !driver.has_full_handler(),
            None if state.broken => true,
            None => {
                state.wake_on_return = true;
                false
            }
        }
    }

    /// Takes the driver if it is available. Otherwise the adapter is woken when it is returned.
    fn try_take(&self) -> Option<Turn<'_>> {
        let mut state = self.state.lock();
        let Some(driver) = state.driver.take() else {
            state.wake_on_return = true;
            return None;
        };
        Some(self.turn(driver))
    }

    fn turn(&self, driver: Box<InformerDriver>) -> Turn<'_> {
        let section = lock_order::enter(Held::ManualDriver(driver.subject()));
        let was_unwinding = std::thread::panicking();
        Turn { slot: self, driver: Some(driver), due: None, expects_more: false, was_unwinding, _section: section }
    }

    /// Returns the driver to the slot, and wakes the threads that need it. `due` is the driver's next deadline.
    fn put_back(&self, mut driver: Box<InformerDriver>, due: Option<Time>) {
        let mut state = self.state.lock();
        if state.adapter_is_gone {
            // A stop runs user code, so it must not hold the lock.
            drop(state);
            driver.stop(self.shared.clock.now());
            state = self.state.lock();
        }

        let is_due_sooner = due.is_some_and(|due| state.adapter_deadline.is_none_or(|deadline| due < deadline));
        if is_due_sooner {
            state.adapter_deadline = due;
        }
        state.driver = Some(driver);
        let was_found_taken = std::mem::take(&mut state.wake_on_return);
        let has_waiting_feeder = state.waiting > 0;
        drop(state);

        if has_waiting_feeder {
            self.free.notify_one();
        }
        if was_found_taken || is_due_sooner {
            self.shared.drivers.wake(self.id);
        }
    }

    /// Drops a driver that a panic has interrupted, which closes its handlers. Feeders are refused from then on.
    fn discard(&self, driver: Box<InformerDriver>) {
        drop(driver);
        self.state.lock().broken = true;
        self.free.notify_all();
        self.shared.drivers.wake(self.id);
    }

    /// Stops the informer because its adapter is gone. If another thread has the driver, that thread stops it.
    fn end(&self) {
        self.state.lock().adapter_is_gone = true;
        drop(self.try_take());
    }
}

impl Turn<'_> {
    fn driver_mut(&mut self) -> &mut InformerDriver {
        self.driver.as_mut().expect("the driver is returned only on drop")
    }

    fn now(&self) -> Time {
        self.slot.shared.clock.now()
    }

    /// Runs due timers and pending commands, then returns why input would be refused, if it would.
    pub(super) fn refusal(&mut self, kind: FeedKind) -> Option<Refusal> {
        let now = self.now();
        let driver = self.driver_mut();
        driver.handle(now, IoEvent::Tick);
        let due = driver.run_until_idle(now);
        let refusal = driver.refusal(now, kind);
        self.due = due;
        refusal
    }

    /// Like [`feed`](Self::feed), for changes whose keys may have a namespace that the collection lacks.
    pub(super) fn feed_changes<T: Send + Sync + 'static>(
        &mut self,
        changes: impl IntoIterator<Item = Change<T>>,
        inner: &Inner<T>,
    ) {
        let changes = changes.into_iter().map(|change| match change {
            Change::DeletedKey(key) => Change::DeletedKey(inner.store.key(key)),
            with_object @ (Change::Applied(_) | Change::Deleted(_)) => with_object,
        });
        let fed = self.driver_mut().changes(changes);
        self.feed(fed, inner);
    }

    /// Computes the objects' index values, as a decode would, and commits the objects.
    pub(super) fn feed<T: Send + Sync + 'static>(&mut self, mut fed: Fed<T>, inner: &Inner<T>) {
        self.expects_more |= !fed.is_list() && fed.len() >= COMMIT_EVENTS;
        // If an index is removed meanwhile, this holds the last handle to the user's function.
        let indexers = CatchDropPanic::new(inner.store.read(|store| {
            fed.probe(store);
            store.indexers()
        }));
        fed.index(&indexers, &guard::CatchUnwind);
        let now = self.now();
        self.due = self.driver_mut().feed(now, fed);
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let Some(mut driver) = self.driver.take() else { return };
        let was_interrupted = std::thread::panicking() && !self.was_unwinding;
        if was_interrupted {
            self.slot.discard(driver);
            return;
        }

        driver.wake_handlers();
        if !self.expects_more {
            driver.drop_replaced();
        }
        self.slot.put_back(driver, self.due);
    }
}

/// The adapter's handle to the driver. It never waits: an event that finds the driver taken is applied at the next
/// wake-up.
pub(crate) struct ManualDrive {
    slot: Arc<DriverSlot>,
    status: Arc<Status>,
    /// The event that could not be delivered because a feeder had the driver.
    deferred: Option<DeferredEvent>,
    _wait_guard: Option<WaitGroupGuard>,
}

/// An event from the adapter that waits until the driver is free.
#[derive(Clone, Copy)]
enum DeferredEvent {
    Tick,
    Stop,
}

impl DeferredEvent {
    fn event(self) -> IoEvent<'static> {
        match self {
            DeferredEvent::Tick => IoEvent::Tick,
            DeferredEvent::Stop => IoEvent::Stop,
        }
    }
}

impl Drive for ManualDrive {
    fn handle(&mut self, now: Time, event: IoEvent<'_>) {
        // This informer sends no requests, so every event is a stop or a tick.
        let event = if matches!(event, IoEvent::Stop) {
            DeferredEvent::Stop
        } else {
            self.deferred.unwrap_or(DeferredEvent::Tick)
        };
        match self.slot.try_take() {
            Some(mut turn) => {
                self.deferred = None;
                turn.driver_mut().handle(now, event.event());
            }
            None => self.deferred = Some(event),
        }
    }

    fn poll(&mut self, now: Time) -> IoAction {
        let Some(mut turn) = self.slot.try_take() else { return IoAction::Wait(None) };
        if let Some(deferred) = self.deferred.take() {
            turn.driver_mut().handle(now, deferred.event());
        }
        let action = turn.driver_mut().poll(now);
        if let IoAction::Wait(deadline) = &action {
            self.slot.state.lock().adapter_deadline = deadline.map(|deadline| deadline.at);
        }
        action
    }

    fn rest(&mut self) {
        if let Some(mut turn) = self.slot.try_take() {
            turn.driver_mut().rest();
        }
    }

    fn register_waker(&self, waker: Waker) -> Option<WakerGuard> {
        Some(self.slot.shared.drivers.register(self.slot.id, waker, None))
    }

    fn is_stopped(&self) -> bool {
        self.status.lifecycle.has_stopped()
    }
}

impl Drop for ManualDrive {
    /// Stops the informer, because nothing else would close its handlers.
    fn drop(&mut self) {
        self.slot.end();
    }
}
