//! [`Streams`]: no request goes out on a connection that closes because it has none.

use super::Streams;
use crate::schedules::{always, finds};
use shuttle::thread::spawn;

/// Two requests ask for the one stream while the connection looks whether it has a use.
fn an_idle_connection(end_unused: fn(&Streams) -> bool) {
    let streams = Streams::default();
    let requests = [streams.clone(), streams.clone()].map(|streams| spawn(move || streams.enter(1)));
    let ended = end_unused(&streams);
    let open = requests.map(|request| request.join().unwrap()).into_iter().flatten().count();
    assert_eq!(open, usize::from(!ended), "one of them has it, or the connection has closed");
    assert!(!streams.are_open());
}

#[test]
fn a_connection_that_is_closed_for_want_of_use_has_none_and_gets_none() {
    always(|| an_idle_connection(|streams| streams.end_unused("it lay idle")));
}

#[test]
fn a_look_for_streams_and_the_end_are_not_one_step() {
    finds(|| {
        an_idle_connection(|streams| {
            let unused = !streams.are_open();
            if unused {
                streams.end("it lay idle".into());
            }
            unused
        });
    });
}
