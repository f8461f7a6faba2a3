use super::*;
use serde_json::json;

#[test]
fn only_the_changes_reach_the_object_and_its_patch() {
    let cases = json!({
        "zero values and unknown fields": [{"x": 1}, {"n": 0, "o": null}, {"n": 0, "o": "set"}, {"x": 1, "o": "set"}],
        "a missing parent": [{}, {"p": {"n": 0}}, {"p": {"n": 0, "a/b": 1}}, {"p": {"a/b": 1}}],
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
        let merged = merge(&sent, &before, &after, &|_| None).unwrap().object;
        let mut patched = values[0].clone();
        json_patch::patch(&mut patched, &patch(&sent, &merged).unwrap()).unwrap();
        assert_eq!(patched, values[3], "{case}");
    }
}

#[test]
fn tie_names_the_unknown_fields_that_it_decides() {
    let two = json!([{"name": "a", "k": 1, "x": 1, "y": 0}, {"name": "a", "k": 2, "x": 2, "y": 0}]);
    let typed = json!([{"name": "a", "k": 1}, {"name": "a", "k": 2}]);
    let edited = json!([{"name": "a", "k": 3}, {"name": "a", "k": 4}]);
    let shifted = json!([{"name": "new"}, edited[0], edited[1]]);
    let copies = json!([{"k": 1, "x": 1}, {"k": 1, "x": 2}]);
    let cases = json!({
        "two edits and an insertion": [two, typed, shifted, ["[].x"]],
        "two edits in place": [two, typed, edited, []],
        "the images of containers whose type has no name": [
            [{"name": "a", "image": "a"}, {"name": "b", "image": "b"}], [{"image": "a"}, {"image": "b"}],
            [{"image": "mirror/a"}, {"image": "mirror/b"}], [],
        ],
        "an edit and a removal": [two, typed, [edited[0]], ["[].x"]],
        "an edit and a new item of its name": [[two[0]], [typed[0]], edited, ["[].x", "[].y"]],
        "one edit": [two, typed, [typed[1], edited[0]], []],
        "edits that keep what tells the items apart": [
            two, typed, [{"name": "a", "k": 2, "v": 1}, {"name": "a", "k": 1, "v": 1}], [],
        ],
        "a field that the type skips when serializing": [
            [{"name": "a", "k": 1, "readOnly": false}, typed[1]], typed, shifted, ["[].readOnly"],
        ],
        "no unknown fields": [typed, typed, shifted, []],
        "equal unknown fields": [[two[0], {"name": "a", "k": 2, "x": 1, "y": 0, "z": null}], typed, shifted, []],
        "a removed copy": [copies, [{"k": 1}, {"k": 1}], [{"k": 1}], ["[].x"]],
        "a copy that a set drops": [copies, [{"k": 1}], [{"k": 1}, {"k": 2}], ["[].x"]],
        "an insertion before copies": [copies, [{"k": 1}, {"k": 1}], [{"k": 0}, {"k": 1}, {"k": 1}], []],
        "the same edit of all copies": [copies, [{"k": 1}, {"k": 1}], [{"k": 2}, {"k": 2}], []],
        "a nested field": [
            [{"l": [copies[0]]}, {"l": [copies[1]]}], [{"l": [{"k": 1}]}, {"l": [{"k": 1}]}], [{"l": [{"k": 1}]}],
            ["[].l[].x"],
        ],
    });
    for (case, values) in cases.as_object().unwrap() {
        let [sent, before, after] = [0, 1, 2].map(|at| to_raw_value(&values[at]).unwrap());
        assert_eq!(json!(merge(&sent, &before, &after, &|_| None).unwrap().tied_fields), values[3], "{case}");
    }
}
