//! The patches that get past a refused apply to a shared object.

use super::server::{invalid, refusal};
use super::*;

/// We own a volume and a map's key. Another manager owns a mount of that volume.
fn shared_object() -> Value {
    let ours = json!({"f:spec": {"f:volumes": {r#"k:{"name":"v"}"#: {".": {}, "f:path": {}}}, "f:map": {"f:k": {}}}});
    let theirs = json!({"f:spec": {"f:mounts": {}, "f:map": {}}});
    let entries = [entry("us", "Apply", ours), entry("owner", "Update", theirs)];
    json!({"metadata": {"managedFields": entries}, "spec": {"map": {"k": "v"}}})
}

#[test]
fn refusal_is_about_our_field_if_it_names_that_or_a_value_around_it() {
    for (field, is_ours, is_stated) in [
        ("spec.volumes[0].path", true, true),
        ("spec.volumes[0].other", false, true),
        ("spec", true, true),
        ("spec.map.k.below", true, false),
        ("spec.mounts[0].name", false, false),
    ] {
        let refusal = invalid(field, "no");
        assert_eq!(refuses_own_field(&shared_object(), "us", &refusal), is_ours, "{field}");
        assert_eq!(refuses_stated_field(&json!({"spec": {"volumes": []}}), &refusal), is_stated, "{field}");
    }
}

#[test]
fn abandonment_gives_up_the_refused_fields_or_else_the_whole_entry() {
    let live = shared_object();
    let theirs = &live["metadata"]["managedFields"][1];
    let entries = |live: &Value, field: Option<&str>| {
        let refusal = field.map(|field| invalid(field, "no"));
        abandonment(live, "us", refusal.as_ref())["metadata"]["managedFields"].take()
    };
    let rest = entry("us", "Apply", json!({"f:spec": {"f:map": {"f:k": {}}}}));
    assert_eq!(entries(&live, Some("spec.volumes[0].path")), json!([rest, theirs]));
    for field in [None, Some("spec"), Some("other")] {
        assert_eq!(entries(&live, field), json!([theirs]), "{field:?}");
    }
    assert_eq!(entries(&json!({"metadata": {"managedFields": [rest]}}), None), json!([{}]));
}

#[test]
fn refusal_is_about_nulls_only_if_each_named_field_is_emptied() {
    let patch = emptying(&shared_object(), "us", &json!({})).unwrap();
    let null = ("spec.map", "TypeInvalid", "must be of type object");
    let unchecked = ("<nil>", "Invalid", "some validation rules were not checked");
    for (causes, expected) in [
        (vec![null, unchecked], true),
        (vec![unchecked], false),
        (vec![null, ("spec.other", "TypeInvalid", "no")], false),
        (vec![("spec.map", "Invalid", "no")], false),
    ] {
        let refusal = refusal(422, r#"Thing "c" is invalid: no"#, &causes);
        assert_eq!(refuses_only_nulls(&patch, &refusal), expected, "{causes:?}");
    }
}
