//! Errors, locks, clocks and observers.

pub mod clock;
pub mod error;
pub mod guard;
pub mod observe;
pub mod sync;
