//! Calls user code: catches its panics, and rejects waits that would deadlock.
//!
//! `panic = "abort"` disables the isolation: the process ends with the panic.

mod drop;
pub(crate) mod lock_order;
mod task;

pub use task::{Guarded, guarded};

pub use drop::CatchDropPanic;
pub(crate) use drop::{drop_catching_panic, drop_each};

use crate::base::error::Error;
use crate::base::sync::thread_local;
use informer_core::decode::Guard;
use lock_order::Level;
use std::any::Any;
use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind};

thread_local! {
    static INSIDE: Cell<bool> = const { Cell::new(false) };
}

/// True on a thread that is running a handler, a reconciler or another callback of ours.
pub fn is_inside() -> bool {
    INSIDE.with(Cell::get)
}

/// Rejects a blocking call `what` that could not complete before the current callback returns.
///
/// # Errors
///
/// [`Error::WouldDeadlock`] inside a handler or reconciler, or in code that an informer waits for.
pub fn refuse_inside(what: &'static str) -> Result<(), Error> {
    refuse_if_holding(Level::Driven, what)?;
    if is_inside() { Err(Error::WouldDeadlock { what, place: "a handler or reconciler".into() }) } else { Ok(()) }
}

/// Rejects a wait for a resource of `level` if the lock order forbids it on this thread.
///
/// # Errors
///
/// [`Error::WouldDeadlock`], which names the callback that is running.
pub(crate) fn refuse_if_holding(level: Level, what: &'static str) -> Result<(), Error> {
    lock_order::inside(level).map_or(Ok(()), |place| Err(Error::WouldDeadlock { what, place: place.into() }))
}

/// Calls user code and catches a panic.
///
/// # Errors
///
/// The panic message.
pub fn call<R>(work: impl FnOnce() -> R) -> Result<R, String> {
    let before = replace_inside(true);
    let outcome = catch(work);
    replace_inside(before);
    outcome
}

#[inline]
fn replace_inside(is_inside: bool) -> bool {
    INSIDE.with(|inside| inside.replace(is_inside))
}

/// Like [`call`], for user code that no factory waits for, and that may therefore wait for one.
pub(crate) fn catch<R>(work: impl FnOnce() -> R) -> Result<R, String> {
    catch_unwind(AssertUnwindSafe(work)).map_err(into_text)
}

fn into_text(panic: Box<dyn Any + Send>) -> String {
    let text = text(&*panic);
    // The payload's destructor is user code and may panic too. Leak that second payload, or this could go on forever.
    if let Err(again) = catch_unwind(AssertUnwindSafe(|| drop(panic))) {
        std::mem::forget(again);
    }
    text
}

/// Catches the panics of decoders, transforms and index functions.
pub struct CatchUnwind;

impl Guard for CatchUnwind {
    fn run(&self, work: &mut dyn FnMut()) -> Result<(), String> {
        call(work)
    }
}

fn text(panic: &(dyn Any + Send)) -> String {
    let known = panic.downcast_ref::<&str>().map(|text| (*text).to_string());
    known.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "a panic without a message".to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panic_in_the_payload_destructor_is_caught() {
        struct Thrown(u8);
        impl Drop for Thrown {
            fn drop(&mut self) {
                if self.0 > 0 {
                    std::panic::resume_unwind(Box::new(Thrown(self.0 - 1)));
                }
            }
        }
        let thrown = || std::panic::resume_unwind(Box::new(Thrown(2)));
        assert_eq!(call(thrown).unwrap_err(), "a panic without a message");
        assert!(!is_inside());
    }

    #[test]
    fn call_returns_the_panic_message_and_resets_is_inside() {
        assert_eq!(call(|| panic!("no {}", 7)).unwrap_err(), "no 7");
        assert_eq!(call(|| std::panic::panic_any(7)).unwrap_err(), "a panic without a message");
        assert!(!is_inside());
        assert!(call(is_inside).unwrap());
        let refused = call(|| refuse_inside("stop()")).unwrap().unwrap_err();
        assert_eq!(
            refused.to_string(),
            "stop() was called inside a handler or reconciler, and would wait for itself: call it from elsewhere"
        );
    }
}
