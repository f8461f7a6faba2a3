//! The hook through which a runtime catches panics in user code.

use alloc::string::String;

/// Calls user code and turns a panic into an error. The core cannot catch a panic (`no_std`); runtimes can.
pub trait Guard {
    /// Runs `work`, catching a panic if the implementation can.
    ///
    /// # Errors
    ///
    /// The panic message.
    fn run(&self, work: &mut dyn FnMut()) -> Result<(), String>;
}

/// A guard that lets panics propagate, for tests and for drivers that prefer to crash.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoGuard;

impl Guard for NoGuard {
    fn run(&self, work: &mut dyn FnMut()) -> Result<(), String> {
        work();
        Ok(())
    }
}

/// Drops a value whose `Drop` may be user code. A panic is ignored, because there is no caller to report it to.
pub(crate) fn drop_guarded<V>(guard: &dyn Guard, value: V) {
    let mut value = Some(value);
    let _ = guard.run(&mut || drop(value.take()));
}
