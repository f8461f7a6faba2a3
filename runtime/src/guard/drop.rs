//! Drops the user's values and catches panics in their destructors.

use std::fmt;
use std::ops::{Deref, DerefMut};

/// Drops many, each as [`drop_quietly`] does: under one guard, and under another one behind each that panics. What is
/// dropped must come one by one, as from `into_objects`: two that panic in one would end the process.
pub(crate) fn drop_each<T>(mut dropped: impl Iterator<Item = T>) {
    while crate::guard::call(|| dropped.by_ref().for_each(drop)).is_err() {}
}

/// A type's own `drop` is user code, and its panic costs nobody else anything.
pub(crate) fn drop_quietly<T>(dropped: T) {
    // Nobody is left to be told: it is gone either way.
    let _ = crate::guard::call(|| drop(dropped));
}

/// A function of the user's that a runtime has a handle of, perhaps the last one. What it has captured is code of the user's,
/// too, and a panic of its `drop` is passed over. One for each function: two that panic in one drop would end the process.
///
/// ```
/// use informer_runtime::guard::Quiet;
///
/// struct Captured;
///
/// impl Drop for Captured {
///     fn drop(&mut self) {
///         panic!("nobody else's affair");
///     }
/// }
///
/// let captured = Captured;
/// let function = Quiet::new(move || {
///     let _captured = &captured;
///     7
/// });
/// assert_eq!(function(), 7);
/// drop(function);
/// ```
pub struct Quiet<F>(Option<F>);

impl<F> Quiet<F> {
    /// Takes the function over.
    pub fn new(function: F) -> Self {
        Quiet(Some(function))
    }
}

impl<F> fmt::Debug for Quiet<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Quiet")
    }
}

const THERE: &str = "it is taken only when this is dropped";

impl<F> Deref for Quiet<F> {
    type Target = F;

    fn deref(&self) -> &F {
        self.0.as_ref().expect(THERE)
    }
}

impl<F> DerefMut for Quiet<F> {
    fn deref_mut(&mut self) -> &mut F {
        self.0.as_mut().expect(THERE)
    }
}

impl<F> Drop for Quiet<F> {
    fn drop(&mut self) {
        drop_quietly(self.0.take());
    }
}
