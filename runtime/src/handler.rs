//! Handlers: a ring behind its lock, and what a user holds of it.
//!
//! ```text
//! driver ── push a batch ──► [ ring, behind its lock ] ── lend ──► Deliveries ──► the user's function, by reference
//!                 └── recall ──► [ place ] ◄── claim each step ──────┘
//! ```
//!
//! A handler takes the lock once per batch, and claims the next few notifications by moving the shared place on. So the
//! driver knows how far the handler is, and takes back what it was lent: to merge it, or for good when the handler is
//! removed. A claim that comes too late fails, and the handler asks its ring again. What was claimed before a removal is
//! not delivered after it: the handler looks before each one.

mod channel;
mod options;
mod receiver;
mod registration;
mod run;
#[cfg(all(test, shuttle))]
mod schedules;

#[doc(hidden)]
pub use channel::Channel;
pub(crate) use channel::{Pushed, Report};
pub use options::HandlerOptions;
pub(crate) use options::OnQuarantine;
#[doc(hidden)]
pub use options::OnSynced;
pub(crate) use receiver::Passed;
#[doc(hidden)]
pub use receiver::{Deliveries, Lent, Next};
pub use registration::Registration;
pub(crate) use run::FunctionLoop;
#[doc(hidden)]
pub use run::{HandlerLoop, Step};
