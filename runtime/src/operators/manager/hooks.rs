//! [`Hooks`]: what a manager installs in its client and its factory.

use super::needs::Audit;
use super::options::ManagerOptions;
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::base::sync::{Arc, OnceLock};
use crate::client::api::{RequestHook, RequestReport};
use crate::client::transport::send_gate::WriteFence;
use crate::informers::factory::FactoryOptions;
use crate::operators::leader::Elector;

/// The state behind the write fence, `may_reconcile` and the metrics. It is created before the factory.
#[derive(Default)]
pub struct Hooks {
    pub(super) elector: OnceLock<Arc<Elector>>,
    /// The caches have synced once.
    pub(super) synced: AtomicBool,
    /// The manager has stopped or is cancelling its reconciles.
    pub(super) closed: AtomicBool,
    /// Set during `Manager::plan`. The client then sends only dry runs, which need no Lease.
    pub(super) is_planning: AtomicBool,
    pub(super) audit: Arc<Audit>,
    #[cfg(feature = "metrics")]
    pub(super) recorder: Arc<super::recorder::Recorder>,
}

impl Hooks {
    /// The fence for the factory's client.
    pub fn write_fence(self: &Arc<Self>) -> WriteFence {
        let hooks = Arc::clone(self);
        Arc::new(move || hooks.may_write())
    }

    /// The hook that measures API calls, if metrics are compiled in.
    pub fn request_hook(&self) -> Option<RequestHook> {
        #[cfg(feature = "metrics")]
        return Some(self.recorder.request_hook());
        #[cfg(not(feature = "metrics"))]
        None
    }

    /// The hook that notes undeclared and forbidden requests, if the checks are on.
    pub fn audit_hook(&self, options: &ManagerOptions) -> Option<RequestHook> {
        let audit = Arc::clone(&self.audit);
        options.checks_needs.then(|| std::sync::Arc::new(move |request: &RequestReport| audit.note(request)) as _)
    }

    /// The user's factory options, with the manager's settings and metrics added.
    pub fn factory_options(&self, options: &ManagerOptions) -> FactoryOptions {
        let factory = FactoryOptions {
            needs_fresh_caches: options.waits_for_fresh_caches,
            rejoins: options.rejoins,
            is_member: false,
            ..options.factory.clone()
        };
        #[cfg(feature = "http-server")]
        let factory = FactoryOptions { records_runs: options.http.status_page, ..factory };
        #[cfg(feature = "metrics")]
        return self.recorder.instrument(factory);
        #[cfg(not(feature = "metrics"))]
        factory
    }

    pub(super) fn may_reconcile(&self) -> bool {
        self.synced.load(Ordering::Acquire) && self.may_write()
    }

    /// Like [`may_reconcile`](Self::may_reconcile), with or without the Lease.
    pub(super) fn is_running(&self) -> bool {
        self.synced.load(Ordering::Acquire) && !self.closed.load(Ordering::Acquire)
    }

    fn may_write(&self) -> bool {
        let is_leader = || self.elector.get().is_none_or(|elector| elector.is_leader());
        !self.closed.load(Ordering::Acquire) && (self.is_planning() || is_leader())
    }

    pub(super) fn is_planning(&self) -> bool {
        self.is_planning.load(Ordering::SeqCst)
    }
}
