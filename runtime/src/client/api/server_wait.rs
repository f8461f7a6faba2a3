//! [`ServerWait`]: reports to a reconcile how long one of its calls waits for the API server.

use std::panic::AssertUnwindSafe;

/// Exists while a call waits for the server. Dropping it ends the wait, so a cancelled call is reported too.
pub struct ServerWait(AssertUnwindSafe<Box<dyn Fn() + Send + Sync>>);

impl ServerWait {
    pub(crate) fn new(on_end: impl Fn() + Send + Sync + 'static) -> Self {
        ServerWait(AssertUnwindSafe(Box::new(on_end)))
    }
}

impl Drop for ServerWait {
    fn drop(&mut self) {
        (*self.0)();
    }
}
