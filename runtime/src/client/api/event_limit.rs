//! [`EventLimit`]: keeps one object from flooding the server with distinct Events, like client-go's spam filter.

use super::event::{Event, Regarding};
use informer_core::__private::queue::Tokens;
use informer_core::queue::Bucket;
use informer_core::time::Time;
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// How many Events an object gets at once, and how often one more, as in client-go.
const BUCKET: Bucket = Bucket::new(Duration::from_secs(5 * 60), 25);

/// With this many buckets, the fuller half is forgotten.
const MAX_BUCKETS: usize = 8192;

/// A token bucket for each object and event type, so that normal events cannot crowd out warnings.
#[derive(Default)]
pub(super) struct EventLimit {
    tokens: HashMap<(Regarding, &'static str), Tokens>,
    /// The instant of the first call, from which `tokens` count their time.
    start: Option<Instant>,
}

impl EventLimit {
    /// Frees the buckets that are full.
    pub(super) fn sweep(&mut self, now: Instant) {
        let now = self.time(now);
        self.tokens.retain(|_, tokens| tokens.full_at() > now);
    }

    /// Takes a token for a new Event. Returns false if there is none.
    pub(super) fn admit(&mut self, event: &Event, now: Instant) -> bool {
        if self.tokens.len() >= MAX_BUCKETS {
            let mut times: Vec<_> = self.tokens.values().map(Tokens::full_at).collect();
            let median = *times.select_nth_unstable(MAX_BUCKETS / 2).1;
            self.tokens.retain(|_, tokens| tokens.full_at() > median);
        }
        let now = self.time(now);
        self.tokens.entry((event.regarding.clone(), event.type_)).or_default().try_take(&BUCKET, now)
    }

    fn time(&mut self, now: Instant) -> Time {
        Time::ZERO + now.saturating_duration_since(*self.start.get_or_insert(now))
    }
}
