//! Splits JSON list and watch responses into items as their bytes arrive.

pub(super) mod frames;
pub(super) mod list;
pub(super) mod scan;
mod sniff;
pub(super) mod value_buffer;
