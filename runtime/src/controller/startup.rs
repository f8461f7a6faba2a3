//! [`Gate`]: a controller begins when all of its sources have delivered what they began with (B162); what it waits for until
//! then, and which of them has ended.
//!
//! ```text
//! closed ── all sources delivered ──► open
//!   └── one is ready, or none can get so, for PATIENCE ──► told once, with what is awaited
//! either ── a source has ended ──► ended
//! ```

use super::added::AddedSource;
use crate::handler::Registration;
use crate::informer::{AnyCache, InformerHandle, Status};
use crate::observe::Awaited;
use crate::sync::atomic::Ordering;
use crate::sync::{Arc, Weak};
use informer_core::time::{Duration, Time};
use std::collections::BTreeMap;

/// How long a controller waits for a source before it reports that. The time counts while another source is ready, or
/// while the source is not started or fed.
pub const GATE_PATIENCE: Duration = Duration::from_secs(10);

/// One informer's handler that calls for keys.
pub(super) struct Source {
    registration: Registration,
    status: Arc<Status>,
    cache: Weak<dyn AnyCache>,
    factory_is_stopping: Box<dyn Fn() -> bool + Send>,
}

/// A source that has ended.
pub(super) struct Ended {
    pub(super) subject: Arc<str>,
    /// Nobody asked for it.
    pub(super) died: bool,
}

/// What a [look](Gate::look) found.
pub(super) enum Look {
    /// Nothing to do, until somebody looks again: at this time if nothing wakes them before.
    Nothing(Option<Time>),
    /// All sources are ready. Found once.
    Opens,
    /// These are not, and it takes too long. Found once.
    Waits(Vec<Awaited>),
    /// This added source is not ready, and it takes too long. Found once for each.
    Late(Awaited),
    /// A source has ended. Found each time.
    Ended(Ended),
}

/// All sources of one controller, its own informer first.
#[derive(Default)]
pub(super) struct Gate {
    sources: Vec<Source>,
    /// They do not delay the start.
    pub(super) added: BTreeMap<u64, AddedSource>,
    opened: bool,
    told: bool,
    /// Since when it [is held up](Gate::is_held_up), as far as was seen.
    held_up_since: Option<Time>,
}

impl Source {
    pub(super) fn new<T: Send + Sync + 'static>(informer: &InformerHandle<T>, registration: Registration) -> Self {
        let owner = Weak::clone(&informer.0.owner);
        let factory_is_stopping = Box::new(move || owner.upgrade().is_none_or(|owner| owner.is_stopping()));
        let cache = Arc::downgrade(&(Arc::clone(&informer.0) as Arc<dyn AnyCache>));
        Source { registration, status: Arc::clone(&informer.0.status), cache, factory_is_stopping }
    }

    pub(super) fn registration(&self) -> &Registration {
        &self.registration
    }

    fn has_ended(&self) -> bool {
        self.registration.is_finished()
    }

    fn ended(&self) -> Ended {
        let asked = self.status.leaving.load(Ordering::Acquire) || (self.factory_is_stopping)();
        // Nothing else ends a handler that is neither removed nor too slow.
        Ended { subject: Arc::clone(&self.status.subject), died: !asked }
    }

    fn awaited(&self) -> Option<Awaited> {
        if self.registration.has_synced() {
            return None;
        }
        // One that is dead has ended, which is found first.
        let lagging = self.status.lagging(false).map(Awaited::Informer);
        Some(lagging.unwrap_or_else(|| Awaited::Delivery(self.status.subject.to_string())))
    }
}

impl Gate {
    pub(super) fn new(sources: Vec<Source>) -> Self {
        Gate { sources, ..Gate::default() }
    }

    pub(super) fn registrations(&self) -> Vec<Registration> {
        self.sources.iter().map(|source| source.registration.clone()).collect()
    }

    pub(super) fn added_caches(&self) -> Vec<Arc<dyn AnyCache>> {
        self.added.values().filter_map(|added| added.source.cache.upgrade()).collect()
    }

    pub(super) fn look(&mut self, now: Time) -> Look {
        if let Some(ended) = self.ended() {
            return Look::Ended(ended);
        }
        if self.opened {
            return self.look_at_added(now);
        }
        let awaited: Vec<_> = self.sources.iter().filter_map(Source::awaited).collect();
        if awaited.is_empty() {
            self.opened = true;
            return Look::Opens;
        }
        self.wait(now, awaited)
    }

