//! Rejects one write for the explorer of `informer-testkit`.
//!
//! A fault rule sees a request before it is known whether it changes anything. Here a dry run decides that first.

use super::Server;
use crate::fault::is_background;
use crate::message::HttpRequest;

/// The write that is scheduled to be rejected.
#[derive(Debug, Default)]
pub(super) struct Rejection {
    /// The value of `client_writes` at which the next write is rejected.
    at: Option<u64>,
    /// During the dry run, whether the request would change something.
    would_write: Option<bool>,
}

impl Rejection {
    /// A dry run has left out a change.
    pub(super) fn note_skipped_write(&mut self) {
        self.would_write = self.would_write.map(|_| true);
    }
}

#[doc(hidden)]
impl Server {
    /// Applies `count` more [client writes](Self::client_writes), and responds to the next one with 500 instead.
    pub fn reject_write_after(&mut self, count: u64) {
        self.rejection.at = Some(self.client_writes.saturating_add(count));
    }

    /// True until that write has been rejected.
    pub fn is_rejection_pending(&self) -> bool {
        self.rejection.at.is_some()
    }
}

impl Server {
    pub(super) fn rejects(&mut self, request: &HttpRequest) -> bool {
        let is_candidate = self.rejection.at == Some(self.client_writes)
            && request.method != "GET"
            && self.target(&request.path).is_ok_and(|it| !is_background(&self.tables[it.table].resource));
        let is_rejected = is_candidate && self.would_write(request);
        self.rejection.at.take_if(|_| is_rejected).is_some()
    }

    /// True if the request would change something.
    pub(super) fn would_write(&mut self, request: &HttpRequest) -> bool {
        self.dry_run = true;
        self.rejection.would_write = Some(false);
        _ = self.route(request);
        self.dry_run = false;
        self.warnings.clear();
        self.rejection.would_write.take() == Some(true)
    }

    /// Takes the request's own `dryRun` option. Such a request is not a write.
    pub(super) fn set_dry_run(&mut self, is_requested: bool) {
        self.dry_run |= is_requested;
        self.rejection.would_write.take_if(|_| is_requested);
    }
}
