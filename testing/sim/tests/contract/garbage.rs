//! Garbage collection by owner reference.

use crate::support::{CM, World};
use serde_json::{Value, json};

/// `a` owns `b`, which owns `c`, which has a finalizer. `a` and `e` both own `d`.
fn family() -> World {
    let mut world = World::with_five();
    world.server.enable_garbage_collection();
    for (name, owners) in [("b", &["a"][..]), ("c", &["b"]), ("d", &["a", "e"])] {
        let reference = |name| {
            let uid = world.get(&format!("{CM}/{name}")).meta("uid");
            json!({"apiVersion": "v1", "kind": "ConfigMap", "name": name, "uid": uid, "blockOwnerDeletion": true})
        };
        let owners: Value = owners.iter().map(reference).collect();
        set(&mut world, name, json!({"ownerReferences": owners}));
    }
    set(&mut world, "c", json!({"finalizers": ["example.com/hold"]}));
    world
}

fn set(world: &mut World, name: &str, metadata: Value) {
    assert_eq!(world.send("PATCH", &format!("{CM}/{name}"), &json!({"metadata": metadata}).to_string()).status, 200);
}

#[test]
fn each_propagation_policy_is_carried_out() {
    for (policy, while_held, after) in
        [("Background", "cde", "de"), ("Foreground", "abcde", "de"), ("Orphan", "bcde", "bcde")]
    {
        let mut world = family();
        world.send("DELETE", &format!("{CM}/a?propagationPolicy={policy}"), "");
        assert_eq!(world.get(CM).names().concat(), while_held, "{policy}");
        set(&mut world, "c", json!({"finalizers": null}));
        assert_eq!(world.get(CM).names().concat(), after, "{policy}");
        assert_eq!(world.get(&format!("{CM}/d")).meta("ownerReferences")[0]["name"], "e", "{policy}");
    }
}

#[test]
fn an_owner_is_identified_by_uid_and_an_unknown_kind_is_left_alone() {
    let mut world = family();
    for (name, kind) in [("d", "ConfigMap"), ("e", "Unknown")] {
        set(
            &mut world,
            name,
            json!({"ownerReferences": [{"apiVersion": "v1", "kind": kind, "name": "a", "uid": "old"}]}),
        );
    }
    assert_eq!(world.get(CM).names().concat(), "abce");
}
