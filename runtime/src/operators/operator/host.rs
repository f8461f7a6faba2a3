//! What the calls of a reconciler need of the reconcile and the controller in which they run.

use super::progress::Progress;
use super::state::OperatorState;
use crate::api::plan_log::PlanEntry;
use crate::observe::Observed;
use crate::sync::{Arc, Mutex};
use informer_core::Key;
use informer_core::time::{Duration, Time};

/// One run of a reconciler.
pub(crate) trait Reconcile: Send + Sync {
    /// The key of the parent.
    fn key(&self) -> &Key;
    fn progress(&self) -> &Mutex<Progress>;
    /// Where its writes are recorded, if it is part of a plan.
    fn plan_entry(&self) -> Option<&PlanEntry>;
    /// The value of [`OperatorState::install_changes`] when it began.
    fn install_changes(&self) -> u64;
    /// `None` if the controller keeps no such state, or has stopped.
    fn state(&self) -> Option<Arc<OperatorState>>;
    /// `None` once the controller has ended.
    fn controller(&self) -> Option<Arc<dyn Host>>;
}

/// A running controller.
pub(crate) trait Host: Send + Sync {
    /// The name in logs and metrics.
    fn name(&self) -> &str;
    fn now(&self) -> Time;
    fn observe(&self, observed: &Observed<'_>);
    /// Runs `key` after `delay` at the latest, whatever its current reconcile returns.
    fn enqueue_after(&self, key: Key, delay: Duration);
}
