//! Shuttle tests of [`Streams`]: no request starts on a connection that is closing because it is idle.
//!
//! Each `detects_*` test plants a bug, and asserts that shuttle finds it as a failed assertion or a deadlock.

use super::Streams;
use crate::schedules::{assert_finds_bug, check_exhaustive};
use shuttle::thread::spawn;

/// Two requests compete for the only stream while the connection checks whether it is idle.
fn race_requests_with_idle_check(end_unused: fn(&Streams) -> bool) {
    let streams = Streams::default();
    let requests = [streams.clone(), streams.clone()].map(|streams| spawn(move || streams.enter(1)));
    let ended = end_unused(&streams);
    let open = requests.map(|request| request.join().unwrap()).into_iter().flatten().count();
    assert_eq!(open, usize::from(!ended), "one of them has it, or the connection has closed");
    assert!(!streams.are_open());
}

#[test]
fn connection_closed_as_idle_has_no_stream_and_accepts_none() {
    check_exhaustive(|| race_requests_with_idle_check(|streams| streams.end_unused("idle timeout")));
}

/// The planted bug: the check and the close take the lock separately, so a stream can open between them.
#[test]
fn detects_race_between_idle_check_and_end() {
    assert_finds_bug(|| {
        race_requests_with_idle_check(|streams| {
            let unused = !streams.are_open();
            if unused {
                streams.end("idle timeout".into());
            }
            unused
        });
    });
}
