//! [`NeedsCheck`]: asks the server in the background whether a replica has the permissions and CRDs that it needs.
//!
//! | Each turn may make | Asks about | Repeats until |
//! |---|---|---|
//! | An *inspection* | all declared permissions and CRDs | one is complete and finds no error |
//! | A *review* | the permissions behind requests that got a 401 or 403 | each is allowed, or no parent needs it |
//!
//! An error in the findings makes the replica not ready, and a blocking one keeps it from starting. If the server does
//! not respond, the earlier errors stay.

use super::inspection::{Inspected, explain, inspect};
use crate::base::guard;
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::base::sync::{Arc, Mutex, Signal};
use crate::operators::leader::host::Host;
use crate::operators::manager::handle::ManagerHandle;
use informer_core::Escaped;
use informer_operator::__private::needs::{Access, Findings, KindUse, Severity, Usage};
use std::collections::BTreeSet;
use std::time::Duration;

/// The delay between turns doubles. It starts short, because the objects of one manifest take effect a moment apart.
const FIRST_DELAY: Duration = Duration::from_millis(500);
const MAX_DELAY: Duration = Duration::from_secs(10);

/// How long a replica whose caches have synced waits before it accepts an inspection that an outage has interrupted, or
/// that only awaits a CRD's schema.
const COMPLETION_TIMEOUT: Duration = Duration::from_secs(5);

const REJECTED: &str = "the API server rejects the credentials with 401; if the ServiceAccount was deleted, apply it and run \
    `kubectl rollout restart`, because the kubelet takes up to an hour to renew a Pod's token";

#[derive(Default)]
pub(crate) struct NeedsCheck {
    /// The published findings. `None` until an inspection is accepted.
    findings: Mutex<Option<Findings>>,
    /// The last review has got a 401.
    pub(super) has_bad_credentials: AtomicBool,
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

    /// Call it once the caches have synced. Returns true if there are findings, and none of them blocks the start.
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
        let mut last_inspection: Option<Findings> = None;
        let mut refusals = Refusals::default();
        loop {
            let seen = self.wake.generation();
            if self.is_stopped.load(Ordering::SeqCst) {
                return;
            }
            if self.have_caches_synced.load(Ordering::SeqCst) {
                synced_at.get_or_insert(clock.now());
            }

            // Until the caches have synced, the sync timeout reports what is refused.
            let has_reviewed = synced_at.is_some() && refusals.review(host, manager).await;

            if !last_inspection.as_ref().is_some_and(has_passed) {
                let needs = manager.0.needs();
                let inspected = inspect(host, &needs, severity_limit).await;
                let is_overdue = synced_at.is_some_and(|at| clock.now().since(at) >= COMPLETION_TIMEOUT);
                if replaces(&inspected, last_inspection.as_ref(), is_overdue) {
                    manager.0.hooks.audit.checked(&needs, &inspected.findings.denied);
                    last_inspection = Some(inspected.findings);
                }
            } else if !has_reviewed {
                // This turn has sent nothing. The short delay lets the next refused request be reviewed soon.
                delay = FIRST_DELAY;
            }

            if let Some(mut findings) = last_inspection.clone() {
                self.has_bad_credentials.store(refusals.has_bad_credentials, Ordering::SeqCst);
                refusals.add_to(&mut findings);
                self.publish(findings, manager);
            }
            host.wait(&self.wake, seen, Some(clock.instant_now() + delay)).await;
            delay = MAX_DELAY.min(delay * 2);
        }
    }

    /// Stores `findings`. If they have changed, it logs them and wakes the manager.
    fn publish(&self, findings: Findings, manager: &ManagerHandle) {
        // A replica with an error lets the others take a free Lease first.
        if let Some(elector) = manager.elector() {
            elector.set_yielding(findings.first_error().is_some());
        }
        let had_failed = self.error().is_some();
        let is_unchanged = self.findings.lock().replace(findings.clone()).as_ref() == Some(&findings);
        if is_unchanged {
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

fn has_passed(inspection: &Findings) -> bool {
    inspection.first_error().is_none() && inspection.unchecked.is_empty()
}

/// True if `inspected` takes the place of the `last` inspection. An incomplete one could let the replica start too
/// early, so it counts only after [`COMPLETION_TIMEOUT`].
fn replaces(inspected: &Inspected, last: Option<&Findings>, is_overdue: bool) -> bool {
    if inspected.was_interrupted {
        // An outage does not show that an earlier error was fixed.
        return is_overdue && last.and_then(Findings::first_error).is_none();
    }
    // The server publishes the schema of a new CRD a moment later. An error elsewhere need not wait for that.
    !inspected.awaits_schema || is_overdue || inspected.findings.first_error().is_some()
}

/// The requests that the server has refused, and what its reviews say about them.
#[derive(Default)]
struct Refusals {
    /// The requests that no review has allowed since.
    requests: BTreeSet<Access>,
    /// The missing permissions, from the last review that got its responses.
    findings: Findings,
    has_bad_credentials: bool,
}

impl Refusals {
    /// Asks the server which permissions are missing. Returns false if there was nothing to review.
    async fn review(&mut self, host: &dyn Host, manager: &ManagerHandle) -> bool {
        // Add the newly refused API calls, and the lists of the informers that are refused now.
        self.requests.append(&mut manager.0.hooks.audit.refused.lock());
        for cache in manager.gather(|factory| factory.registry().caches()) {
            if cache.status().failure.lock().as_ref().is_some_and(|failure| matches!(failure.code, 401 | 403)) {
                self.requests.extend(cache.kind_use().iter().flat_map(KindUse::lists).map(|list| list.access));
            }
        }
        if self.requests.is_empty() {
            return false;
        }

        // This shows which permissions the parents still need, and in which namespaces to look for a grant.
        let mut usage = Usage::default();
        usage.succeeded.extend(manager.0.hooks.audit.succeeded.lock().values().cloned());
        for controller in manager.gather(|factory| factory.controllers()) {
            controller.add_usage(&mut usage);
        }
        let result = explain(host, &manager.0.needs(), &self.requests, &usage).await;
        self.has_bad_credentials = result.as_ref().is_err_and(|error| error.has_status(401));
        if let Ok(findings) = result {
            self.requests = findings.denied.iter().map(|permission| permission.access.clone()).collect();
            self.findings = findings;
        }
        true
    }

    /// Adds the review's problems to the `findings` of an inspection. An error in those hides the missing permissions.
    fn add_to(&self, findings: &mut Findings) {
        if self.has_bad_credentials {
            findings.problems.push((Severity::NotReady, REJECTED.into()));
        } else if findings.first_error().is_none() {
            findings.problems.extend_from_slice(&self.findings.problems);
        }
    }
}
