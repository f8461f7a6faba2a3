//! What the tests of several crates share. It is not published; users have `informer-testkit`.
//!
//! Every socket is on 127.0.0.1.

#[cfg(unix)]
pub mod cluster;
pub mod edits;
pub mod http;
mod late_watches;
mod listener;
mod metrics;
mod mock_proxy;
mod process;
mod programs;
mod proxy;
pub mod recording;
mod relay;
mod replica;
mod seeds;
mod wait;

#[cfg(feature = "tokio")]
pub mod asynchronous;

pub use late_watches::LateWatches;
pub use listener::{Acceptor, free_address, listen};
pub use metrics::sample;
pub use mock_proxy::MockProxy;
pub use process::Process;
pub use programs::{build_programs, profile_folder};
pub use proxy::{Network, Proxy, Struck};
pub use relay::{Relay, splice, splice_in_turns};
pub use replica::{Exit, Replica};
pub use seeds::seeds;
pub use wait::{Check, TIMEOUT, eventually};
