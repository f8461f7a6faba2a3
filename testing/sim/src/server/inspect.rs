//! What `informer-testkit` needs beyond the public API.

use super::{Reply, Server, Work};
use crate::message::{CallId, HttpRequest};
use crate::object::StoredObject;
use crate::status::Status;
use informer_core::Resource;
use std::sync::Arc;

type State = Option<Arc<StoredObject>>;

/// The most warnings that are kept for a caller that does not take them.
const MAX_CALL_WARNINGS: usize = 1_000;

#[doc(hidden)]
impl Server {
    /// Carries out a request for one object, without the fault rules.
    pub fn call(&mut self, request: &HttpRequest) -> Result<String, Status> {
        let response = self.route(request);
        self.dry_run = false;
        self.keep_warnings();
        self.settle();
        if let Reply::Json { text, .. } = response? { Ok(text) } else { Err(Status::not_found()) }
    }

    /// Keeps the warnings of a write that has no HTTP response.
    pub(super) fn keep_warnings(&mut self) {
        for warning in std::mem::take(&mut self.warnings) {
            self.keep_warning(warning);
        }
    }

    /// Keeps a warning for the test kit to print.
    pub(super) fn keep_warning(&mut self, warning: String) {
        if self.call_warnings.len() < MAX_CALL_WARNINGS && !self.call_warnings.contains(&warning) {
            self.call_warnings.push(warning);
        }
    }

    pub(crate) fn take_call_warnings(&mut self) -> Vec<String> {
        std::mem::take(&mut self.call_warnings)
    }

    /// The version, old state and new state of each remembered change after `version`.
    pub fn changes_after(&self, resource: &Resource, version: u64) -> Vec<(u64, State, State)> {
        let changes = self.table_of(resource).into_iter().flat_map(|at| self.tables[at].changes_after(version));
        changes.map(|change| (change.version, change.old.clone(), change.new.clone())).collect()
    }

    /// The version at which a resource's watches are held.
    pub fn held_at(&self, resource: &Resource) -> Option<u64> {
        Some(self.tables[self.table_of(resource)?].hold.as_ref()?.version)
    }

    /// How many requests of clients have changed something other than Events and Leases.
    pub fn client_writes(&self) -> u64 {
        self.client_writes
    }

    /// Sends a bookmark on every watch that allows them.
    pub fn send_bookmarks(&mut self) {
        for id in self.calls.keys().copied().collect::<Vec<CallId>>() {
            if let Some(Work::Watch(watch)) = self.calls.get_mut(&id).map(|call| &mut call.work) {
                watch.request_bookmark();
                self.make_ready(id);
            }
        }
    }
}
