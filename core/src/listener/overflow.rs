//! Policies for a handler that falls behind.

/// What happens when a handler falls behind. The running call does not count against a limit.
///
/// Pass it to `HandlerOptions::with_overflow`, which has an example.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Overflow {
    /// Buffers up to `limit` notifications, then coalesces them per key. This is the default, with a limit of 1,024.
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
}

impl Overflow {
    /// The buffer limit, if there is one.
    pub fn limit(self) -> Option<usize> {
        match self {
            Overflow::Unbounded => None,
            Overflow::Coalesce { limit } | Overflow::Disconnect { limit } | Overflow::Pause { limit } => Some(limit),
        }
    }
}

impl Default for Overflow {
    fn default() -> Self {
        Overflow::Coalesce { limit: DEFAULT_LIMIT }
    }
}

/// The default number of notifications buffered before coalescing. It equals client-go's initial buffer size.
pub const DEFAULT_LIMIT: usize = 1_024;
