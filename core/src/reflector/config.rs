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
    /// Requests a consistent first page. If there are more, it reads the whole list from the server's watch cache in
    /// one compressed response, and accepts that if it is as new as the page. Otherwise it lists in pages.
    ///
    /// It tries a streaming list instead if the server has no TLS, if the role lacks `list`, if the informer would fall
    /// back from all namespaces to some, and in the core without an adapter. It falls back to pages if the server
    /// rejects that or never completes it.
    #[default]
    Auto,
    /// Uses only streaming lists (client-go's `WatchList`).
    Streaming,
    /// Uses only paged lists.
    Paged,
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
    /// Makes `ListStrategy::Auto` begin with a list and not with a streaming list. Set by the adapters.
    #[doc(hidden)]
    pub lists_first: bool,
    /// Lets a first list that is not a streaming one come from the server's cache, which may lag. By default it is a
    /// consistent read.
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
            lists_first: false,
            allow_stale_first_list: false,
            page_size: 500,
            min_watch_timeout: Duration::from_secs(300),
            limits: Limits::default(),
            tuning: Tuning::default(),
            optional: false,
        }
    }
}
