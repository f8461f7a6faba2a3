//! [`FormerParents`]: the results of the lists in `former_parents.rs`, which alone fills it.

use informer_core::Key;
use informer_core::time::{Duration, Time};
use std::collections::HashMap;

/// What is known about former parents stays true, so this only frees its memory.
const FORMER_PARENTS_LIFETIME: Duration = Duration::from_secs(600);

/// What lists have shown about the parents that kept children name.
#[derive(Default)]
pub(crate) struct FormerParents {
    /// The key of each parent, or `None` if it is gone, by the namespace of the children and the parent's uid.
    pub(super) answers: HashMap<(String, String), Option<Key>>,
    pub(super) listed: Time,
}

impl FormerParents {
    pub(super) fn expire(&mut self, now: Time) {
        if now.since(self.listed) > FORMER_PARENTS_LIFETIME {
            self.answers = HashMap::new();
        }
    }
}
