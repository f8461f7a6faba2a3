//! Why a manager stopped, or could not start.

use crate::base::error::{Error, Lagging};
use crate::operators::leader::Elector;
use informer_core::{Escaped, Key};
use informer_operator::leader::End;
use std::net::SocketAddr;
use std::time::Duration;
use std::{fmt, io};

/// What caused a graceful shutdown. `Manager::run` returns it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum StopReason {
    /// The process received SIGTERM or SIGINT.
    Signal,
    /// [`ManagerHandle::stop`](super::ManagerHandle::stop) was called, or the manager's factory was stopped.
    Requested,
}

impl fmt::Display for StopReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            StopReason::Signal => "stopped by a signal",
            StopReason::Requested => "stopped on request",
        })
    }
}

/// Why a manager failed. The process should exit with a non-zero status, so that Kubernetes restarts it.
///
/// `Debug` prints the same text as `Display`, so `main` can return this error.
///
/// `Manager::run` returns it, as in the example on `Manager`.
#[non_exhaustive]
pub enum ManagerError {
    /// The options are invalid, for this reason.
    InvalidOptions(String),
    /// A function of `Operator::setup` has returned this error with `?`.
    Setup(Box<dyn std::error::Error + Send + Sync>),
    /// The command `run` has found the same operator in another namespace. Only `Operator::main` sees this.
    #[doc(hidden)]
    AlreadyRunning(String),
    /// The HTTP server could not listen on this address.
    Listen(SocketAddr, io::Error),
    /// The signal handlers could not be installed.
    Signals(io::Error),
    /// The caches did not sync within the sync timeout.
    NotSynced(Error),
    /// The informer of this collection panicked or its async runtime shut down, so its cache is no longer updated.
    InformerDied(String),
    /// This replica was the leader and lost its Lease. Running reconciles were cancelled. With
    /// [`standby_on_lease_loss`](super::ManagerOptions::standby_on_lease_loss), they or a leader task did not end in time.
    #[non_exhaustive]
    LeaseLost {
        /// The Lease.
        lease: Key,
        /// How it was lost.
        cause: End,
        /// The error of the last failed request for it, if there is one.
        last_error: Option<String>,
    },
    /// Reconciles or handlers were still running after this shutdown timeout. The reconciles were cancelled, and the Lease
    /// was left to expire.
    ShutdownTimeout(Duration),
    /// After a Lease was acquired, these caches did not catch up with the server within the sync timeout. Nothing was
    /// reconciled under that Lease, and it was released.
    CachesBehind(Vec<Lagging>),
    /// A task returned an error or panicked. The manager shut down gracefully.
    #[non_exhaustive]
    TaskFailed {
        /// The name of the task.
        task: String,
        /// The task's error, or the message of its panic.
        cause: Box<dyn std::error::Error + Send + Sync>,
    },
    /// Tasks were still running after the shutdown timeout, and were cancelled. If one of them was a leader task, the
    /// Lease was left to expire.
    #[non_exhaustive]
    TasksNotStopped {
        /// The names of the tasks.
        tasks: Vec<String>,
        /// The shutdown timeout.
        timeout: Duration,
    },
}

impl ManagerError {
    pub(super) fn if_lease_lost(elector: &Elector) -> Option<Self> {
        let cause = elector.check().err().filter(|end| !matches!(end, End::Released | End::Abandoned))?;
        Some(ManagerError::LeaseLost { lease: elector.key().clone(), cause, last_error: elector.last_error() })
    }
}

impl fmt::Display for ManagerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ManagerError::InvalidOptions(reason) => write!(f, "invalid manager options: {reason}"),
            ManagerError::Setup(cause) => write!(f, "the setup failed: {}", Escaped(&with_sources(&**cause))),
            ManagerError::AlreadyRunning(message) => f.write_str(message),
            ManagerError::Listen(address, error) => write!(f, "cannot listen on {address}: {error}"),
            ManagerError::Signals(error) => write!(f, "cannot install the SIGTERM and SIGINT handlers: {error}"),
            ManagerError::NotSynced(error) => write!(f, "{error}"),
            ManagerError::InformerDied(subject) => {
                write!(f, "the informer of {subject} panicked, or its async runtime shut down")
            }
            ManagerError::LeaseLost { lease, cause, last_error } => {
                write!(f, "lost the Lease {lease}: {cause}")?;
                last_error.iter().try_for_each(|error| write!(f, "; last error: {error}"))
            }
            ManagerError::CachesBehind(informers) => {
                f.write_str("the caches did not catch up with the server in time")?;
                informers.iter().try_for_each(|informer| write!(f, " | {informer}"))
            }
            ManagerError::TaskFailed { task, cause } => {
                write!(f, "the task \"{}\" failed: {}", Escaped(task), Escaped(&with_sources(&**cause)))
            }
            ManagerError::TasksNotStopped { tasks, timeout } => {
                write!(
                    f,
                    "tasks were still running after the shutdown timeout of {timeout:?}: {}",
                    Escaped(&tasks.join(", "))
                )
            }
            ManagerError::ShutdownTimeout(timeout) => {
                write!(f, "reconciles or handlers were still running after the shutdown timeout of {timeout:?}")
            }
        }
    }
}

informer_core::debug_is_display!(ManagerError);

impl std::error::Error for ManagerError {}

/// For `?` on the library's errors.
impl<E: Into<Error>> From<E> for ManagerError {
    fn from(error: E) -> Self {
        ManagerError::Setup(Box::new(error.into()))
    }
}

impl From<io::Error> for ManagerError {
    fn from(error: io::Error) -> Self {
        ManagerError::Setup(Box::new(error))
    }
}

/// For `?` on any other error, after `.map_err(Box::from)`.
impl From<Box<dyn std::error::Error + Send + Sync>> for ManagerError {
    fn from(error: Box<dyn std::error::Error + Send + Sync>) -> Self {
        ManagerError::Setup(error)
    }
}

/// The message of a user's error, followed by those of its sources that it does not already contain.
pub(super) fn with_sources(error: &(dyn std::error::Error + 'static)) -> String {
    /// An error can be its own source.
    const MAX_SOURCES: usize = 16;
    let sources = std::iter::successors(error.source(), |error| error.source()).take(MAX_SOURCES);
    sources.map(ToString::to_string).fold(error.to_string(), |message, source| {
        if message.contains(&source) { message } else { format!("{message}: {source}") }
    })
}
