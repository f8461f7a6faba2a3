//! The informers of kinds that a controller declares by their type alone.
//!
//! They cache types of this crate, so an informer's code is compiled once here, and not for each of the user's types.

use crate::factory::FactoryCore;
use crate::informer::{AnyCache, InformerHandle, InformerSpec};
use informer_core::{Object, Resource};

/// Returns the informer of `resource` for a controller of `primary`. It watches the same namespace, and all shards share it.
#[track_caller]
pub(super) fn related_informer<T: Object>(
    factory: &FactoryCore,
    primary: &dyn AnyCache,
    resource: Resource,
) -> InformerHandle<T> {
    let is_confined = resource.namespaced && primary.scope().resource.namespaced && primary.namespaces().is_none();
    let spec = InformerSpec::of(resource);
    let spec =
        if is_confined { spec.namespace(primary.scope().namespace.as_deref().unwrap_or_default()) } else { spec };
    match factory.shared_informer(spec) {
        Ok(informer) => informer,
        Err(error) => panic!("{error}"),
    }
}
