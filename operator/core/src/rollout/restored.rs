//! Finds the restored children of a parent. They have no owner, and their annotation has only an earlier uid, but children are
//! named after their parents.
//!
//! An index has each such child under its namespace, and under every short part of its name. The values of a parent's key are among
//! those of its children, so the rarest one gives few candidates, however many children were restored.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::KeyRef;

/// The bytes in one part of a name. Four digits tell 10,000 parents apart.
const PART: usize = 4;

/// True if a child without an owner may be one of `parent`.
pub fn is_restored_child_of(parent: KeyRef<'_>, child: KeyRef<'_>) -> bool {
    ["", child.namespace()].contains(&parent.namespace()) && child.name().contains(parent.name())
}

/// The index value that every restored child of `parent` has, and as few others as possible. `count` is that of the index.
pub fn restored_index_query(parent: KeyRef<'_>, count: &dyn Fn(&str) -> usize) -> String {
    restored_index_values(parent).into_iter().min_by_key(|value| count(value)).unwrap_or_default()
}

/// The index values of a restored child with this key.
pub fn restored_index_values(key: KeyRef<'_>) -> Vec<String> {
    let name = key.name();
    let parts = (PART..=name.len()).filter_map(|end| name.get(end - PART..end));
    let mut values: Vec<String> = parts.map(|part| format!("restored/name/{part}")).collect();
    if !key.namespace().is_empty() {
        values.push(format!("restored/namespace/{}", key.namespace()));
    }
    values.push("restored".into());
    values.sort_unstable();
    values.dedup();
    values
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeMap;
    use informer_core::object::Key;

    /// How many children are looked at for the last parent. Also checks that none of its own is missed.
    fn candidates(parents: usize, key: fn(usize) -> Key) -> usize {
        let mut index = BTreeMap::<String, Vec<Key>>::new();
        let mut children = Vec::new();
        for parent in (0..parents).map(key) {
            let namespace = if parent.namespace().is_empty() { "shared" } else { parent.namespace() };
            children.extend([parent.name(), &format!("pg{}data", parent.name())].map(|name| Key::new(namespace, name)));
        }
        for child in &children {
            for value in restored_index_values(child.borrowed()) {
                index.entry(value).or_default().push(child.clone());
            }
        }
        let parent = key(parents - 1);
        let found = &index[&restored_index_query(parent.borrowed(), &|value| index[value].len())];
        let own =
            |keys: &[Key]| keys.iter().filter(|key| is_restored_child_of(parent.borrowed(), key.borrowed())).count();
        assert_eq!((own(found), own(&children)), (2, 2));
        found.len()
    }

    #[test]
    fn candidates_for_one_parent_do_not_grow_with_the_restore() {
        let keys: [fn(usize) -> Key; 3] = [
            |number| Key::new("shop", &format!("orders-{number}")),
            |number| Key::new(&format!("team-{number}"), "db"),
            |number| Key::new("", &format!("tenant-{number:05}-db")),
        ];
        for key in keys {
            assert_eq!([500, 5_000].map(|parents| candidates(parents, key)), [2, 2]);
        }
    }
}
