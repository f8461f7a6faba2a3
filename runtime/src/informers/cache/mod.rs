//! The cache behind its lock, and the ways to read it.

pub mod compact;
pub mod indexer;
pub(crate) mod key_watch;
pub mod lister;
pub mod mutation_detector;
pub mod own_writes;
mod page_views;
pub mod pages;
pub(crate) mod projection;
mod read_hooks;
pub mod store;
