use super::*;
use serde_json::json;
use serde_json::value::to_raw_value;

#[test]
fn only_the_changes_reach_the_object_and_its_patch() {
    let cases = json!({
        "zero values and unknown fields": [{"x": 1}, {"n": 0, "o": null}, {"n": 0, "o": "set"}, {"x": 1, "o": "set"}],
        "a missing parent": [{}, {"p": {"n": 0}}, {"p": {"n": 0, "a/b": 1}}, {"p": {"a/b": 1}}],
        "a removed null": [{"o": null}, {"o": null}, {}, {}],
        "a removal": [{"x": null, "o": 1}, {"o": 1}, {"o": null}, {"x": null}],
        "a new value with a None": [{}, {}, {"l": [{"a": 1, "b": null}]}, {"l": [{"a": 1}]}],
        "an insertion before a changed element": [
            [{"name": "a", "x": 1}, {"name": "b", "x": 2}], [{"name": "a"}, {"name": "b"}],
            [{"name": "new"}, {"name": "b", "v": 1}, {"name": "a"}],
            [{"name": "new"}, {"name": "b", "x": 2, "v": 1}, {"name": "a", "x": 1}],
        ],
        "a replaced element": [[{"name": "a", "x": 1}], [{"name": "a"}], [{"name": "b"}], [{"name": "b"}]],
        "an edit without a name": [[{"k": 1, "x": 1}], [{"k": 1, "n": 0}], [{"k": 2, "n": 0}], [{"k": 2, "x": 1}]],
        "equal items behind a removed one": [
            [{"k": 0}, {"k": 1, "x": 1}, {"k": 1, "x": 2}, {"k": 2}], [{"k": 0}, {"k": 1}, {"k": 1}, {"k": 2}],
            [{"k": 1}, {"k": 1}], [{"k": 1, "x": 1}, {"k": 1, "x": 2}],
        ],
        "an edit of the first of two equal items": [
            [{"k": 1, "x": 1}, {"k": 1, "x": 2}], [{"k": 1}, {"k": 1}], [{"k": 2}, {"k": 1}],
            [{"k": 2, "x": 1}, {"k": 1, "x": 2}],
        ],
        "a new item that resembles a removed one": [
            [{"k": 1, "n": 0, "x": 1}, {"k": 2, "n": 0}], [{"k": 1, "n": 0}, {"k": 2, "n": 0}],
            [{"k": 2, "n": 0}, {"k": 3, "n": 0}], [{"k": 2, "n": 0}, {"k": 3, "n": 0}],
        ],
        "a replacement that shares a default": [
            [{"k": 1, "e": 1, "x": 1}], [{"k": 1, "e": 1, "n": 0}], [{"k": 2, "v": 2, "e": 1, "n": 0}],
            [{"k": 2, "v": 2, "e": 1, "n": 0}],
        ],
        "a replacement that shares mostly defaults": [
            [{"k": 1, "v": 1, "x": 1}], [{"k": 1, "v": 1, "a": 0, "b": "TCP", "c": true}],
            [{"k": 2, "v": 2, "a": 0, "b": "TCP", "c": true}], [{"k": 2, "v": 2, "a": 0, "b": "TCP", "c": true}],
        ],
        "an edit to the neighbour's old value": [
            [{"k": 1, "e": 1, "x": 0}, {"k": 1, "n": 1, "x": 1}], [{"k": 1, "e": 1, "n": 0}, {"k": 1, "n": 1}],
            [{"k": 1, "e": 1, "n": 1}, {"k": 1, "n": 2}], [{"k": 1, "e": 1, "n": 1, "x": 0}, {"k": 1, "n": 2, "x": 1}],
        ],
        "a removed duplicate": [
            [{"k": 2}, {"k": 1, "x": 1}, {"k": 1, "x": 2}], [{"k": 2}, {"k": 1}, {"k": 1}], [{"k": 1}], [{"k": 1, "x": 1}],
        ],
        "a set": [["c", "a"], ["a", "c"], ["b", "c"], ["b", "c"]],
    });
    for (case, values) in cases.as_object().unwrap() {
        let [sent, before, after] = [0, 1, 2].map(|at| to_raw_value(&values[at]).unwrap());
        let merged = merge(RawJson::of(&sent), RawJson::of(&before), RawJson::of(&after), &|_| None).unwrap().object;
        let mut patched = values[0].clone();
        json_patch::patch(&mut patched, &patch(&sent, &merged).unwrap()).unwrap();
        assert_eq!(patched, values[3], "{case}");
    }
}

#[test]
fn patch_equals_that_between_the_whole_values() {
    let parts = json!([null, 1, [], [null], [1, {"a": 1}], {}, {"a": null}, {"a": [1], "b": 1}, {"a": [1, 2], "b": 1}]);
    let parts = parts.as_array().unwrap();
    let mut values = parts.clone();
    for first in parts {
        values.extend(parts.iter().map(|second| json!([first, second])));
        values.extend([json!([first]), json!({"a": first}), json!([1, first, 1])]);
    }
    for sent in &values {
        for changed in &values {
            let found = patch(&to_raw_value(sent).unwrap(), &to_raw_value(changed).unwrap()).unwrap();
            assert_eq!(found, json_patch::diff(sent, changed), "from {sent} to {changed}");
        }
    }
}

