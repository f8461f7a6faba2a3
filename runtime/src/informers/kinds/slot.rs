//! [`Slot`]: the informers of one kind. The one that has synced stays until its successor has caught up.
//!
//! ```text
//!        offered in another version             its turn             synced, and there is no cache
//! None ─────────────────────────────► Queued ────────────► Listing ───────────────────────────────► None
//!                                       ▲                     │ 403, not installed, or an invalid spec
//!                                       └───── Postponed ◄────┘
//!                                         offered after the delay
//! ```
//!
//! **When a kind gets another informer, a consumer receives nothing that is older than what it already has.** The cache
//! goes on delivering during its successor's first list. So the kind's events pause, and the successor then catches up with
//! the server. If that fails, the events of the cache go on.
//!
//! ```text
//!           synced               the pause is published                caught up: it becomes the cache
//! Listing ─────────► Pausing ──────────────────────────► CatchingUp ──────────────────────────────────► None
//!    ▲                                                     │    │ 403, or not installed
//!    └─────────────────── failing ─────────────────────────┘    └───────────────────────► Postponed
//! ```

use super::{Cache, Entry, GroupKind, KindState};
use crate::base::error::Lagging;
use crate::base::observe::tracing::log_warning;
use crate::base::sync::Arc;
use crate::base::sync::atomic::Ordering;
use crate::client::api::Discovery;
use crate::informers::factory::{FactoryCore, Leased};
use crate::informers::informer::{AnyCache, InformerSpec, Round, Status};
use informer_core::Resource;
use informer_core::time::{Duration, Time};

/// How long requests must fail before a kind counts as failing. The server responds with 429 for a new CRD at first.
const FAILING_AFTER: Duration = Duration::from_secs(10);

pub(super) struct Slot<T> {
    /// The version that was offered last.
    wanted: Resource,
    /// False if the last complete discovery of its group has not had it.
    is_offered: bool,
    cache: Option<Cache<T>>,
    successor: Successor<T>,
}

/// The informer that is to become a slot's cache.
enum Successor<T> {
    None,
    Queued(Box<InformerSpec<T>>),
    Running(Cache<T>, Progress),
    /// A kind without an informer sends no request, and logs nothing.
    Postponed {
        until: Time,
        state: KindState,
    },
}

/// How far a running successor has come.
#[derive(Clone, Copy)]
enum Progress {
    Listing,
    Pausing,
    /// The round is later than the last notification that a feed has taken from the cache.
    CatchingUp(Round),
}

