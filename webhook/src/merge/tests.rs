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
        let merged = merge(&sent, &before, &after, &|_| None).unwrap();
        let mut patched = values[0].clone();
        json_patch::patch(&mut patched, &patch(&sent, &merged).unwrap()).unwrap();
        assert_eq!(patched, values[3], "{case}");
    }
}
