//! Custom sources: list and watch anything, and let the reflector handle retries, resuming and relisting.

mod encode;
mod response;

pub use response::Source;

use informer_core::{Object, Version};
use serde::Serialize;
use std::fmt;
use std::sync::mpsc::Receiver;

/// A source of objects for `Factory::informer_from` in `informer-blocking`. Async adapters use `AsyncListerWatcher`.
///
/// The informer calls `list`, then `watch` from the list's version. It retries errors and panics with backoff, resumes a watch
/// that ends from the last version it saw, and lists again after [`SourceError::expired`].
///
/// Each object needs `metadata.name` and `metadata.resourceVersion`. A version is a position in the source's history, such as
/// a counter that starts at 1 and grows with every change, including deletions.
///
/// Objects reach the cache as JSON, so fields that serde skips are lost. Both methods run on their own thread and may block.
/// They cannot be interrupted, and stopping the informer waits for them.
///
/// | When | The informer |
/// |---|---|
/// | `list` fails, panics or takes over 60 s | keeps the cache and retries with backoff |
/// | The watch ends | watches again from the last event or bookmark |
/// | Three watches in a row end within 1 s without an event | lists again |
/// | `watch` fails or sends `SourceEvent::Error` | resumes after a backoff, and lists again after five errors in a row |
/// | `watch` panics or takes over 30 s to return | resumes after a backoff |
/// | The error is `SourceError::expired()`, or a numeric version goes backwards | lists again, possibly after a backoff, and reports the differences |
///
/// `InformerSpec::tuning` changes these numbers. The receiver of a cancelled watch is dropped within about 100 ms.
///
/// The repository's `examples/custom_source.rs` is a whole source.
///
/// If an object has the top-level fields `kind` and `apiVersion`, they must match the informer's resource. The
/// factory's `InformerDefaults` do not apply, except for the resync period. For a second source of the same type in one
/// factory, pass another resource name to `InformerSpec::of`.
#[doc(alias = "ListWatch")]
pub trait ListerWatcher: Send + Sync + 'static {
    /// The type of the objects.
    type Object: Object + Serialize;

    /// Returns all current objects, and the version at which they were read.
    ///
    /// # Errors
    ///
    /// An error is reported and retried. The cache keeps its contents.
    fn list(&self) -> Result<(Vec<Self::Object>, Version), SourceError>;

    /// Returns a channel with every change after `since`, in order.
    ///
    /// Drop the sender to end the watch. The informer drops the receiver when it no longer needs the watch.
    ///
    /// # Errors
    ///
    /// Return [`SourceError::expired`] if the changes after `since` are not available.
    fn watch(&self, since: Version) -> Result<Receiver<SourceEvent<Self::Object>>, SourceError>;
}

/// The async form of [`ListerWatcher`], with the same contract. Implement the methods with `async fn`.
///
/// The methods run in a task and must not block. Their futures and streams are dropped when they are no longer needed.
///
/// The manual's page "Custom sources" has an example.
#[cfg(feature = "async")]
pub trait AsyncListerWatcher: Send + Sync + 'static {
    /// The type of the objects.
    type Object: Object + Serialize;

    /// The stream that `watch` returns, such as a channel's receiver or a boxed stream.
    type Watch: futures_core::Stream<Item = SourceEvent<Self::Object>> + Send + 'static;

    /// Returns all current objects, and the version at which they were read.
    ///
    /// # Errors
    ///
    /// An error is reported and retried. The cache keeps its contents.
    fn list(&self) -> impl Future<Output = Result<(Vec<Self::Object>, Version), SourceError>> + Send;

    /// Returns a stream of every change after `since`, in order.
    ///
    /// # Errors
    ///
    /// Return [`SourceError::expired`] if the changes after `since` are not available.
    fn watch(&self, since: Version) -> impl Future<Output = Result<Self::Watch, SourceError>> + Send;
}

/// An event in the watch of a [`ListerWatcher`].
#[derive(Clone, Debug)]
#[doc(alias = "WatchEvent")]
#[non_exhaustive]
pub enum SourceEvent<T> {
    /// The object was created or changed.
    Applied(T),
    /// The object was deleted. This is its last state, with `metadata.resourceVersion` set to the version of the deletion.
    Deleted(T),
    /// All changes up to this version have been sent, so the next watch can start there.
    Bookmark(Version),
    /// The watch failed. Later events are ignored.
    Error(SourceError),
}

/// A failure of a [`ListerWatcher`]. `?` converts any standard error into one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceError {
    message: String,
    expired: bool,
}

impl SourceError {
    /// A failure to retry with backoff. It is reported with code 500 and the reason `SourceError`.
    pub fn new(message: impl fmt::Display) -> Self {
        SourceError { message: message.to_string(), expired: false }
    }

    /// The source cannot watch from the requested version, so the informer must list again. It is reported with code 410.
    #[doc(alias = "Gone", alias = "ResourceExpired")]
    pub fn expired() -> Self {
        SourceError { message: "the source cannot watch from this version".into(), expired: true }
    }
}

impl<E: std::error::Error> From<E> for SourceError {
    fn from(error: E) -> Self {
        SourceError::new(error)
    }
}

impl fmt::Display for SourceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}
