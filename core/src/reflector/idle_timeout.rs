//! [`IdleTimeout`]: recognizes a proxy that closes idle connections, so that watches end before it does.
//!
//! ```text
//! unknown ──a break after a silence──► suspected ──another after the same silence──► known: shorter watches
//!    ▲                                     │                                           │ 15 min      ▲ the same break
//!    └───────── a watch survives a longer silence ◄──────────────────────────── watches of full length
//! ```
//!
//! The server sends its first bookmark after a minute, and one just before a watch's `timeoutSeconds`. A quiet watch that
//! is always cut sooner gets neither, so its version expires.

use crate::rng::Rng;
use crate::time::{Duration, Time};

/// The shortest idle timeout that is recognized: 10 s, less some latency.
const MIN_IDLE: Duration = Duration::from_millis(9_500);

/// How long watches stay short. The proxy may have been reconfigured, and finding out costs one connection.
const SHORTENED_FOR: Duration = Duration::from_secs(900);

/// What the breaks of earlier watches have shown.
#[derive(Default)]
pub(super) struct IdleTimeout {
    /// The silence before the last break.
    suspected: Option<Duration>,
    known: Option<Duration>,
    shortened_until: Time,
}

/// Why the connection of an open watch broke.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Break {
    /// The connection was not idle.
    Active,
    /// It was idle, which may be a coincidence.
    Idle,
    /// It was idle for as long as at an earlier break.
    IdleTimeout,
}

impl IdleTimeout {
    /// Records and classifies a break after `silence`.
    pub(super) fn broke(&mut self, now: Time, silence: Duration) -> Break {
        let earlier = [self.known, self.suspected.take()];
        if silence < MIN_IDLE {
            return Break::Active;
        }
        if !earlier.into_iter().flatten().any(|timeout| timeout.abs_diff(silence) <= tolerance(timeout)) {
            self.suspected = Some(silence);
            return Break::Idle;
        }
        self.known = Some(silence);
        self.shortened_until = now + SHORTENED_FOR;
        Break::IdleTimeout
    }

    /// Records that a watch received data after `silence`, which rules out any shorter timeout.
    pub(super) fn survived(&mut self, silence: Duration) {
        let is_possible = |timeout: &Duration| silence <= *timeout + tolerance(*timeout);
        self.suspected = self.suspected.filter(is_possible);
        self.known = self.known.filter(is_possible);
    }

    /// Records that the server is down, which explains the last break.
    pub(super) fn server_failed(&mut self) {
        self.suspected = None;
    }

    /// Draws a `timeoutSeconds` of 60 to 80 % of the idle timeout, while watches are shortened.
    pub(super) fn watch_timeout(&self, now: Time, rng: &mut Rng) -> Option<u64> {
        let fifth = self.known.filter(|_| now < self.shortened_until)? / 5;
        Some((fifth * 3 + rng.span(fifth)).as_secs())
    }
}

/// How much two measurements of one timeout may differ. Watches that share a connection open up to a second apart.
fn tolerance(timeout: Duration) -> Duration {
    Duration::from_secs(1) + timeout / 20
}
