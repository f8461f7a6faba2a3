//! [`Health`]: whether the caches of a factory are being kept up to date.

use super::status::{NEVER, Status};
use crate::base::clock::Clock;
use crate::base::sync::atomic::{AtomicU64, Ordering};
use informer_core::reflector::{Failure, Phase};
use informer_core::time::Time;
use std::fmt;
use std::time::Instant;

/// The health of all informers of a factory. `Display` prints `healthy`, or the problems on one line, and counts
/// undecodable objects.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Health {
    /// One entry for each informer.
    pub informers: Vec<InformerHealth>,
}

impl Health {
    /// True if every informer [is healthy](InformerHealth::is_healthy).
    pub fn is_healthy(&self) -> bool {
        self.informers.iter().all(InformerHealth::is_healthy)
    }
}

impl fmt::Display for Health {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let problems: Vec<_> = self.informers.iter().filter(|one| !one.is_healthy()).map(ToString::to_string).collect();
        f.write_str(&if problems.is_empty() { "healthy".into() } else { problems.join(" | ") })?;
        for one in self.informers.iter().filter(|one| one.is_healthy() && one.quarantined > 0) {
            write!(f, "; {}: {}", one.subject, one.undecodable())?;
        }
        Ok(())
    }
}

/// The health of one informer. `Display` gives a log line.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct InformerHealth {
    /// The resource, namespace and selectors.
    pub subject: String,
    /// What it is doing. [`Phase::Idle`] if it was not started.
    pub phase: Phase,
    /// True once the first list is in the cache.
    pub synced: bool,
    /// True while an [optional](super::InformerSpec::optional) resource is not installed. That is healthy.
    pub not_installed: bool,
    /// The time of the first failure since a watch was last open, of the stop, or of the last turn of a runtime that is
    /// no longer driven. The cache may be stale from then on.
    pub degraded_since: Option<Instant>,
    /// Nothing runs its driver.
    is_stalled: bool,
    /// When the server last sent anything.
    pub last_contact: Option<Instant>,
    /// The last failure since a watch was last opened.
    pub failure: Option<Failure>,
    /// Handlers and controller sources that are applying backpressure now.
    pub blocked_by: Vec<String>,
    /// Handlers that have exceeded the limit of [`Overflow::Grow`](informer_core::listener::Overflow::Grow), and have not
    /// caught up yet. They are missing changes.
    pub overflowed: Vec<String>,
    /// Objects in the cache.
    pub objects: usize,
    /// Objects that could not be decoded.
    pub quarantined: usize,
    /// Completed lists, including the first.
    pub lists: u64,
    /// Completed lists, without the first of each namespace.
    #[cfg_attr(not(feature = "metrics"), allow(dead_code))]
    pub(crate) relists: u64,
}

impl InformerHealth {
    /// True if the informer has synced, is running and is not degraded, and no handler has [overflowed](Self::overflowed).
    /// Undecodable objects and backpressure do not count.
    pub fn is_healthy(&self) -> bool {
        self.synced && self.phase != Phase::Stopped && self.degraded_since.is_none() && self.overflowed.is_empty()
    }

    fn undecodable(&self) -> String {
        format!("{} {} cannot be decoded", self.quarantined, if self.quarantined == 1 { "object" } else { "objects" })
    }
}

impl fmt::Display for InformerHealth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = match &self.failure {
            _ if self.is_healthy() && self.not_installed => "not installed",
            _ if self.is_healthy() => "healthy",
            _ if self.phase == Phase::Stopped => "stopped",
            _ if self.phase == Phase::Idle => "not started",
            _ if self.is_stalled => "not updated, because the runtime or thread that runs it is blocked or not driven",
            Some(failure) => return failure.fmt(f),
            None if self.degraded_since.is_none() && !self.overflowed.is_empty() => {
                &format!("handler {} is too far behind, and misses changes", self.overflowed.join(", "))
            }
            None if self.synced => "reconnecting",
            None => "not synced yet",
        };
        write!(f, "{}: {state}", self.subject)?;
        if self.quarantined > 0 {
            write!(f, "; {}", self.undecodable())?;
        }
        Ok(())
    }
}

impl Status {
    /// Since when the cache may be stale, for any reason.
    pub(super) fn degraded_since(&self, clock: Clock) -> Option<Instant> {
        clock.at(self.disconnected_since().into_iter().chain(self.stalled_since(clock)).min()?)
    }

    /// Since when nothing runs the driver of a synced informer. A feeder updates its cache without the runtime.
    fn stalled_since(&self, clock: Clock) -> Option<Time> {
        let needs_driver = self.lifecycle.has_synced() && !self.is_manual && self.lifecycle.ending().is_none();
        self.heartbeat.stalled_since(clock.now()).filter(|_| needs_driver)
    }

    pub(crate) fn report(&self, clock: Clock) -> InformerHealth {
        let phase = if self.lifecycle.has_stopped() { Phase::Stopped } else { *self.phase.lock() };
        let failure = self.failure.lock().clone();
        let (objects, quarantined) = self.sizes.get().map_or((0, 0), |sizes| sizes());
        InformerHealth {
            subject: self.subject.to_string(),
            phase,
            synced: self.lifecycle.has_synced(),
            not_installed: self.is_absent(),
            degraded_since: self.degraded_since(clock),
            is_stalled: self.stalled_since(clock).is_some(),
            last_contact: instant(&self.health.last_contact, clock),
            failure,
            blocked_by: self.blockers(),
            overflowed: self.overflowed_handlers(),
            objects,
            quarantined,
            lists: self.lists.load(Ordering::Relaxed),
            relists: self.relists.load(Ordering::Relaxed),
        }
    }
}

pub(super) fn instant(cell: &AtomicU64, clock: Clock) -> Option<Instant> {
    let nanos = cell.load(Ordering::Relaxed);
    if nanos == NEVER { None } else { clock.at(Time::from_nanos(nanos)) }
}
