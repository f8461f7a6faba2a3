//! Keeps a replica unready until its controllers with `on_every_replica` have attempted each of their first keys.

use super::ManagerCore;
use crate::base::observe::Observed;
use crate::base::sync::atomic::Ordering;
use std::time::Instant;

impl ManagerCore {
    /// Returns true while the replica waits for a first pass, which nothing signals.
    pub(super) fn awaits_first_pass(&mut self, now: Instant) -> bool {
        let Some(until) = self.first_pass_until else { return false };
        let factory = self.handle.factory();
        let mut unfinished = factory.controllers();
        unfinished.retain(|controller| self.planning.is_none() && !controller.has_finished_first_pass());
        if !unfinished.is_empty() && now < until {
            return true;
        }
        for controller in unfinished {
            let finding = controller.describe_first_pass();
            factory
                .observe(&Observed::Ignored(&format!("the replica is ready after sync_timeout, although {finding}")));
        }
        self.first_pass_until = None;
        self.handle.0.has_first_pass.store(true, Ordering::Release);
        false
    }
}
