//! Spans and events for `tracing`.
//!
//! Each informer has a span that names its collection. Fields hold phases, codes, reasons and delays, never a header, a token
//! or an object.

use crate::base::error::ConfigError;
use crate::base::guard;
use crate::base::observe::Observed;
use informer_core::__private::errors::failure_cause;
use informer_core::informer::Notice;
use informer_core::reflector::{Failure, Phase};
use informer_core::wire::Request;
use informer_core::{Escaped, Resource};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Ignores a panic of the subscriber. The panic hook has printed it.
fn catching_panic(trace: impl FnOnce()) {
    _ = guard::call(trace);
}

/// Traces the events that do not belong in an informer's span.
pub(crate) fn observed(observed: &Observed<'_>) {
    match observed {
        Observed::Request(_) | Observed::Notice { .. } => {} // in the informer's span
        Observed::HeldUp { .. }
        | Observed::Resumed { .. }
        | Observed::ChildChanged { .. }
        | Observed::RolloutChanged { .. } => {
            catching_panic(|| tracing::info!("{observed}"));
        }
        Observed::HandlerOverflowed { server, .. } => {
            catching_panic(|| tracing::error!(server, "{observed}"));
        }
        Observed::SlowHandler { server, .. } | Observed::HandlerStuck { server, .. } => {
            catching_panic(|| tracing::warn!(server, "{observed}"));
        }
        Observed::SavedAhead { .. } | Observed::KeyHeld { .. } => catching_panic(|| tracing::warn!("{observed}")),
        #[cfg(feature = "operator")]
        Observed::Election { .. } if !observed.is_failure() => catching_panic(|| tracing::info!("{observed}")),
        Observed::Reconcile(finished) => catching_panic(|| {
            let controller = Some(&*finished.controller).filter(|name| !name.is_empty());
            if observed.is_failure() {
                let key = finished.key.as_str();
                let error = failure_cause(&finished.verdict);
                tracing::warn!(controller, key, attempt = finished.attempt, error, "{observed}");
            } else {
                tracing::debug!(controller, "{observed}");
            }
        }),
        #[cfg(feature = "operator")]
        Observed::Election { .. } | Observed::OwnerScope(_) => catching_panic(|| tracing::warn!("{observed}")),
        Observed::Overdue(_)
        | Observed::ControllerWaits { .. }
        | Observed::ControllerStopped { .. }
        | Observed::ReconcileSkipped { .. }
        | Observed::NamespaceNotWatched { .. }
        | Observed::OwnWritesTimedOut { .. }
        | Observed::ReadBeforeStart { .. }
        | Observed::FactoryDropped { .. }
        | Observed::RuntimeEnded
        | Observed::CachesBehind { .. }
        | Observed::WorkersBusy { .. }
        | Observed::SlowReconcile { .. }
        | Observed::ChildRewritten { .. }
        | Observed::StatusRewritten { .. }
        | Observed::HandlerPanic { .. }
        | Observed::HandlerDisconnected { .. }
        | Observed::Ignored(_)
        | Observed::Mutated { .. } => {
            catching_panic(|| {
                if observed.is_failure() {
                    tracing::warn!("{observed}");
                } else {
                    tracing::debug!("{observed}");
                }
            });
        }
    }
}

/// Logs an event for debugging, even if it is a failure.
#[cfg(feature = "operator")]
pub(super) fn debug(observed: &Observed<'_>) {
    catching_panic(|| tracing::debug!("{observed}"));
}

/// An attempt of a work queue's worker that has ended in an error or a panic.
pub(crate) struct FailedAttempt<'a> {
    pub(crate) key: &'a dyn std::fmt::Debug,
    /// Counts from 1 since the key's last success.
    pub(crate) number: u32,
    /// `failed` or `panicked`.
    pub(crate) verb: &'static str,
    /// The text of the error or panic.
    pub(crate) cause: &'a str,
    pub(crate) is_retried: bool,
}

/// Warns about a failed attempt, with the fields of a failed reconcile. The key and the cause can hold any text.
pub(crate) fn attempt_failed(attempt: &FailedAttempt<'_>) {
    let FailedAttempt { key, number, verb, cause, is_retried } = *attempt;
    // The key's `Debug` is user code, and its panic must not hide the failure.
    let key = guard::catch(|| Escaped(format_args!("{key:?}")).to_string());
    let key = key.as_deref().unwrap_or("a key whose Debug panics");
    let error = Escaped(cause).to_string();
    let next = if is_retried { "the key will be retried" } else { "the queue is shut down, so the key is not retried" };
    catching_panic(|| {
        tracing::warn!(key, attempt = number, error, "{key}: attempt {number} {verb}: {error}; {next}");
    });
}

/// Logs a warning that no observer receives.
pub(crate) fn log_warning(message: std::fmt::Arguments<'_>) {
    catching_panic(|| tracing::warn!("{}", Escaped(&message)));
}

/// Warns that changed certificate files cannot be used.
pub(crate) fn credentials(error: &ConfigError) {
    catching_panic(|| tracing::warn!("{error}; older ones are in use"));
}

/// Explains why a projection is not read as protobuf. `place` is a path.
pub(crate) fn projection_uses_json(projection: &str, place: &str) {
    catching_panic(|| {
        tracing::info!(
            "the projection {projection} uses JSON, which is slower than protobuf, because it reads {place} without naming \
             its fields, as a map, a Value, #[serde(flatten)] or an untagged enum does. Those names are not checked"
        );
    });
}

