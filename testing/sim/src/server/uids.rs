//! Chooses the uids of new objects: from the server's random generator, or so that they do not depend on other requests.

use super::Server;
use super::write::new_uid;
use informer_core::rng::Rng;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

/// How often each resource and key has been created.
#[derive(Debug, Default)]
pub(super) struct StableUids(BTreeMap<String, u64>);

impl Server {
    pub(crate) fn enable_stable_uids(&mut self) {
        self.stable_uids.get_or_insert_default();
    }

    pub(super) fn next_uid(&mut self, table: usize, key: &str) -> String {
        let Some(StableUids(creations)) = &mut self.stable_uids else { return new_uid(&mut self.rng) };
        let object = format!("{} {key}", self.tables[table].resource);
        let mut hasher = DefaultHasher::new();
        object.hash(&mut hasher);

        let count = creations.entry(object).or_default();
        count.hash(&mut hasher);
        if !self.dry_run {
            *count += 1;
        }
        new_uid(&mut Rng::derive(hasher.finish(), "uid"))
    }
}
