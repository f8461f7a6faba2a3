//! [`EarlyRuns`]: the keys that ran while a source that was added to a running controller had not synced.
//!
//! Such a source does not pause the controller, so these runs may have found its cache empty.

use alloc::collections::{BTreeMap, BTreeSet};
use informer_core::object::Key;

/// Bounds the memory for a source that never syncs.
const MAX_KEYS: usize = 1024;

/// The keys to reconcile again.
#[derive(Debug, PartialEq, Eq)]
pub enum Rerun {
    /// These keys.
    Keys(BTreeSet<Key>),
    /// Too many to remember.
    All,
}

/// The early runs of each source that has not synced, by its number.
#[derive(Default)]
pub struct EarlyRuns(BTreeMap<u64, Rerun>);

impl EarlyRuns {
    /// A source was added while these keys were running.
    pub fn source_added(&mut self, source: u64, running: impl IntoIterator<Item = Key>) {
        self.0.insert(source, Rerun::Keys(running.into_iter().collect()));
    }

    /// A run of `key` starts.
    pub fn run_started(&mut self, key: &Key) {
        for rerun in self.0.values_mut() {
            match rerun {
                Rerun::Keys(keys) if keys.len() < MAX_KEYS || keys.contains(key) => {
                    keys.insert(key.clone());
                }
                Rerun::Keys(_) | Rerun::All => *rerun = Rerun::All,
            }
        }
    }

    /// The source has synced, or was removed.
    pub fn take(&mut self, source: u64) -> Option<Rerun> {
        self.0.remove(&source)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    #[test]
    fn early_runs_are_remembered_per_source_up_to_a_limit() {
        let mut runs = EarlyRuns::default();
        let key = |n: usize| Key::new("ns", &n.to_string());
        runs.run_started(&key(9));
        runs.source_added(1, [key(0)]);
        runs.source_added(2, []);
        (0..2 * MAX_KEYS).for_each(|_| runs.run_started(&key(1)));
        assert_eq!(runs.take(1), Some(Rerun::Keys([key(0), key(1)].into())));
        (0..=MAX_KEYS).for_each(|n| runs.run_started(&key(n)));
        assert_eq!((runs.take(1), runs.take(2)), (None, Some(Rerun::All)));
    }
}
