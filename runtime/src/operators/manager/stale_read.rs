//! [`StaleRead`]: refuses the writes of a leader task that has read a cache which its manager did not wait for.
//!
//! ```text
//! no stale read ── it reads such a cache ──► stale ── it tries to write ──► refused ── it starts again ──► no stale read
//! ```
//!
//! A task that only reads is left alone. One whose write is refused has failed, even if it ignores the error, because
//! only a new start is free of what it has read.

use crate::base::sync::Mutex;

#[derive(Default)]
pub(super) struct StaleRead(Mutex<Option<Read>>);

struct Read {
    /// Describes the first such cache.
    cache: String,
    has_refused_write: bool,
}

impl StaleRead {
    pub(super) fn record(&self, cache: impl FnOnce() -> String) {
        self.0.lock().get_or_insert_with(|| Read { cache: cache(), has_refused_write: false });
    }

    /// Call it for each write. Returns true if that must not be sent.
    pub(super) fn refuse_write(&self) -> bool {
        let mut read = self.0.lock();
        let Some(read) = read.as_mut() else { return false };
        read.has_refused_write = true;
        true
    }

    pub(super) fn has_refused_write(&self) -> bool {
        self.0.lock().as_ref().is_some_and(|read| read.has_refused_write)
    }

    /// The error of the refused write, if there was one.
    pub(super) fn refusal(&self) -> Option<String> {
        let read = self.0.lock();
        let Read { cache, .. } = read.as_ref().filter(|read| read.has_refused_write)?;
        Some(format!("writes are disabled: this task has read the cache of {cache}; check is_readable() first"))
    }

    pub(super) fn reset(&self) {
        *self.0.lock() = None;
    }
}
