//! [`TrackedReads`]: the inputs of one reconcile, which are the objects that it has read through its context.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use informer_core::object::{Key, Resource};
use xxhash_rust::xxh64::xxh64;

/// Longer than a namespace (63 bytes), a slash and a name (253 bytes).
const IMPOSSIBLE_KEY_LENGTH: usize = 320;

/// What the tracked reads of one reconcile have returned.
#[derive(Default)]
pub(super) struct TrackedReads {
    hash: u64,
    named_versions: BTreeMap<String, String>,
    has_failed: bool,
}

impl TrackedReads {
    /// Adds the resource version of an object that any read has returned. The order of the reads does not matter.
    pub(super) fn add_to_hash(&mut self, version: &str) {
        self.hash = self.hash.wrapping_add(xxh64(version.as_bytes(), 0));
    }

    /// Records the [version](super::input_version) of an object that was read by name. Its first version counts.
    pub(super) fn add_named(&mut self, resource: &Resource, key: &Key, version: String) {
        // A spec can name anything, but no such object has a long name or a space.
        if key.as_str().len() < IMPOSSIBLE_KEY_LENGTH && !key.as_str().contains(' ') {
            self.named_versions.entry(input_id(resource, key)).or_insert(version);
        }
    }

    /// Records that an input could not be read.
    pub(super) fn fail(&mut self) {
        self.has_failed = true;
    }

    /// A hash of the versions so far. If it differs from an earlier run's, a child may rightly have other contents.
    pub(super) fn hash(&self) -> u64 {
        self.hash
    }

    /// The version of each object that was read by name, by its [`input_id`]. Only a rollout needs them.
    pub(super) fn named_versions(&self) -> &BTreeMap<String, String> {
        &self.named_versions
    }

    pub(super) fn has_failed(&self) -> bool {
        self.has_failed
    }
}

/// How the notes of `Ready` name an input, as in `secrets/shop/password`.
pub(super) fn input_id(resource: &Resource, key: &Key) -> String {
    format!("{resource}/{key}")
}
