//! [`Refusal`]: why a manually populated informer rejected its input.

use std::fmt;

/// Why a feeder rejected its input.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Refusal {
    /// A handler's [`Overflow::Pause`](informer_core::listener::Overflow::Pause) buffer is full.
    /// [`wait_room`](crate::informers::informer::manual::Feeder::wait_room) and `room` wait until it has room.
    Full {
        /// The handler's name.
        handler: String,
    },
    /// Changes were fed before the first list.
    NoList,
    /// The informer, or its factory, was stopped.
    Stopped,
    /// The call came from an observer, an index function or other code that any informer or cache runs while it
    /// changes, so it could deadlock. Handlers may feed.
    Inside {
        /// A description of the calling code, with the name of the informer or cache that runs it.
        place: String,
    },
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Refusal::Full { handler } => write!(
                f,
                "handler {handler:?} is full and blocks its informer (Overflow::Pause): feed the rest after wait_room() or room()"
            ),
            Refusal::NoList => {
                f.write_str("changes were fed before the first list: feed the complete state first, which may be empty")
            }
            Refusal::Stopped => f.write_str("the informer was stopped and accepts no more input"),
            Refusal::Inside { place } => write!(
                f,
                "an informer was fed inside {place}, and might wait for itself: feed it from a handler or another thread"
            ),
        }
    }
}