/// Warns about a projection that is read from compact objects, which have no observer.
pub(crate) fn projection_is_suspect(message: std::fmt::Arguments<'_>) {
    catching_panic(|| tracing::warn!("{message}"));
}

/// Which [routine](Failure::is_routine) failures a factory has logged. They describe the cluster, so one line of each is enough.
#[derive(Default)]
pub(crate) struct RoutineFailures {
    streaming: AtomicBool,
    watch: AtomicBool,
}

impl RoutineFailures {
    pub(crate) fn log(&self, failure: &Failure) {
        let (was_logged, outcome) = match failure.phase == Phase::Streaming {
            true => (&self.streaming, "listing in pages, because a streaming list has failed"),
            false => (&self.watch, "reopening the watch"),
        };
        let subject = &failure.subject;
        let cause = Escaped(&failure.message);
        if was_logged.swap(true, Ordering::Relaxed) {
            catching_panic(|| tracing::debug!("{subject}: {outcome}: {cause}"));
        } else {
            catching_panic(|| tracing::info!("{subject}: {outcome}: {cause}"));
        }
    }
}

/// The span of a running informer. No subscriber runs under its lock.
#[derive(Default)]
pub(crate) struct SharedSpan(Mutex<Option<Arc<Span>>>);

impl SharedSpan {
    /// Returns the span. The first call creates it, inside this thread's current span.
    pub(crate) fn open(&self, subject: &str) -> Arc<Span> {
        let existing = self.lock().clone();
        let span = existing.unwrap_or_else(|| Arc::new(Span::new(subject)));
        Arc::clone(self.lock().get_or_insert_with(|| Arc::clone(&span)))
    }

    /// Ends the span, which keeps its parent open.
    pub(crate) fn close(&self) {
        let span = self.lock().take();
        drop(span);
    }

    pub(crate) fn in_scope(&self, work: impl FnOnce()) {
        let span = self.lock().clone();
        match span {
            Some(span) => span.in_scope(work),
            None => work(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Arc<Span>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The span of an informer or a reconcile.
pub(crate) struct Span(tracing::Span);

impl Span {
    /// If a filter disables the informer's own span, its events still belong to the caller's.
    fn new(subject: &str) -> Self {
        let span = guard::call(|| tracing::info_span!("informer", reads = subject).or_current());
        Span(span.unwrap_or_else(|_| tracing::Span::none()))
    }

    #[cfg(feature = "operator")]
    pub(crate) fn reconcile(controller: &str, run: &informer_core::controller::Run, trigger: &str) -> Self {
        let key = run.key().as_str();
        let attempt = run.attempt();
        let span = guard::call(|| tracing::info_span!("reconcile", controller, key, attempt, trigger));
        Span(span.unwrap_or_else(|_| tracing::Span::none()))
    }

    pub(crate) fn in_scope<R>(&self, work: impl FnOnce() -> R) -> R {
        let _entered = (!self.0.is_disabled()).then(|| guard::CatchDropPanic::new(guard::call(|| self.0.enter())));
        work()
    }

    pub(crate) fn request(&self, request: &Request) {
        catching_panic(|| {
            self.0.in_scope(|| tracing::debug!(verb = %request.verb, url = request.target(), "request"));
        });
    }

    /// Logs an undecodable object like earlier ones: as a warning with their `count`, or else only for debugging.
    pub(crate) fn repeated_undecodable(&self, failure: &Failure, count: Option<u64>) {
        catching_panic(|| {
            self.0.in_scope(|| match count {
                Some(count) => {
                    tracing::warn!("{failure}; {count} objects have failed in this way, and most are not logged")
                }
                None => tracing::debug!("{failure}"),
            });
        });
    }

    pub(crate) fn recovered(&self) {
        catching_panic(|| self.0.in_scope(|| tracing::info!("recovered, and watching")));
    }

    #[allow(clippy::wildcard_enum_match_arm)] // future notices are traced with `Debug`
    pub(crate) fn notice(&self, notice: &Notice, server: &str, resource: &Resource) {
        catching_panic(|| {
            self.0.in_scope(|| match notice {
                Notice::Phase(phase) => tracing::debug!(%phase, "phase"),
                Notice::Progress(progress) => tracing::debug!("{progress}"),
                Notice::Synced | Notice::NotInstalled | Notice::Installed | Notice::NamespaceFallback => {
                    tracing::info!("{notice}")
                }
                Notice::Failure(failure @ Failure { code, reason, message, repeats, retry_in, .. }) => {
                    let [reason, message] = [reason, message].map(|text| Escaped(text).to_string());
                    let advice = failure.advice().map(|text| tracing::field::display(Escaped(&text).to_string()));
                    let version = &*resource.version;
                    // A filter at the level `warn` disables the span that names the resource.
                    let resource = failure.subject.as_str();
                    tracing::warn!(
                        notice = "failure",
                        code,
                        reason,
                        repeats,
                        ?retry_in,
                        advice,
                        server,
                        resource,
                        version,
                        "{message}"
                    );
                }
                Notice::WatchBuffered => tracing::warn!(server, %resource, "{notice}"),
                other => tracing::info!(notice = ?other),
            });
        });
    }
}

impl Drop for Span {
    fn drop(&mut self) {
        catching_panic(|| self.0 = tracing::Span::none());
    }
}
