//! [`HandlerOptions`]: the settings of one handler.

use crate::guard::Quiet;
use crate::sync::Arc;
use informer_core::listener::{Overflow, Recreated};
use informer_core::time::Duration;
use std::fmt;

/// [`HandlerOptions::on_synced`], for who calls it.
pub type OnSynced = Quiet<Arc<dyn Fn() + Send + Sync>>;

/// How a handler is fed.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct HandlerOptions {
    /// For reports.
    pub name: String,
    /// Repeat everything in this period; the informer's own if `None`. Zero is never.
    pub resync: Option<Duration>,
    /// What happens when the handler does not keep up. Under [`Overflow::Pause`] the informer waits for it:
    /// [`held_up_by`](crate::informer::InformerHandle::held_up_by) names the handlers for which it does. What a handler has
    /// taken for its next calls, up to eight notifications, does not count and is merged no more.
    pub overflow: Overflow,
    /// What it is told of an object that was deleted and made again unseen.
    pub recreated: Recreated,
    /// Called once, between the last notification of the initial state and the first one after it, where the
    /// notifications are delivered.
    pub on_synced: Option<Arc<dyn Fn() + Send + Sync>>,
    pub(crate) on_quarantine: Option<OnQuarantine>,
}

/// Called by the driver after a commit, so it must not run user code or block.
pub(crate) type OnQuarantine = Arc<dyn Fn(&informer_core::store::QuarantineChange) + Send + Sync>;

impl fmt::Debug for HandlerOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "options of handler {:?}", self.name)
    }
}

impl HandlerOptions {
    /// The defaults, under a name.
    pub fn named(name: &str) -> Self {
        HandlerOptions { name: name.to_string(), ..HandlerOptions::default() }
    }

    /// With another answer to a handler that does not keep up.
    ///
    /// ```
    /// use informer_core::listener::Overflow;
    /// use informer_runtime::handler::HandlerOptions;
    ///
    /// let options = HandlerOptions::named("audit").with_overflow(Overflow::Pause { limit: 100 });
    /// assert_eq!(options.overflow, Overflow::Pause { limit: 100 });
    /// ```
    #[must_use]
    pub fn with_overflow(mut self, overflow: Overflow) -> Self {
        self.overflow = overflow;
        self
    }

    /// With another way to be told of an object that was deleted and made again unseen.
    ///
    /// ```
    /// use informer_core::listener::Recreated;
    /// use informer_runtime::handler::HandlerOptions;
    ///
    /// let options = HandlerOptions::named("dns").with_recreated(Recreated::Flagged);
    /// assert_eq!((options.recreated, HandlerOptions::default().recreated), (Recreated::Flagged, Recreated::Split));
    /// ```
    #[must_use]
    pub fn with_recreated(mut self, recreated: Recreated) -> Self {
        self.recreated = recreated;
        self
    }

    /// Repeats everything in this period; never if it is zero.
    #[must_use]
    pub fn with_resync(mut self, period: Duration) -> Self {
        self.resync = Some(period);
        self
    }
}
