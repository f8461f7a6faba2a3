//! What the adapters are built from.

#[cfg(feature = "async")]
pub mod executor;
pub mod exports;
pub mod prelude;
mod wrappers;
