//! Repairs, against a server with made-up rules. `checks/system/tests/real_apiserver/children/live` has the real ones.

use super::server::{Server, denied, invalid, is_changed, refusal};
use super::*;

const CUSTOM: Resource = Resource::namespaced("example.com", "v1", "things", "Thing");

/// Applies `before`, lets another client set `theirs`, and then applies `wanted`.
fn after_edit(
    mut server: Server,
    before: Value,
    theirs: Value,
    wanted: Value,
) -> (Server, Result<Applied, ApplyFailure>) {
    server.apply(server.child(json!({"spec": before}))).unwrap();
    server.edit(json!({"spec": theirs}));
    let result = server.apply(server.child(json!({"spec": wanted})));
    (server, result)
}

/// `spec.a` excludes `spec.b` and `spec.c`.
fn exclusion(new: &Value, _: &Value) -> Option<Refusal> {
    let has = |name: &str| !new["spec"][name].is_null();
    (has("a") && (has("b") || has("c"))).then(|| invalid("spec.a", "excludes b and c"))
}

#[test]
fn repair_removes_every_conflicting_field_and_nothing_else() {
    let theirs = json!({"a": null, "also": 1, "b": 1, "bystander": 1, "c": 1});
    let server = Server::new(KINDS[1].clone(), exclusion);
    let (server, result) = after_edit(server, json!({"a": 1}), theirs, json!({"a": 1}));
    assert!(result.unwrap().was_changed);
    assert_eq!(server.child["spec"], json!({"a": 1, "also": 1, "bystander": 1}));
    let repaired = ApplyEvent::Repaired("removed spec.b, spec.c, which the desired fields exclude".into());
    assert!(server.events.contains(&repaired));
}

#[test]
fn repair_removes_nothing_from_a_custom_resource() {
    let rule = |new: &Value, _: &Value| {
        let exceeds_limit =
            new["spec"]["limit"].as_u64().is_some_and(|limit| new["spec"]["size"].as_u64() > Some(limit));
        exceeds_limit.then(|| invalid("spec", "size exceeds the limit"))
    };
    let (mut server, result) =
        after_edit(Server::new(CUSTOM, rule), json!({"size": 1}), json!({"limit": 5}), json!({"size": 9}));
    assert!(matches!(result, Err(ApplyFailure::Refused(Some(_)))), "{result:?}");
    assert_eq!(server.child["spec"], json!({"size": 1, "limit": 5}));

    server.apply(server.child(json!({"spec": {"size": 5}}))).unwrap();
    assert_eq!(server.child["spec"], json!({"size": 5, "limit": 5}));
}

