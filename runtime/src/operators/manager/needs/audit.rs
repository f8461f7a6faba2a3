//! [`Audit`]: the requests of a manager's clients that no declaration covers. The test kit fails a test for them.

use crate::api::RequestReport;
use crate::sync::{Mutex, OnceLock};
use informer_core::__private::{Needs, Permission};
use std::collections::BTreeSet;

/// Outside a test nothing takes the entries, so they are bounded.
const MAX_UNDECLARED: usize = 100;

/// Compares each request with the needs.
#[derive(Default)]
pub(crate) struct Audit {
    /// Set when the manager starts.
    needs_at_start: OnceLock<Needs>,
    /// Without the names of objects.
    undeclared: Mutex<BTreeSet<Permission>>,
}

impl Audit {
    pub(crate) fn start(&self, needs: Needs) {
        self.needs_at_start.get_or_init(|| needs);
    }

    pub(crate) fn note(&self, request: &RequestReport) {
        let Some(needs) = self.needs_at_start.get() else { return };
        for mut permission in request.permissions().into_iter().filter(|permission| !needs.covers(permission)) {
            permission.access.name.clear();
            let mut undeclared = self.undeclared.lock();
            if undeclared.len() < MAX_UNDECLARED {
                undeclared.insert(permission);
            }
        }
    }

    /// The undeclared requests since the last call. `current_needs` includes what was declared after the start.
    pub(crate) fn take(&self, current_needs: impl FnOnce() -> Needs) -> Vec<Permission> {
        let mut undeclared = Vec::from_iter(std::mem::take(&mut *self.undeclared.lock()));
        if !undeclared.is_empty() {
            let needs = current_needs();
            undeclared.retain(|permission| !needs.covers(permission));
        }
        undeclared
    }
}
