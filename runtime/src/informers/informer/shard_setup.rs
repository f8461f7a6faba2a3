//! [`ShardSetup`]: one run of the function that sets up a sharded controller.
//!
//! That function runs again at each start of a shard. So whatever it adds to an older factory, such as the manager's,
//! is added again, and never removed. The function can reach such a factory through any value that it has captured,
//! so only its thread shows that a request comes from it.

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};

thread_local! {
    static CURRENT: Cell<Option<ShardSetup>> = const { Cell::new(None) };
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct ShardSetup(u64);

impl ShardSetup {
    /// Runs `set_up`, which creates the shard's factory and passes it to the user's function.
    pub(crate) fn run<R>(set_up: impl FnOnce() -> R) -> R {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let setup = ShardSetup(NEXT.fetch_add(1, Ordering::Relaxed));
        let _restore = Restore(CURRENT.replace(Some(setup)));
        set_up()
    }

    /// The setup that this thread runs.
    pub(crate) fn current() -> Option<Self> {
        CURRENT.get()
    }
}

/// Ends a setup, also if it panics.
struct Restore(Option<ShardSetup>);

impl Drop for Restore {
    fn drop(&mut self) {
        CURRENT.set(self.0);
    }
}
