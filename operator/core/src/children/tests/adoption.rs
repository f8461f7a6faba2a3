//! Children that were applied for another parent.

use super::server::Server;
use super::*;

/// A server with a child that was applied for the parent `name` with the uid `other`.
fn left_by(name: &str, make: impl Fn(&Server) -> Child) -> Server {
    let mut server = Server::new(KINDS[1].clone(), |_, _| None);
    let other = json!({"kind": "Thing", "metadata": parent_metadata(&json!({"name": name, "uid": "other"}))});
    let ours = core::mem::replace(&mut server.parent, other);
    server.apply(make(&server)).unwrap();
    server.other_parent = core::mem::replace(&mut server.parent, ours);
    server.restart_controller();
    server
}

fn password(server: &Server) -> Child {
    server.child(json!({})).create_only().outlive_parent()
}

#[test]
fn kept_child_is_taken_only_once_the_server_has_no_such_parent() {
    for (has_record, request) in [(true, "get former parent"), (false, "list parents")] {
        let mut server = left_by("q", password);
        if !has_record {
            server.edit(json!({"metadata": {"annotations": {"informer-child-parent": null}}}));
        }
        for child in [password(&server), password(&server).adopt()] {
            let conflict = r#"it belongs to the parent with uid other, the Thing "q""#;
            assert_eq!(server.apply(child), Err(ApplyFailure::NameTaken(conflict.into())));
        }
        server.other_parent["metadata"]["uid"] = "a later one".into();
        server.apply(password(&server)).unwrap();
        assert_eq!(server.requests, ["get", request, "get parent", "write"]);
        assert_eq!(server.child["metadata"]["annotations"]["informer-child-parent"], "1 u v1 Thing things ns/p");
    }
}

#[test]
fn kept_child_of_an_earlier_parent_of_the_same_name_needs_no_further_request() {
    let mut server = left_by("p", password);
    server.apply(password(&server)).unwrap();
    assert_eq!(server.requests, ["get", "get parent", "write"]);
}

#[test]
fn former_parent_is_sought_beside_the_child_and_only_by_a_record_of_its_uid() {
    let locate = |record: &str| {
        let child = json!({"metadata": {"namespace": "copy", "annotations": {"informer-child-parent": record}}});
        former_parent::FormerParent::of(&child, "u").map(|former| format!("{} {}", former.resource, former.key))
    };
    assert_eq!(locate("1 u example.com/v1 Db dbs original/a").as_deref(), Some("dbs.example.com copy/a"));
    assert_eq!(locate("1 u example.com/v1 Db dbs a").as_deref(), Some("dbs.example.com a"));
    for record in ["1 uu example.com/v1 Db dbs a", "2 u example.com/v1 Db dbs a", "1 u v1 Db ../secrets a", "1 u v1 Db"]
    {
        assert_eq!(locate(record), None, "{record}");
    }
}

#[test]
fn adopted_child_comes_back_with_its_replicas() {
    let set = |server: &Server| server.child(json!({"spec": {"a": 1}})).keep();
    let mut server = left_by("p", set);
    server.other_parent = Value::Null;
    server.edit(json!({"metadata": {"ownerReferences": null}, "spec": {"replicas": 5}}));
    server.apply(set(&server)).unwrap();
    server.child = Value::Null;
    server.apply(set(&server)).unwrap();
    assert_eq!(server.child["spec"]["replicas"], 5);
}

#[test]
fn client_that_has_only_edited_an_adopted_object_keeps_its_fields() {
    let desired = desired(child(json!({"data": {"mine": "1"}})).adopt());
    let entries = [
        entry("kubectl-create", "Update", json!({"f:data": {".": {}, "f:tls": {}}})),
        entry("kubectl-patch", "Update", json!({"f:data": {"f:mine": {}, "f:admin": {}}})),
    ];
    let metadata = json!({"name": "c", "uid": "c", "resourceVersion": "9", "managedFields": entries});
    let live = json!({"metadata": metadata, "data": {"tls": "1", "mine": "0", "admin": "1"}});
    assert!(matches!(step(&desired, &live), ChildStep::Apply(_)), "no fields are taken over before the apply");
}
