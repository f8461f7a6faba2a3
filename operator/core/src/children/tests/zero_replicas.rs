//! A workload with no replicas, whose count is left to others.

use super::pinned::server;
use super::server::Server;
use super::*;

fn workload(server: &Server, replicas: Option<u8>, image: &str) -> Child {
    server.child(json!({"spec": {"replicas": replicas, "image": image}}))
}

fn stated(replicas: u8) -> Server {
    let mut server = server("StatefulSet");
    server.apply(workload(&server, Some(replicas), "1")).unwrap();
    server
}

/// The count after two updates that omit it. Null stands for the server's default.
fn left_to_others(mut server: Server) -> Value {
    for image in ["2", "3"] {
        server.apply(workload(&server, None, image)).unwrap();
    }
    server.child["spec"]["replicas"].take()
}

#[test]
fn own_zero_ends_when_the_count_is_left_to_others() {
    assert_eq!(left_to_others(stated(0)), Value::Null);
    assert_eq!(left_to_others(stated(3)), 3);

    let mut server = stated(0);
    server.apply(workload(&server, Some(2), "1").release("/spec/replicas")).unwrap();
    assert_eq!(server.child["spec"]["replicas"], 2);
}

#[test]
fn own_zero_is_not_carried_over() {
    let mut server = stated(0);
    server.deleted = Some(server.child.take());
    assert_eq!(left_to_others(server), Value::Null);
}

#[test]
fn zero_of_another_client_stays_even_after_a_deletion() {
    for is_deleted in [false, true] {
        let mut server = stated(3);
        server.edit(json!({"spec": {"replicas": 0}}));
        if is_deleted {
            server.deleted = Some(server.child.take());
            server.apply(workload(&server, None, "1")).unwrap();
            server.restart_controller();
            server.apply(workload(&server, None, "1")).unwrap();
            assert_eq!(server.count("write"), 0);
        }
        assert_eq!(left_to_others(server), 0);
    }
}

#[test]
fn zero_that_an_earlier_release_has_carried_over_stays() {
    let mut server = stated(3);
    server.edit(json!({"spec": {"replicas": 0}}));
    server.deleted = Some(server.child.take());
    server.apply(workload(&server, None, "1")).unwrap();
    server.child["metadata"]["annotations"].as_object_mut().unwrap().retain(|name, _| name == "informer-child");
    server.restart_controller();
    assert_eq!(left_to_others(server), 0);
}

#[test]
fn initial_zero_stays() {
    let mut server = server("StatefulSet");
    for image in ["1", "2"] {
        server.apply(workload(&server, Some(0), image).release("/spec/replicas")).unwrap();
    }
    assert_eq!(server.child["spec"]["replicas"], 0);
}
