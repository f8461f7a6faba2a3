//! [`AnyMachine`]: an informer's state machine as the runtime's driver sees it, without its object type.
//!
//! The bytes of a response come this way, and continue in `Control::handle`. Only inputs with objects need
//! [`Informer::handle`].

use super::Informer;
use super::untyped::ControlInput;
use crate::reflector::awaiting_install::DiscoveryCache;
use crate::reflector::probe_budget::SharedProbeBudget;
use crate::reflector::rollback::Relist;
use crate::reflector::{Health, Phase};
use crate::time::Time;
use alloc::sync::Arc;

/// Implemented by [`Informer`] and by the multi-namespace machine.
pub trait AnyMachine {
    /// As [`Informer::handle`].
    fn handle_control(&mut self, now: Time, input: ControlInput<'_>);
    /// As [`Informer::phase`].
    fn phase(&self) -> Phase;
    /// As [`Informer::health`].
    fn health(&self) -> Health;
    /// As [`Informer::has_synced`].
    fn has_synced(&self) -> bool;
    /// As [`Informer::caught_up`].
    fn caught_up(&self) -> u64;
    /// As [`Informer::is_held_up`].
    fn is_held_up(&self) -> bool;
    /// Shares the requests that look for an optional resource. Call it before the start.
    fn share_discovery(&mut self, cache: Arc<dyn DiscoveryCache>);
    /// Paces the version probes after an outage together with other informers. Call it before the start.
    fn share_probe_budget(&mut self, budget: Arc<dyn SharedProbeBudget>);
    /// True while a round of catching up is incomplete in any namespace.
    fn is_catching_up(&self) -> bool;
    /// True from when the machine finds that the server's versions went backwards until [`relist`](Self::relist). It reports a
    /// failure at that moment, before it commits the restored state.
    fn has_found_rollback(&self) -> bool;
    /// Carries out a decision of [`Rollbacks`](crate::reflector::rollback::Rollbacks).
    fn relist(&mut self, now: Time, relist: Relist);
    /// True while the cache may hold objects from before a rollback.
    fn awaits_relist(&self) -> bool;
}

impl<T> AnyMachine for Informer<T> {
    fn handle_control(&mut self, now: Time, input: ControlInput<'_>) {
        self.control.handle(now, input, &mut self.pending);
    }

    fn phase(&self) -> Phase {
        self.control.phase()
    }

    fn health(&self) -> Health {
        self.control.health()
    }

    fn has_synced(&self) -> bool {
        self.control.has_synced()
    }

    fn caught_up(&self) -> u64 {
        self.control.caught_up()
    }

    fn is_held_up(&self) -> bool {
        self.control.is_held_up()
    }

    fn share_discovery(&mut self, cache: Arc<dyn DiscoveryCache>) {
        self.control.reflector.share_discovery(cache);
    }

    fn share_probe_budget(&mut self, budget: Arc<dyn SharedProbeBudget>) {
        self.control.reflector.share_probe_budget(budget);
    }

    fn is_catching_up(&self) -> bool {
        self.control.reflector.is_catching_up()
    }

    fn has_found_rollback(&self) -> bool {
        self.control.reflector.has_found_rollback()
    }

    fn relist(&mut self, now: Time, relist: Relist) {
        self.control.relist(now, relist, &mut self.pending);
    }

    fn awaits_relist(&self) -> bool {
        self.control.reflector.awaits_relist()
    }
}
