//! What the runtime needs from the informer machines beyond their public interface.

use super::{Mode, MultiNamespace};
use crate::informer::{Informer, InformerConfig, Input};
use crate::reflector::awaiting_install::DiscoveryCache;
use crate::reflector::rollback::Relist;
use crate::time::Time;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;

/// Creates a machine that watches all namespaces with one request, and reports its status under the empty name. If that is
/// forbidden before the first list, it reports `Notice::NamespaceFallback` and watches the namespaces that were set.
pub fn cluster_wide_with_fallback<T>(config: InformerConfig, seed: u64) -> MultiNamespace<T> {
    MultiNamespace { mode: Mode::Undecided(BTreeSet::new()), ..MultiNamespace::new(config, seed) }
}

/// Implemented by both machines.
pub trait MachineExt {
    /// Shares the requests that look for an optional resource. Call it before the start.
    fn share_discovery(&mut self, cache: Arc<dyn DiscoveryCache>);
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

/// Lets one namespace catch up without the others.
pub trait NamespaceRounds {
    /// Like [`Input::CatchUp`], for one namespace.
    fn catch_up_namespace(&mut self, now: Time, namespace: &str, round: u64);
    /// Returns the next namespace that has completed a round, with that round. Drain it after each `poll_output`.
    fn poll_confirmation(&mut self) -> Option<(Arc<str>, u64)>;
}

impl<T> MachineExt for Informer<T> {
    fn share_discovery(&mut self, cache: Arc<dyn DiscoveryCache>) {
        self.reflector.share_discovery(cache);
    }

    fn is_catching_up(&self) -> bool {
        self.reflector.is_catching_up()
    }

    fn has_found_rollback(&self) -> bool {
        self.reflector.has_found_rollback()
    }

    fn relist(&mut self, now: Time, relist: Relist) {
        let now = self.clock.advance(now);
        self.reflector.relist(now, relist);
        self.pump(now);
    }

    fn awaits_relist(&self) -> bool {
        self.reflector.awaits_relist()
    }
}

impl<T> MachineExt for MultiNamespace<T> {
    fn share_discovery(&mut self, cache: Arc<dyn DiscoveryCache>) {
        self.discovery = Some(cache);
    }

    fn is_catching_up(&self) -> bool {
        // A namespace that is forbidden may never complete its round.
        self.members.values().any(|member| member.machine.is_catching_up() && !member.is_forbidden())
    }

    fn has_found_rollback(&self) -> bool {
        self.members.values().any(|member| member.machine.has_found_rollback())
    }

    fn relist(&mut self, now: Time, relist: Relist) {
        for member in self.members.values_mut() {
            member.machine.relist(now, relist);
        }
        self.active.extend(self.members.keys());
    }

    fn awaits_relist(&self) -> bool {
        // The other namespaces are not ready, so their keys are held anyway.
        let is_ready = |member: &super::Member<T>| member.machine.has_synced() && !member.is_forbidden();
        self.members.values().any(|member| member.machine.awaits_relist() && is_ready(member))
    }
}

impl<T> NamespaceRounds for MultiNamespace<T> {
    fn catch_up_namespace(&mut self, now: Time, namespace: &str, round: u64) {
        self.latest_round = self.latest_round.max(round);
        let is_target = |member: &super::Member<T>| &*member.namespace == namespace && !member.removed;
        if let Some((id, member)) = self.members.iter_mut().find(|(_, member)| is_target(member)) {
            if !member.machine.is_catching_up() {
                member.machine.reflector.share_relist_limit(0);
            }
            member.machine.handle(now, Input::CatchUp(round));
            self.active.insert(*id);
        }
    }

    fn poll_confirmation(&mut self) -> Option<(Arc<str>, u64)> {
        self.confirmations.pop_front()
    }
}
