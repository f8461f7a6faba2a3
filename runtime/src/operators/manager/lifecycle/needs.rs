//! Where a manager's start, its plan and `Manager::check` use its needs.

use super::{ManagerCore, ManagerError};
use crate::base::guard;
use crate::base::sync::Arc;
use crate::operators::leader::LEASES;
use crate::operators::leader::host::Host;
use crate::operators::manager::needs::{NeedsCheck, inspect};
use crate::operators::plan::PlanLog;
use informer_core::Escaped;
use informer_operator::__private::needs::{Findings, Needs, Severity};
use informer_operator::{CheckReport, Need};

impl ManagerCore {
    /// Implements `Manager::check`.
    pub async fn check(&mut self, host: &Arc<dyn Host>) -> Result<CheckReport, ManagerError> {
        let needs = self.declare_needs()?;
        let mut findings = inspect(&**host, &needs, self.severity_limit()).await.findings;
        findings.problems.extend(self.check_warnings.drain(..).map(|message| (Severity::Warning, message)));
        Ok(findings.into())
    }

    /// Runs the declarations of the sharded controllers, and returns all needs. It sends no request.
    pub(crate) fn declare_needs(&mut self) -> Result<Needs, ManagerError> {
        self.refuse_rival_shards()?;
        for group in &self.groups {
            let declared = group.declare(self.handle.factory());
            self.handle.0.needs_outside_factory.lock().extend(&declared);
        }
        let needs = self.handle.0.needs();
        needs.validate().map_err(ManagerError::InvalidOptions)?;
        Ok(needs)
    }

    /// The namespaces of the Leases through which replicas share the work, in an election or as shards.
    pub fn lease_namespaces(&self) -> std::collections::BTreeSet<&str> {
        let election = self.handle.elector().map(|elector| elector.key().namespace());
        self.groups.iter().map(|group| group.key().namespace()).chain(election).collect()
    }

    /// Starts the checks of a run, if they are on. Conflicting controllers are refused either way.
    pub(super) fn start_checks(&mut self) -> Result<(), ManagerError> {
        if !self.handle.0.checks_needs || self.planning.is_some() {
            return self.refuse_rival_shards();
        }
        let needs = self.declare_needs()?;
        self.handle.0.hooks.audit.start(needs);
        if let Some(host) = self.host.as_ref().filter(|_| self.sends_checks) {
            NeedsCheck::spawn(host, &self.handle, self.severity_limit());
        }
        Ok(())
    }

    pub(super) fn stop_checks(&self) {
        if let Some(check) = self.handle.0.check.get() {
            check.stop();
        }
    }

    /// Makes a plan incomplete for each unmet need, if the checks are on. Returns false if the plan cannot go on.
    pub(super) async fn check_for_plan(&mut self, host: &Arc<dyn Host>, log: &PlanLog) -> Result<bool, ManagerError> {
        if !self.handle.0.checks_needs {
            return self.refuse_rival_shards().map(|()| true);
        }
        let mut needs = self.declare_needs()?;
        // A plan takes no Lease, so the account of a planner need not be allowed to.
        if self.handle.factory().config().impersonation.is_none() {
            needs.waive(&Need::new(LEASES, &["get", "list", "watch", "create", "update", "delete"]));
        }
        let findings = inspect(&**host, &needs, self.severity_limit()).await.findings;
        let (warnings, errors): (Vec<_>, Vec<_>) =
            findings.problems.iter().partition(|(severity, _)| *severity == Severity::Warning);
        for (_, message) in errors {
            log.with(|planner| planner.unmet_need(message));
        }
        for message in warnings.into_iter().map(|(_, message)| message).chain(&findings.unchecked) {
            _ = guard::call(|| tracing::warn!("{}", Escaped(message)));
        }
        if let Some(user) = findings.user.as_ref().filter(|_| findings.first_error().is_some()) {
            log.with(|planner| planner.unmet_need(&format!("the check was made as {user}")));
        }
        Ok(!self.is_every_namespace_denied(&findings))
    }

    /// A plan skips an informer that gets a 403, but a multi-namespace one waits until it has listed some namespace.
    fn is_every_namespace_denied(&self, findings: &Findings) -> bool {
        let caches = self.handle.factory().registry().caches();
        let kinds = caches.iter().filter(|cache| cache.namespaces().is_some()).filter_map(|cache| cache.kind_use());
        kinds
            .map(|kind| kind.lists())
            .any(|lists| !lists.is_empty() && lists.iter().all(|it| findings.denied.contains(it)))
    }

    /// Independent controllers are meant to run while another one lacks its CRD or its permissions.
    fn severity_limit(&self) -> Severity {
        if self.starts_independently { Severity::NotReady } else { Severity::Blocking }
    }
}

/// Keeps a manager that has not run yet from checking its needs with the server. It still notes undeclared requests.
pub fn skip_check_requests(manager: &mut ManagerCore) {
    manager.sends_checks = false;
}
