//! Recognizes objects that differ only in the order of a list, as when that is built from a `HashMap`.

use crate::state::Fields;
use std::collections::BTreeMap;

pub(super) const CAUSE: &str = "the same inputs give another order: sort the items, or build them from a BTreeMap, since \
                                the order of a HashMap, a HashSet or a cache changes";

/// The list around `path`, or the text at `path`, if it has the same items in both objects but in another order.
pub(super) fn reordered<'p>(a: &Fields, b: &Fields, path: &'p str) -> Option<&'p str> {
    let mut lists = path.rmatch_indices('[').map(|(at, _)| &path[..at]);
    let list = lists.find(|list| items(a, list) == items(b, list));
    list.or_else(|| has_same_words(a.get(path)?, b.get(path)?).then_some(path))
}

/// The sorted items of a list. Each is its sorted values, by paths without indexes.
fn items<'a>(fields: &'a Fields, list: &str) -> Vec<Vec<(String, &'a String)>> {
    let mut by_index = BTreeMap::<&str, Vec<_>>::new();
    for (path, value) in fields {
        if let Some((index, rest)) = path.strip_prefix(list).and_then(|it| it.strip_prefix('[')?.split_once(']')) {
            by_index.entry(index).or_default().push((rest.replace(|c: char| c.is_ascii_digit(), ""), value));
        }
    }
    let mut items: Vec<_> = by_index.into_values().collect();
    for item in &mut items {
        item.sort();
    }
    items.sort();
    items
}

/// Compares two JSON strings. Numbers alone do not count, because a clock or an address may swap its parts by chance.
fn has_same_words(a: &str, b: &str) -> bool {
    let [a, b] = [a, b].map(|json| {
        let text: String = serde_json::from_str(json).unwrap_or_default();
        let mut words: Vec<String> = text.split(|c: char| !c.is_alphanumeric()).map(String::from).collect();
        words.retain(|word| !word.is_empty());
        words.sort();
        words
    });
    a == b && a.len() > 1 && a.iter().any(|word| word.contains(char::is_alphabetic))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::fields;
    use serde_json::json;

    #[test]
    fn reordering_is_told_from_other_changes() {
        let env =
            |a: [&str; 2], b: [&str; 2]| json!({"pods": [{"env": [{"k": a[0], "v": a[1]}, {"k": b[0], "v": b[1]}]}]});
        let original = env(["a", "1"], ["b", "2"]);
        for (a, b, path, expected) in [
            (&original, env(["b", "2"], ["a", "1"]), "pods[0].env[0].v", Some("pods[0].env")),
            (&original, env(["a", "2"], ["b", "3"]), "pods[0].env[0].v", None),
            (&json!({"file": "a=1\nb=2\n"}), json!({"file": "b=2\na=1\n"}), "file", Some("file")),
            (&json!({"file": "10.0.1.2"}), json!({"file": "10.0.2.1"}), "file", None),
        ] {
            assert_eq!(reordered(&fields(a), &fields(&b), path), expected, "{b}");
        }
    }
}
