//! The loops that all async adapters share: informer drivers, requests, handlers, workers and waits.
//!
//! An adapter supplies an [`Executor`] (tasks and timers), a [`Network`] (sockets) and [`Connections`] (which connection
//! a request uses), and expands the macros in `wrappers` to get its public types.
//!
//! This module is plumbing for the adapters in this workspace and is not a stable API.

mod connections;
#[cfg(feature = "operator")]
mod controller;
mod dial;
mod driver;
mod factory;
mod handler;
mod http1;
mod inbox;
mod items;
mod kinds;
#[cfg(feature = "operator")]
mod lease_thread;
mod pool;
mod request;
mod runtime_end;
mod shared;
mod socket;
mod task;
mod time_slice;

pub use connections::{Connections, call};
#[cfg(feature = "operator")]
pub use controller::Workers;
pub use dial::dial;
pub use http1::{Http1Connection, Lost};
pub use inbox::ResponseSink;
pub use items::AsyncItems;
#[cfg(feature = "operator")]
pub use lease_thread::{LeaseThread, SmallRuntime};
pub use pool::Pool;
pub use shared::{AsyncFactory, Transport};
pub use socket::{Network, Socket};
pub use task::{BoxFuture, Executor, Sleep, Spawner};
