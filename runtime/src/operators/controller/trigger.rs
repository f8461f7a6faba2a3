//! The numbers that say what has enqueued a key.

/// The trigger of a retry or requeue.
pub(super) const TIMER: u16 = 0;
/// The trigger of a key that the program enqueued.
pub(super) const EXTERNAL: u16 = 1;
/// The trigger of the primary informer. The other sources follow in order.
pub(super) const PRIMARY: u16 = 2;
/// The trigger of every source that was added to the running controller.
pub(super) const ADDED: u16 = u16::MAX;
/// The trigger of a run for one of the library's own timers, which does not call the reconciler.
pub(super) const FOLLOW_UP: u16 = informer_core::__private::controller::FOLLOW_UP_SOURCE;
