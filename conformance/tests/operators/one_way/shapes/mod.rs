//! Controllers of objects that are not theirs.

mod live;
mod simulated;
