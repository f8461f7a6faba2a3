//! The reflector to compare with. It reads the newest state, resumes its watch, and lists again only after a 410.

use super::history::{END, SECOND, START, between};
use super::server::{Frame, Request, Server};
use super::trace::Trace;
use crate::rng::Rng;

/// The steps of client-go's backoff.
const FIRST_STEP: u64 = 800;
const MAX_STEP: u64 = 30 * SECOND;

/// A watch that lasts this long resets the backoff.
const HEALTHY_WATCH: u64 = 10 * SECOND;

/// The seed decides its jitter and its timeouts, and with those the times of its bookmarks.
pub(super) fn run(server: Server<'_>, seed: u64) -> Trace {
    let rng = &mut Rng::derive(seed, "plain");
    let mut trace = Trace::default();
    let mut now = START;
    let mut cursor = None;
    // Lists and watches are throttled separately, so both sides must use the same verb.
    let mut streams = !server.history.lists_first();
    let mut step = FIRST_STEP;
    while now < END {
        let timeout = between(rng, 300..601) * SECOND;
        let request = match cursor {
            Some(from) => Request::Watch { from, timeout },
            None if streams => Request::Stream { not_older: None, timeout },
            None => Request::List { not_older: None },
        };
        trace.requests.push((now, request));
        let mut opened_at = END;
        let mut has_failed = false;
        let mut requested_delay = None;
        for (at, frame) in server.respond(now, request) {
            now = at;
            match frame {
                Frame::Connected | Frame::Closed => {}
                Frame::Headers => opened_at = now,
                Frame::State { version, .. } => {
                    trace.lists.push(now);
                    cursor = Some(version);
                }
                Frame::Event(event) => cursor = Some(event.version),
                Frame::Bookmark(version) => cursor = Some(version),
                Frame::Expired => {
                    cursor = None;
                    has_failed = true;
                }
                Frame::Rejected { retry_after, .. } => {
                    requested_delay = retry_after;
                    has_failed = true;
                }
                Frame::TooLarge => streams = false,
                Frame::Refused | Frame::Broken => has_failed = true,
            }
            trace.versions.extend(cursor.map(|version| (now, version)));
        }
        if now >= opened_at + HEALTHY_WATCH {
            step = FIRST_STEP;
        }
        if has_failed {
            let delay = requested_delay.unwrap_or(step);
            now += between(rng, delay..2 * delay);
            step = MAX_STEP.min(2 * step);
        }
    }
    trace
}
