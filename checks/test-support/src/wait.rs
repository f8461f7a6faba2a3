//! Polling with a deadline.

use std::time::{Duration, Instant};

/// The timeout for waits that should succeed. Only a test that hangs reaches it.
pub const TIMEOUT: Duration = Duration::from_secs(60);

const MIN_PAUSE: Duration = Duration::from_millis(2);
const MAX_PAUSE: Duration = Duration::from_millis(50);

/// A pause is this many times as long as the check before it, so that checks that send requests leave the server time to work.
const PAUSE_FACTOR: u32 = 20;

/// The result of one check in [`eventually`]: a `bool`, or a `Result` whose error says what was found instead.
pub trait Check {
    /// What the wait returns.
    type Found;

    /// An error means that the wait goes on.
    fn into_result(self) -> Result<Self::Found, String>;
}

impl Check for bool {
    type Found = ();

    fn into_result(self) -> Result<(), String> {
        if self { Ok(()) } else { Err(String::new()) }
    }
}

impl<T> Check for Result<T, String> {
    type Found = T;

    fn into_result(self) -> Self {
        self
    }
}

/// Blocks until `check` returns `true` or `Ok`. Panics with `what` and the last error after [`TIMEOUT`].
#[track_caller]
pub fn eventually<C: Check>(what: &str, mut check: impl FnMut() -> C) -> C::Found {
    let since = Instant::now();
    loop {
        match check_once(what, since, &mut check) {
            Ok(found) => return found,
            Err(pause) => std::thread::sleep(pause),
        }
    }
}

/// Returns what was found, or the pause before the next check.
#[track_caller]
pub(crate) fn check_once<C: Check>(
    what: &str,
    since: Instant,
    check: impl FnOnce() -> C,
) -> Result<C::Found, Duration> {
    let began = Instant::now();
    match check().into_result() {
        Ok(found) => Ok(found),
        // The check must have begun after the deadline, or a process that was suspended during it would get no other.
        Err(why) if began - since >= TIMEOUT => panic!("timed out waiting for: {what}\n{why}"),
        Err(_) => Err((began.elapsed() * PAUSE_FACTOR).clamp(MIN_PAUSE, MAX_PAUSE)),
    }
}
