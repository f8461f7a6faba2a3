//! [`Stalls`]: measures the slowest of a thread's periodic reads.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The sleep between two reads. A thread that mostly sleeps is scheduled as soon as it wakes, even on a busy machine,
/// so its reads wait only for the cache.
pub const PAUSE: Duration = Duration::from_micros(100);

/// A running reader thread.
///
/// ```
/// use informer_peers::stall::Stalls;
/// use std::time::Duration;
///
/// let slow = Duration::from_millis(20);
/// let (read, was_read) = std::sync::mpsc::channel();
/// let stalls = Stalls::of(move |turn| {
///     if turn == 1 {
///         std::thread::sleep(slow);
///         read.send(()).unwrap();
///     }
/// });
/// was_read.recv().unwrap();
/// assert!(stalls.end() >= slow);
/// ```
#[derive(Debug)]
pub struct Stalls {
    stop: Arc<AtomicBool>,
    reader: JoinHandle<Duration>,
}

impl Stalls {
    /// Starts a thread that calls `read` with the index of each call.
    pub fn of(mut read: impl FnMut(usize) + Send + 'static) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        let reader = std::thread::spawn(move || {
            let mut longest = Duration::ZERO;
            for turn in 0.. {
                if stopped.load(Ordering::Relaxed) {
                    break;
                }
                let began = Instant::now();
                read(turn);
                longest = longest.max(began.elapsed());
                std::thread::sleep(PAUSE);
            }
            longest
        });
        Stalls { stop, reader }
    }

    /// Stops the thread, and returns the duration of its slowest read.
    ///
    /// # Panics
    ///
    /// If a read panicked.
    pub fn end(self) -> Duration {
        self.stop.store(true, Ordering::Relaxed);
        self.reader.join().expect("no read panics")
    }
}