#[test]
fn repair_removes_nothing_for_a_limit_a_quota_or_a_denial() {
    let too_long = refusal(422, r#"Secret "c" is invalid: no"#, &[("spec", "TooLong", "may not be more than 1 MiB")]);
    let quota = refusal(403, r#"things "c" is forbidden: exceeded quota"#, &[]);
    for (resource, refused) in [
        (KINDS[1].clone(), too_long),
        (CUSTOM, invalid("spec", "at most two keys")),
        (KINDS[1].clone(), quota),
        (KINDS[1].clone(), denied("spec.theirs")),
    ] {
        let error = refused.clone();
        let server = Server::new(resource, move |new, _| (members(&new["spec"]).count() > 2).then(|| error.clone()));
        let (server, result) = after_edit(server, json!({"a": 1}), json!({"theirs": 1}), json!({"a": 1, "b": 1}));
        assert!(matches!(result, Err(ApplyFailure::Refused(_))), "{refused:?}: {result:?}");
        assert_eq!(server.child["spec"], json!({"a": 1, "theirs": 1}), "{refused:?}");
    }
}

#[test]
fn repair_does_not_remove_a_bystander_that_only_admission_objects_to() {
    let rules = |new: &Value, old: &Value| {
        exclusion(new, old).or_else(|| (new["spec"]["a"] == 2 && new["spec"]["also"] == 1).then(|| denied("spec.also")))
    };
    let theirs = json!({"a": null, "also": 1, "b": 1});
    let (server, result) = after_edit(Server::new(KINDS[1].clone(), rules), json!({"a": 1}), theirs, json!({"a": 2}));
    assert!(result.is_err());
    assert_eq!(server.child["spec"], json!({"also": 1, "b": 1}));
}

#[test]
fn search_is_bounded_and_is_not_repeated_for_a_message_that_varies() {
    let address = core::cell::Cell::new(0);
    let rules = move |new: &Value, old: &Value| {
        address.set(address.get() + 8);
        exclusion(new, old)
            .map(|_| invalid("spec.a", &format!("Invalid value: (*int)({:#x}): excludes b", address.get())))
    };
    let mut theirs: Value = (0..100).map(|number| (format!("another{number}"), json!(1))).collect();
    theirs["b"] = json!(1);
    let (mut server, result) =
        after_edit(Server::new(KINDS[1].clone(), rules), json!({"x": 1}), theirs, json!({"a": 1}));
    assert!(matches!(result, Err(ApplyFailure::Refused(Some(_)))), "{result:?}");
    assert_eq!((server.count("dry run"), members(&server.child["spec"]).count()), (3 + 32, 102));

    assert!(server.apply(server.child(json!({"spec": {"a": 1}}))).is_err());
    assert_eq!(server.count("dry run"), 0);
}

#[test]
fn diagnosis_ends_if_admission_denies_the_update_that_would_repair() {
    let rules = |new: &Value, old: &Value| {
        let is_update = new["metadata"]["managedFields"].to_string().contains("updater");
        if is_update { Some(denied("spec")) } else { exclusion(new, old) }
    };
    let (server, result) = after_edit(Server::new(CUSTOM, rules), json!({"x": 1}), json!({"b": 1}), json!({"a": 1}));
    assert!(matches!(&result, Err(ApplyFailure::Refused(Some(why))) if why.contains("has denied")), "{result:?}");
    assert_eq!(server.count("dry run"), 2);
}

#[test]
fn own_immutable_change_is_recognised_beside_an_edit_by_another_client() {
    let rules = |new: &Value, old: &Value| is_changed(new, old, "/spec/b").then(|| invalid("spec.b", "is immutable"));
    let mut server = Server::new(CUSTOM, rules);
    let child = |server: &Server, b: u8| server.child(json!({"spec": {"a": 1, "b": b}})).immutable("/spec/b");
    server.apply(child(&server, 1)).unwrap();
    server.edit(json!({"spec": {"a": 2}}));
    let result = server.apply(child(&server, 2));
    assert!(matches!(&result, Err(ApplyFailure::Refused(Some(why))) if why.contains("only a new")), "{result:?}");
    assert_eq!(server.count("dry run"), 5);
}

#[test]
fn adoption_keeps_a_field_of_the_previous_author_that_cannot_be_removed() {
    let rules = |new: &Value, old: &Value| is_changed(new, old, "/spec/fixed").then(|| invalid("spec.fixed", "no"));
    let mut server = Server::new(KINDS[1].clone(), rules);
    let author = entry("helm", "Update", json!({"f:spec": {"f:a": {}, "f:fixed": {}, "f:other": {}}}));
    server.child = json!({
        "apiVersion": "v1", "kind": "Thing", "spec": {"a": 1, "fixed": 1, "other": 1},
        "metadata": {"name": "c", "namespace": "ns", "uid": "c", "resourceVersion": "0", "managedFields": [author]},
    });
    server.apply(server.child(json!({"spec": {"a": 2}})).adopt()).unwrap();
    assert_eq!(server.child["spec"], json!({"a": 2, "fixed": 1}));
}

#[test]
fn predicted_list_has_our_order_and_keeps_the_items_of_others() {
    let list = |names: &str| Value::from_iter(names.chars().map(|name| json!({"name": name})));
    let set = |names: &str| {
        let item = |name| (format!("k:{}", json!({"name": name})), json!({".": {}, "f:name": {}}));
        json!({"f:spec": Value::from_iter(names.chars().map(item))})
    };
    let entries = [entry("us", "Apply", set("abd")), entry("other", "Update", set("X"))];
    let live = json!({"metadata": {"managedFields": entries}, "spec": list("aXbd")});
    for (stated, expected) in [("ab", "aXb"), ("nab", "naXb"), ("anb", "anXb"), ("ba", "baX")] {
        let predicted = crate::children::repair::applied(&json!({"spec": list(stated)}), &live, "us");
        assert_eq!(predicted["spec"], list(expected), "{stated}");
    }
}

#[test]
fn entries_of_a_dropped_api_version_are_rewritten() {
    let rules = |new: &Value, _: &Value| {
        let is_outdated =
            new["metadata"]["managedFields"].as_array()?.iter().any(|entry| entry["apiVersion"] == "example.com/v0");
        is_outdated.then(|| refusal(500, "request to convert CR to an invalid group/version: example.com/v0", &[]))
    };
    let mut server = Server::new(CUSTOM, rules);
    server.apply(server.child(json!({"spec": {"a": 1}}))).unwrap();
    server.edit(json!({"spec": {"theirs": 1}}));
    server.child["metadata"]["managedFields"][1]["apiVersion"] = "example.com/v0".into();
    server.apply(server.child(json!({"spec": {"a": 2}}))).unwrap();
    assert_eq!(server.child["spec"], json!({"a": 2, "theirs": 1}));
}

#[test]
fn refusal_is_the_servers_own_only_in_the_servers_words() {
    let cause = [("spec", "Invalid", "no")];
    assert!(matches!(refusal(422, r#"Job.batch "c" is invalid: spec: no"#, &cause), Refusal::Invalid(_)));
    for code in [400, 404, 409, 422, 500] {
        let message = r#"admission webhook "w" denied the request: Job.batch "c" is invalid: spec: no"#;
        assert!(matches!(refusal(code, message, &cause), Refusal::Denied { .. }), "{code}");
    }
    let policy =
        r#"jobs.batch "c" is forbidden: ValidatingAdmissionPolicy 'p' with binding 'b' denied request: "c" is invalid"#;
    assert!(matches!(refusal(422, policy, &[]), Refusal::Denied { .. }));
    assert_eq!(refusal(422, "a proxy says no", &cause), Refusal::Rejected(422));
    assert_eq!(refusal(500, r#"Internal error occurred: failed calling webhook "w""#, &[]), Refusal::Failed);
}
