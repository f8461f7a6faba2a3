//! Reports to the test kit whether a manager has started all of its controllers, and what it has not declared.

use super::handle::ManagerShared;
use crate::base::sync::atomic::Ordering;
use crate::informers::factory::FactoryCore;
use crate::informers::factory::supervisor::ManagerStatus;
use informer_core::time::Time;

impl ManagerStatus for ManagerShared {
    fn blocked_reason(&self, since: Time) -> Option<String> {
        if !self.hooks.synced.load(Ordering::Acquire) {
            let not_started = || "the manager has not started; call Manager::run on another thread or task".into();
            return Some(self.check_error().unwrap_or_else(not_started));
        }
        let factory = self.factory.core();
        // Shards and handlers run on standbys too.
        if !factory.controllers().is_empty() {
            if let Some(elector) = self.hooks.elector.get().filter(|elector| !elector.is_leader()) {
                let cause = elector.last_error().or_else(|| Some(format!("{} holds it", elector.holder()?)));
                let cause = cause.as_deref().unwrap_or("no response yet");
                return Some(format!("the manager has not acquired the Lease {}: {cause}", elector.key()));
            }
            if !factory.is_fresh() {
                return Some("the manager's caches are catching up".into());
            }
        }
        let shards = self.shard_statuses.lock();
        let shard = shards.iter().find(|it| !it.is_running && it.elsewhere_at.is_none_or(|at| at < since))?;
        Some(format!("shard {} of {}: {}", shard.index, shard.group, shard.error.as_deref().unwrap_or(shard.state)))
    }

    fn take_undeclared_requests(&self) -> Vec<String> {
        self.hooks.audit.take(|| self.needs()).iter().map(ToString::to_string).collect()
    }

    fn is_sharded(&self) -> bool {
        !self.shard_statuses.lock().is_empty()
    }

    fn for_each_shard(&self, visit: &mut dyn FnMut(&FactoryCore)) {
        let shards = self.shards.lock().clone();
        shards.iter().for_each(|shard| visit(shard.core()));
    }
}
