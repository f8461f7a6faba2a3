//! [`PanicLog`]: the panics that a factory has caught, for `informer-testkit`.

use crate::base::sync::Mutex;
use informer_core::Key;
use std::collections::BTreeMap;

/// Only tests empty the log, so it needs bounds.
const MAX_PANICS: usize = 1_000;
const MAX_TEXT_CHARS: usize = 1_000;

/// Where user code panicked.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PanicSite {
    /// The resource of the key, as in `deployments.apps`.
    pub resource: String,
    /// The key that was being processed; `None` for a handler's `on_synced`.
    pub key: Option<Key>,
    /// The name of the handler; `None` for a reconciler. Predicates and mappers run in a controller's handlers.
    pub handler: Option<String>,
}

/// The text of the first panic at each site.
#[derive(Default)]
pub(crate) struct PanicLog(Mutex<BTreeMap<PanicSite, String>>);

impl PanicLog {
    pub(crate) fn record(&self, site: PanicSite, text: &str) {
        let mut panics = self.0.lock();
        if panics.len() < MAX_PANICS {
            panics.entry(site).or_insert_with(|| text.chars().take(MAX_TEXT_CHARS).collect());
        }
    }

    pub(crate) fn take(&self) -> Vec<(PanicSite, String)> {
        std::mem::take(&mut *self.0.lock()).into_iter().collect()
    }
}
