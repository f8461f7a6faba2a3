//! Settings of a reflector.

use super::Tuning;
use crate::object::Resource;
use crate::selector::Shard;
use crate::time::Duration;
use crate::wire::Limits;
use alloc::string::String;

/// How an informer reads the current state before it watches.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub enum ListStrategy {
    /// Tries a streaming list, and falls back to a paged list if the server rejects it or never completes it.
    ///
    /// On an adapter's client from a kubeconfig with an https server, it acts as `Compressed` if `/version` shows
    /// Kubernetes 1.37 or later.
    /// If `/version` gets no response within a second, the lists stay plain.
    #[default]
    Auto,
    /// Uses only streaming lists (client-go's `WatchList`).
    Streaming,
    /// Uses only paged lists.
    Paged,
    /// Like `Auto`, but a streaming list accepts gzip, which Kubernetes sends from 1.37. Use it on a slow link where
    /// `Auto` does not choose it.
    ///
    /// A second watch request follows a compressed list. Behind a proxy that buffers what it compresses, the first list
    /// times out after 15 or 60 s. The retry of an interrupted list is therefore not compressed.
    Compressed,
}

/// What a reflector reads and how.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ReflectorConfig {
    /// The collection.
    pub resource: Resource,
    /// The namespace to watch; `None` for all.
    pub namespace: Option<String>,
    /// A label selector, in the syntax of the `labelSelector` query parameter.
    pub label_selector: Option<String>,
    /// A field selector, in the syntax of the `fieldSelector` query parameter.
    pub field_selector: Option<String>,
    /// Reads only the objects of this shard. Set by the manager.
    #[doc(hidden)]
    pub shard: Option<Shard>,
    /// How the state is read.
    pub strategy: ListStrategy,
    /// Lets a first list in pages come from the server's cache, which may lag. By default it is a consistent read.
    pub allow_stale_first_list: bool,
    /// Objects per page of a list; 0 disables paging.
    pub page_size: u32,
    /// The `timeoutSeconds` of each watch is random, between this and twice this. Clamped to between a second and a
    /// day. It is shorter behind a proxy that has repeatedly closed idle watches.
    pub min_watch_timeout: Duration,
    /// Size and depth limits for watch frames and list items.
    pub limits: Limits,
    /// Timeouts, delays and retry counts.
    pub tuning: Tuning,
    /// If true, a missing resource is not an error: while discovery confirms that it is not installed, the informer counts
    /// as synced and healthy.
    pub optional: bool,
}

impl ReflectorConfig {
    /// The defaults, for `resource` in all namespaces.
    pub fn new(resource: Resource) -> Self {
        ReflectorConfig {
            resource,
            namespace: None,
            label_selector: None,
            field_selector: None,
            shard: None,
            strategy: ListStrategy::Auto,
            allow_stale_first_list: false,
            page_size: 500,
            min_watch_timeout: Duration::from_secs(300),
            limits: Limits::default(),
            tuning: Tuning::default(),
            optional: false,
        }
    }
}
