//! [`KeyRecord`]: what a controller keeps for one key, until its object is deleted or the Lease is lost.

use super::run::ActiveRun;
use crate::base::sync::{Arc, Mutex};
use informer_core::controller::{Finished, Verdict};
use informer_core::time::{Duration, Time};
use informer_operator::__private::needs::Permission;
use informer_operator::__private::reconcile::ParentMemory;
use std::collections::{BTreeSet, VecDeque};

/// These two bound what the status page shows of one key.
const MAX_RUNS: usize = 8;
const MAX_ERROR_CHARS: usize = 300;

#[derive(Default)]
pub(crate) struct KeyRecord {
    memory: Option<Arc<Mutex<ParentMemory>>>,
    /// The reconcile that the library has begun, and has yet to conclude.
    pub(crate) active: Option<ActiveRun>,
    /// The latest runs, with the newest first.
    pub(super) runs: VecDeque<RunRecord>,
    pub(super) refused: Option<Box<RefusedRequests>>,
}

/// The requests of one key that have got a 401 or 403, without the names of objects.
#[derive(Default)]
pub(super) struct RefusedRequests {
    /// Those of the running reconcile.
    pub(super) current: BTreeSet<Permission>,
    /// Those of the last one that has ended.
    pub(super) last: BTreeSet<Permission>,
}

/// One run, as the status page shows it.
#[cfg_attr(not(feature = "http-server"), allow(dead_code))]
pub(super) struct RunRecord {
    pub(super) at: Time,
    pub(super) duration: Duration,
    pub(super) trigger: u16,
    pub(super) error: Option<Box<str>>,
}

impl KeyRecord {
    /// The memory of the key's parent, which is created if there is none.
    pub(super) fn memory(&mut self) -> Arc<Mutex<ParentMemory>> {
        Arc::clone(self.memory.get_or_insert_default())
    }

    /// `None` until [`memory`](Self::memory) was called.
    pub(super) fn known_memory(&self) -> Option<Arc<Mutex<ParentMemory>>> {
        self.memory.clone()
    }

    pub(super) fn add_run(&mut self, run: RunRecord) {
        self.runs.truncate(MAX_RUNS - 1);
        self.runs.push_front(run);
    }
}

impl RunRecord {
    pub(super) fn of(finished: &Finished, trigger: u16) -> Self {
        let has_failed = !matches!(finished.verdict, Verdict::Done | Verdict::RequeueAfter(_));
        let error = has_failed.then(|| finished.to_string().chars().take(MAX_ERROR_CHARS).collect());
        RunRecord { at: finished.at, duration: finished.duration, trigger, error }
    }
}
