use super::*;
use serde_json::json;
use unicode_width::UnicodeWidthStr;

fn lines(before: &Value, after: &Value) -> Vec<String> {
    let target = Target { resource: "configmaps".parse().unwrap(), name: None };
    let mut page = Page::new(false);
    let view =
        View { target: &target, has_selector: false, shows_secrets: false, hides_status: false, has_colour: false };
    view.fields(&mut page, &compare(before, after), before, after);
    page.finish().lines().map(str::to_owned).collect()
}

fn owned(mut object: Value, owners: Value) -> Value {
    let entries = owners.as_object().unwrap().iter().map(|(name, fields)| json!({"manager": name, "fieldsV1": fields}));
    object["metadata"]["managedFields"] = entries.collect();
    object
}

#[test]
fn inserted_item_is_one_change_by_its_owner() {
    let object = |names: &str| {
        let env: Value = names.chars().map(|name| json!({"name": name})).collect();
        let owners =
            json!({"a": {"f:env": {".": {}, r#"k:{"name":"A"}"#: {}}}, "b": {"f:env": {r#"k:{"name":"X"}"#: {}}}});
        owned(json!({"env": env}), owners)
    };
    assert_eq!(lines(&object("ABC"), &object("XABC")), [r#"  + env[X]: {"name":"X"} by b"#]);
    assert_eq!(lines(&object("ABC"), &object("BAC")), ["  ~ env: reordered (no owner)"]);
}

#[test]
fn removal_has_a_writer_only_in_an_atomic_value() {
    let before = json!({"args": [1, 2, 3], "data": {"x": 1}});
    let before = owned(before, json!({"a": {"f:args": {}, "f:data": {".": {}, "f:x": {}}}}));
    let after = owned(json!({"args": [2, 3], "data": {}}), json!({"a": {"f:data": {}}, "b": {"f:args": {}}}));
    assert_eq!(lines(&before, &after), ["  - args[0]: 1 by b", "  - data.x: 1 (no owner; entry changed: b)"]);
}

#[test]
fn owner_of_an_empty_spec_is_not_blamed_for_scaling() {
    let object = |replicas| owned(json!({"spec": {"replicas": replicas}}), json!({"gitops": {"f:spec": {}}}));
    assert_eq!(lines(&object(1), &object(4)), ["  ~ spec.replicas: 1 -> 4 (no owner)"]);
}

/// A Secret whose `data` belongs to `patch`, and whose `stringData` to `helm`. Their entries have these seconds.
fn secret(pin: u8, helm: u8, patch: u8) -> Value {
    let entry = |manager: &str, field: &str, second: u8| {
        let time = format!("2026-01-01T00:00:{second:02}Z");
        json!({"manager": manager, "time": time, "fieldsV1": {field: {"f:pin": {}}}})
    };
    let entries = [entry("helm", "f:stringData", helm), entry("patch", "f:data", patch)];
    json!({"metadata": {"managedFields": entries}, "data": {"pin": pin}})
}

#[test]
fn owner_is_the_writer_unless_the_entries_point_to_another() {
    for (before, after, expected) in [
        (secret(1, 10, 20), secret(2, 10, 30), "by patch"),
        (secret(1, 10, 20), secret(2, 10, 20), "by patch"),
        (secret(1, 10, 20), secret(2, 30, 20), "(owner: patch; entry changed: helm)"),
        (secret(1, 30, 20), secret(2, 30, 20), "(owner: patch; writer unknown)"),
    ] {
        assert_eq!(lines(&before, &after), [format!("  ~ data.pin: 1 -> 2 {expected}")]);
    }
}

#[test]
fn repeated_scale_keeps_its_writer_when_the_update_also_has_a_status_write() {
    let deployment = |replicas: u8| {
        let entries = json!([
            {"manager": "kubectl", "subresource": "scale", "fieldsV1": {"f:spec": {"f:replicas": {}}}},
            {"manager": "controller", "time": format!("2026-01-01T00:00:0{replicas}Z"), "fieldsV1": {"f:status": {}}},
        ]);
        json!({"metadata": {"managedFields": entries}, "spec": {"replicas": replicas}})
    };
    assert_eq!(lines(&deployment(2), &deployment(3)), ["  ~ spec.replicas: 2 -> 3 by kubectl"]);
}

#[test]
fn entry_shows_a_write_by_gaining_a_field_but_not_by_losing_one() {
    let before = owned(json!({"x": 1, "y": 1}), json!({"a": {"f:x": {}}, "b": {"f:y": {}, "f:z": {}}}));
    let lost = owned(json!({"x": 2}), json!({"a": {"f:x": {}}, "b": {"f:z": {}}}));
    assert_eq!(lines(&before, &lost), ["  ~ x: 1 -> 2 by a", "  - y: 1 (no owner)"]);
    assert_eq!(lines(&lost, &before), ["  ~ x: 2 -> 1 (owner: a; entry changed: b)", "  + y: 1 by b"]);
}

#[test]
fn edited_line_is_printed_alone() {
    let text: String = (1..=200).map(|number| format!("key{number} = on\n")).collect();
    let edited = text.replace("key77 = on", "key77 = off");
    let expected = ["  ~ file: (no owner)", "    - 77: key77 = on", "    + 77: key77 = off"];
    assert_eq!(lines(&json!({"file": text}), &json!({"file": edited})), expected);

    let [old, new] = [&text, &edited].map(|text| json!({"file": text.replace('\n', ";").replace(' ', "")}));
    let excerpt = lines(&old, &new).concat();
    assert!(excerpt.len() < 400 && excerpt.contains("key77=off"), "{excerpt}");
    assert_eq!(lines(&json!({}), &json!({"file": text})).last().unwrap(), "    and 100 more lines");
}

#[test]
fn lines_fit_80_columns_and_have_no_control_characters() {
    let text = "漢\u{1b}[2J\u{9b}\u{202e}".repeat(90);
    let after = owned(json!({&text: text, "b": format!("{text}\n\r")}), json!({&text: {"f:b": {}}}));
    let lines = lines(&json!({}), &after);
    assert_eq!(lines.iter().map(|line| line.width()).max(), Some(80));
    assert!(!lines.concat().contains(informer_core::Escaped::applies_to));
}

#[test]
fn update_of_a_polled_object_without_a_version_is_printed() {
    use informer_core::{Key, Obj, Object, Uid, Version};

    let target = Target { resource: "nodes.v1beta1.metrics.k8s.io".parse().unwrap(), name: None };
    let node = |cpu: u32| {
        let json = json!({"kind": "NodeMetrics", "metadata": {"name": "a"}, "usage": {"cpu": cpu}}).to_string();
        let object = DynamicObject::decode(json.as_bytes(), &target.resource).unwrap();
        Obj::new(Key::new("", "a"), Uid::new(""), Version::new(""), object)
    };
    let view =
        View { target: &target, has_selector: false, shows_secrets: false, hides_status: false, has_colour: false };
    let text = view.event(&Notification::Updated { old: node(1), new: node(2), cause: Cause::Relist }).unwrap();
    assert!(text.ends_with(" NodeMetrics a updated\n  ~ usage.cpu: 1 -> 2 (no owner)"), "{text}");
}

#[test]
fn items_are_found_by_keys_of_any_fields_and_by_value() {
    let before = json!({"ports": [{"port": 1}], "finalizers": ["a"]});
    let after = json!({"ports": [{"port": 1}, {"port": 2, "protocol": "UDP"}, {"port": 3}], "finalizers": ["a", "b"]});
    let owners = json!({
        "a": {"f:ports": {r#"k:{"port":2,"protocol":"UDP"}"#: {}, r#"k:{"port":3}"#: {}}},
        "b": {"f:ports": {r#"k:{"port":2,"protocol":"TCP"}"#: {}}, "f:finalizers": {r#"v:"b""#: {}}},
    });
    let mut lines = lines(&owned(before, owners.clone()), &owned(after, owners));
    lines.sort();
    let expected = [
        r#"  + finalizers[1]: "b" by b"#,
        r#"  + ports[port=2]: {"port":2,"protocol":"UDP"} by a"#,
        r#"  + ports[port=3]: {"port":3} by a"#,
    ];
    assert_eq!(lines, expected);
}
