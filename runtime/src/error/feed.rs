//! [`Refusal`]: why a manually populated informer rejected its input.

use std::fmt;

/// Why nothing is taken.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Refusal {
    /// A handler has the informer wait ([`Overflow::Pause`](informer_core::listener::Overflow::Pause)).
    /// [`Feeder::wait_room`] and `Feeder::room` wait until it has taken some.
    Full {
        /// Its name.
        handler: String,
    },
    /// Changes came before the first list. Nobody knows what they are changes of.
    NoList,
    /// The informer, or its factory, was stopped.
    Stopped,
    /// The call was made by an observer, an index function or other code of the user's that an informer calls while it is
    /// fed, or a cache while it changes: this one or another, for two that feed each other would wait for each other.
    /// Handlers may feed.
    Inside {
        /// Where, with the name of what calls it.
        place: String,
    },
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Refusal::Full { handler } => write!(
                f,
                "handler {handler:?} is full and has its informer wait (Overflow::Pause): feed the rest when it has taken some"
            ),
            Refusal::NoList => {
                f.write_str("changes were fed before the first list: feed the complete state first, which may be empty")
            }
            Refusal::Stopped => f.write_str("the informer was stopped: what is fed would reach nobody"),
            Refusal::Inside { place } => write!(
                f,
                "an informer was fed inside {place}, and might wait for itself: feed it from a handler or another thread"
            ),
        }
    }
}
