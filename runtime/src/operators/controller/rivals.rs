//! Finds the controllers that would undo each other's work. The core's [`Writer`] decides.

use crate::base::sync::Arc;
use crate::informers::factory::FactoryCore;
use crate::informers::informer::AnyCache;
use crate::informers::informer::demand::Demand;
use crate::operators::reconcile::state::OperatorState;
use informer_core::Resource;
use informer_operator::__private::reconcile::Writer;

/// A controller with a `Reconciler` and a field manager.
pub(crate) struct Contender {
    name: Arc<str>,
    state: Arc<OperatorState>,
    parents: Arc<dyn AnyCache>,
}

impl Contender {
    fn new(name: &Arc<str>, state: Arc<OperatorState>) -> Option<Self> {
        let parents = state.primary.upgrade()?;
        let writes = state.rules.has_reconciler && state.field_manager.is_some();
        writes.then(|| Contender { name: Arc::clone(name), state, parents })
    }

    /// Those of `factory` that are not stopping.
    pub(crate) fn all_of(factory: &FactoryCore) -> Vec<Self> {
        let running = factory.controllers().into_iter().filter(|controller| !controller.is_stopping());
        running.filter_map(|it| Contender::new(&it.declared.name, it.shared.operator.upgrade()?)).collect()
    }

    pub(crate) fn resource(&self) -> &Resource {
        &self.state.rules.parents
    }

    /// Why this controller cannot run beside one of the `earlier` ones, if it cannot.
    pub(crate) fn conflict(&self, earlier: &[Contender]) -> Option<String> {
        let ours = self.writer();
        earlier.iter().find_map(|other| {
            let theirs = other.writer();
            let shares_parents = Arc::ptr_eq(&self.parents, &other.parents) || ours.may_share_parents(&theirs);
            theirs.conflict(&ours).filter(|_| shares_parents)
        })
    }

    fn writer(&self) -> Writer<'_> {
        Writer {
            name: &self.name,
            manager: self.state.manager(),
            rules: &self.state.rules,
            parents: self.parents.scope(),
            namespaces: self.parents.needed_namespaces().unwrap_or_default(),
            informer: Arc::as_ptr(&self.parents).cast(),
            is_filtered: matches!(*self.parents.status().demand.lock(), Demand::Filtered),
            children: self.state.kinds.iter().map(|kind| &kind.resource).collect(),
        }
    }
}

/// Panics if the new controller `name` conflicts with a running one of its factory.
pub(super) fn refuse_rival(factory: &FactoryCore, name: &Arc<str>, state: &Arc<OperatorState>) {
    let new = Contender::new(name, Arc::clone(state));
    if let Some(conflict) = new.and_then(|new| new.conflict(&Contender::all_of(factory))) {
        panic!("{conflict}");
    }
}
