//! Shares one driver between the threads that feed an informer and the adapter that runs its timers.

use crate::error::Refusal;
use crate::guard;
use crate::guard::Quiet;
use crate::guard::lock_order::{self, Held, Level, Section};
use crate::informer::driver::{Drive, InformerDriver, IoAction, IoEvent};
use crate::informer::{Inner, Shared};
use crate::sync::atomic::Ordering;
use crate::sync::{Arc, Condvar, Life, Mutex};
use informer_core::fifo::COMMIT_EVENTS;
use informer_core::informer::manual::{Change, Fed};
use informer_core::time::Time;

/// Who drives: the driver is here, or with one thread.
pub(crate) struct Seat<T> {
    pub(super) place: Mutex<Place<T>>,
    /// The driver came back, and a feeder waits for it.
    pub(super) free: Condvar,
    pub(super) shared: Arc<Shared>,
}

pub(super) struct Place<T> {
    /// Away while a thread drives, so that what it calls runs under no lock.
    pub(super) driver: Option<Box<InformerDriver<T>>>,
    /// Feeders that wait for the driver. Notifying is a system call even if there is none.
    pub(super) waiting: usize,
    /// The adapter, or who waits for room, came while the driver was away: they are woken when that is back.
    missed: bool,
    /// The adapter is gone, and the informer ends with it.
    ended: bool,
    /// The driver is gone for good: a panic has left it with half of a step done.
    broken: bool,
    /// When the adapter will come by itself.
    promised: Option<Time>,
}

/// The right to drive; dropping it gives the driver back.
pub(super) struct Turn<'a, T: Send + Sync + 'static> {
    seat: &'a Seat<T>,
    /// Here until it is given back.
    driver: Option<Box<InformerDriver<T>>>,
    /// When the machine wants to be called again, if this thread has asked it.
    due: Option<Time>,
    /// As much was fed as a busy source has: more may well come at once.
    busy: bool,
    /// The thread was unwinding before.
    unwinds: bool,
    /// Left when the driver is back.
    _section: Section,
}

impl<T: Send + Sync + 'static> Seat<T> {
    pub(super) fn new(
        mut driver: InformerDriver<T>,
        inner: &Arc<Inner<T>>,
        shared: &Arc<Shared>,
    ) -> (Arc<Self>, FedDrive<T>) {
        let life = driver.take_life();
        let place = Place {
            driver: Some(Box::new(driver)),
            waiting: 0,
            missed: false,
            ended: false,
            broken: false,
            promised: None,
        };
        let seat = Arc::new(Seat { place: Mutex::new(place), free: Condvar::new(), shared: Arc::clone(shared) });
        let drive = FedDrive { seat: Arc::clone(&seat), inner: Arc::clone(inner), owed: None, _life: life };
        (seat, drive)
    }

    /// Waits for the driver, unless that may wait for this thread.
    pub(super) fn wait(&self) -> Result<Turn<'_, T>, Refusal> {
        if let Some(place) = lock_order::inside(Level::Fed) {
            return Err(Refusal::Inside { place });
        }
        let mut place = self.place.lock();
        loop {
            if let Some(driver) = place.driver.take() {
                return Ok(self.turn(driver));
            }
            if place.broken {
                return Err(Refusal::Stopped);
            }
            place.waiting += 1;
            place = self.free.wait(place);
            place.waiting -= 1;
        }
    }

    /// True if no handler is full, or the next call says at once why nothing is taken. While another thread drives nobody
    /// knows, and nobody waits here: `wake` is told when the driver is back.
    pub(super) fn has_room(&self) -> bool {
        if lock_order::inside(Level::Fed).is_some() {
            return true;
        }
        let mut place = self.place.lock();
        match &place.driver {
            Some(driver) => driver.full().is_none(),
            None if place.broken => true,
            None => {
                place.missed = true;
                false
            }
        }
    }

    /// The driver, if it is here; else its adapter is woken when it is.
    fn try_take(&self) -> Option<Turn<'_, T>> {
        let mut place = self.place.lock();
        let Some(driver) = place.driver.take() else {
            place.missed = true;
            return None;
        };
        Some(self.turn(driver))
    }

    fn turn(&self, driver: Box<InformerDriver<T>>) -> Turn<'_, T> {
        let section = lock_order::enter(Held::Seat(driver.subject()));
        let unwinds = std::thread::panicking();
        Turn { seat: self, driver: Some(driver), due: None, busy: false, unwinds, _section: section }
    }

    /// The adapter is gone: whoever has the driver ends it, or it ends here.
    fn end(&self) {
        self.place.lock().ended = true;
        drop(self.try_take());
    }
}

