//! What the runtime needs from the informer machines beyond their public interface.

use super::MultiNamespace;
use crate::informer::{Informer, Input};
use crate::reflector::awaiting_install::DiscoveryCache;
use crate::time::Time;
use alloc::sync::Arc;

/// Implemented by both machines.
pub trait MachineExt {
    /// Shares the requests that look for an optional resource. Call it before the start.
    fn share_discovery(&mut self, cache: Arc<dyn DiscoveryCache>);
    /// True while a round of catching up is incomplete in any namespace.
    fn is_catching_up(&self) -> bool;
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
}

impl<T> MachineExt for MultiNamespace<T> {
    fn share_discovery(&mut self, cache: Arc<dyn DiscoveryCache>) {
        self.discovery = Some(cache);
    }

    fn is_catching_up(&self) -> bool {
        // A namespace that is forbidden may never complete its round.
        self.members.values().any(|member| member.machine.is_catching_up() && !member.is_forbidden())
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
