//! [`SendQueue`]: checks the write fences again for requests that have waited for the task of their connection.
//!
//! An HTTP/2 request passes its fences, and is then written by another task. If a reconciler blocks the thread in
//! between, the Lease can be lost before that task runs.

use super::request::Outgoing;
use super::send_gate::SendGate;
use crate::base::sync::Mutex;
use std::mem;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A request that is written within this time counts as sent at once. Holding it back would fail the connection's other
/// requests too. This is far less than the time between a leader's renew deadline and a takeover.
const MAX_UNCHECKED: Duration = Duration::from_millis(100);

/// The requests that were passed to one connection since its task last ran.
#[derive(Clone, Default)]
pub struct SendQueue(Arc<Mutex<Vec<Queued>>>);

struct Queued {
    at: Instant,
    gate: Arc<SendGate>,
}

impl SendQueue {
    /// Calls `enqueue`, which passes `outgoing` to the connection and wakes its task.
    pub fn add<R>(&self, outgoing: &Outgoing, enqueue: impl FnOnce() -> R) -> R {
        // Held throughout, so that the woken task finds the entry.
        let mut queued = self.0.lock();
        queued.extend(outgoing.gate.clone().map(|gate| Queued { at: Instant::now(), gate }));
        enqueue()
    }

    /// Call it before each poll of the connection. If it returns false, drop the connection without writing to it.
    pub fn may_flush(&self) -> bool {
        let queued = mem::take(&mut *self.0.lock());
        queued.iter().all(|request| request.at.elapsed() < MAX_UNCHECKED || request.gate.check().is_ok())
    }
}
