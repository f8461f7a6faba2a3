//! [`SourceMonitor`]: holds a controller until every source has delivered its initial state, so that a reconciler does
//! not mistake an unsynced cache for missing objects. It also detects a source that has ended.
//!
//! ```text
//! syncing ── all sources delivered ──► synced
//!    └── stalled for GATE_PATIENCE ──► reported once, with the pending sources, and still syncing
//! either ── a source has ended ──► ended
//! ```

use crate::base::observe::Awaited;
use crate::base::sync::{Arc, Weak};
use crate::informers::factory::Lease;
use crate::informers::handler::Registration;
use crate::informers::informer::{AnyCache, Ending, InformerHandle, Status};
use informer_core::time::{Duration, Time};
use std::collections::BTreeMap;

/// How long a controller waits for a source before it reports that. The time counts while another source is ready, or
/// while the source is not started or fed.
pub const GATE_PATIENCE: Duration = Duration::from_secs(10);

/// The handler on one informer that enqueues keys for the controller.
pub(super) struct SourceHandler {
    pub(super) registration: Registration,
    status: Arc<Status>,
    cache: Weak<dyn AnyCache>,
}

/// A source that was added to the running controller.
///
/// Dropping it removes its handler, which may drop user code. Do that under no lock.
pub(super) struct AddedSource {
    pub(super) source: SourceHandler,
    /// When it was added; `None` once it has synced or was reported as late.
    pub(super) waiting_since: Option<Time>,
    pub(super) _lease: Lease,
}

impl Drop for AddedSource {
    fn drop(&mut self) {
        self.source.registration.remove();
    }
}

/// A source that has ended.
pub(super) struct EndedSource {
    pub(super) subject: Arc<str>,
    /// Neither the informer nor its factory was asked to stop.
    pub(super) died: bool,
}

/// The result of [`SourceMonitor::check`].
pub(super) enum SourceCheck {
    /// Nothing to do. Check again when woken, or at this time.
    Unchanged(Option<Time>),
    /// All sources are ready. Returned once.
    Synced,
    /// Startup has stalled on these sources. Returned once.
    Stalled(Vec<Awaited>),
    /// This added source has not synced in time. Returned once per source.
    Late(Awaited),
    /// A source has ended. Returned on every check from then on.
    Ended(EndedSource),
}

/// All sources of one controller, its own informer first.
#[derive(Default)]
pub(super) struct SourceMonitor {
    sources: Vec<SourceHandler>,
    /// Sources that were added to the running controller. They do not delay the start.
    pub(super) added: BTreeMap<u64, AddedSource>,
    /// The handlers on auxiliary informers. They neither delay the start nor end the controller.
    auxiliary: Vec<Registration>,
    /// [`SourceCheck::Synced`] was returned.
    has_synced: bool,
    /// [`SourceCheck::Stalled`] was returned.
    has_reported_stall: bool,
    /// When a check first found it [stalled](SourceMonitor::is_stalled).
    stalled_since: Option<Time>,
}

impl SourceHandler {
    pub(super) fn new<T: Send + Sync + 'static>(informer: &InformerHandle<T>, registration: Registration) -> Self {
        let cache = Arc::downgrade(&(Arc::clone(&informer.0) as Arc<dyn AnyCache>));
        SourceHandler { registration, status: Arc::clone(&informer.0.status), cache }
    }

    fn has_ended(&self) -> bool {
        self.status.lifecycle.ending() == Some(Ending::Requested) || self.registration.is_finished()
    }

    fn ended(&self) -> EndedSource {
        // The handler also ends if its own async runtime shuts down, while the informer runs on another.
        EndedSource {
            subject: Arc::clone(&self.status.subject),
            died: self.status.lifecycle.ending() != Some(Ending::Requested),
        }
    }

    /// What the controller still waits for: the list of the informer, or the handler that processes it.
    fn awaited(&self) -> Option<Awaited> {
        if self.registration.has_synced() {
            return None;
        }
        let lagging = self.status.lagging().map(Awaited::Informer);
        Some(lagging.unwrap_or_else(|| Awaited::Delivery(self.status.subject.to_string())))
    }
}

impl SourceMonitor {
    pub(super) fn new(sources: Vec<SourceHandler>, auxiliary: Vec<Registration>) -> Self {
        SourceMonitor { sources, auxiliary, ..SourceMonitor::default() }
    }

    pub(super) fn registrations(&self) -> Vec<Registration> {
        self.sources.iter().map(|source| &source.registration).chain(&self.auxiliary).cloned().collect()
    }

    pub(super) fn added_caches(&self) -> Vec<Arc<dyn AnyCache>> {
        self.added.values().filter_map(|added| added.source.cache.upgrade()).collect()
    }

    pub(super) fn check(&mut self, now: Time) -> SourceCheck {
        if let Some(ended) = self.ended() {
            return SourceCheck::Ended(ended);
        }
        if self.has_synced {
            return self.check_added(now);
        }
        let awaited: Vec<_> = self.sources.iter().filter_map(SourceHandler::awaited).collect();
        if awaited.is_empty() {
            self.has_synced = true;
            return SourceCheck::Synced;
        }
        self.check_stall(now, awaited)
    }

