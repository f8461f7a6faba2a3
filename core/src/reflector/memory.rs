//! [`Memory`]: the reflector's data that outlives a state.

use super::ReflectorConfig;
use super::catch_up::CatchUp;
use super::checking::Presence;
use super::failure::Repeats;
use super::health::Record;
use super::idle_timeout::IdleTimeout;
use super::probe_budget::SharedProbeBudget;
use super::probing::{ProbeRetry, RestoreCheck};
use crate::object::Version;
use crate::time::{Duration, Time};
use alloc::string::{String, ToString};
use alloc::sync::Arc;

/// What the reflector has learned from earlier requests.
pub(super) struct Memory {
    /// The resource version from which the next watch starts; empty before the first list.
    pub(super) version: Version,
    /// The next list must request the newest state, because the server cannot serve `version` or may be stale at it.
    pub(super) needs_latest: bool,
    /// The server was restored to an older state. Until a list of this attempt or a later one is committed, a cached
    /// version may have different content on the server.
    pub(super) rolled_back: Option<u64>,
    /// This reflector has found a rollback that the other informers may not know of.
    pub(super) has_found_rollback: bool,
    /// The last list returned exactly the version that we requested. If the watch from it expires too, the server's
    /// watch cache is stale.
    pub(super) echoed: bool,
    /// `ListStrategy::Auto` uses only paged lists from now on.
    pub(super) streaming_disabled: bool,
    /// A streaming list has timed out or was unreadable, so later ones do not accept gzip.
    pub(super) compression_failed: bool,
    /// The server paged a list that a watch cache would have sent whole, so it reads this resource from storage.
    pub(super) uncached: bool,
    /// Replaces the configured page size after a response that was too large for the server's timeout, until a list succeeds.
    pub(super) reduced_page_size: Option<u32>,
    /// The last list had no resource version.
    pub(super) unversioned: bool,
    /// Watches and streaming lists rejected with 405 since a watch last opened.
    pub(super) rejected_watches: u32,
    /// Version probes carry the selectors, because one without them was forbidden.
    pub(super) probe_with_selectors: bool,
    /// Consecutive streaming lists that ended or timed out before their end marker.
    pub(super) streaming_tries: u32,
    /// Consecutive watches that ended immediately without an event.
    pub(super) short_watches: u32,
    /// Consecutive watches that failed with 5xx.
    pub(super) internal_errors: u32,
    /// Watches that timed out in silence since the last bookmark, not counting the one that delivered it.
    pub(super) unbookmarked: u32,
    /// The previous watch timed out in silence.
    pub(super) was_silent: bool,
    /// The next request must use a new connection.
    pub(super) fresh_connection: bool,
    /// The next request must refresh its credentials.
    pub(super) refresh_credentials: bool,
    pub(super) last_sent: Time,
    /// The start of the quiet period that leads to a version probe: the last event, bookmark, complete list or probe.
    /// It is moved forward by any time in which the driver did not run, the body was paused or no watch could be opened.
    pub(super) quiet_since: Time,
    /// When the first of the consecutive watches that failed to open was sent.
    pub(super) unopened_since: Option<Time>,
    pub(super) restore_check: RestoreCheck,
    /// `restore_check` follows a 5xx or a missing response, and not only broken watches.
    pub(super) had_outage: bool,
    pub(super) probe_budget: Option<Arc<dyn SharedProbeBudget>>,
    pub(super) idle_timeout: IdleTimeout,
    /// The last streaming list stalled before its first object or inside one.
    pub(super) may_be_buffered: bool,
    /// Set while the last probe has not returned the server's version, and nothing else has shown it.
    pub(super) probe_retry: Option<ProbeRetry>,
    pub(super) wall: Option<WallClock>,
    pub(super) repeats: Repeats,
    pub(super) record: Record,
    pub(super) catch_up: CatchUp,
    pub(super) presence: Presence,
}

/// The last reading of the wall clock.
#[derive(Clone, Copy)]
pub(super) struct WallClock {
    /// The time since the Unix epoch.
    pub(super) unix: Duration,
    /// The monotonic time of the reading.
    pub(super) at: Time,
}

impl Memory {
    pub(super) fn new(config: &ReflectorConfig) -> Self {
        Memory {
            version: Version::default(),
            // A shard's first list must contain the writes of its previous holder.
            needs_latest: config.shard.is_some(),
            rolled_back: None,
            has_found_rollback: false,
            echoed: false,
            streaming_disabled: false,
            compression_failed: false,
            uncached: false,
            reduced_page_size: None,
            unversioned: false,
            rejected_watches: 0,
            probe_with_selectors: false,
            streaming_tries: 0,
            short_watches: 0,
            internal_errors: 0,
            unbookmarked: 0,
            was_silent: false,
            fresh_connection: false,
            refresh_credentials: false,
            last_sent: Time::ZERO,
            quiet_since: Time::ZERO,
            unopened_since: None,
            restore_check: RestoreCheck::Unneeded,
            had_outage: false,
            probe_budget: None,
            idle_timeout: IdleTimeout::default(),
            may_be_buffered: false,
            probe_retry: None,
            wall: None,
            repeats: Repeats::default(),
            record: Record::default(),
            catch_up: CatchUp::default(),
            presence: Presence::default(),
        }
    }

    /// Returns how fresh the next list must be.
    pub(super) fn freshness(&self) -> Freshness {
        if self.needs_latest || self.catch_up.is_pending() {
            Freshness::Latest
        } else if self.version.is_unset() {
            Freshness::Any
        } else {
            Freshness::NotOlder(self.version.clone())
        }
    }

    /// Returns the wall clock at `now`, if it is known.
    pub(super) fn unix(&self, now: Time) -> Option<Duration> {
        self.wall.map(|wall| wall.unix.saturating_add(now.since(wall.at)))
    }

    /// Restarts the period after which a silent watch is probed.
    pub(super) fn restart_quiet_period(&mut self, now: Time) {
        self.quiet_since = now;
        self.unopened_since = None;
        self.restore_check = RestoreCheck::Unneeded;
        self.had_outage = false;
        self.probe_retry = None;
    }

    /// Excludes the time since `from`, in which no event could have been received, from the quiet period.
    pub(super) fn exclude_from_quiet_period(&mut self, now: Time, from: Time) {
        self.quiet_since = self.quiet_since + now.since(self.quiet_since.max(from));
    }

    /// Returns true if `version` is older than ours.
    pub(super) fn is_older(&self, version: &Version) -> bool {
        version.is_before(&self.version)
    }
}

/// How fresh the state that a list requests must be.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Freshness {
    /// Any state that the server has cached. Used for the first list.
    Any,
    /// At least as new as this version.
    NotOlder(Version),
    /// The newest state: a consistent read.
    Latest,
}

impl Freshness {
    /// Returns the query parameter for a paged list.
    pub(super) fn query(&self) -> Option<(&'static str, String)> {
        match self {
            Freshness::Any => Some(("resourceVersion", "0".into())),
            Freshness::NotOlder(version) => Some(("resourceVersion", version.to_string())),
            Freshness::Latest => None,
        }
    }
}
