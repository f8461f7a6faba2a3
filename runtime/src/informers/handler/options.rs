//! [`HandlerOptions`]: the settings of one handler.

use crate::base::guard::CatchDropPanic;
use crate::base::sync::Arc;
use informer_core::Key;
use informer_core::listener::{Overflow, Recreated};
use informer_core::time::Duration;
use std::fmt;

/// The [`HandlerOptions::on_synced`] callback, as an adapter holds it.
pub type OnSynced = CatchDropPanic<Arc<dyn Fn() + Send + Sync>>;

/// The settings of one handler. Pass them to `Informer::handle_with`.
///
/// ```
/// # use informer_runtime::adapters::exports as informer_tokio;
/// use informer_tokio::handlers::HandlerOptions;
/// use std::time::Duration;
///
/// // This handler receives every change, and all cached objects again once an hour.
/// let hour = Duration::from_secs(3_600);
/// let options = HandlerOptions::named("audit").with_resync(hour);
/// assert_eq!(options.resync, Some(hour));
/// ```
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct HandlerOptions {
    /// The name in logs and reports. If it is empty, one is generated.
    pub name: String,
    /// The resync period. `None` uses the informer's, and zero turns resync off.
    pub resync: Option<Duration>,
    /// What happens when the handler falls behind. Under [`Overflow::Pause`],
    /// [`held_up_by`](crate::informers::informer::InformerHandle::held_up_by) names the handlers that block the informer. Up to
    /// eight notifications that the handler has already claimed are neither counted nor coalesced.
    pub overflow: Overflow,
    /// How an object that was deleted and recreated unseen is delivered.
    pub recreated: Recreated,
    /// Called once on the handler's thread or task, after the initial state and before any later notification.
    pub on_synced: Option<Arc<dyn Fn() + Send + Sync>>,
    /// The handler enqueues keys for a controller.
    pub(crate) is_source: bool,
    /// The handler receives only the objects that pass a filter, so an update can be a deletion to it.
    pub(crate) is_filtered: bool,
    pub(crate) own_queue: Option<OwnQueue>,
    pub(crate) on_quarantine: Option<OnQuarantine>,
    pub(crate) on_left_out: Option<OnLeftOut>,
    pub(crate) on_install_change: Option<OnInstallChange>,
    /// Wakes a consumer that reads several handlers.
    pub(crate) signal: Option<crate::base::sync::Arc<crate::base::sync::Signal>>,
}

/// A queue to which a handler moves the keys of its notifications. A change is finished only when its key has left it.
#[derive(Clone)]
pub(crate) enum OwnQueue {
    /// The queue of an acknowledged stream.
    Items(FirstUnfinished),
    /// The queue of `enqueue_to`, of `enqueue_mapped` or of a controller.
    Workers(FirstUnfinished),
}

/// Returns the position of the first commit whose change of a key may be waiting, in flight or failing. The driver calls
/// it, so it must not run user code or block.
type FirstUnfinished = Arc<dyn Fn(&Key) -> Option<u64> + Send + Sync>;

/// The first unfinished position for a queue that cannot tell the changes of a key apart.
pub(crate) const EVERY_COMMIT: u64 = 0;

impl OwnQueue {
    pub(super) fn first_unfinished(&self, key: &Key) -> Option<u64> {
        let (OwnQueue::Items(first_unfinished) | OwnQueue::Workers(first_unfinished)) = self;
        first_unfinished(key)
    }
}

/// Returns the options for a handler that the caller wraps in a filter.
pub fn with_filter(options: HandlerOptions) -> HandlerOptions {
    HandlerOptions { is_filtered: true, ..options }
}

/// Called by the driver after a commit, so it must not block.
pub(crate) type OnQuarantine = Arc<dyn Fn(&informer_core::store::QuarantineChange) + Send + Sync>;

/// Like [`OnQuarantine`], for a watch event of an object that the filter leaves out.
pub(crate) type OnLeftOut = Arc<dyn Fn(&Key) + Send + Sync>;

/// Called by the driver when an optional resource has appeared or disappeared.
pub(crate) type OnInstallChange = Arc<dyn Fn() + Send + Sync>;

impl fmt::Debug for HandlerOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "options of handler {:?}", self.name)
    }
}

impl HandlerOptions {
    /// Creates the default options with a name.
    ///
    /// See the example on [`HandlerOptions`].
    pub fn named(name: &str) -> Self {
        HandlerOptions { name: name.to_string(), ..HandlerOptions::default() }
    }

    /// Sets what happens when the handler falls behind.
    ///
    /// ```
    /// # use informer_core::listener::Overflow;
    /// # use informer_runtime::informers::handler::HandlerOptions;
    /// let options = HandlerOptions::named("audit").with_overflow(Overflow::Pause { limit: 100 });
    /// assert_eq!(options.overflow, Overflow::Pause { limit: 100 });
    /// ```
    #[must_use]
    pub fn with_overflow(mut self, overflow: Overflow) -> Self {
        self.overflow = overflow;
        self
    }

    /// Sets how an object that was deleted and recreated unseen is delivered.
    ///
    /// ```
    /// # use informer_core::listener::Recreated;
    /// # use informer_runtime::informers::handler::HandlerOptions;
    /// let options = HandlerOptions::named("dns").with_recreated(Recreated::Flagged);
    /// assert_eq!((options.recreated, HandlerOptions::default().recreated), (Recreated::Flagged, Recreated::Split));
    /// ```
    #[must_use]
    pub fn with_recreated(mut self, recreated: Recreated) -> Self {
        self.recreated = recreated;
        self
    }

    /// Sets this handler's resync period. Zero turns resync off.
    ///
    /// See the example on [`HandlerOptions`].
    #[doc(alias = "AddEventHandlerWithResyncPeriod")]
    #[must_use]
    pub fn with_resync(mut self, period: Duration) -> Self {
        self.resync = Some(period);
        self
    }
}
