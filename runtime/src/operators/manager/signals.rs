//! Delivers SIGTERM and SIGINT to the running managers.
//!
//! A signal handler cannot be removed safely, so one thread serves the process for the rest of its life. That thread
//! must therefore stand in for the default action, and end the process when nothing else reacts to a signal:
//!
//! | Case | Action |
//! |---|---|
//! | Managers are running that have had no signal | They stop. |
//! | It is the second signal | The process ends. |
//! | A manager was running when it arrived, and has been dropped since | None |
//! | The program had a handler before ours | None |
//! | Otherwise | The process ends. |

use super::exit::StopReason;
use super::handle::ManagerHandle;
use crate::base::sync::{Arc, Mutex, thread};
use signal_hook::SigId;
use signal_hook::consts::{SIGINT, SIGTERM};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::time::Duration;
use std::{io, mem, process};

const SIGNALS: [i32; 2] = [SIGTERM, SIGINT];

/// How long the exit waits for its log line.
const LOG_TIMEOUT: Duration = Duration::from_millis(200);

/// `None` until the handlers are installed.
static RECEIVERS: Mutex<Option<Receivers>> = Mutex::new(None);

/// The parts of the process that react to a signal.
struct Receivers {
    /// The managers that have not received a signal yet.
    managers: Vec<ManagerHandle>,
    /// The signals for which the program had its own handler before ours.
    handled_by_host: Vec<i32>,
    /// A signal has arrived while a manager was running. The signal handler itself sets this, because the program may
    /// react by dropping the manager before our thread has woken up.
    arrived_during_run: Arc<AtomicBool>,
    /// A signal was delivered since a manager last started.
    has_delivered: bool,
}

/// Signals stop the manager until this is dropped.
pub(super) struct Subscription {
    manager: ManagerHandle,
    /// The actions that set `arrived_during_run`.
    actions: Vec<SigId>,
}

impl Subscription {
    pub(super) fn new(manager: &ManagerHandle) -> io::Result<Self> {
        let mut receivers = RECEIVERS.lock();
        let receivers = match &mut *receivers {
            Some(receivers) => receivers,
            None => receivers.insert(Receivers::install()?),
        };
        receivers.has_delivered = false;
        receivers.arrived_during_run.store(false, Ordering::SeqCst);
        let mut actions = Vec::new();
        for signal in SIGNALS {
            actions.push(signal_hook::flag::register(signal, Arc::clone(&receivers.arrived_during_run))?);
        }
        receivers.managers.push(manager.clone());
        Ok(Subscription { manager: manager.clone(), actions })
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        // This waits for a signal handler that is running. So `deliver` finds either the manager or the flag.
        for action in &self.actions {
            signal_hook::low_level::unregister(*action);
        }
        if let Some(receivers) = &mut *RECEIVERS.lock() {
            receivers.managers.retain(|other| !Arc::ptr_eq(&other.0, &self.manager.0));
        }
    }
}

impl Receivers {
    fn install() -> io::Result<Self> {
        let handled_by_host = SIGNALS.into_iter().filter(|signal| has_handler(*signal)).collect();
        let signals = install()?;
        thread::Builder::new().name("informer-signals".into()).spawn(move || signals.for_each(deliver))?;
        Ok(Receivers {
            managers: Vec::new(),
            handled_by_host,
            arrived_during_run: Arc::default(),
            has_delivered: false,
        })
    }

    fn ends_process(&self, signal: i32) -> bool {
        let has_other_receiver =
            self.arrived_during_run.load(Ordering::SeqCst) || self.handled_by_host.contains(&signal);
        self.managers.is_empty() && (self.has_delivered || !has_other_receiver)
    }
}

fn deliver(signal: i32) {
    let mut guard = RECEIVERS.lock();
    let receivers = guard.as_mut().expect("this thread was started under the lock that stored them");
    let ends_process = receivers.ends_process(signal);
    let managers = mem::take(&mut receivers.managers);
    let is_first = !receivers.has_delivered;
    receivers.has_delivered = true;
    drop(guard);

    if ends_process {
        if is_first {
            log_exit(signal);
        }
        // Raising the signal again would have no effect on PID 1 of a container.
        process::exit(128 + signal);
    }
    for manager in managers {
        manager.stop_for(StopReason::Signal);
    }
}

/// Explains the exit to a program whose own handler we do not know of. A subscriber that blocks must not prevent the exit,
/// so this logs on another thread.
fn log_exit(signal: i32) {
    let (logging, logged) = mpsc::channel::<()>();
    _ = thread::Builder::new().name("informer-signals".into()).spawn(move || {
        tracing::info!(
            "exiting on signal {signal}, because no manager is running; if this program has its own shutdown, set \
             ManagerOptions::handle_signals(false)"
        );
        drop(logging);
    });
    _ = logged.recv_timeout(LOG_TIMEOUT);
}

/// True if the process is known to catch `signal`. Without unsafe code, only Linux reveals that.
fn has_handler(signal: i32) -> bool {
    let Ok(status) = std::fs::read("/proc/self/status") else { return false };
    let status = String::from_utf8_lossy(&status);
    let Some(caught) = status.lines().find_map(|line| line.strip_prefix("SigCgt:")) else { return false };
    // A mask in hexadecimal, whose lowest bit is signal 1.
    u128::from_str_radix(caught.trim(), 16).is_ok_and(|mask| mask & (1 << (signal - 1)) != 0)
}

#[cfg(not(windows))]
fn install() -> io::Result<impl Iterator<Item = i32> + Send> {
    let mut signals = signal_hook::iterator::Signals::new(SIGNALS)?;
    Ok(std::iter::repeat_with(move || signals.wait()).flatten())
}

/// Installs the handlers and returns the signals as they arrive. On Windows, signal-hook can only set a flag.
#[cfg(windows)]
fn install() -> io::Result<impl Iterator<Item = i32> + Send> {
    use std::sync::atomic::AtomicUsize;
    let received = Arc::new(AtomicUsize::new(0));
    for signal in SIGNALS {
        signal_hook::flag::register_usize(signal, Arc::clone(&received), signal as usize)?;
    }
    let poll = move || {
        std::thread::sleep(std::time::Duration::from_millis(100));
        received.swap(0, Ordering::SeqCst) as i32
    };
    Ok(std::iter::repeat_with(poll).filter(|signal| *signal != 0))
}
