//! Code shared by our benchmark programs and their controls.
//!
//! | command | ours | control |
//! |---|---|---|
//! | `peers/run wire` | `ours-tokio`, `ours-blocking` | `bare` |
//! | `peers/run cache` | `ours-cache`, `ours-heap` | `control` |
//! | `peers/run queue` | `ours-queue` | `control-queue` |

pub mod handlers;
pub mod idle;
pub mod prebuilt;
pub mod relist;
pub mod tiny;

use informer_blocking::Notification;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

/// How long a side waits for its sync, and for all of its events.
pub const TIMEOUT: Duration = Duration::from_secs(600);

/// Returns a handler that counts updates, and a way to wait until it has seen `events` of them.
pub fn counting<T: 'static>(events: usize) -> (impl FnMut(&Notification<T>) + Send + 'static, Receiver<()>) {
    let (seen, all_seen) = channel();
    // The receiver may have been dropped.
    let handler = handlers::counting(events, move || _ = seen.send(()));
    (handler, all_seen)
}
