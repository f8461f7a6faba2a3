use super::*;
use serde_json::json;
use unicode_width::UnicodeWidthStr;

fn lines(before: &Value, after: &Value) -> Vec<String> {
    let target = Target { resource: "configmaps".parse().unwrap(), name: None };
    let mut page = Page::new(false);
    View { target: &target, shows_secrets: false, has_colour: false }.fields(&mut page, before, after);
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
    assert_eq!(lines(&before, &after), ["  - args[0]: 1 by b", "  - data.x: 1 (no owner)"]);
}

#[test]
fn owner_of_an_empty_spec_is_not_blamed_for_scaling() {
    let object = |replicas| owned(json!({"spec": {"replicas": replicas}}), json!({"gitops": {"f:spec": {}}}));
    assert_eq!(lines(&object(1), &object(4)), ["  ~ spec.replicas: 1 -> 4 (no owner)"]);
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
