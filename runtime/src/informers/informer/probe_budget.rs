//! [`LockedProbeBudget`]: the budget that a factory's informers share for their version probes.

use informer_core::__private::informer::{ProbeBudget, SharedProbeBudget};
use informer_core::Version;
use informer_core::time::Time;
use std::sync::{Mutex, PoisonError};

/// The core's budget, for the drivers of one factory.
#[derive(Default)]
pub(crate) struct LockedProbeBudget(Mutex<ProbeBudget>);

impl SharedProbeBudget for LockedProbeBudget {
    fn try_start(&self, now: Time, cursor: &Version) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).try_start(now, cursor)
    }
}
