//! How the adapters read a large streaming list.
//!
//! The server sends each object separately, and waking up for each costs more than decoding a small type. Nobody sees a list
//! before its end, so the reader merges what has arrived, and then lets more arrive. The list completes one delay later.

use super::flow_control::Link;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// A shorter list is read without a delay.
pub const MIN_LIST_BYTES: usize = 256 * 1024;

/// How long the reader waits after it has emptied its socket.
pub const DELAY: Duration = Duration::from_millis(2);

/// A merged chunk goes to the driver once it has this size.
pub const CHUNK_BYTES: usize = 48 * 1024;

/// The capacity of a merged chunk, with room for one more TLS record.
pub const CHUNK_CAPACITY: usize = 64 * 1024;

/// Sets whether a reading thread may delay its chunks.
pub fn allow<S>(link: &Link<S>, may_linger: bool) {
    link.may_linger.store(may_linger, Ordering::Relaxed);
}

/// True while the driver of a reading thread waits for the end of a streaming list.
pub fn is_allowed<S>(link: &Link<S>) -> bool {
    link.may_linger.load(Ordering::Relaxed)
}
