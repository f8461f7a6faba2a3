//! How the adapters read a large streaming list.
//!
//! The server sends each object separately, and waking up for each costs more than decoding a small type. Nobody sees a list
//! before its end, so the reader merges what has arrived, and then lets more arrive.

use super::flow_control::FlowControl;
use crate::client::config::Config;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// A shorter list is read without a delay.
const MIN_LIST_BYTES: usize = 256 * 1024;

/// No delay follows a wakeup that has found this much. The server may be waiting for room in a socket buffer or in an
/// HTTP/2 window, and a delay after each buffer would limit the list's speed.
const BACKLOG_BYTES: usize = 16 * 1024;

/// How long the reader waits after it has emptied its socket.
pub const DELAY: Duration = Duration::from_millis(2);

/// A merged chunk goes to the driver once it has this size.
pub const CHUNK_BYTES: usize = 48 * 1024;

/// The capacity of a merged chunk, with room for one more TLS record.
pub const CHUNK_CAPACITY: usize = 64 * 1024;

/// Decides when the reader of one response lingers.
pub struct Pacer {
    /// A Unix socket has one small buffer for both ends, which would be full during most of a delay.
    is_unix: bool,
    received: usize,
    /// The value of `received` when there was last nothing to read.
    drained_at: usize,
}

impl Pacer {
    /// Creates one for a response from this server.
    pub fn new(config: &Config) -> Self {
        Pacer { is_unix: config.server.unix_socket().is_some(), received: 0, drained_at: 0 }
    }

    /// Counts bytes that go to the driver.
    pub fn count(&mut self, bytes: usize) {
        self.received = self.received.saturating_add(bytes);
    }

    /// True if a chunk of this length should be merged with what has arrived after it.
    pub fn should_merge(&self, bytes: usize) -> bool {
        !self.is_unix && self.received > MIN_LIST_BYTES && bytes < CHUNK_BYTES
    }

    /// Call it when a merge has left nothing to read. Returns true if the reader should wait for [`DELAY`].
    pub fn take_delay(&mut self) -> bool {
        let found = self.received - self.drained_at;
        self.drained_at = self.received;
        found < BACKLOG_BYTES
    }
}

/// Sets whether a reading thread may delay its chunks.
pub fn allow<S>(link: &FlowControl<S>, may_linger: bool) {
    link.may_linger.store(may_linger, Ordering::Relaxed);
}

/// True while the driver of a reading thread waits for the end of a streaming list.
pub fn is_allowed<S>(link: &FlowControl<S>) -> bool {
    link.may_linger.load(Ordering::Relaxed)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes the KiB that each wakeup finds, and returns the positions of those that a delay follows.
    fn delays(url: &str, wakeups: &[usize]) -> Vec<usize> {
        let mut pacer = Pacer::new(&Config::from_url(url).unwrap());
        let mut delays = Vec::new();
        for (position, kib) in wakeups.iter().enumerate() {
            let is_merged = pacer.should_merge(4096);
            pacer.count(kib * 1024);
            if is_merged && pacer.take_delay() {
                delays.push(position);
            }
        }
        delays
    }

    #[test]
    fn small_list_is_not_delayed() {
        assert!(delays("http://server", &[8; 32]).is_empty());
    }

    #[test]
    fn next_delay_waits_until_the_servers_backlog_is_read() {
        assert_eq!(delays("http://server", &[300, 8, 8, 90, 64, 64, 8, 200, 8]), [2, 6, 8]);
    }

    #[test]
    #[cfg(unix)]
    fn unix_socket_is_never_delayed() {
        assert!(delays("unix:/run/api.sock", &[8; 100]).is_empty());
    }
}
