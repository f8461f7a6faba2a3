//! [`SendGate`]: the last check before a request is written to a connection, and the record that it was.

use super::error::Fault;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// A check before each write is sent. It returns false while writes are forbidden.
pub type WriteFence = Arc<dyn Fn() -> bool + Send + Sync>;

/// Says why a fence is closed, if the cause is neither the Lease nor an abort.
type Explain = Box<dyn Fn() -> Option<String> + Send + Sync>;

/// The write fences of one request, and whether the request has passed them.
pub(crate) struct SendGate {
    fences: Vec<WriteFence>,
    explain: Explain,
    passed: AtomicBool,
}

impl SendGate {
    pub(crate) fn new(fences: Vec<WriteFence>, explain: Explain) -> Self {
        SendGate { fences, explain, passed: AtomicBool::new(false) }
    }

    pub(crate) fn check(&self) -> Result<(), Fault> {
        if self.fences.iter().all(|fence| fence()) {
            return Ok(());
        }
        let usual = "writes are disabled: this process is not the leader, or the controller was aborted";
        Err(Fault::broken(self.explanation().as_deref().unwrap_or(usual)))
    }

    pub(crate) fn explanation(&self) -> Option<String> {
        (self.explain)()
    }

    /// Checks the fences, and records that the request may reach the server from now on.
    pub(crate) fn pass(&self) -> Result<(), Fault> {
        self.check().inspect(|()| self.passed.store(true, Ordering::SeqCst))
    }

    pub(crate) fn was_passed(&self) -> bool {
        self.passed.load(Ordering::SeqCst)
    }
}

impl fmt::Debug for SendGate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SendGate").field("passed", &self.passed).finish_non_exhaustive()
    }
}
