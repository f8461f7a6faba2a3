//! [`ControllerBuilder`] and [`ControllerCore`]: a controller without its worker threads or tasks.
//!
//! ```text
//! next ─► Run ─► the user's function ─► finished          a worker
//!                   └── until, dropped ─► cut_short       a worker whose function is a future
//! watch ─► wait ─► watch …                                one more, if there is a deadline: tells what is overdue
//! before_start ─► wait ─► before_start …                  where workers wait for the factory's start: tells if it never comes
//! ```

mod builder;
mod context;
mod running;
#[cfg(all(test, shuttle))]
mod schedules;
mod startup;

pub use crate::observe::Awaited;
#[doc(hidden)]
pub use builder::ControllerBuilder;
pub use context::Context;
#[doc(hidden)]
pub use running::{ControllerCore, Work};
pub use startup::GATE_PATIENCE;
