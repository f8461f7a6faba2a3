//! Settings: [`Config`] for the server, and [`Options`] for each resource.

use std::time::Duration;

/// The settings of a [`Server`](crate::Server).
///
/// ```
/// use informer_sim::Config;
///
/// let config = Config { seed: 7, token: Some("secret".into()), ..Config::default() };
/// assert_eq!(config.history, 10_000);
/// ```
#[derive(Clone, Debug)]
pub struct Config {
    /// Seeds uids, generated names and default timeouts. Equal seeds and inputs give equal outputs.
    pub seed: u64,
    /// The bearer token that requests must carry. `None`, the default, accepts every request.
    pub token: Option<String>,
    /// Compresses lists above 128 KiB for clients that accept gzip, as the real server does. Off by default, because it
    /// takes more CPU than everything else together.
    pub gzip: bool,
    /// How many changes each resource keeps in memory. A watch from an older version gets 410. The default is 10,000;
    /// the real server keeps between 100 and 102,400.
    pub history: usize,
    /// How many changes a paused watch may fall behind before it is closed. The default is 1,000, the largest buffer
    /// that the real server gives a watch.
    pub watch_backlog: usize,
    /// The interval between the bookmarks of a watch, 60 s by default. One more is sent 2 s before the timeout.
    pub bookmark_every: Duration,
    /// The version before the first write; 1 by default, as in an empty etcd.
    pub first_version: u64,
    /// The Unix time, in seconds, at the driver's time zero. It is used only for timestamps such as
    /// `creationTimestamp`. The default is 2026-01-01.
    pub wall_clock: u64,
}

impl Default for Config {
    fn default() -> Self {
        Config {
            seed: 0,
            token: None,
            gzip: false,
            history: 10_000,
            watch_backlog: 1_000,
            bookmark_every: Duration::from_secs(60),
            first_version: 1,
            wall_clock: 1_767_225_600,
        }
    }
}

/// How one resource is served.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// A custom resource: list items keep `kind` and `apiVersion`, the list's metadata comes after its items, an
    /// update must name a `resourceVersion`, and every object has a `generation`.
    pub custom: bool,
    /// `status` can only be written through the `/status` subresource, which cannot change the spec.
    pub status_subresource: bool,
}
