//! [`FirstPass`]: the keys that a controller with `on_every_replica` has to attempt before its replica is ready.

use super::running::ControllerCore;
use informer_core::__private::controller::retain_queued;
use informer_core::Key;
use informer_core::controller::Controller;
use std::collections::BTreeSet;

/// How many unfinished keys a warning names.
const LISTED_KEYS: usize = 5;

pub(super) enum FirstPass {
    /// The controller has not been allowed to run yet.
    NotBegun,
    /// The keys that were queued at the beginning, and have had no attempt. It is empty for other controllers.
    Awaits(BTreeSet<Key>),
}

impl FirstPass {
    pub(super) fn new(is_awaited: bool) -> Self {
        if is_awaited { FirstPass::NotBegun } else { FirstPass::Awaits(BTreeSet::new()) }
    }

    /// Call it whenever the controller may run. The first call takes the queued keys.
    pub(super) fn begin(&mut self, dispatcher: &mut Controller) {
        if matches!(self, FirstPass::NotBegun) {
            let mut keys = BTreeSet::new();
            retain_queued(dispatcher, |key| {
                keys.insert(key.clone());
                true
            });
            *self = FirstPass::Awaits(keys);
        }
    }

    /// Stops waiting for `key`, because it has had an attempt or cannot have one.
    pub(super) fn remove(&mut self, key: &Key) {
        if let FirstPass::Awaits(keys) = self {
            keys.remove(key);
        }
    }
}

impl ControllerCore {
    pub(crate) fn has_finished_first_pass(&self) -> bool {
        self.is_stopping() || matches!(&self.state.lock().first_pass, FirstPass::Awaits(keys) if keys.is_empty())
    }

    /// Says what the first pass still lacks.
    pub(crate) fn describe_first_pass(&self) -> String {
        let name = &self.name;
        match &self.state.lock().first_pass {
            FirstPass::NotBegun => format!("controller {name} has not started"),
            FirstPass::Awaits(keys) => {
                let listed = Vec::from_iter(keys.iter().take(LISTED_KEYS).map(|key| key.as_str())).join(", ");
                format!("controller {name} has not finished {} of its first keys, including {listed}", keys.len())
            }
        }
    }
}
