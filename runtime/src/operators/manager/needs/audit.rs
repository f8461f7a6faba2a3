//! [`Audit`]: the requests of a manager's clients that no declaration covers. The test kit fails a test for them.
//!
//! It also logs a 403, because the reconciler may drop that error.

use crate::base::guard;
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::base::sync::{Mutex, OnceLock};
use crate::client::api::RequestReport;
use informer_core::Escaped;
use informer_operator::__private::needs::{Access, Needs, Permission, Severity};
use std::collections::{BTreeMap, BTreeSet};

/// Outside a test nothing takes the entries, so they are bounded.
const MAX_ENTRIES: usize = 100;

/// Compares each request with the needs.
#[derive(Default)]
pub(crate) struct Audit {
    /// Set when the manager starts.
    needs_at_start: OnceLock<Needs>,
    /// Without the names of objects.
    undeclared: Mutex<BTreeSet<Permission>>,
    /// What informers that were requested after the start lack, once the test kit has taken it.
    late_informers: Mutex<BTreeSet<Permission>>,
    logged: Mutex<BTreeSet<Forbidden>>,
    /// The declared requests that have got a 401 or 403, without the names of objects. The check takes them.
    pub(super) refused: Mutex<BTreeSet<Access>>,
    /// The latest successful request of each declared verb and resource.
    pub(super) succeeded: Mutex<BTreeMap<Access, Permission>>,
    /// The manager is listing the Leases of all namespaces, which no role has to allow.
    pub(crate) is_searching_leases: AtomicBool,
}

/// The requests that share one warning about a 403.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Forbidden {
    /// Without the name of an object.
    access: Access,
    /// A quota in one namespace must not hide that another one is undeclared.
    is_declared: bool,
}

impl Audit {
    pub(crate) fn start(&self, needs: Needs) {
        self.needs_at_start.get_or_init(|| needs);
    }

    pub(crate) fn note(&self, request: &RequestReport) {
        let Some(needs) = self.needs_at_start.get() else { return };
        for mut permission in request.permissions() {
            if self.is_search_of_leases(&permission) {
                continue;
            }
            if request.code == Some(403) && !needs.is_waived(&permission) {
                self.warn_once(needs, &permission, &request.kind);
            }
            if needs.covers(&permission) {
                if matches!(request.code, Some(401 | 403)) {
                    self.refused.lock().insert(Access { name: String::new(), ..permission.access });
                } else if matches!(request.code, Some(200..300)) {
                    self.succeeded
                        .lock()
                        .insert(Access { name: String::new(), ..permission.access.clone() }, permission);
                }
                continue;
            }
            permission.access.name.clear();
            let mut undeclared = self.undeclared.lock();
            if undeclared.len() < MAX_ENTRIES {
                undeclared.insert(permission);
            }
        }
    }

    fn is_search_of_leases(&self, Permission { namespace, access }: &Permission) -> bool {
        self.is_searching_leases.load(Ordering::SeqCst) && namespace.is_empty() && access.resource == "leases"
    }

    /// The check has logged that these are `denied`. The library does without an optional list or watch, so its 403
    /// needs no second warning.
    pub(crate) fn checked(&self, needs: &Needs, denied: &BTreeSet<Permission>) {
        for (Permission { access, .. }, reason) in needs.permissions().filter(|(it, _)| denied.contains(it)) {
            if reason.severity == Severity::Optional && matches!(&*access.verb, "list" | "watch") {
                self.logged.lock().insert(Forbidden { access: access.clone(), is_declared: true });
            }
        }
    }

    fn warn_once(&self, needs: &Needs, permission: &Permission, kind: &str) {
        let is_declared = needs.covers(permission);
        let access = Access { name: String::new(), ..permission.access.clone() };
        let mut logged = self.logged.lock();
        if logged.len() >= MAX_ENTRIES || !logged.insert(Forbidden { access, is_declared }) {
            return;
        }
        drop(logged);
        let advice = if is_declared {
            "the operator declares that, so check its roles, quotas, admission and the namespace's state".into()
        } else {
            format!("add {}, and apply the manifests again", declaration(permission, kind))
        };
        let warning = format!("the API server has refused {permission} with 403; {advice}");
        _ = guard::call(|| tracing::warn!("{}", Escaped(&warning)));
    }

    /// The undeclared requests since the last call. A declaration after the start does not count, because no printed role
    /// has it. The requests of informers pass no hook, so `current_needs` has to show those.
    pub(crate) fn take(&self, current_needs: impl FnOnce() -> Needs) -> BTreeSet<Permission> {
        let mut undeclared = std::mem::take(&mut *self.undeclared.lock());
        let Some(at_start) = self.needs_at_start.get() else { return undeclared };
        for (permission, reason) in current_needs().permissions() {
            let is_of_informer = matches!(&*permission.access.verb, "list" | "watch");
            let is_missing = is_of_informer && reason.severity != Severity::Optional && !at_start.covers(permission);
            if is_missing && self.late_informers.lock().insert(permission.clone()) {
                undeclared.insert(permission.clone());
            }
        }
        undeclared
    }
}

/// The code that declares `permission`, and where it goes.
fn declaration(Permission { namespace, access }: &Permission, kind: &str) -> String {
    let kind = if kind.is_empty() { "TYPE" } else { kind };
    let call = format!("::<{kind}>(&[{:?}])", access.verb);
    let place = if namespace.is_empty() { "cluster_wide()".into() } else { format!("in_namespace({namespace:?})") };
    match access.resource.split_once('/') {
        Some((_, name)) => format!(
            "`.need(Need::of{call}.subresource({name:?}))` to the operator (outside its namespaces, with `.{place}`)"
        ),
        None => format!(
            "`.needs{call}` to the controller (outside its namespaces, `.need(Need::of{call}.{place})` to the operator)"
        ),
    }
}