impl<T: Send + Sync + 'static> Slot<T> {
    pub(super) fn new(spec: InformerSpec<T>) -> Self {
        let wanted = spec.config.reflector.resource.clone();
        Slot { wanted, is_offered: true, cache: None, successor: Successor::Queued(Box::new(spec)) }
    }

    /// Takes the spec from a later discovery.
    pub(super) fn offer(&mut self, spec: InformerSpec<T>, discovery: &Discovery, now: Time) {
        self.is_offered = true;
        let offered = &spec.config.reflector.resource;
        let running = self.cache.as_ref().filter(|cache| !cache.is_stopped());
        if running.is_some_and(|cache| cache.resource() == offered || stays_beside_failure(cache.resource(), discovery))
        {
            self.successor = Successor::None;
            return;
        }
        let is_under_way = match &self.successor {
            Successor::None => false,
            Successor::Queued(_) | Successor::Running(..) => true,
            Successor::Postponed { until, .. } => now < *until,
        };
        if !is_under_way || self.wanted != *offered {
            self.wanted = offered.clone();
            self.successor = Successor::Queued(Box::new(spec));
        }
    }

    /// Records that discovery lacks the kind.
    pub(super) fn withdraw(&mut self) {
        self.is_offered = false;
        self.successor = Successor::None;
    }

    /// True if the kind can be dropped, which deletes nothing that the server may have.
    pub(super) fn is_gone(&self) -> bool {
        !self.is_offered && self.cache.as_ref().is_none_or(|cache| cache.lister().is_empty())
    }

    /// Starts the first list, if it is queued. Returns true if it has.
    pub(super) fn start(&mut self, kind: &GroupKind, factory: &FactoryCore, retry_at: Time) -> bool {
        let postponed = Successor::Postponed { until: retry_at, state: KindState::Failing };
        self.successor = match std::mem::replace(&mut self.successor, Successor::None) {
            Successor::Queued(spec) => match factory.lease(spec.followed()) {
                Ok((informer, lease)) => {
                    factory.registry().start_now(&informer.0.status);
                    self.successor = Successor::Running(Arc::new(Leased::new(informer, lease)), Progress::Listing);
                    return true;
                }
                Err(_) if factory.is_stopping() => postponed,
                Err(error) => {
                    log_warning(format_args!("cannot follow {kind}: {error}"));
                    postponed
                }
            },
            other @ (Successor::None | Successor::Running(..) | Successor::Postponed { .. }) => other,
        };
        false
    }

    /// Acts on the result of the successor's first list or catch-up, if there is one.
    pub(super) fn advance(&mut self, now: Time, retry_at: Time) {
        let Successor::Running(informer, progress) = &self.successor else { return };
        let status = &informer.0.status;
        // Read first. An informer that has found its kind missing syncs and catches up without a list, so its cache proves
        // nothing.
        let has_synced = status.lifecycle.has_synced();
        let can_take_over = match *progress {
            Progress::Listing | Progress::Pausing => has_synced && self.cache.is_none(),
            Progress::CatchingUp(round) => <dyn AnyCache>::has_caught_up(&*informer.0, round),
        };
        let was_missing = status.install_changes.load(Ordering::SeqCst) > 0;

        self.successor = if was_missing || status.lifecycle.has_stopped() {
            Successor::Postponed { until: now, state: KindState::Failing }
        } else if can_take_over {
            self.cache = Some(Arc::clone(informer));
            Successor::None
        } else if status.failure_code() == Some(403) {
            Successor::Postponed { until: retry_at, state: KindState::Forbidden }
        } else if is_failing(status, now) {
            Successor::Running(Arc::clone(informer), Progress::Listing)
        } else if has_synced && matches!(progress, Progress::Listing) {
            Successor::Running(Arc::clone(informer), Progress::Pausing)
        } else {
            return;
        };
    }

    /// Asks a successor that has synced to catch up. Call it after the slot's [`entry`](Self::entry) is published.
    pub(super) fn begin_catch_up(&mut self) {
        if let Successor::Running(informer, progress @ Progress::Pausing) = &mut self.successor {
            let round = Round::now();
            <dyn AnyCache>::request_catch_up(&*informer.0, round);
            *progress = Progress::CatchingUp(round);
        }
    }

    /// True while its successor's first list or catch-up counts against the limit.
    ///
    /// A 500 is a fault of this kind, such as a conversion webhook that is down, and the others need not wait for it. After
    /// a 429 or a refused connection they do, or all would list at once when the server recovers.
    pub(super) fn is_listing(&self, now: Time) -> bool {
        let Successor::Running(informer, _) = &self.successor else { return false };
        let status = &informer.0.status;
        status.failure_code() != Some(500) && !is_failing(status, now)
    }

    /// `earlier` is the state that was published last, which a retry of the first list does not change.
    pub(super) fn entry(&self, now: Time, earlier: Option<KindState>) -> Entry<T> {
        let state = match (&self.cache, &self.successor) {
            (Some(cache), _) if cache.0.status.failure_code() == Some(403) => KindState::Forbidden,
            (Some(cache), _) if !cache.is_installed() || is_failing(&cache.0.status, now) => KindState::Failing,
            (Some(_), _) => KindState::Synced,
            (None, Successor::Postponed { state, .. }) => *state,
            (None, Successor::Running(informer, _)) if is_failing(&informer.0.status, now) => KindState::Failing,
            (None, Successor::None | Successor::Queued(_) | Successor::Running(..)) => {
                earlier.unwrap_or(KindState::Listing)
            }
        };
        let resource = self.cache.as_ref().map_or(&self.wanted, |cache| cache.resource());
        let is_paused = matches!(self.successor, Successor::Running(_, Progress::Pausing | Progress::CatchingUp(_)));
        Entry { resource: resource.clone(), state, cache: self.cache.clone(), is_paused }
    }

    pub(super) fn lagging(&self) -> Option<Lagging> {
        if let Successor::Running(informer, _) = &self.successor { informer.0.status.lagging() } else { None }
    }

    /// A number that changes when the kind gives a sign that discovery has changed.
    pub(super) fn signs_of_change(&self, kind: &GroupKind) -> u64 {
        let Some(cache) = &self.cache else { return 0 };
        let status = &cache.0.status;
        let defines_kinds = matches!(kind.group(), "apiextensions.k8s.io" | "apiregistration.k8s.io");
        let last_event = if defines_kinds { status.health.last_event.load(Ordering::Relaxed) } else { 0 };
        last_event.wrapping_add(u64::from(status.is_absent() || status.failure_code() == Some(404)))
    }
}

/// While a version of its group fails, the preferred one is not known. So a cache keeps its version, unless that has gone.
fn stays_beside_failure(cached: &Resource, discovery: &Discovery) -> bool {
    let is_listed = || discovery.resources().iter().any(|found| found.resource == *cached);
    let mut failures = discovery.failures().iter().filter(|failure| failure.group == cached.group);
    failures.any(|failure| failure.version == cached.version || is_listed())
}

fn is_failing(status: &Status, now: Time) -> bool {
    status.disconnected_since().is_some_and(|since| now.since(since) >= FAILING_AFTER)
}
