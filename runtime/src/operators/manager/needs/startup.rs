//! [`StartupCheck`]: checks a replica's needs while its caches sync, and again until they are met.
//!
//! ```text
//! check ─┬─ at most warnings ─► done
//!   ▲    ├─ a problem ─► not ready; with an outdated CRD it also does not start ─┐
//!   │    └─ an outage before the caches have synced ─────────────────────────────┤
//!   └──────────────── after a delay, or as soon as the caches have synced ◄──────┘
//! ```
//!
//! A check that is interrupted after the caches have synced is logged, and the replica goes on. It keeps a problem that an earlier
//! check has found.

use super::inspection::{Inspected, inspect};
use crate::guard;
use crate::leader::host::Host;
use crate::manager::handle::ManagerHandle;
use crate::sync::atomic::{AtomicBool, Ordering};
use crate::sync::{Arc, Mutex, Signal};
use informer_core::__private::needs::{Findings, Severity};
use informer_core::Escaped;
use std::time::Duration;

/// The delay between checks doubles. The first is short, because manifests that are applied together take effect a moment apart.
const FIRST_DELAY: Duration = Duration::from_millis(500);
const MAX_DELAY: Duration = Duration::from_secs(10);

/// The checks of one running manager.
#[derive(Default)]
pub(crate) struct StartupCheck {
    /// `None` until a check has had a result.
    findings: Mutex<Option<Findings>>,
    have_caches_synced: AtomicBool,
    is_stopped: AtomicBool,
    /// Notified when one of the flags is set.
    wake: Signal,
}

impl StartupCheck {
    /// Starts checking in the background. A CRD that is not installed gets the severity `missing_definition`.
    pub(crate) fn spawn(host: &Arc<dyn Host>, manager: &ManagerHandle, missing_definition: Severity) {
        let check = Arc::clone(manager.0.check.get_or_init(Arc::default));
        let io = Arc::clone(host);
        let manager = manager.clone();
        host.spawn("informer-needs", Box::pin(async move { check.run(&*io, &manager, missing_definition).await }));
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

    fn has_failed(&self) -> bool {
        self.error().is_some()
    }

    async fn run(&self, host: &dyn Host, manager: &ManagerHandle, missing_definition: Severity) {
        let mut delay = FIRST_DELAY;
        loop {
            let seen = self.wake.generation();
            let had_synced = self.have_caches_synced.load(Ordering::SeqCst);
            if self.is_stopped.load(Ordering::SeqCst) {
                return;
            }
            let needs = manager.0.needs();
            let Inspected { findings, was_interrupted } = inspect(host, &needs, missing_definition).await;
            if !was_interrupted || (had_synced && !self.has_failed()) {
                if let Some(elector) = manager.elector() {
                    elector.set_yielding(findings.first_error().is_some());
                }
                manager.0.hooks.audit.checked(&needs, &findings.denied);
                self.publish(findings);
                manager.factory().changed().notify();
                if !self.has_failed() {
                    return;
                }
            }
            host.wait(&self.wake, seen, Some(manager.factory().clock().instant_now() + delay)).await;
            delay = MAX_DELAY.min(delay * 2);
        }
    }

    /// Logs only changes, because the check repeats.
    fn publish(&self, findings: Findings) {
        let had_failed = self.has_failed();
        if self.findings.lock().replace(findings.clone()).as_ref() == Some(&findings) {
            return;
        }
        _ = guard::call(|| {
            for (severity, message) in &findings.problems {
                match severity {
                    Severity::Warning => tracing::warn!("{}", Escaped(message)),
                    Severity::NotReady | Severity::Blocking => tracing::error!("{}", Escaped(message)),
                }
            }
            for message in &findings.unchecked {
                tracing::warn!("{}", Escaped(message));
            }
            let user = Escaped(findings.user.as_deref().unwrap_or("the current user"));
            match findings.worst() {
                Some(Severity::Blocking) => {
                    tracing::error!(
                        "this replica is not ready and does not lead until that is fixed; checked as {user}"
                    );
                }
                Some(Severity::NotReady) => {
                    tracing::error!("this replica is not ready until that is fixed; checked as {user}");
                }
                Some(Severity::Warning) | None if had_failed => {
                    tracing::info!("the check of permissions and CRDs passes now")
                }
                Some(Severity::Warning) | None => {}
            }
        });
    }
}
