//! [`Alteration`]: why an informer's objects can differ from the server's, which an update has to know.

use super::{Inner, Settings};
use crate::base::guard::drop_catching_panic;
use crate::base::sync::Arc;
use crate::client::api::altered_caches::{AlteredCacheEntry, VisitCached};
use informer_core::__private::decode::JsonOf;
use std::panic::AssertUnwindSafe;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Alteration {
    /// The program makes the values, in a transform or for a feeder.
    ByProgram,
    /// Saved state can lack a field that the type has gained. The first list replaces it.
    UntilSynced,
}

impl Alteration {
    pub(crate) fn of(settings: &Settings<'_>) -> Option<Self> {
        if !settings.transform.is_empty() || settings.config.fed {
            Some(Alteration::ByProgram)
        } else {
            settings.is_preloaded.then_some(Alteration::UntilSynced)
        }
    }
}

impl<T: Send + Sync + 'static> Inner<T> {
    /// Lets updates compare their bodies with this cache, for as long as it can be read.
    pub(crate) fn register_as_altered(&self, alteration: Alteration, json_of: JsonOf) {
        let store = Arc::downgrade(&self.store);
        let status = Arc::clone(&self.status);
        let visit: VisitCached = Box::new(move |key, visit| {
            if alteration == Alteration::UntilSynced && status.lifecycle.has_synced() {
                return;
            }
            let Some(store) = store.upgrade() else { return };
            if let Some(object) = store.inspect(|store| store.get(key.as_str()).cloned()) {
                visit(object.value());
                drop_catching_panic(object);
            }
        });
        let entry = AlteredCacheEntry::new(Arc::clone(&self.shared.server), self.resource.clone(), visit, json_of);
        _ = self.store.altered.set(AssertUnwindSafe(entry));
    }
}
