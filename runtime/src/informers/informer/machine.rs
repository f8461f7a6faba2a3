//! [`Machine`]: the core state machine behind an informer, for one scope or for several namespaces.

use super::namespaces::NamespaceSet;
use crate::base::sync::Arc;
use informer_core::__private::informer::Fed;
use informer_core::__private::informer::MultiNamespace;
use informer_core::__private::informer::{AnyMachine, NamespacesExt, cluster_wide_with_fallback};
use informer_core::informer::Change;
use informer_core::informer::{Informer, InformerConfig, Input, Notice, Output};
use informer_core::time::Time;

/// A state machine with one watch, or with one watch per namespace.
#[allow(clippy::large_enum_variant)] // nearly every informer is `Single`
pub(super) enum Machine<T> {
    Single(Informer<T>),
    Multi(Box<MultiNamespace<T>>, Arc<NamespaceSet>),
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

    pub(super) fn untyped(&self) -> &dyn AnyMachine {
        match self {
            Machine::Single(machine) => machine,
            Machine::Multi(machine, _) => &**machine,
        }
    }

    pub(super) fn untyped_mut(&mut self) -> &mut dyn AnyMachine {
        match self {
            Machine::Single(machine) => machine,
            Machine::Multi(machine, _) => &mut **machine,
        }
    }

    /// Passes on the namespaces that were added, removed or asked to catch up since the last call.
    pub(super) fn update_namespaces(&mut self, now: Time) {
        let Machine::Multi(machine, namespaces) = self else { return };
        pass_requests(namespaces, &mut **machine, now);
    }

    pub(super) fn handle(&mut self, now: Time, input: Input<'_, T>) {
        match self {
            Machine::Single(machine) => machine.handle(now, input),
            Machine::Multi(machine, _) => machine.handle(now, input),
        }
    }

    pub(super) fn poll_output(&mut self) -> Output<T> {
        match self {
            Machine::Single(machine) => machine.poll_output(),
            Machine::Multi(machine, namespaces) => {
                let output = machine.poll_output();
                if matches!(output, Output::Notice(Notice::NamespaceFallback)) {
                    namespaces.fall_back();
                }
                publish_progress(namespaces, &mut **machine);
                output
            }
        }
    }

    pub(super) fn changes(&mut self, changes: impl IntoIterator<Item = Change<T>>) -> Fed<T> {
        match self {
            Machine::Single(machine) => machine.changes(changes),
            Machine::Multi(..) => unreachable!("a multi-namespace informer has no feeder"),
        }
    }
}

fn pass_requests(namespaces: &NamespaceSet, machine: &mut dyn NamespacesExt, now: Time) {
    if let Some(watched) = namespaces.take_update() {
        machine.set_namespaces(now, watched);
    }
    for (namespace, round) in namespaces.take_rounds() {
        machine.catch_up_namespace(now, &namespace, round);
    }
}

fn publish_progress(namespaces: &NamespaceSet, machine: &mut dyn NamespacesExt) {
    while let Some((namespace, status)) = machine.poll_change() {
        namespaces.publish(&namespace, status);
    }
    while let Some((namespace, round)) = machine.poll_confirmation() {
        namespaces.confirm(&namespace, round);
    }
}
