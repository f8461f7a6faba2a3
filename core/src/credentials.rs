//! Decides when to fetch a credential that expires, such as the token of an exec plugin.
//!
//! [`Refresh`] holds no secret and sets no timer. The caller asks it before each request, so an idle client fetches nothing.
//!
//! ```text
//! none ── fetched ──► fresh ── near expiry ──► due (still used; fetched in the background)
//!  ▲                    │                       │
//!  └─────── 401 ────────┴──── 401, or expiry ───┘
//! ```
//!
//! ```
//! use informer_core::__private::credentials::{Decision, Refresh};
//! use informer_core::time::Time;
//!
//! let mut refresh = Refresh::default();
//! assert_eq!(refresh.request(Time::ZERO), Decision::FetchAndWait);
//! assert_eq!(refresh.request(Time::ZERO), Decision::Wait);
//! let generation = refresh.fetched(Time::ZERO, None);
//! assert_eq!(refresh.request(Time::ZERO), Decision::Use);
//! refresh.rejected(generation);
//! assert_eq!(refresh.request(Time::ZERO), Decision::FetchAndWait);
//! ```

use crate::time::{Duration, Time};

/// A credential is refreshed this long before it expires, or after half of its lifetime if that is later.
pub const REFRESH_MARGIN: Duration = Duration::from_secs(60);

/// The result of a fetch is reused for at least this long, unless the server rejects it. This limits how often a plugin runs
/// when it fails, or returns a credential that has already expired by the local clock.
const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// The refresh state of one credential. At most one fetch is in flight.
#[derive(Debug, Default)]
pub struct Refresh {
    /// The number of successful fetches.
    generation: u64,
    validity: Validity,
    fetching: bool,
    failed_at: Option<Time>,
    foreground: bool,
}

/// What a request must do about its credential.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Use the current credential.
    Use,
    /// Use the current credential, and start a fetch in the background.
    UseAndFetch,
    /// Start a fetch and use its result.
    FetchAndWait,
    /// Use the result of the fetch in flight.
    Wait,
    /// Fail with the error of the last fetch.
    Fail,
}

/// Whether there is a credential, when to refresh it, and when it expires.
#[derive(Clone, Copy, Debug, Default)]
enum Validity {
    #[default]
    None,
    Unlimited,
    Limited {
        due: Time,
        expires: Time,
    },
}

impl Refresh {
    /// A state in which requests wait for every fetch, so that a program does not finish its work and exit during one.
    /// Use it if a fetch spends a single-use refresh token.
    pub fn foreground() -> Self {
        Refresh { foreground: true, ..Refresh::default() }
    }

    /// Decides for a request that starts at `now`. End each fetch with [`fetched`](Self::fetched) or [`failed`](Self::failed).
    ///
    /// Pass wall-clock time, because credentials also expire while the machine sleeps. It may jump backwards.
    pub fn request(&mut self, now: Time) -> Decision {
        let (usable, due) = match self.validity {
            Validity::None => (false, true),
            Validity::Unlimited => (true, false),
            Validity::Limited { due, expires } => (now < expires, now >= due),
        };
        let backing_off = self.failed_at.is_some_and(|at| (at..at + MIN_INTERVAL).contains(&now));
        let fetch = due && !self.fetching && !backing_off;
        self.fetching |= fetch;
        match (usable && !(self.foreground && self.fetching), fetch) {
            (true, true) => Decision::UseAndFetch,
            (true, false) => Decision::Use,
            (false, true) => Decision::FetchAndWait,
            (false, false) if self.fetching => Decision::Wait,
            (false, false) => Decision::Fail,
        }
    }

    /// Records a new credential, and returns its generation for [`rejected`](Self::rejected). Generations count from 1.
    pub fn fetched(&mut self, now: Time, expires: Option<Time>) -> u64 {
        self.validity = expires.map_or(Validity::Unlimited, |expires| {
            let lifetime = expires.since(now).max(MIN_INTERVAL);
            let fresh_for = (lifetime - REFRESH_MARGIN.min(lifetime / 2)).max(MIN_INTERVAL);
            Validity::Limited { due: now + fresh_for, expires: now + lifetime }
        });
        self.fetching = false;
        self.failed_at = None;
        self.generation += 1;
        self.generation
    }

    /// Records a failed fetch. The current credential stays in use until it expires.
    pub fn failed(&mut self, now: Time) {
        self.fetching = false;
        self.failed_at = Some(now);
    }

    /// Records a 401 response. Ignored if the credential of that `generation` has already been replaced.
    pub fn rejected(&mut self, generation: u64) {
        if generation == self.generation {
            self.validity = Validity::None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Decision::*;
    use super::*;

    fn at(seconds: u64) -> Time {
        Time::from_millis(seconds * 1000)
    }

    fn holding(expires: Option<u64>) -> Refresh {
        let mut refresh = Refresh::default();
        assert_eq!(refresh.request(at(100)), FetchAndWait);
        assert_eq!(refresh.fetched(at(100), expires.map(at)), 1);
        refresh
    }

    #[test]
    fn refresh_starts_once_before_expiry_and_blocks_only_after_it() {
        for (due, expires) in [(940, 1000), (110, 120)] {
            let mut refresh = holding(Some(expires));
            let decisions = [due - 1, due, due, expires - 1, expires].map(|now| refresh.request(at(now)));
            assert_eq!(decisions, [Use, UseAndFetch, Use, Use, Wait]);
        }
    }

    #[test]
    fn foreground_refresh_makes_requests_wait_before_expiry() {
        let mut refresh = Refresh::foreground();
        refresh.fetched(at(100), Some(at(1000)));
        assert_eq!([939, 940, 940].map(|now| refresh.request(at(now))), [Use, FetchAndWait, Wait]);
        refresh.failed(at(941));
        assert_eq!(refresh.request(at(941)), Use);
    }

    #[test]
    fn failed_refresh_keeps_the_credential_until_expiry_and_is_paced() {
        let mut refresh = holding(Some(1000));
        assert_eq!(refresh.request(at(950)), UseAndFetch);
        refresh.failed(at(950));
        assert_eq!([950, 951].map(|now| refresh.request(at(now))), [Use, UseAndFetch]);
        refresh.failed(at(1000));
        assert_eq!([1000, 1001].map(|now| refresh.request(at(now))), [Fail, FetchAndWait]);
        refresh.failed(at(1001));
        assert_eq!(refresh.request(at(1000)), FetchAndWait, "the clock was set back");
    }

    #[test]
    fn many_rejections_of_one_credential_cause_one_fetch() {
        let mut refresh = holding(None);
        assert_eq!(refresh.request(at(1_000_000)), Use);
        refresh.rejected(1);
        assert_eq!(refresh.request(at(100)), FetchAndWait);
        refresh.rejected(1);
        assert_eq!(refresh.request(at(100)), Wait);
        refresh.fetched(at(100), None);
        refresh.rejected(1);
        assert_eq!(refresh.request(at(100)), Use);
    }

    #[test]
    fn credential_that_arrives_expired_is_used_briefly() {
        let mut refresh = holding(Some(5));
        assert_eq!([100, 101].map(|now| refresh.request(at(now))), [Use, FetchAndWait]);
    }
}
