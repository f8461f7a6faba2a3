//! The state that all informers of a factory share.

use super::defaults::InformerDefaults;
use crate::clock::{Clock, WallClock};
use crate::informer::decode_pool::DecodePool;
use crate::observe::panics::PanicLog;
use crate::observe::trace::Trace;
use crate::observe::{Observed, Observer, ResponseHook, tell};
use crate::sync::{Arc, Signal};

/// What all parts of one factory share.
pub(crate) struct Shared {
    /// Wakes the driver: commands wait, or the factory stops.
    pub(crate) wake: Signal,
    /// Something that a waiter may be waiting for has changed.
    pub(crate) changed: Arc<Signal>,
    pub(crate) observer: Option<Observer>,
    pub(crate) panics: Arc<PanicLog>,
    pub(crate) trace: Trace,
    pub(crate) on_response: Option<ResponseHook>,
    pub(crate) defaults: InformerDefaults,
    /// The URL of the server.
    pub(crate) server: Arc<str>,
    pub(crate) seed: u64,
    pub(crate) fixed_seed: Option<u64>,
    pub(crate) clock: Clock,
    pub(crate) wall_clock: WallClock,
    pub(crate) in_async_runtime: Option<fn() -> bool>,
    pub(crate) decode_pool: Arc<DecodePool>,
}

impl Shared {
    pub(crate) fn observe(&self, observed: &Observed<'_>) {
        tell(self.observer.as_ref(), observed);
    }
}
