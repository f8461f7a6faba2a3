//! The state that all informers of a factory share.

use super::defaults::InformerDefaults;
use super::discovery_cache::SharedDiscovery;
use super::probe_budget::LockedProbeBudget;
use super::rollbacks::SharedRollbacks;
use super::status::Status;
use super::wakeups::Wakeups;
use crate::base::clock::{Clock, WallClock};
use crate::base::observe::panics::PanicLog;
use crate::base::observe::tracing::RoutineFailures;
use crate::base::observe::{Observed, Observer, ResponseHook, notify_observer};
use crate::base::sync::{Arc, Mutex, Signal};
use crate::informers::handler::RunningHandlers;
use crate::informers::informer::decode_pool::DecodePool;
use informer_core::time::Time;
use std::time::Instant;

/// The state that a factory shares with its informers and their drivers.
pub(crate) struct FactoryShared {
    /// Wakes the drivers when commands are pending or the factory stops.
    pub(crate) drivers: Arc<Wakeups>,
    /// Notified when an informer or handler syncs, fails or stops.
    pub(crate) changed: Arc<Signal>,
    pub(crate) observer: Option<Observer>,
    pub(crate) panics: Arc<PanicLog>,
    pub(crate) handlers: RunningHandlers,
    pub(crate) on_response: Option<ResponseHook>,
    pub(crate) defaults: InformerDefaults,
    /// The URL of the server.
    pub(crate) server: Arc<str>,
    /// See `Config::lists_first`.
    pub(crate) lists_first: bool,
    pub(crate) seed: u64,
    pub(crate) fixed_seed: Option<u64>,
    pub(crate) clock: Clock,
    pub(crate) wall_clock: WallClock,
    pub(crate) in_async_runtime: Option<fn() -> bool>,
    pub(crate) decode_pool: Arc<DecodePool>,
    pub(crate) discovery: std::sync::Arc<SharedDiscovery>,
    pub(crate) probe_budget: std::sync::Arc<LockedProbeBudget>,
    pub(crate) routine_failures: RoutineFailures,
    /// The factory of a shard has that of its manager's factory.
    pub(crate) rollbacks: Arc<SharedRollbacks>,
    /// When an informer last came closer to its first sync. The factory of a shard has that of its manager's factory.
    pub(crate) first_list_progress: Arc<Mutex<Option<Instant>>>,
    #[cfg(feature = "operator")]
    pub(crate) operator: super::operator_shared::OperatorShared,
}

impl FactoryShared {
    pub(crate) fn observe(&self, observed: &Observed<'_>) {
        notify_observer(self.observer.as_ref(), observed);
    }

    /// Warns about the handlers of an informer that are blocked.
    pub(super) fn report_slow_handlers(&self, informer: &Status, now: Time) {
        let slow = informer.handlers.lock().slow_handlers(now);
        for handler in slow {
            let event = Observed::SlowHandler {
                server: &self.server,
                subject: &informer.subject,
                handler: &handler.name,
                age: handler.age,
            };
            informer.span.in_scope(|| self.observe(&event));
        }
    }

    /// Reports that a handler has exceeded the limit of the default overflow policy.
    pub(super) fn report_overflow(&self, informer: &Status, handler: &str) {
        let event = Observed::HandlerOverflowed { server: &self.server, subject: &informer.subject, handler };
        informer.span.in_scope(|| self.observe(&event));
    }
}
