//! Reports requests, phases, failures and panics to an observer and to `tracing`.

mod child_change;
#[cfg(feature = "operator")]
mod election;
mod event;
pub(crate) mod panics;
#[cfg(feature = "operator")]
pub(crate) mod trace;
pub(crate) mod tracing;
pub(crate) mod undecodable;

pub use crate::base::clock::WallClock;
pub use crate::base::clock::{AsyncRuntime, Clock, random_seed};
pub use child_change::{ChildAction, ChildChange};
#[cfg(feature = "operator")]
pub use election::ElectionEvent;
pub use event::{Awaited, HandlerCall, Observed};

use crate::base::guard;
use crate::base::sync::Arc;
use informer_core::wire::Request;
use std::io;

/// Reports an event to `tracing` and to the observer, if there is one. Requests and notices are traced separately, in
/// their informer's span.
pub(crate) fn notify_observer(observer: Option<&Observer>, observed: &Observed<'_>) {
    crate::base::observe::tracing::observed(observed);
    call_observer(observer, observed);
}

/// Like [`notify_observer`], but logs the event only for debugging, because another warning covers it.
#[cfg(feature = "operator")]
pub(crate) fn notify_observer_without_warning(observer: Option<&Observer>, observed: &Observed<'_>) {
    crate::base::observe::tracing::debug(observed);
    call_observer(observer, observed);
}

fn call_observer(observer: Option<&Observer>, observed: &Observed<'_>) {
    if let Some(observer) = observer {
        // The observer's own panic cannot be reported to it. The panic hook has already printed it.
        _ = guard::call(|| observer(observed));
    }
}

/// Receives every event. It runs on the library's threads and tasks, so it must not block. Its panics are ignored.
pub type Observer = Arc<dyn Fn(&Observed<'_>) + Send + Sync>;

/// A hook that runs before each request of an informer, for fault injection. An error or panic counts as a refused
/// connection.
pub type Gate = Arc<dyn Fn(&Request) -> io::Result<()> + Send + Sync>;

/// Receives the status code of each response to an informer.
pub(crate) type ResponseHook = Arc<dyn Fn(u16) + Send + Sync>;
