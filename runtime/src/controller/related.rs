//! The informers of a controller's related kinds, which follow the namespaces of its parents.
//!
//! Kinds that are declared by their type alone cache types of this crate, so an informer's code is compiled once here, and not
//! for each of the user's types.

use crate::factory::FactoryCore;
use crate::informer::{AnyCache, InformerHandle, InformerSpec};
use crate::sync::Arc;
use std::collections::BTreeSet;

/// Where a controller's related objects are.
pub(super) struct Related<'a> {
    pub(super) factory: &'a FactoryCore,
    pub(super) primary: Arc<dyn AnyCache>,
    /// The namespaces of the controller's `Operator`, if that names any.
    pub(super) namespaces: Option<&'a BTreeSet<String>>,
}

impl Related<'_> {
    /// Returns the informer of `spec` in the controller's namespaces. All shards share it.
    #[track_caller]
    pub(super) fn informer<T: Send + Sync + 'static>(&self, spec: InformerSpec<T>) -> InformerHandle<T> {
        let scope = self.primary.scope();
        let is_confined =
            spec.codec.resource().namespaced && scope.resource.namespaced && self.primary.namespaces().is_none();
        match self.namespaces {
            Some(namespaces) => self.shared(confine(spec, namespaces)),
            None if is_confined => self.shared(spec.namespace(scope.namespace.as_deref().unwrap_or_default())),
            None => self.shared(spec),
        }
    }

    /// Returns the informer of `spec` as it is. All shards share it.
    #[track_caller]
    pub(super) fn shared<T: Send + Sync + 'static>(&self, spec: InformerSpec<T>) -> InformerHandle<T> {
        match self.factory.shared_informer(spec) {
            Ok(informer) => informer,
            Err(error) => panic!("{error}"),
        }
    }
}

/// Limits `spec` to a set of valid namespaces that never changes. The spec of a cluster-scoped resource stays as it is.
pub fn confine<T: 'static>(spec: InformerSpec<T>, namespaces: &BTreeSet<String>) -> InformerSpec<T> {
    match namespaces.first() {
        _ if !spec.codec.resource().namespaced => spec,
        Some(namespace) if namespaces.len() == 1 => spec.namespace(namespace),
        Some(_) | None => {
            let mut spec = spec;
            spec.namespaces = Some(namespaces.clone());
            spec
        }
    }
}