    /// Finds an added source that has not synced in time.
    fn check_added(&mut self, now: Time) -> SourceCheck {
        for added in self.added.values_mut() {
            let Some(since) = added.waiting_since else { continue };
            if added.source.registration.has_synced() || now >= since + GATE_PATIENCE {
                added.waiting_since = None;
                if let Some(awaited) = added.source.awaited() {
                    return SourceCheck::Late(awaited);
                }
            }
        }
        let longest_wait_since = self.added.values().filter_map(|added| added.waiting_since).min();
        SourceCheck::Unchanged(longest_wait_since.map(|since| since + GATE_PATIENCE))
    }

    /// Like [`check`](Self::check), for a controller whose tasks wait for the factory's start. After the start, it only detects
    /// ended sources.
    pub(super) fn check_before_start(&mut self, now: Time) -> SourceCheck {
        if let Some(ended) = self.ended() {
            return SourceCheck::Ended(ended);
        }
        let Some(primary) = self.sources.first().filter(|primary| !primary.status.lifecycle.has_started()) else {
            return SourceCheck::Unchanged(None);
        };
        // No handler runs before the start, so an undelivered initial state is not reported as a reason.
        let lagging = self.sources.iter().filter_map(|source| source.status.lagging().map(Awaited::Informer));
        let awaited = lagging.chain(primary.status.is_manual.then_some(Awaited::Start)).collect();
        self.check_stall(now, awaited)
    }

    /// Finds a source that has ended. Its cache is stale from then on, so the controller must not continue.
    fn ended(&self) -> Option<EndedSource> {
        let added = self.added.values().map(|added| &added.source);
        self.sources.iter().chain(added).find(|source| source.has_ended()).map(SourceHandler::ended)
    }

    /// Returns `Stalled` once the startup has been stalled for [`GATE_PATIENCE`], and until then when to check again.
    fn check_stall(&mut self, now: Time, awaited: Vec<Awaited>) -> SourceCheck {
        if self.has_reported_stall {
            return SourceCheck::Unchanged(None);
        }
        if !self.is_stalled(&awaited) {
            // All sources are listing. That may take long, and the informers report their own failures.
            self.stalled_since = None;
            return SourceCheck::Unchanged(Some(now + GATE_PATIENCE));
        }
        let due = *self.stalled_since.get_or_insert(now) + GATE_PATIENCE;
        if now < due {
            return SourceCheck::Unchanged(Some(due));
        }
        self.has_reported_stall = true;
        SourceCheck::Stalled(awaited)
    }

    /// True if one source has synced while the controller still waits, or if a source cannot sync without the program's help.
    fn is_stalled(&self, awaited: &[Awaited]) -> bool {
        let needs_help = |one: &Awaited| match one {
            Awaited::Start => true,
            Awaited::Informer(lagging) => !lagging.started || lagging.fed,
            Awaited::Delivery(_) => false,
        };
        let is_ready = |source: &SourceHandler| source.status.lifecycle.has_synced();
        awaited.iter().any(needs_help) || self.sources.iter().any(is_ready)
    }
}

#[cfg(all(test, not(shuttle)))]
mod tests {
    use super::*;
    use crate::informers::factory::{FactoryCore, FactoryOptions};
    use crate::informers::handler::HandlerOptions;
    use crate::informers::informer::{ForAdapters, InformerSpec};
    use informer_core::{DynamicObject, Resource};

    #[test]
    fn stall_timer_does_not_run_while_all_sources_are_listing() {
        let config = crate::Config::from_url("http://127.0.0.1:1").unwrap();
        let factory = FactoryCore::new(config, FactoryOptions::default());
        let informers = ["pods", "nodes"].map(|name| {
            factory.informer(InformerSpec::<DynamicObject>::of(name.parse::<Resource>().unwrap())).unwrap()
        });
        let (sources, _deliveries): (Vec<_>, Vec<_>) = informers
            .iter()
            .map(|informer| {
                let (registration, deliveries) = informer.channel(HandlerOptions::default());
                (SourceHandler::new(informer, registration), deliveries)
            })
            .unzip();
        let mut monitor = SourceMonitor::new(sources, Vec::new());
        let seconds = |seconds| Time::ZERO + Duration::from_secs(seconds);
        let next_check = |state| match state {
            SourceCheck::Unchanged(Some(at)) => at,
            SourceCheck::Unchanged(None)
            | SourceCheck::Synced
            | SourceCheck::Stalled(_)
            | SourceCheck::Late(_)
            | SourceCheck::Ended(_) => {
                panic!("expected a time for the next check")
            }
        };
        assert_eq!(next_check(monitor.check(Time::ZERO)), seconds(10), "not started");
        let _drives = factory.take_unstarted();
        assert_eq!(next_check(monitor.check(seconds(9))), seconds(19), "both are listing");
        informers[0].0.status.lifecycle.sync();
        assert_eq!(next_check(monitor.check(seconds(18))), seconds(28), "one is ready");
        assert_eq!(next_check(monitor.check(seconds(27))), seconds(28));
        let SourceCheck::Stalled(sources) = monitor.check(seconds(28)) else { panic!("expected a report") };
        let lines: Vec<_> = sources.iter().map(Awaited::to_string).collect();
        assert_eq!(
            lines,
            ["pods: a predicate or mapper has not finished processing its initial state", "nodes: no response yet"]
        );
        assert!(matches!(monitor.check(seconds(1_000)), SourceCheck::Unchanged(None)), "reported only once");
    }
}