    fn look_at_added(&mut self, now: Time) -> Look {
        for added in self.added.values_mut() {
            let is_over = |since: &mut Time| added.source.registration.has_synced() || now >= *since + GATE_PATIENCE;
            if let Some(awaited) = added.waiting_since.take_if(is_over).and_then(|_| added.source.awaited()) {
                return Look::Late(awaited);
            }
        }
        Look::Nothing(
            self.added.values().filter_map(|added| added.waiting_since).min().map(|since| since + GATE_PATIENCE),
        )
    }

    /// The same while nothing of the controller runs before its factory is started: nothing more to do once that was done.
    pub(super) fn look_before_start(&mut self, now: Time) -> Look {
        if let Some(ended) = self.ended() {
            return Look::Ended(ended);
        }
        let Some(own) = self.sources.first().filter(|own| !own.status.started.load(Ordering::Acquire)) else {
            return Look::Nothing(None);
        };
        // Nobody delivers yet: that is no reason of its own.
        let lagging = self.sources.iter().filter_map(|source| source.status.lagging(false).map(Awaited::Informer));
        let awaited = lagging.chain(own.status.fed.then_some(Awaited::Start)).collect();
        self.wait(now, awaited)
    }

    /// One that was stopped alone leaves a cache that stands still: nobody must act on it.
    fn ended(&self) -> Option<Ended> {
        let added = self.added.values().map(|added| &added.source);
        self.sources.iter().chain(added).find(|source| source.has_ended()).map(Source::ended)
    }

    fn wait(&mut self, now: Time, awaited: Vec<Awaited>) -> Look {
        if self.told {
            return Look::Nothing(None);
        }
        if !self.is_held_up(&awaited) {
            // All of them read: that may take its time, and what fails is told by itself.
            self.held_up_since = None;
            return Look::Nothing(Some(now + GATE_PATIENCE));
        }
        let due = *self.held_up_since.get_or_insert(now) + GATE_PATIENCE;
        if now < due {
            return Look::Nothing(Some(due));
        }
        self.told = true;
        Look::Waits(awaited)
    }

    /// True if a source is ready and others are not, or if one does not get so by itself.
    fn is_held_up(&self, awaited: &[Awaited]) -> bool {
        let cannot = |one: &Awaited| match one {
            Awaited::Start => true,
            Awaited::Informer(lagging) => !lagging.started || lagging.fed,
            Awaited::Delivery(_) => false,
        };
        let is_ready = |source: &Source| source.status.synced.load(Ordering::Acquire);
        awaited.iter().any(cannot) || self.sources.iter().any(is_ready)
    }
}

#[cfg(all(test, not(shuttle)))]
mod tests {
    use super::*;
    use crate::factory::{FactoryCore, FactoryOptions};
    use crate::handler::HandlerOptions;
    use crate::informer::{ForAdapters, InformerSpec};
    use informer_core::{DynamicObject, Resource};

    #[test]
    fn time_in_which_all_sources_read_does_not_count_against_the_one_that_is_last() {
        let config = crate::Config::from_url("http://127.0.0.1:1").unwrap();
        let factory = FactoryCore::new(config, FactoryOptions::default());
        let informers = ["pods", "nodes"].map(|name| {
            factory.informer(InformerSpec::<DynamicObject>::of(name.parse::<Resource>().unwrap())).unwrap()
        });
        let (sources, _deliveries): (Vec<_>, Vec<_>) = informers
            .iter()
            .map(|informer| {
                let (registration, deliveries) = informer.channel(HandlerOptions::default());
                (Source::new(informer, registration), deliveries)
            })
            .unzip();
        let mut gate = Gate::new(sources);
        let seconds = |seconds| Time::ZERO + Duration::from_secs(seconds);
        let again = |look| match look {
            Look::Nothing(Some(at)) => at,
            Look::Nothing(None) | Look::Opens | Look::Waits(_) | Look::Late(_) | Look::Ended(_) => {
                panic!("it is to look again")
            }
        };
        assert_eq!(again(gate.look(Time::ZERO)), seconds(10), "not started");
        let _drives = factory.take_unstarted();
        assert_eq!(again(gate.look(seconds(9))), seconds(19), "both read");
        informers[0].0.status.synced.store(true, Ordering::Release);
        assert_eq!(again(gate.look(seconds(18))), seconds(28), "one is ready");
        assert_eq!(again(gate.look(seconds(27))), seconds(28));
        let Look::Waits(sources) = gate.look(seconds(28)) else { panic!("patience is over") };
        let lines: Vec<_> = sources.iter().map(Awaited::to_string).collect();
        assert_eq!(
            lines,
            ["pods: a predicate or mapper has not come to the end of its initial state", "nodes: no response yet"]
        );
        assert!(matches!(gate.look(seconds(1_000)), Look::Nothing(None)), "that was told");
    }
}