#[test]
fn unknown_field_is_at_risk_unless_position_and_content_confirm_its_item() {
    let two = json!([{"name": "a", "k": 1, "x": 1, "y": 0}, {"name": "a", "k": 2, "x": 2, "y": 0}]);
    let typed = json!([{"name": "a", "k": 1}, {"name": "a", "k": 2}]);
    let edited = json!([{"name": "a", "k": 3}, {"name": "a", "k": 4}]);
    let shifted = json!([{"name": "new"}, edited[0], edited[1]]);
    let copies = json!([{"k": 1, "x": 1}, {"k": 1, "x": 2}]);
    let cases = json!({
        "two edits and an insertion": [two, typed, shifted, "[].x"],
        "two edits in place that leave nothing to tell the items apart": [two, typed, edited, null],
        "values that two names have exchanged": [
            [two[0], {"name": "b", "k": 2}], [typed[0], {"name": "b", "k": 2}], [typed[1], {"name": "b", "k": 1}], "[].x",
        ],
        "values that two names have exchanged, beside one that each keeps": [
            [{"name": "a", "p": "/a", "k": 1, "x": 1}, {"name": "b", "p": "/b", "k": 2}],
            [{"name": "a", "p": "/a", "k": 1}, {"name": "b", "p": "/b", "k": 2}],
            [{"name": "a", "p": "/a", "k": 2}, {"name": "b", "p": "/b", "k": 1}], null,
        ],
        "a value that a new item takes over": [[two[0]], [typed[0]], [edited[0], {"name": "proxy", "k": 1}], null],
        "a sort that numbers the items again": [
            [{"k": 9, "n": 1, "x": 1}, {"k": 7, "n": 2}, {"k": 8, "n": 3}], [{"k": 9, "n": 1}, {"k": 7, "n": 2}, {"k": 8, "n": 3}],
            [{"k": 7, "n": 1}, {"k": 8, "n": 2}, {"k": 9, "n": 3}], "[].x",
        ],
        "two changes that leave most of an item without a name": [
            [{"a": 1, "b": 1, "c": 1, "d": 1, "e": 1, "x": 1}, {"a": 5}], [{"a": 1, "b": 1, "c": 1, "d": 1, "e": 1}, {"a": 5}],
            [{"a": 1, "b": 1, "c": 1, "d": 2, "e": 2}, {"a": 5}], null,
        ],
        "a replaced item without a name": [[{"k": 1, "v": 1, "x": 1}], [{"k": 1, "v": 1}], [{"k": 2, "v": 2}], "[].x"],
        "two edits in place that keep what tells the items apart": [
            two, typed, [{"name": "a", "k": 1, "v": 1}, {"name": "a", "k": 2, "v": 1}], null,
        ],
        "an edit of the only value": [[{"name": "a", "image": "a"}], [{"image": "a"}], [{"image": "b"}], null],
        "an addition to items without values": [[{"x": 1}, {"x": 2}], [{}, {}], [{"k": 1}, {"k": 1}], null],
        "an edit and a removal": [two, typed, [edited[0]], "[].x"],
        "an edit and a new item of its name": [[two[0]], [typed[0]], edited, "[].x"],
        "one edit": [two, typed, [edited[0], typed[1]], null],
        "a rename to the name of a removed item": [
            [two[0], {"name": "b", "k": 2}], [typed[0], {"name": "b", "k": 2}], [typed[1]], "[].x",
        ],
        "a value that is copied from another item": [
            [two[0], {"name": "b", "k": 2}], [typed[0], {"name": "b", "k": 2}], [typed[1], {"name": "b", "k": 2, "v": 1}], null,
        ],
        "a swap": [two, typed, [typed[1], typed[0]], "[].x"],
        "a removal of the first item": [two, typed, [typed[1]], null],
        "an insertion in front": [two, typed, [{"name": "new"}, typed[0], typed[1]], null],
        "an insertion and a removal": [two, typed, [typed[1], {"name": "new"}], "[].x"],
        "an insertion of a copy": [two, typed, [{"name": "new"}, typed[0], typed[0], typed[1]], "[].x"],
        "a removal of the last item": [two, typed, [typed[0]], null],
        "a removal of all items": [two, typed, [], null],
        "no unknown fields": [typed, typed, shifted, null],
        "a move of only the items without unknown fields": [
            [two[0], {"k": 5}], [typed[0], {"k": 5}], [typed[0], {"n": 1}, {"k": 5}], null,
        ],
        "equal unknown fields": [[two[0], {"name": "a", "k": 2, "x": 1, "y": 0, "z": null}], typed, edited, null],
        "a removed copy": [copies, [{"k": 1}, {"k": 1}], [{"k": 1}], "[].x"],
        "a copy that a set drops": [copies, [{"k": 1}], [{"k": 1}, {"k": 2}], "[].x"],
        "a nested field": [
            [{"l": [copies[0]]}, {"l": [copies[1]]}], [{"l": [{"k": 1}]}, {"l": [{"k": 1}]}], [{"l": [{"k": 1}]}],
            "[].l[].x",
        ],
        "a renamed key of a map": [{"a": copies[0]}, {"a": {"k": 1}}, {"b": {"k": 1}}, "a.x"],
        "a removed key and another new one": [{"a": copies[0]}, {"a": {"k": 1}}, {"b": {"k": 2}}, null],
    });
    for (case, values) in cases.as_object().unwrap() {
        let [sent, before, after] = [0, 1, 2].map(|at| to_raw_value(&values[at]).unwrap());
        let risk = merge(RawJson::of(&sent), RawJson::of(&before), RawJson::of(&after), &|object| {
            parse_value(object.get()).ok()
        })
        .unwrap()
        .risk;
        let field = risk.map(|(Risk::UnknownField(field) | Risk::HiddenNull(field))| field.to_string());
        assert_eq!(json!(field), values[3], "{case}");
    }
}
