//! Controllers of objects that are not theirs.

mod elsewhere;
mod live;
mod simulated;
