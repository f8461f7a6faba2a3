//! The namespaces of the informers that `Operator::setup` requests.
//!
//! An informer that states no namespace would ignore `--watch-namespace`. Limiting it in silence is no cure: objects
//! outside the namespaces would look deleted to a program that was written for all. So the program has to choose.

use super::ManagerCore;
use crate::informers::informer::InformerSpec;
use crate::operators::controller::related::confine;
use crate::operators::manager::exit::ManagerError;
use std::mem;

impl ManagerCore {
    /// Limits `spec` to the operator's namespaces, unless it has its own.
    pub fn place<T: 'static>(&self, spec: InformerSpec<T>) -> InformerSpec<T> {
        match &self.namespaces {
            Some(namespaces) => confine(spec, namespaces),
            None => spec,
        }
    }

    /// Call it before a function of `Operator::setup`.
    pub fn begin_setup(&self) {
        self.handle.factory().registry().unscoped.lock().clear();
    }

    /// Call it after a function of `Operator::setup`.
    ///
    /// # Errors
    ///
    /// If the operator names its namespaces, and the function has requested an informer that states none.
    pub fn end_setup(&self) -> Result<(), ManagerError> {
        let unscoped = mem::take(&mut *self.handle.factory().registry().unscoped.lock());
        if self.namespaces.is_none() || unscoped.is_empty() {
            return Ok(());
        }
        Err(ManagerError::InvalidOptions(format!(
            "the operator is limited to some namespaces, but Operator::setup would watch {} in all of them; request the \
             informer with manager.informer() or manager.informer_with(spec), which follow --watch-namespace, or state its \
             namespace with InformerSpec::namespace, where \"\" means all. For manages_kind and fetches, use \
             Operator::controller, or manages and fetches_in",
            Vec::from_iter(unscoped).join(", ")
        )))
    }
}
