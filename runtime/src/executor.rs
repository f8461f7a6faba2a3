//! The loops that all async adapters share: informer drivers, requests, handlers, workers and waits.
//!
//! An adapter supplies an [`Executor`] (tasks and timers) and a [`Transport`] (HTTP), and expands the macros in `wrappers`
//! to get its public types. This module is plumbing for the adapters in this workspace and is not a stable API.

mod controller;
mod driver;
mod factory;
mod handler;
mod inbox;
mod items;
mod request;
mod shared;
mod task;

pub use controller::Workers;
pub use inbox::ResponseSink;
pub use items::AsyncItems;
pub use shared::{AsyncFactory, Transport};
pub use task::{BoxFuture, Executor, Sleep, Spawner};
