//! [`Abandoned`]: an informer that has stopped because its owner was dropped, and not because the program has stopped it.
//!
//! Listers do not keep an informer running, or a handler that holds one would keep its watch open for ever. So a function
//! that returns only a lister returns a frozen cache. The same drop happens at a normal exit, while workers still read.
//! The two differ only in what follows, so a read panics only after [`GRACE_PERIOD`].

use super::state::InformerState;
use crate::base::guard::lock_order::{self, Level};
use crate::base::sync::Arc;
use std::time::Duration;

/// How long a program may take from the drop to its last read. It is twice a Pod's default grace period.
const GRACE_PERIOD: Duration = Duration::from_secs(60);

/// What was dropped.
#[derive(Clone, Copy)]
pub(crate) enum Abandoned {
    Factory,
    LastLease,
    RunningInformer,
}

impl Abandoned {
    /// The cause and the cure.
    pub(super) fn describe(self) -> &'static str {
        match self {
            Abandoned::Factory => {
                "its factory was dropped; keep the factory for as long as you read, or stop it to keep a frozen cache"
            }
            Abandoned::LastLease => {
                "its last Leased handle was dropped; keep one for as long as you read, or stop the informer to keep a \
                 frozen cache"
            }
            Abandoned::RunningInformer => {
                "its RunningInformer was dropped; keep that for as long as you read, or stop it to keep a frozen cache"
            }
        }
    }

    /// Returns the check to run before each later read of the informer's cache.
    pub(super) fn read_check(self, state: &InformerState) -> Box<dyn Fn() + Send + Sync> {
        let subject = Arc::clone(&state.status.subject);
        let clock = state.shared.clock;
        let dropped_at = clock.now();
        Box::new(move || {
            let is_late = clock.now().since(dropped_at) > GRACE_PERIOD;
            // A driver may see its stop late, and a second panic would abort the process.
            if is_late && lock_order::inside(Level::Driven).is_none() && !std::thread::panicking() {
                panic!("the cache of {subject} is no longer updated: {}", self.describe());
            }
        })
    }
}
