//! The informers of a controller's related kinds, which follow the namespaces of its parents.
//!
//! Kinds that are declared by their type alone cache types of this crate, so an informer's code is compiled once here, and not
//! for each of the user's types.

use crate::base::error::Error;
use crate::base::sync::Arc;
use crate::informers::factory::FactoryCore;
use crate::informers::informer::namespaces::{NamespaceSet, SetKind};
use crate::informers::informer::{AnyCache, InformerHandle, InformerSpec};
use std::collections::BTreeSet;

/// Where a controller's related objects are.
pub(super) struct Related<'a> {
    pub(super) factory: &'a FactoryCore,
    pub(super) primary: Arc<dyn AnyCache>,
    /// The namespaces of the controller's `Operator`, if that names any.
    pub(super) namespaces: Option<&'a BTreeSet<String>>,
}

/// The namespaces that a controller's related kinds are watched in.
enum Extent<'a> {
    /// The namespace of the spec, or else the factory's default.
    Default,
    /// One namespace, or all if it is empty.
    Single(&'a str),
    /// A set that never changes.
    Fixed(&'a BTreeSet<String>),
    /// All namespaces, or those of the parents if that is forbidden.
    Fallback {
        parents: &'a NamespaceSet,
        /// The namespace in the parents' scope, or empty.
        name: &'a str,
    },
}

impl Related<'_> {
    /// Returns the informer of `spec` in the controller's namespaces, unless `spec` has its own. All shards share it.
    #[track_caller]
    pub(super) fn informer<T: Send + Sync + 'static>(&self, spec: InformerSpec<T>) -> InformerHandle<T> {
        or_panic(self.try_informer(spec))
    }

    pub(super) fn try_informer<T: Send + Sync + 'static>(
        &self,
        spec: InformerSpec<T>,
    ) -> Result<InformerHandle<T>, Error> {
        let extent = if spec.lacks_namespace() { self.extent() } else { Extent::Default };
        match extent {
            Extent::Default => self.factory.shared_informer(spec),
            Extent::Single(namespace) => self.factory.shared_informer(spec.namespace(namespace)),
            Extent::Fixed(namespaces) => self.factory.shared_informer(confine(spec, namespaces)),
            Extent::Fallback { parents, name } => self.factory.informer_with_fallback(spec, parents, name),
        }
    }

    /// Returns the informer of `spec` as it is. All shards share it.
    #[track_caller]
    pub(super) fn shared<T: Send + Sync + 'static>(&self, spec: InformerSpec<T>) -> InformerHandle<T> {
        or_panic(self.factory.shared_informer(spec))
    }

    /// The result covers every namespace that the parents are watched in, even if their spec has one outside the operator's set.
    /// Otherwise their children would look deleted.
    ///
    /// | The parents are watched in | Related objects are watched in |
    /// |---|---|
    /// | A fixed set of namespaces | That set |
    /// | A set that can change | All namespaces, or else that set |
    /// | One of the operator's namespaces | The operator's namespaces |
    /// | Another namespace, or all | The same |
    /// | The cluster scope | The operator's namespaces, or else the default |
    fn extent(&self) -> Extent<'_> {
        let scope = self.primary.scope();
        let name = scope.namespace.as_deref().unwrap_or_default();
        if let Some(parents) = self.primary.namespaces() {
            return parents.fixed().map_or(Extent::Fallback { parents, name }, Extent::Fixed);
        }
        if !scope.resource.namespaced {
            return self.namespaces.map_or(Extent::Default, Extent::Fixed);
        }
        match self.namespaces {
            Some(namespaces) if namespaces.contains(name) => Extent::Fixed(namespaces),
            Some(_) | None => Extent::Single(name),
        }
    }
}

#[track_caller]
fn or_panic<T>(informer: Result<T, Error>) -> T {
    match informer {
        Ok(informer) => informer,
        Err(error) => panic!("{error}"),
    }
}

/// Limits `spec` to a set of valid namespaces that never changes. Requests for the same set share an informer, and an empty set
/// watches nothing. A spec that has its own namespace, or a cluster-scoped resource, stays as it is.
pub fn confine<T: 'static>(spec: InformerSpec<T>, namespaces: &BTreeSet<String>) -> InformerSpec<T> {
    if !spec.lacks_namespace() {
        return spec;
    }
    match namespaces.first() {
        Some(namespace) if namespaces.len() == 1 => spec.namespace(namespace),
        Some(_) | None => spec.in_set(SetKind::Fixed(namespaces.clone())),
    }
}
