//! [`RunningHandlers`]: names the handlers that keep a stop from completing.

use super::registration::Registration;
use super::shared::HandlerShared;
use crate::base::observe::Observed;
use crate::base::sync::atomic::Ordering;
use crate::base::sync::{Arc, Mutex, Weak};

/// The callback handlers of a factory. It includes removed ones, because a stop also waits for their last call.
#[derive(Default)]
pub(crate) struct RunningHandlers(Mutex<Vec<Entry>>);

#[derive(Clone)]
struct Entry {
    /// What the handler's informer reads.
    subject: Arc<str>,
    handler: Weak<HandlerShared>,
}

impl RunningHandlers {
    pub(crate) fn add(&self, subject: &Arc<str>, registration: &Registration) {
        let mut entries = self.0.lock();
        entries.retain(|entry| entry.handler.strong_count() > 0);
        entries.push(Entry { subject: Arc::clone(subject), handler: Arc::downgrade(&registration.shared) });
    }

    /// Reports each handler that is closed, and has not ended.
    pub(crate) fn report_stuck(&self, server: &str, observe: impl Fn(&Observed<'_>)) {
        // The observer is user code, so it must not run under the lock.
        let entries = self.0.lock().clone();
        for entry in entries {
            let Some(handler) = entry.handler.upgrade() else { continue };
            if handler.closed.load(Ordering::Acquire) && !handler.finished.load(Ordering::Acquire) {
                observe(&Observed::HandlerStuck { server, subject: &entry.subject, handler: &handler.name });
            }
        }
    }
}
