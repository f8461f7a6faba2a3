//! [`IndexWarnings`]: reports the reads that find nothing because their index does not exist.

use crate::observe::Observed;
use crate::sync::{Mutex, OnceLock};
use std::collections::BTreeSet;
use std::panic::AssertUnwindSafe;

/// How many names are reported and remembered for one cache. A program can compute any number of wrong ones.
const MAX_NAMES: usize = 64;

type Observe = dyn Fn(&Observed<'_>) + Send + Sync;

/// The warnings about one cache's indexes. Each name is reported once, however many handles have it.
#[derive(Default)]
pub(crate) struct IndexWarnings {
    observe: OnceLock<AssertUnwindSafe<Box<Observe>>>,
    reported: Mutex<BTreeSet<String>>,
}

impl IndexWarnings {
    /// Sets the receiver of the warnings. Only the first call has an effect.
    pub(crate) fn send_to(&self, observe: Box<Observe>) {
        _ = self.observe.set(AssertUnwindSafe(observe));
    }

    /// Reports `warning` if it is the first about `index`. The caller must not hold the store's lock.
    pub(super) fn report_once(&self, index: &str, warning: &Observed<'_>) {
        let mut reported = self.reported.lock();
        let is_first = reported.len() < MAX_NAMES && reported.insert(index.into());
        drop(reported);
        if is_first && let Some(observe) = self.observe.get() {
            observe.0(warning);
        }
    }
}