impl<T: Send + Sync + 'static> Turn<'_, T> {
    fn driver_mut(&mut self) -> &mut InformerDriver<T> {
        self.driver.as_mut().expect("it is given back last")
    }

    fn now(&self) -> Time {
        self.seat.shared.clock.now()
    }

    /// Does what waits, timers and commands; then says whether more is taken.
    pub(super) fn refusal(&mut self, list: bool) -> Option<Refusal> {
        let now = self.now();
        let driver = self.driver_mut();
        driver.handle(now, IoEvent::Tick);
        let due = driver.run(now);
        let refusal = driver.refusal(now, list);
        self.due = due;
        refusal
    }

    pub(super) fn feed_changes(&mut self, changes: impl IntoIterator<Item = Change<T>>, inner: &Inner<T>) {
        let changes = changes.into_iter().map(|change| match change {
            Change::DeletedKey(key) => Change::DeletedKey(inner.store.key(key)),
            with_object @ (Change::Applied(_) | Change::Deleted(_)) => with_object,
        });
        let fed = self.driver_mut().changes(changes);
        self.feed(fed, inner);
    }

    pub(super) fn feed(&mut self, mut fed: Fed<T>, inner: &Inner<T>) {
        self.busy |= !fed.is_list() && fed.len() >= COMMIT_EVENTS;
        // An index may go while its function is asked, and then its function with this.
        let indexers = Quiet::new(inner.store.read(|store| {
            fed.probe(store);
            store.indexers()
        }));
        fed.index(&indexers, &guard::CatchUnwind);
        let now = self.now();
        self.due = self.driver_mut().feed(now, fed);
    }
}

impl<T: Send + Sync + 'static> Drop for Turn<'_, T> {
    fn drop(&mut self) {
        let (seat, Some(mut driver)) = (self.seat, self.driver.take()) else { return };
        let broken = std::thread::panicking() && !self.unwinds;
        if broken {
            drop(driver); // which ends its handlers
            let mut place = seat.place.lock();
            place.broken = true;
            drop(place);
            seat.free.notify_all();
            seat.shared.wake.notify();
            return;
        }
        driver.pause(self.busy);
        let mut place = seat.place.lock();
        if place.ended {
            drop(place);
            driver.end(seat.shared.clock.now());
            place = seat.place.lock();
        }
        let sooner = self.due.is_some_and(|due| place.promised.is_none_or(|promised| due < promised));
        if sooner {
            place.promised = self.due;
        }
        place.driver = Some(driver);
        let wake = std::mem::take(&mut place.missed) || sooner;
        let is_awaited = place.waiting > 0;
        drop(place);
        if is_awaited {
            seat.free.notify_one();
        }
        if wake {
            seat.shared.wake.notify();
        }
    }
}

/// What the adapter drives. It never waits: a turn that it misses is made up for when it is woken.
pub(crate) struct FedDrive<T: Send + Sync + 'static> {
    seat: Arc<Seat<T>>,
    inner: Arc<Inner<T>>,
    /// It could not be told.
    owed: Option<Owed>,
    _life: Option<Life>,
}

#[derive(Clone, Copy)]
enum Owed {
    Tick,
    Stop,
}

impl Owed {
    fn event(self) -> IoEvent<'static> {
        match self {
            Owed::Tick => IoEvent::Tick,
            Owed::Stop => IoEvent::Stop,
        }
    }
}

impl<T: Send + Sync + 'static> Drive for FedDrive<T> {
    fn handle(&mut self, now: Time, event: IoEvent<'_>) {
        // Nothing was sent, so nothing of a request can come.
        let event = if matches!(event, IoEvent::Stop) { Owed::Stop } else { self.owed.unwrap_or(Owed::Tick) };
        match self.seat.try_take() {
            Some(mut turn) => {
                self.owed = None;
                turn.driver_mut().handle(now, event.event());
            }
            None => self.owed = Some(event),
        }
    }

    fn poll(&mut self, now: Time) -> IoAction {
        let Some(mut turn) = self.seat.try_take() else { return IoAction::Wait(None) };
        if let Some(owed) = self.owed.take() {
            turn.driver_mut().handle(now, owed.event());
        }
        let action = turn.driver_mut().poll(now);
        if let IoAction::Wait(deadline) = &action {
            self.seat.place.lock().promised = deadline.map(|deadline| deadline.at);
        }
        action
    }

    fn rest(&mut self) {
        if let Some(mut turn) = self.seat.try_take() {
            turn.driver_mut().rest();
        }
    }

    fn is_stopped(&self) -> bool {
        self.inner.status.stopped.load(Ordering::Acquire)
    }
}

impl<T: Send + Sync + 'static> Drop for FedDrive<T> {
    /// Without an adapter nobody would end the handlers.
    fn drop(&mut self) {
        self.seat.end();
    }
}
