//! What a manager needs from its cluster: collecting that, checking it, and noting requests outside of it.

mod audit;
mod check;
mod inspection;

pub(super) use audit::Audit;
pub(super) use check::NeedsCheck;
pub(super) use inspection::{inspect, is_outage};

use super::handle::ManagerShared;
use crate::base::sync::atomic::Ordering;
use crate::client::config::TokenSource;
use informer_operator::__private::needs::{KindUse, Needs};
use informer_operator::Need;
use serde_json::Value;
use std::collections::BTreeSet;

/// The needs in a manager's options.
#[derive(Clone, Debug, Default)]
pub(crate) struct StatedNeeds {
    /// Those of direct calls.
    pub(crate) needed: Vec<Need>,
    /// Neither checked nor printed.
    pub(crate) waived: Vec<Need>,
    /// The CRDs that the operator was written for.
    pub(crate) definitions: Vec<Value>,
    /// Where a need applies that names no place. `None` means the whole cluster.
    pub(crate) namespaces: Option<BTreeSet<String>>,
    /// What the command `check` has found outside the manager, for its report.
    pub(crate) check_warnings: Vec<String>,
}

impl StatedNeeds {
    pub(super) fn resolve(self, own_namespace: &str) -> Needs {
        let mut needs = Needs::new(own_namespace);
        let namespaces = self.namespaces.map_or_else(|| vec![String::new()], Vec::from_iter);
        for need in &self.needed {
            needs.add_stated(need, &namespaces, "the operator states that need");
        }
        for need in &self.waived {
            needs.waive(need);
        }
        for definition in self.definitions {
            needs.expect_definition(definition);
        }
        needs
    }
}

impl ManagerShared {
    /// Everything that has been declared so far.
    pub(super) fn needs(&self) -> Needs {
        let mut needs = self.needs_outside_factory.lock().clone();
        self.factory.core().add_needs(&mut needs);
        needs
    }

    /// True if the checks are on, and have found a problem or a controller waits on a 403.
    pub(super) fn lacks_something(&self) -> bool {
        self.checks_needs && (self.check_error().is_some() || self.waits_on_403())
    }

    /// True if the server rejects credentials that only a new process reads again. A restarted container keeps its Pod's token.
    pub(super) fn needs_new_credentials(&self) -> bool {
        let config = self.factory.core().config();
        let is_fixed = matches!(config.token, TokenSource::None | TokenSource::Fixed(_)) && config.plugin.is_none();
        is_fixed && self.is_rejected()
    }

    /// True while the server rejects the credentials.
    pub(super) fn is_rejected(&self) -> bool {
        self.check.get().is_some_and(|check| check.has_bad_credentials.load(Ordering::SeqCst))
    }

    /// The first error of the last check.
    pub(super) fn check_error(&self) -> Option<String> {
        self.check.get()?.error()
    }

    fn waits_on_403(&self) -> bool {
        let shards = self.shards.lock().clone();
        let factories = [self.factory.core()].into_iter().chain(shards.iter().map(|shard| shard.core()));
        let controllers = factories.flat_map(|factory| factory.controllers());
        let forbidden: Vec<_> = controllers.flat_map(|controller| controller.forbidden_sources()).collect();
        let needs = self.needs_outside_factory.lock();
        forbidden.iter().flat_map(KindUse::lists).any(|list| !needs.is_waived(&list))
    }
}
