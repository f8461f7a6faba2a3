//! [`Inbox`]: what others leave for the one thread that drives a factory's informers.
//!
//! ```text
//!  start:  begin (a thread, if there is none) ─► put: an informer ─┐
//!  reader: put: what came, put … ──────────────────────────────────┴─► driver: take, take … ─► end
//! ```
//!
//! What is put is taken once, in order, or dropped with the driver's end. A start that the system has no thread for has
//! put nothing yet, and the next one asks for a thread again. Who puts something wakes the driver afterwards.
//!
//! ```
//! use informer_runtime::sync::mailbox::Inbox;
//!
//! let inbox = Inbox::default();
//! assert!(inbox.begin(|| Err(std::io::ErrorKind::WouldBlock.into())).is_err());
//! inbox.begin(|| Ok(()))?;
//! inbox.begin(|| unreachable!("there is one"))?;
//! inbox.put("an informer");
//! assert_eq!(inbox.take(), ["an informer"]);
//! inbox.end();
//! inbox.put("too late");
//! assert!(inbox.take().is_empty());
//! # Ok::<(), std::io::Error>(())
//! ```

#[cfg(all(test, shuttle))]
mod schedules;

use crate::sync::Mutex;
use std::collections::VecDeque;
use std::{fmt, io};

/// Things for a driver. Who puts them bounds them.
pub struct Inbox<T>(Mutex<State<T>>);

struct State<T> {
    left: VecDeque<T>,
    driver: Driver,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Driver {
    None,
    Runs,
    Ended,
}

impl<T> Default for Inbox<T> {
    fn default() -> Self {
        Inbox(Mutex::new(State { left: VecDeque::new(), driver: Driver::None }))
    }
}

impl<T> Inbox<T> {
    /// From here on there is a driver, or there has been one. `spawn` starts its thread, if there was none.
    ///
    /// # Errors
    ///
    /// What `spawn` says: there is none then.
    pub fn begin(&self, spawn: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let mut state = self.0.lock();
        if state.driver == Driver::None {
            spawn()?;
            state.driver = Driver::Runs;
        }
        Ok(())
    }

    /// Leaves something for the driver; drops it if that has ended.
    pub fn put(&self, thing: T) {
        let mut state = self.0.lock();
        if state.driver == Driver::Ended {
            drop(state);
            drop(thing); // under no lock: it may hold what users gave us
            return;
        }
        state.left.push_back(thing);
    }

    /// All that was left since the last time, in order.
    pub fn take(&self) -> VecDeque<T> {
        std::mem::take(&mut self.0.lock().left)
    }

    /// The driver has ended, and there is no other one.
    pub fn end(&self) {
        let mut state = self.0.lock();
        state.driver = Driver::Ended;
        let left = std::mem::take(&mut state.left);
        drop(state);
        drop(left);
    }
}

impl<T> fmt::Debug for Inbox<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.0.lock();
        write!(f, "inbox of {}, driver: {:?}", state.left.len(), state.driver)
    }
}
