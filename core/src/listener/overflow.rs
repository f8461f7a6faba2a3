//! Policies for a handler that falls behind.

/// What happens when a handler falls behind. The running call does not count against a limit.
///
/// Pass it to `HandlerOptions::with_overflow`, which has an example.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Overflow {
    /// Buffers up to `limit` notifications, then coalesces them per key. The handler skips to each key's newest state.
    /// It can miss an object that is created and deleted meanwhile, and receive different keys out of order.
    Coalesce {
        /// The number of notifications buffered before coalescing starts.
        limit: usize,
    },
    /// Buffers every notification. Memory is unbounded.
    Unbounded,
    /// Removes a handler with more than `limit` buffered notifications, and reports the removal.
    Disconnect {
        /// The maximum number of buffered notifications.
        limit: usize,
    },
    /// Delivers every notification and bounds memory by backpressure. The informer stops reading from the server while
    /// more than `limit` notifications are buffered, and resumes at half of that. One commit may exceed the limit by up
    /// to [`COMMIT_EVENTS`](crate::fifo::COMMIT_EVENTS) events, or by the changes of one list.
    ///
    /// While the informer is paused, its cache goes stale and its other handlers receive nothing new. Do not use this
    /// for a handler that waits for the cache or blocks for long: the server closes a watch that is not read, and the
    /// resource version expires within minutes.
    Pause {
        /// The maximum number of buffered notifications.
        limit: usize,
    },
    /// Delivers every notification in order, from a buffer that grows and shrinks with the backlog. This is the
    /// default, with a limit of 10,000.
    ///
    /// The limit protects the process from a handler that is stuck. Past it, further notifications are coalesced per
    /// key, and their deletions are delivered first. The adapters then log an error, and report the informer as
    /// unhealthy until the handler has caught up.
    Grow {
        /// The number of notifications buffered before coalescing starts. The cache's number of objects takes its
        /// place if that is more, so that a relist fits.
        limit: usize,
    },
}

impl Overflow {
    /// The buffer limit, if there is one.
    pub fn limit(self) -> Option<usize> {
        match self {
            Overflow::Unbounded => None,
            Overflow::Grow { limit }
            | Overflow::Coalesce { limit }
            | Overflow::Disconnect { limit }
            | Overflow::Pause { limit } => Some(limit),
        }
    }
}

impl Default for Overflow {
    fn default() -> Self {
        Overflow::Grow { limit: GROWTH_LIMIT }
    }
}

/// The limit of the default policy. Each notification can keep an outdated object alive.
const GROWTH_LIMIT: usize = 10_000;

/// A limit for consumers that need only keys, and so a small buffer. It equals client-go's initial buffer size.
pub const DEFAULT_LIMIT: usize = 1_024;
