//! The parts of a manager that are the same on every runtime: options, start and stop order, tasks, probes and metrics.

mod checks;
mod exit;
mod handle;
mod hooks;
#[cfg(feature = "http-server")]
pub(crate) mod http;
pub(crate) mod lifecycle;
#[cfg(feature = "metrics")]
mod metrics;
pub(crate) mod needs;
mod options;
mod progress;
#[cfg(feature = "metrics")]
mod recorder;
mod signals;
mod stale_read;
mod supervisor;
pub(crate) mod task;
mod tasks;

pub use exit::{ManagerError, StopReason};
pub use handle::ManagerHandle;
pub use hooks::Hooks;
pub use lifecycle::{ManagerCore, ManagerStep};
pub use options::ManagerOptions;
pub use task::RunWhen;
