//! The state `Backoff`, and the computation of its delay.
//!
//! Each reflector has one backoff. A delay is step × (1 + u), with u uniform in [0, 1) so that many clients spread out.
//! The step doubles up to its cap. Refused connections have a separate step with a lower cap.
//!
//! A server that restarts fails requests in several ways and then expires our version. Those failures must delay
//! neither the list that follows nor the recovery from the next restart: see `watch_opened`, `watch_lost` and
//! `Delay::Expired`.

use super::tuning::{Tuning, why};
use super::{Phase, Reflector, State};
use crate::rng::Rng;
use crate::time::{Deadline, Duration, Time};

/// How the delay after a failure is chosen.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Delay {
    /// One step.
    Step,
    /// One of the separate steps for refused connections.
    Refused,
    /// One step, or the first step again if this is the first expired watch after an outage.
    Expired,
    /// The server's `Retry-After`.
    RetryAfter(Duration),
    /// No delay, because the next request is an alternative that has not been tried yet.
    None,
}

/// The next retry delays, and the recent failures that decide when they are reset.
#[derive(Clone, Debug)]
pub(super) struct Backoff {
    step: Duration,
    refused: Duration,
    /// The server was unreachable, and no watch has opened since.
    was_unreachable: bool,
    /// The last failure was followed by a watch from the same version, not by a list.
    is_resuming: bool,
    /// A watch has expired since the server was last healthy or unreachable.
    has_expired: bool,
    /// The server rejected an attempt to resume or sent `Retry-After`, as it does after a restart.
    had_outage: bool,
}

impl Backoff {
    pub(super) fn new(tuning: &Tuning) -> Self {
        Backoff {
            step: tuning.backoff,
            refused: tuning.backoff,
            was_unreachable: false,
            is_resuming: false,
            has_expired: false,
            had_outage: false,
        }
    }

    pub(super) fn reset(&mut self, tuning: &Tuning) {
        *self = Backoff::new(tuning);
    }

    /// Forgets the errors of a restart. The step for refused connections stays, and paces a server that keeps crashing.
    pub(super) fn watch_opened(&mut self, tuning: &Tuning) {
        if core::mem::take(&mut self.was_unreachable) {
            self.step = tuning.backoff;
        }
    }

    /// Records which request follows a failure.
    pub(super) fn retries_with(&mut self, next: Next) {
        self.is_resuming = next == Next::Watch;
    }

    /// The server responded to a watch with an error.
    pub(super) fn watch_rejected(&mut self) {
        self.had_outage |= self.is_resuming;
    }

    /// An open watch ended without an error from the server. Returns the delay to use if that counts as a failure.
    ///
    /// If that watch ended an outage, this is the start of another one. A fast restart can pass without a refused
    /// connection, so the loss itself counts as one.
    pub(super) fn watch_lost(&mut self, tuning: &Tuning) -> Delay {
        if !core::mem::take(&mut self.had_outage) {
            return Delay::Step;
        }
        self.step = tuning.backoff;
        self.has_expired = false;
        Delay::Refused
    }

    /// Returns the jittered delay before the next attempt, and advances the backoff.
    pub(super) fn next(&mut self, delay: Delay, tuning: &Tuning, rng: &mut Rng) -> Duration {
        let draw = |step: &mut Duration, cap: Duration, rng: &mut Rng| {
            let base = (*step).min(cap);
            *step = base.saturating_mul(2).min(cap);
            base + rng.span(base)
        };
        match delay {
            Delay::None => Duration::ZERO,
            Delay::Step => draw(&mut self.step, tuning.backoff_cap, rng),
            Delay::Refused => {
                self.was_unreachable = true;
                self.has_expired = false;
                draw(&mut self.refused, tuning.refused_cap, rng)
            }
            Delay::Expired => {
                if self.is_resuming && !self.has_expired {
                    self.has_expired = true;
                    self.step = tuning.backoff;
                }
                draw(&mut self.step, tuning.backoff_cap, rng)
            }
            Delay::RetryAfter(retry_after) => {
                self.had_outage = true;
                // Advance the step too, so that retries stay slow if the server stops sending `Retry-After`.
                draw(&mut self.step, tuning.backoff_cap, rng);
                let retry_after = retry_after.min(tuning.retry_after_cap);
                retry_after + rng.span(retry_after / 4)
            }
        }
    }
}

/// The request that follows a delay.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Next {
    /// List, then watch.
    List,
    /// Watch from the last version.
    Watch,
    /// Look in discovery for a resource that is not installed.
    Discovery,
}

/// Waiting before the next request.
pub(super) struct BackingOff {
    pub(super) until: Time,
    pub(super) next: Next,
}

impl BackingOff {
    pub(super) fn deadline(&self) -> Deadline {
        Deadline { at: self.until, why: why::BACKOFF }
    }
}

impl Reflector {
    /// Sends the `next` request at `until`, or immediately if that has passed.
    pub(super) fn continue_at(&mut self, now: Time, until: Time, next: Next) {
        if until > now {
            self.enter(Phase::Backoff, State::Backoff(BackingOff { until, next }));
            return;
        }
        match next {
            Next::List => self.begin_list(now),
            Next::Watch => self.begin_watch(now),
            Next::Discovery => self.check_for_install(now),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_double_to_their_caps_and_refused_connections_have_their_own() {
        let tuning = Tuning::default();
        let mut rng = Rng::new(3);
        let mut backoff = Backoff::new(&tuning);
        for base in [800, 1_600, 3_200, 6_400, 12_800, 25_600, 30_000, 30_000] {
            let delay = backoff.next(Delay::Step, &tuning, &mut rng).as_millis();
            assert!((base..base * 2).contains(&delay), "{delay} is not in [{base}, {})", base * 2);
        }
        for base in [800, 1_600, 3_000, 3_000] {
            let delay = backoff.next(Delay::Refused, &tuning, &mut rng).as_millis();
            assert!((base..base * 2).contains(&delay), "{delay} is not in [{base}, {})", base * 2);
        }
        backoff.reset(&tuning);
        assert!(backoff.next(Delay::Step, &tuning, &mut rng) < Duration::from_millis(1_600));
    }

    #[test]
    fn retry_after_is_capped() {
        let tuning = Tuning::default();
        let mut rng = Rng::new(3);
        let delay = Backoff::new(&tuning).next(Delay::RetryAfter(Duration::from_secs(1 << 40)), &tuning, &mut rng);
        assert!((60..75).contains(&delay.as_secs()), "{delay:?}");
    }
}
