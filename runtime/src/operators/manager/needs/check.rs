//! [`NeedsCheck`]: asks the server whether a replica can work, for as long as that is in doubt.
//!
//! All needs are in doubt until one complete check has passed. A permission is in doubt again from when a request that takes it
//! is refused, until a review allows it or no parent needs it. A check that gets no answer keeps the problems of the last one.

use super::inspection::{Inspected, explain, inspect};
use crate::guard;
use crate::leader::host::Host;
use crate::manager::handle::ManagerHandle;
use crate::sync::atomic::{AtomicBool, Ordering};
use crate::sync::{Arc, Mutex, Signal};
use informer_core::__private::needs::{Access, Findings, KindUse, Severity, Usage};
use informer_core::Escaped;
use std::collections::BTreeSet;
use std::time::Duration;

/// The delay between checks doubles. The first is short, because manifests that are applied together take effect a moment apart.
const FIRST_DELAY: Duration = Duration::from_millis(500);
const MAX_DELAY: Duration = Duration::from_secs(10);

/// How long a replica whose caches have synced waits for an answer that is likely to come, before it starts without one.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

const REJECTED: &str = "the API server rejects the credentials with 401; if the ServiceAccount was deleted, apply it and run \
    `kubectl rollout restart`, because the kubelet takes up to an hour to renew a Pod's token";

/// The checks of one running manager.
#[derive(Default)]
pub(crate) struct NeedsCheck {
    /// `None` until a check has had a result.
    findings: Mutex<Option<Findings>>,
    /// The last review has got a 401.
    pub(super) is_rejected: AtomicBool,
    have_caches_synced: AtomicBool,
    is_stopped: AtomicBool,
    /// Notified when the caches have synced, and at the stop.
    wake: Signal,
}

impl NeedsCheck {
    /// Starts checking in the background. A missing CRD or permission gets at most `severity_limit`.
    pub(crate) fn spawn(host: &Arc<dyn Host>, manager: &ManagerHandle, severity_limit: Severity) {
        let check = Arc::clone(manager.0.check.get_or_init(Arc::default));
        let io = Arc::clone(host);
        let manager = manager.clone();
        host.spawn("informer-needs", Box::pin(async move { check.run(&*io, &manager, severity_limit).await }));
    }

    /// Reports that the manager waits only for this check. Returns true if it may start to work.
    pub(crate) fn allows_start(&self) -> bool {
        if !self.have_caches_synced.swap(true, Ordering::SeqCst) {
            self.wake.notify();
        }
        self.findings.lock().as_ref().is_some_and(|findings| findings.worst() < Some(Severity::Blocking))
    }

    /// The first problem of the last check that is more than a warning.
    pub(crate) fn error(&self) -> Option<String> {
        self.findings.lock().as_ref()?.first_error().map(String::from)
    }

