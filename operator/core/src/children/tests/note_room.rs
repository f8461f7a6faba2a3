//! A child that needs a note, of a parent whose annotations are nearly full.

use super::pinned::server;
use super::server::Server;
use super::transcript::Call;
use super::*;
use crate::children::created::Past;

/// Leaves this many bytes for further annotations.
fn with_room(kind: &'static str, bytes: usize) -> Server {
    let mut server = server(kind);
    server.parent["metadata"]["annotations"] = json!({"a": "x".repeat(256 * 1_024 - 1 - bytes)});
    server
}

fn is_created(mut server: Server, child: impl Fn(&Server) -> Child) -> bool {
    let child = child(&server);
    let transcript = Call { created: Some(Past::Unknown), ..Call::default() }.run(&mut server, child);
    assert_eq!(json!(transcript).to_string().contains("NoRoomForNote"), server.child.is_null());
    server.child.is_object()
}

#[test]
fn child_is_created_only_if_its_note_fits() {
    let name = "informer-note-0123456789abcdef".len();
    let password = |server: &Server| server.child(json!({"stringData": {"k": "v"}})).create_only();
    let size = name + "1 created - prune Secret/c my operator".len();
    assert_eq!([size - 1, size].map(|room| is_created(with_room("Secret", room), password)), [false, true]);

    let job = |server: &Server| server.child(json!({"spec": {"template": {}}})).run_once();
    let size = name + "1 succeeded 0123456789abcdef prune Job/c my operator".len();
    assert_eq!([size - 1, size].map(|room| is_created(with_room("Job", room), job)), [false, true]);
}

#[test]
fn child_without_a_note_needs_no_room() {
    let plain = |server: &Server| server.child(json!({"stringData": {"k": "v"}}));
    assert!(is_created(with_room("Secret", 0), plain));
    assert!(is_created(with_room("Secret", 0), |server| plain(server).outlive_parent()));
}
