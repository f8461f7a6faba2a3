//! [`Streams`]: no request starts on a connection that is closing because it is idle.

use super::Streams;
use crate::schedules::{always, finds};
use shuttle::thread::spawn;

/// Two requests compete for the only stream while the connection checks whether it is idle.
fn an_idle_connection(end_unused: fn(&Streams) -> bool) {
    let streams = Streams::default();
    let requests = [streams.clone(), streams.clone()].map(|streams| spawn(move || streams.enter(1)));
    let ended = end_unused(&streams);
    let open = requests.map(|request| request.join().unwrap()).into_iter().flatten().count();
    assert_eq!(open, usize::from(!ended), "one of them has it, or the connection has closed");
    assert!(!streams.are_open());
}

#[test]
fn connection_closed_as_idle_has_no_stream_and_accepts_none() {
    always(|| an_idle_connection(|streams| streams.end_unused("idle timeout")));
}

#[test]
fn detects_race_between_idle_check_and_end() {
    finds(|| {
        an_idle_connection(|streams| {
            let unused = !streams.are_open();
            if unused {
                streams.end("idle timeout".into());
            }
            unused
        });
    });
}
