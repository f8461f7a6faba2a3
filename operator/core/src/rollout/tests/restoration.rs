//! Creating the deleted child of a waiting parent from its last state.

use super::*;
use crate::children::{Parent, restoration};
use informer_core::object::{DynamicObject, Obj, Object};

fn restored(deleted: &Value, resource: &Resource) -> Option<Value> {
    let json = br#"{"metadata": {"namespace": "ns", "name": "db", "uid": "u", "resourceVersion": "5"}}"#;
    let parent = Obj::of(DynamicObject::decode(json, &SERVICE).unwrap()).unwrap();
    restoration(deleted, resource, &Parent::new(&parent, "operator".into()).unwrap())
}

fn deleted_service() -> Value {
    let fields = json!({
        "f:metadata": {"f:annotations": {"f:informer-child": {}}, "f:generateName": {}, "f:ownerReferences": {r#"k:{"uid":"u"}"#: {}}},
        "f:spec": {"f:selector": {}, "f:ports": {r#"k:{"port":80,"protocol":"TCP"}"#: {".": {}, "f:port": {}}}},
    });
    json!({
        "metadata": {
            "name": "db", "uid": "old", "resourceVersion": "9", "deletionTimestamp": "2026-01-01T00:00:00Z",
            "annotations": {"informer-child": "1 u 0000000000000001 prune operator", "other": "x"},
            "ownerReferences": [{"uid": "u", "controller": true}],
            "managedFields": [
                {"manager": "operator", "operation": "Apply", "fieldsV1": fields},
                {"manager": "kubectl", "operation": "Update", "fieldsV1": {"f:metadata": {"f:annotations": {"f:other": {}}}}},
                {"manager": "cloud", "operation": "Update", "subresource": "status", "fieldsV1": {"f:status": {}}},
            ],
        },
        "spec": {"clusterIP": "10.0.0.1", "selector": {"app": "db"}, "ports": [{"port": 80, "protocol": "TCP"}]},
        "status": {"loadBalancer": {}},
    })
}

#[test]
fn restoration_has_only_what_was_applied() {
    let expected = json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {
            "name": "db", "generateName": "", "resourceVersion": "9223372036854775807",
            "annotations": {"informer-child": "1 u 0000000000000001 prune operator"},
            "ownerReferences": [{"uid": "u", "controller": true}],
        },
        "spec": {"selector": {"app": "db"}, "ports": [{"port": 80}]},
    });
    assert_eq!(restored(&deleted_service(), &SERVICE), Some(expected));
}

#[test]
fn restoration_leaves_out_workloads_and_data() {
    let claim = Resource::namespaced("", "v1", "persistentvolumeclaims", "PersistentVolumeClaim");
    assert_eq!([SET, claim].map(|resource| restored(&deleted_service(), &resource)), [None, None]);
}

#[test]
fn restoration_needs_the_whole_of_our_own_child() {
    for (pointer, value) in [
        ("/metadata/annotations/informer-child", json!("1 earlier 0000000000000001 prune operator")),
        ("/metadata/managedFields", Value::Null),
        ("/metadata/managedFields/1/fieldsV1", json!({"f:spec": {"f:type": {}}})),
        // The cache has dropped these.
        ("/spec", Value::Null),
        ("/spec", json!({"selector": {"app": "db"}})),
        ("/spec/ports", json!([])),
    ] {
        let mut deleted = deleted_service();
        *deleted.pointer_mut(pointer).unwrap() = value;
        assert_eq!(restored(&deleted, &SERVICE), None, "{pointer}");
    }
}
