//! Plumbing between this project's crates. It is not public API, and can change in any release.

pub use crate::controller::admission::{Admission, Caches, Conditions, DropReason, Evidence, HoldReason, KeyEvent};
