//! [`Machine`]: the core state machine behind an informer, for one scope or for several namespaces.

use super::namespaces::NamespaceSet;
use crate::sync::Arc;
use informer_core::__private::informer::{
    DiscoveryCache, MachineExt, NamespaceRounds, Relist, cluster_wide_with_fallback,
};
use informer_core::informer::manual::{Change, Fed};
use informer_core::informer::{Informer, InformerConfig, Input, MultiNamespace, Notice, Output};
use informer_core::reflector::{Health, Phase};
use informer_core::time::Time;

/// A state machine with one watch, or with one watch per namespace.
#[allow(clippy::large_enum_variant)] // nearly every informer is `Single`
pub(super) enum Machine<T> {
    Single(Informer<T>),
    Multi(Box<MultiNamespace<T>>, Arc<NamespaceSet>),
}

/// Calls a method that both machines have.
macro_rules! either {
    ($self:ident.$($call:tt)*) => {
        match $self {
            Machine::Single(machine) => machine.$($call)*,
            Machine::Multi(machine, _) => machine.$($call)*,
        }
    };
}

impl<T> Machine<T> {
    pub(super) fn new(config: InformerConfig, seed: u64, namespaces: Option<Arc<NamespaceSet>>) -> Self {
        match namespaces {
            Some(namespaces) if namespaces.is_cluster_wide() => {
                Machine::Multi(Box::new(cluster_wide_with_fallback(config, seed)), namespaces)
            }
            Some(namespaces) => Machine::Multi(Box::new(MultiNamespace::new(config, seed)), namespaces),
            None => Machine::Single(Informer::new(config, seed)),
        }
    }

    pub(super) fn share_discovery(&mut self, cache: std::sync::Arc<dyn DiscoveryCache>) {
        either!(self.share_discovery(cache));
    }

    /// Passes on the namespaces that were added, removed or asked to catch up since the last call.
    pub(super) fn update_namespaces(&mut self, now: Time) {
        let Machine::Multi(machine, namespaces) = self else { return };
        if let Some(watched) = namespaces.take_update() {
            machine.set_namespaces(now, watched);
        }
        for (namespace, round) in namespaces.take_rounds() {
            machine.catch_up_namespace(now, &namespace, round);
        }
    }

    pub(super) fn handle(&mut self, now: Time, input: Input<'_, T>) {
        either!(self.handle(now, input));
    }

    pub(super) fn poll_output(&mut self) -> Output<T> {
        let output = either!(self.poll_output());
        if let Machine::Multi(machine, namespaces) = self {
            if matches!(output, Output::Notice(Notice::NamespaceFallback)) {
                namespaces.fall_back();
            }
            while let Some((namespace, status)) = machine.poll_change() {
                namespaces.publish(&namespace, status);
            }
            while let Some((namespace, round)) = machine.poll_confirmation() {
                namespaces.confirm(&namespace, round);
            }
        }
        output
    }

    pub(super) fn changes(&mut self, changes: impl IntoIterator<Item = Change<T>>) -> Fed<T> {
        match self {
            Machine::Single(machine) => machine.changes(changes),
            Machine::Multi(..) => unreachable!("a multi-namespace informer has no feeder"),
        }
    }

    pub(super) fn phase(&self) -> Phase {
        either!(self.phase())
    }

    pub(super) fn health(&self) -> Health {
        either!(self.health())
    }

    pub(super) fn has_synced(&self) -> bool {
        either!(self.has_synced())
    }

    pub(super) fn caught_up(&self) -> u64 {
        either!(self.caught_up())
    }

    pub(super) fn is_catching_up(&self) -> bool {
        either!(self.is_catching_up())
    }

    pub(super) fn has_found_rollback(&self) -> bool {
        either!(self.has_found_rollback())
    }

    pub(super) fn relist(&mut self, now: Time, relist: Relist) {
        either!(self.relist(now, relist));
    }

    pub(super) fn awaits_relist(&self) -> bool {
        either!(self.awaits_relist())
    }

    pub(super) fn is_blocked_by_handler(&self) -> bool {
        either!(self.is_held_up())
    }
}
