//! The hook through which a runtime catches panics in user code.

use alloc::string::String;

/// Calls user code and turns a panic into an error. The core cannot catch a panic (`no_std`); runtimes can.
pub trait Guard {
    /// Runs `work` to its end, or says why it panicked.
    ///
    /// # Errors
    ///
    /// The text of the panic.
    fn run(&self, work: &mut dyn FnMut()) -> Result<(), String>;
}

/// Lets panics pass: for tests and drivers that want to die.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoGuard;

impl Guard for NoGuard {
    fn run(&self, work: &mut dyn FnMut()) -> Result<(), String> {
        work();
        Ok(())
    }
}

/// Drops what nobody gets: code of the user's, whose panic harms nobody, and there is nobody to be told of it.
pub(crate) fn drop_guarded<V>(guard: &dyn Guard, unfit: V) {
    let mut unfit = Some(unfit);
    let _ = guard.run(&mut || drop(unfit.take()));
}