    /// The numbers of errors and warnings in the last check.
    #[cfg(feature = "metrics")]
    pub(crate) fn counts(&self) -> [(&'static str, usize); 2] {
        let findings = self.findings.lock().clone().unwrap_or_default();
        let warnings = findings.count_warnings();
        [("error", findings.problems.len() - warnings), ("warning", warnings + findings.unchecked.len())]
    }

    pub(crate) fn stop(&self) {
        if !self.is_stopped.swap(true, Ordering::SeqCst) {
            self.wake.notify();
        }
    }

    async fn run(&self, host: &dyn Host, manager: &ManagerHandle, severity_limit: Severity) {
        let clock = manager.factory().clock();
        let mut delay = FIRST_DELAY;
        let mut synced_at = None;
        let mut checked: Option<Findings> = None;
        let mut refused = Refused::default();
        loop {
            let seen = self.wake.generation();
            if self.is_stopped.load(Ordering::SeqCst) {
                return;
            }
            if self.have_caches_synced.load(Ordering::SeqCst) {
                synced_at.get_or_insert(clock.now());
            }
            // Until the caches have synced, their timeout reports what is refused.
            let has_reviewed = synced_at.is_some() && refused.review(host, manager).await;
            let has_failed = checked.as_ref().is_some_and(|it| it.first_error().is_some());
            if has_failed || checked.as_ref().is_none_or(|it| !it.unchecked.is_empty()) {
                let needs = manager.0.needs();
                let Inspected { findings, was_interrupted, awaits_schema } =
                    inspect(host, &needs, severity_limit).await;
                let is_overdue = synced_at.is_some_and(|at| clock.now().since(at) >= ANSWER_TIMEOUT);
                let counts = match was_interrupted {
                    true => is_overdue && !has_failed,
                    false => is_overdue || !awaits_schema || findings.first_error().is_some(),
                };
                if counts {
                    manager.0.hooks.audit.checked(&needs, &findings.denied);
                    checked = Some(findings);
                }
            } else if !has_reviewed {
                delay = FIRST_DELAY;
            }
            if let Some(mut findings) = checked.clone() {
                self.is_rejected.store(refused.is_rejected, Ordering::SeqCst);
                refused.add_to(&mut findings);
                self.publish(findings, manager);
            }
            host.wait(&self.wake, seen, Some(clock.instant_now() + delay)).await;
            delay = MAX_DELAY.min(delay * 2);
        }
    }

    /// Logs only changes, because the check repeats.
    fn publish(&self, findings: Findings, manager: &ManagerHandle) {
        if let Some(elector) = manager.elector() {
            elector.set_yielding(findings.first_error().is_some());
        }
        let had_failed = self.error().is_some();
        if self.findings.lock().replace(findings.clone()).as_ref() == Some(&findings) {
            return;
        }
        _ = guard::call(|| {
            for (severity, message) in &findings.problems {
                match severity {
                    Severity::Optional | Severity::Warning => tracing::warn!("{}", Escaped(message)),
                    Severity::NotReady | Severity::Blocking => tracing::error!("{}", Escaped(message)),
                }
            }
            for message in &findings.unchecked {
                tracing::warn!("{}", Escaped(message));
            }
            let user = Escaped(findings.user.as_deref().unwrap_or("the current user"));
            if findings.worst() == Some(Severity::Blocking) && !manager.has_synced() {
                tracing::error!("this replica is not ready and does not lead until that is fixed; checked as {user}");
            } else if findings.first_error().is_some() {
                tracing::error!("this replica is not ready until that is fixed; checked as {user}");
            } else if had_failed {
                tracing::info!("the check of permissions and CRDs passes now");
            }
        });
        manager.factory().changed().notify();
    }
}

/// The requests that the server has refused, and what its reviews say about them.
#[derive(Default)]
struct Refused {
    /// Those that no review has allowed since.
    requests: BTreeSet<Access>,
    findings: Findings,
    is_rejected: bool,
}

impl Refused {
    /// Returns false if there was nothing to review.
    async fn review(&mut self, host: &dyn Host, manager: &ManagerHandle) -> bool {
        self.requests.append(&mut manager.0.hooks.audit.refused.lock());
        for cache in manager.gather(|factory| factory.registry().caches()) {
            if cache.status().failure.lock().as_ref().is_some_and(|failure| matches!(failure.code, 401 | 403)) {
                self.requests.extend(cache.kind_use().iter().flat_map(KindUse::lists).map(|list| list.access));
            }
        }
        if self.requests.is_empty() {
            return false;
        }
        let mut usage = Usage::default();
        usage.succeeded.extend(manager.0.hooks.audit.succeeded.lock().values().cloned());
        for controller in manager.gather(|factory| factory.controllers()) {
            controller.add_usage(&mut usage);
        }
        let result = explain(host, &manager.0.needs(), &self.requests, &usage).await;
        self.is_rejected = result.as_ref().is_err_and(|error| error.has_status(401));
        if let Ok(findings) = result {
            self.requests = findings.denied.iter().map(|permission| permission.access.clone()).collect();
            self.findings = findings;
        }
        true
    }

    fn add_to(&self, findings: &mut Findings) {
        if self.is_rejected {
            findings.problems.push((Severity::NotReady, REJECTED.into()));
        } else if findings.first_error().is_none() {
            findings.problems.extend_from_slice(&self.findings.problems);
        }
    }
}
