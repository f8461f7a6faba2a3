//! `keep` and `outlive_parent` are added to a stored child, or removed from it.

use super::super::marker::Marker;
use super::server::Server;
use super::*;

type Options = fn(Child) -> Child;

const PRUNED: Options = |child| child;
const LIFETIMES: [Options; 3] = [PRUNED, Child::keep, Child::outlive_parent];

fn job(server: &Server, options: Options) -> Child {
    options(server.child(json!({"spec": {"template": {}}})).run_once())
}

/// A Job that has succeeded, and whose success is not noted yet.
fn finished_job(options: Options) -> Server {
    let mut server = Server::new(Resource::namespaced("batch", "v1", "jobs", "Job"), |_, _| None);
    server.apply(job(&server, options)).unwrap();
    server.edit(json!({"status": {"conditions": [{"type": "Complete", "status": "True"}]}}));
    server
}

fn noted_job(options: Options) -> Server {
    let mut server = finished_job(options);
    server.apply(job(&server, options)).unwrap();
    server
}

/// The parent's notes, the child's marker, and whether the child has an owner.
fn lifetime(server: &Server) -> (&Value, Option<Marker<'_>>, bool) {
    let has_owner = server.child["metadata"]["ownerReferences"][0].is_object();
    (&server.parent["metadata"]["annotations"], Marker::of(&server.child), has_owner)
}

#[test]
fn finished_job_and_its_note_get_each_new_lifetime() {
    for before in LIFETIMES {
        for after in LIFETIMES {
            let expected = noted_job(after);
            let mut server = noted_job(before);
            server.apply(job(&server, after)).unwrap();
            assert_eq!((lifetime(&server), server.uid()), (lifetime(&expected), expected.uid()));
            server.apply(job(&server, after)).unwrap();
            assert_eq!(server.requests, [""; 0]);

            let mut server = noted_job(before);
            server.child = Value::Null;
            server.apply(job(&server, after)).unwrap();
            assert_eq!((lifetime(&server).0, &server.child), (lifetime(&expected).0, &Value::Null));
        }
    }
}

#[test]
fn finished_job_does_not_run_again_if_it_is_deleted_as_keep_is_added() {
    let mut server = finished_job(PRUNED);
    server.deleted = Some(server.child.take());
    server.apply(job(&server, Child::keep)).unwrap();
    assert_eq!((lifetime(&server).0, &server.child), (lifetime(&noted_job(Child::keep)).0, &Value::Null));
}

#[test]
fn finished_job_keeps_its_contents_when_recreate_replaces_keep() {
    let mut server = noted_job(Child::keep);
    let changed = server.child(json!({"spec": {"template": {}, "completions": 2}})).run_once().recreate();
    server.apply(changed.clone()).unwrap();
    assert_eq!(lifetime(&server), lifetime(&noted_job(PRUNED)));
    assert_eq!(server.child["spec"], json!({"template": {}}));
    server.apply(changed).unwrap();
    assert_eq!(server.requests, [""; 0]);
}

#[test]
fn finished_job_gets_no_new_lifetime_in_a_plan_or_during_a_deletion() {
    for (mode, is_terminating) in [(ApplyMode::Plan, false), (ApplyMode::ReadOnly, false), (ApplyMode::Write, true)] {
        let mut server = noted_job(PRUNED);
        if is_terminating {
            server.edit(json!({"metadata": {"deletionTimestamp": "now"}}));
        }
        server.mode = mode;
        let applied = server.apply(job(&server, Child::keep)).unwrap();
        assert_eq!(applied.was_changed, mode == ApplyMode::Plan);
        assert_eq!((server.count("write"), server.count("write parent")), (0, usize::from(is_terminating)), "{mode:?}");
    }
}

#[test]
fn patch_that_removes_the_owner_keeps_the_stored_hash() {
    let before = desired(child(json!({"spec": {"class": "slow"}})));
    let after = desired(child(json!({"spec": {"class": "fast"}})).outlive_parent());
    let mut live = applied(&before, json!({"f:spec": {"f:class": {}}}));
    let ChildStep::Patch(patch) = step(&after, &live) else { panic!("{:?}", step(&after, &live)) };
    merge(&mut live, &patch);
    assert_eq!(Marker::of(&live).map(|marker| (marker.hash, marker.keep)), Some((before.hash(), true)));
    assert_eq!(live["metadata"]["ownerReferences"], json!([]));
    assert_eq!(after.drift(&parent(), &live, None), Drift::Certain);
}
