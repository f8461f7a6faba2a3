//! [`SharedDiscovery`]: the discovery documents with which a factory's informers look for optional resources.

use informer_core::__private::informer::DiscoveryCache;
use informer_core::time::Time;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// A document, and when it was requested.
type Entry = (Arc<[u8]>, Time);

/// By path. It has `/apis`, and the versions of each group that lacks an optional resource.
#[derive(Default)]
pub(crate) struct SharedDiscovery(Mutex<BTreeMap<String, Entry>>);

impl DiscoveryCache for SharedDiscovery {
    fn get(&self, path: &str) -> Option<Entry> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).get(path).cloned()
    }

    fn put(&self, path: &str, document: &[u8], requested_at: Time) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).insert(path.into(), (document.into(), requested_at));
    }
}
