//! Chooses from a discovery result the kinds to follow, each in one version.

use super::GroupKind;
use crate::base::guard;
use crate::base::observe::tracing::log_warning;
use crate::client::api::{ApiResource, Discovery};
use crate::informers::informer::InformerSpec;
use std::collections::BTreeMap;

/// The user's function, which returns the spec of each kind that it accepts.
pub(super) type SpecOf<T> = Box<dyn FnMut(&ApiResource) -> Option<InformerSpec<T>> + Send>;

/// The spec of each kind that can be watched and that the user accepts.
pub(super) fn offers<T>(discovery: &Discovery, spec_of: &mut SpecOf<T>) -> BTreeMap<GroupKind, InformerSpec<T>> {
    let mut offers = BTreeMap::new();
    for found in discovery.preferred().filter(|found| found.supports("list") && found.supports("watch")) {
        let kind = GroupKind::from(&found.resource);
        if offers.contains_key(&kind) {
            continue;
        }
        match guard::call(|| spec_of(found)) {
            Ok(Some(spec)) => _ = offers.insert(kind, spec),
            Ok(None) => {}
            Err(text) => log_warning(format_args!("the function of follow_kinds has panicked for {kind}: {text}")),
        }
    }
    // Both groups serve the same objects. Aggregated discovery does not show that.
    if offers.contains_key(&GroupKind::new("", "Event")) {
        offers.remove(&GroupKind::new("events.k8s.io", "Event"));
    }
    offers
}
