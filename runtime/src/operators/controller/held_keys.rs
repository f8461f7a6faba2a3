//! Reports the keys whose writes have not reached a cache in time: each one to the observer, and a few to the log.

use super::held_log::{INTERVAL, Summary};
use super::own_writes::LaggingCache;
use super::running::ControllerCore;
use crate::base::observe::tracing::log_warning;
use crate::base::observe::{Observed, notify_observer_without_warning};
use crate::informers::informer::AnyCache;
use informer_core::Key;

impl ControllerCore {
    /// Reports that the writes of `key` have timed out. `cache` is one that still lacks them.
    pub(super) fn report_held(&self, key: &Key, cache: Option<&LaggingCache>) {
        let controller = &*self.name;
        let description = cache.map_or_else(|| key.to_string(), |cache| describe(key, cache));
        let subject = cache.map(|cache| cache.lag.subject.clone());
        let is_logged = self.state.lock().held_log.admit(self.clock.now(), subject, &description);

        let timed_out = Observed::OwnWritesTimedOut { controller, key };
        if is_logged {
            self.observe(&timed_out);
        } else {
            notify_observer_without_warning(self.observer.as_ref(), &timed_out);
        }

        let Some(cache) = cache else { return };
        if is_logged {
            log_warning(format_args!("controller of {controller}: {description}"));
        }
        let held = Observed::KeyHeld { controller, key, api_version: &cache.api_version, cache: &cache.lag };
        notify_observer_without_warning(self.observer.as_ref(), &held);
    }

    /// Reports that a key goes on without the cache of a member cluster.
    pub(super) fn report_behind(&self, cache: &dyn AnyCache) {
        self.observe(&Observed::Ignored(&format!(
            "controller {}: the cache of {} in the member cluster {} may lack a write, and is not readable until it has \
             caught up",
            self.name,
            cache.status().subject,
            cache.shared().server
        )));
    }

    /// Logs the counts that are due.
    pub(super) fn summarize_held(&self) {
        let summaries = self.state.lock().held_log.take_summaries(self.clock.now());
        for Summary { count, latest } in summaries {
            log_warning(format_args!(
                "controller of {}: {count} more waits for writes to reach a cache have timed out in {INTERVAL:?}; the \
                 latest: {latest}",
                self.name
            ));
        }
    }
}

/// Names the cache's own fault if it has one, and otherwise a write that may never have been applied.
fn describe(key: &Key, cache: &LaggingCache) -> String {
    let LaggingCache { api_version, lag, is_outcome_unknown, undeclared_member } = cache;
    let has_fault = lag.dead || lag.failure.is_some() || !lag.blocked_by.is_empty();
    let finding = if *is_outcome_unknown && !has_fault {
        format!(
            "{key} is held by the cache of {api_version} {}: a write has failed, but may have been applied, so the cache is \
             checked against the server",
            lag.subject
        )
    } else {
        format!("{key} is held by the cache of {api_version} {lag}")
    };
    match undeclared_member {
        Some(server) => format!(
            "{finding}; if the key should go on without the cluster at {server}, give that factory \
             FactoryOptions::member_cluster"
        ),
        None => finding,
    }
}
