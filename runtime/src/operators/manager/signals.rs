//! Delivers SIGTERM and SIGINT to the running managers.
//!
//! A signal handler cannot be removed safely, so one thread serves the process for the rest of its life. It ends the process
//! when there is no manager left to stop, as the default action would.

use super::exit::StopReason;
use super::handle::ManagerHandle;
use crate::sync::{Arc, Mutex, thread};
use signal_hook::consts::{SIGINT, SIGTERM};
use std::{io, mem, process};

/// The managers that have not received a signal yet; `None` until the handlers are installed.
static MANAGERS: Mutex<Option<Vec<ManagerHandle>>> = Mutex::new(None);

/// Signals stop the manager until this is dropped.
pub(super) struct Subscription(ManagerHandle);

impl Subscription {
    pub(super) fn new(manager: &ManagerHandle) -> io::Result<Self> {
        let mut managers = MANAGERS.lock();
        if managers.is_none() {
            let signals = install()?;
            thread::Builder::new().name("informer-signals".into()).spawn(move || signals.for_each(deliver))?;
        }
        managers.get_or_insert_default().push(manager.clone());
        Ok(Subscription(manager.clone()))
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        MANAGERS.lock().get_or_insert_default().retain(|other| !Arc::ptr_eq(&other.0, &self.0.0));
    }
}

fn deliver(signal: i32) {
    let managers = mem::take(MANAGERS.lock().get_or_insert_default());
    if managers.is_empty() {
        // Raising the signal again would have no effect on PID 1 of a container.
        process::exit(128 + signal);
    }
    managers.iter().for_each(|manager| manager.stop_for(StopReason::Signal));
}

#[cfg(not(windows))]
fn install() -> io::Result<impl Iterator<Item = i32> + Send> {
    let mut signals = signal_hook::iterator::Signals::new([SIGTERM, SIGINT])?;
    Ok(std::iter::repeat_with(move || signals.wait()).flatten())
}

/// Installs the handlers and returns the signals as they arrive. On Windows, signal-hook can only set a flag.
#[cfg(windows)]
fn install() -> io::Result<impl Iterator<Item = i32> + Send> {
    use crate::sync::atomic::{AtomicUsize, Ordering};
    let received = Arc::new(AtomicUsize::new(0));
    for signal in [SIGTERM, SIGINT] {
        signal_hook::flag::register_usize(signal, Arc::clone(&received), signal as usize)?;
    }
    let poll = move || {
        std::thread::sleep(std::time::Duration::from_millis(100));
        received.swap(0, Ordering::SeqCst) as i32
    };
    Ok(std::iter::repeat_with(poll).filter(|signal| *signal != 0))
}
