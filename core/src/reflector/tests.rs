//! Injects each fault into each state of the reflector's graph, and checks the exact deadlines.
//!
//! The tests drive an [`Informer`](crate::informer::Informer), so they assert what a driver sees.

mod cached_list;
mod catch_up;
mod clock;
mod flow;
mod harness;
mod health;
mod listing;
mod model;
mod opening;
mod optional;
mod pace;
mod polling;
mod probing;
mod proxies;
mod random;
mod recovery;
mod rollback;
mod streaming;
mod watching;
