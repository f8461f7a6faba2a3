//! What `informer-testkit` needs from a factory.

use crate::config::Config;
use crate::error::Error;
use crate::factory::FactoryCore;
use crate::informer::Status;
pub use crate::informer::probe::Progress;
use crate::informer::probe::Reply;
use crate::sync::Arc;
use crate::sync::atomic::Ordering;

/// The `Factory` of any runtime.
pub trait AnyFactory: Clone + Send + 'static {
    /// A factory with a new client and default options.
    fn connect(config: Config) -> Result<Self, Error>;
    /// Calls `start`.
    fn start_informers(&self);
    /// The part that all runtimes share.
    fn core(&self) -> &FactoryCore;
}

/// A pending question to one informer's driver.
pub struct Probe {
    status: Arc<Status>,
    reply: Reply,
}

/// Asks every informer for its progress.
pub fn probe_informers(factory: &FactoryCore) -> Vec<Probe> {
    let statuses = factory.registry().statuses().into_iter();
    let probes = statuses.map(|status| Probe { reply: status.probes.request(), status }).collect();
    factory.wake().notify();
    probes
}

impl Probe {
    /// The informer's name in logs.
    pub fn subject(&self) -> &str {
        &self.status.subject
    }

    /// The reply, once the driver has given it or has stopped.
    pub fn result(&self) -> Option<Progress> {
        if self.status.stopped.load(Ordering::Acquire) {
            return Some(Progress { resource: None, version: String::new(), delivered: false, installed: None });
        }
        self.reply.get().cloned()
    }
}
