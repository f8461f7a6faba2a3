//! [`Draft`]: the object that an apply would produce, with the parts that could be removed from it.

use super::compare::includes;
use crate::operator::children::fieldset::{ListKeys, describe, pair};
use crate::operator::json::{difference, field, is_leaf, items, managed_fields, members, remove, text, union};
use crate::operator::view::metadata;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::Value;

/// Top-level fields that are not merged. Labels and annotations make no object invalid, and admission policies may
/// depend on them.
const UNTOUCHED: [&str; 4] = ["apiVersion", "kind", "metadata", "status"];

const EDITABLE_METADATA: [&str; 4] = ["labels", "annotations", "ownerReferences", "finalizers"];

/// One step into a draft. Items sort by their index.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum PathSegment {
    Member(String),
    Item {
        index: usize,
        /// The item's step in `managedFields`; empty if it has none.
        key: String,
        /// The item's `name`; empty if it has none.
        name: String,
    },
}

impl PathSegment {
    /// The name of the member or the item.
    pub(super) fn name(&self) -> &str {
        let (PathSegment::Member(name) | PathSegment::Item { name, .. }) = self;
        name
    }
}

pub(super) type Path = Vec<PathSegment>;

pub(super) fn names(path: &[PathSegment]) -> Vec<&str> {
    path.iter().map(PathSegment::name).collect()
}

/// The steps of a path as `managedFields` has them.
pub(super) fn set_steps(path: &[PathSegment]) -> Vec<String> {
    let step = |step: &PathSegment| match step {
        PathSegment::Member(name) => format!("f:{name}"),
        PathSegment::Item { key, .. } => key.clone(),
    };
    path.iter().map(step).collect()
}

pub(super) fn describe_path(path: &[PathSegment]) -> String {
    describe(set_steps(path).iter().map(String::as_str))
}

/// A member or item that we do not state, and that may be incompatible with what we do state.
#[derive(Clone)]
pub(super) struct Suspect {
    pub(super) path: Path,
    /// The length of the path to the outermost part around it that we do not state.
    pub(super) root: usize,
    /// The apply changes something in the map or list that holds that part.
    pub(super) is_beside_change: bool,
}

/// Which stated values a draft has.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Changes {
    #[default]
    All,
    /// Fields that another client has changed keep its values.
    OnlyOurs,
}

/// The predicted result of an apply, and the parts of it that a repair may remove.
#[derive(Default)]
pub(super) struct Draft {
    /// The merged object, which still has the dropped fields.
    object: Value,
    /// The fields that we no longer state, and that the apply removes.
    pub(super) dropped: BTreeSet<Path>,
    /// Inner parts come before those that contain them.
    pub(super) suspects: Vec<Suspect>,
    /// The fields that another client has changed.
    pub(super) reverted: Vec<Path>,
    changes: Changes,
    /// Of the value that is being merged.
    path: Path,
}

impl Draft {
    pub(super) fn new(body: &Value, live: &Value, manager: &str, changes: Changes) -> Self {
        Draft::of_parts(&contents(body), &contents(live), &Sets::of(live, manager), changes)
    }

    fn of_parts(body: &Value, live: &Value, sets: &Sets, changes: Changes) -> Self {
        let mut draft = Draft { changes, ..Draft::default() };
        draft.object = draft.merge_members(body, sets.node(live));
        draft
    }

    /// The object after the apply, without its metadata and status.
    pub(super) fn result(&self) -> Value {
        self.without(&self.dropped)
    }

    /// The object without its metadata and status, and without the parts at these paths.
    pub(super) fn without(&self, paths: &BTreeSet<Path>) -> Value {
        remove_paths(self.object.clone(), paths)
    }

    /// Like [`without`](Self::without), but keeps the member at `renamed`, which is one of `paths`, under another name.
    pub(super) fn with_renamed(&self, renamed: &Path, paths: &BTreeSet<Path>) -> Value {
        let mut object = self.object.clone();
        if let Some((PathSegment::Member(name), above)) = renamed.split_last() {
            let holder = descend(&mut object, above);
            holder[format!("{name}x")] = holder[name].clone();
        }
        remove_paths(object, paths)
    }

    fn at<R>(&mut self, step: PathSegment, work: impl FnOnce(&mut Self) -> R) -> R {
        self.path.push(step);
        let result = work(self);
        self.path.pop();
        result
    }

    fn merge(&mut self, body: &Value, node: Node<'_>) -> Value {
        if body.is_object() && node.live.is_object() && !is_leaf(node.all) {
            return self.merge_members(body, node);
        }
        if let Some(names) = node.key_names(body) {
            return self.merge_items(items(body), node, &names);
        }
        if body != node.live && node.ours.is_null() && !node.others.is_null() {
            self.reverted.push(self.path.clone());
            if self.changes == Changes::OnlyOurs {
                return node.live.clone();
            }
        }
        body.clone()
    }

    fn merge_members(&mut self, body: &Value, node: Node<'_>) -> Value {
        let mut merged = node.live.clone();
        let mut has_change = false;
        for (name, value) in members(body) {
            let stored = &node.live[name];
            let value = self.at(PathSegment::Member(name.clone()), |draft| draft.merge(value, node.member(name)));
            has_change |= value != *stored && !(stored.is_object() || stored.is_array());
            merged[name] = value;
        }
        let unstated: Vec<_> = members(node.live).filter(|(name, _)| body.get(name).is_none()).collect();
        has_change |= unstated.iter().any(|(name, _)| !field(node.ours, name).is_null());
        for (name, _) in unstated {
            self.at(PathSegment::Member(name.clone()), |draft| draft.add_unstated(node.member(name), has_change));
        }
        merged
    }

    /// Our items get the stated order, and the others keep their places between them, as in an apply.
    fn merge_items(&mut self, list: &[Value], node: Node<'_>, names: &[String]) -> Value {
        let stored = items(node.live);
        let positions = pair(list, stored, names);
        let mut stated_at = alloc::vec![None; stored.len()];
        for (index, position) in positions.iter().enumerate() {
            if let Some(position) = position {
                stated_at[*position] = Some(index);
            }
        }
        // Each entry has the index of a stated item, the position of a stored one, or both. A new item goes as early as it can,
        // which is where it was if another client has changed its key.
        let new_items_from = |index: usize| positions[index..].iter().take_while(|position| position.is_none()).count();
        let mut next = new_items_from(0);
        let mut order: Vec<_> = (0..next).map(|index| (Some(index), None)).collect();
        for (position, stated) in stated_at.into_iter().enumerate() {
            match stated {
                None => order.push((None, Some(position))),
                Some(stated) => {
                    let end = next.max(stated + 1 + new_items_from(stated + 1));
                    order.extend((next..end).map(|index| (Some(index), positions[index])));
                    next = end;
                }
            }
        }

        let has_change = positions.contains(&None);
        let nodes = node.items();
        let mut merged = Vec::new();
        for (index, (stated, position)) in order.into_iter().enumerate() {
            let (key, item) = position.map_or(("", Node::NONE), |position| nodes[position]);
            let step = PathSegment::Item { index, key: key.into(), name: text(&item.live["name"]).into() };
            merged.push(self.at(step, |draft| match stated {
                Some(stated) => draft.merge(&list[stated], item),
                None => {
                    draft.add_unstated(item, has_change);
                    item.live.clone()
                }
            }));
        }
        merged.into()
    }

    fn add_unstated(&mut self, node: Node<'_>, is_beside_change: bool) {
        self.add_part(node, self.path.len(), is_beside_change);
    }

    /// Records the current value, and the parts in it, as dropped or as suspects.
    fn add_part(&mut self, node: Node<'_>, root: usize, is_beside_change: bool) {
        let is_item = matches!(self.path.last(), Some(PathSegment::Item { .. }));
        let is_theirs =
            if is_item { is_leaf(node.others) || !node.others["."].is_null() } else { !node.others.is_null() };
        if !node.ours.is_null() && !is_theirs {
            self.dropped.insert(self.path.clone());
            return;
        }
        if !is_leaf(node.all) {
            for (index, (key, item)) in node.items().into_iter().enumerate() {
                let step = PathSegment::Item { index, key: key.into(), name: text(&item.live["name"]).into() };
                self.at(step, |draft| draft.add_part(item, root, is_beside_change));
            }
            // An item that lacks one of its scalars, such as a port without its name, is not what its author wanted.
            let parts = members(node.live).filter(|(_, value)| !is_item || value.is_object() || value.is_array());
            for (name, _) in parts {
                self.at(PathSegment::Member(name.clone()), |draft| {
                    draft.add_part(node.member(name), root, is_beside_change)
                });
            }
        }
        self.suspects.push(Suspect { path: self.path.clone(), root, is_beside_change });
    }
}

fn descend<'a>(object: &'a mut Value, path: &[PathSegment]) -> &'a mut Value {
    path.iter().fold(object, |value, step| match step {
        PathSegment::Member(name) => &mut value[name],
        PathSegment::Item { index, .. } => &mut value[index],
    })
}

fn remove_paths(mut object: Value, paths: &BTreeSet<Path>) -> Value {
    // From the end, so that no removal moves an item that is still to be removed.
    for (last, above) in paths.iter().rev().filter_map(|path| path.split_last()) {
        match (last, descend(&mut object, above)) {
            (PathSegment::Member(name), holder) => {
                remove(holder, name);
            }
            (PathSegment::Item { index, .. }, Value::Array(list)) => {
                list.remove(*index);
            }
            (PathSegment::Item { .. }, _) => {}
        }
    }
    object
}

/// Returns `body` with the stored value wherever ours differs from that without being a change.
///
/// That is so where a new object, `created`, gets the stored value too, because the server normalises, defaults or mutates ours.
/// It is also so in an immutable field that we have not changed, which `is_settled` recognises, even if admission would now
/// store something else there. A value that another client has put in place of ours is not kept.
pub(super) fn with_stored_values(
    body: &Value,
    live: &Value,
    created: &Value,
    manager: &str,
    is_settled: &dyn Fn(&[&str]) -> bool,
) -> Value {
    fn keep<'a>(
        body: &'a Value,
        node: Node<'_>,
        created: &Value,
        path: &mut Vec<&'a str>,
        is_settled: &dyn Fn(&[&str]) -> bool,
    ) -> Value {
        let mut below = |name: &'a str, value: &'a Value, node: Node<'_>, created: &Value| {
            path.push(name);
            let is_untouched = path.len() == 1 && UNTOUCHED.contains(&name);
            let value = if is_untouched { value.clone() } else { keep(value, node, created, path, is_settled) };
            path.pop();
            value
        };
        if body.is_object() && node.live.is_object() && !is_leaf(node.all) {
            return members(body)
                .map(|(name, value)| (name.clone(), below(name, value, node.member(name), &created[name])))
                .collect();
        }
        if let Some(names) = node.key_names(body) {
            let nodes = node.items();
            let stored = pair(items(body), items(node.live), &names);
            let new = pair(items(body), items(created), &names);
            let item = |(item, (stored, new)): (&'a Value, (Option<usize>, Option<usize>))| match stored {
                Some(stored) => {
                    below(text(&item["name"]), item, nodes[stored].1, new.map_or(&Value::Null, |new| &created[new]))
                }
                None => item.clone(),
            };
            return items(body).iter().zip(stored.into_iter().zip(new)).map(item).collect();
        }
        let is_mutated = !created.is_null() && !includes(created, body);
        let is_from_admission = !node.ours.is_null() || is_mutated || includes(node.live, body);
        let is_no_change = created == node.live || (is_from_admission && is_settled(path));
        if is_no_change && !node.live.is_null() { node.live.clone() } else { body.clone() }
    }
    let sets = Sets::of(live, manager);
    // An object whose fields nobody owns has an empty set, which does not make it atomic.
    let root = Node { all: if is_leaf(&sets.all) { &Value::Null } else { &sets.all }, ..sets.node(live) };
    keep(body, root, created, &mut Vec::new(), is_settled)
}

/// The merge patch that turns the contents of `live` into `wanted`.
pub(super) fn merge_patch(live: &Value, wanted: &Value) -> Value {
    difference(&contents(live), wanted).into()
}

/// The [editable] part of `live` after an apply of `body`, before the server adds its defaults.
pub(in crate::operator::children) fn applied(body: &Value, live: &Value, manager: &str) -> Value {
    let draft = Draft::of_parts(&editable(body), &editable(live), &Sets::of(live, manager), Changes::All);
    draft.result()
}

/// The contents, and the metadata that clients write.
pub(in crate::operator::children) fn editable(object: &Value) -> Value {
    let metadata = members(metadata(object).0).filter(|(name, _)| EDITABLE_METADATA.contains(&name.as_str()));
    let mut editable = contents(object);
    editable["metadata"] = metadata.map(|(name, value)| (name.clone(), value.clone())).collect();
    editable
}

/// False for an object of which only the metadata is cached.
pub(in crate::operator::children) fn has_contents(object: &Value) -> bool {
    members(object).any(|(name, _)| !UNTOUCHED.contains(&name.as_str()))
}

pub(super) fn contents(object: &Value) -> Value {
    let contents = members(object).filter(|(name, _)| !UNTOUCHED.contains(&name.as_str()));
    contents.map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// The unions of an object's `managedFields` entries.
struct Sets {
    ours: Value,
    others: Value,
    all: Value,
}

impl Sets {
    fn of(live: &Value, manager: &str) -> Self {
        Sets {
            ours: metadata(live).fields_owned_by(|entry| entry.is_apply_of(manager)),
            others: metadata(live).fields_owned_by(|entry| !entry.is_apply_of(manager)),
            all: union(managed_fields(live)),
        }
    }

    fn node<'a>(&'a self, live: &'a Value) -> Node<'a> {
        Node { live, ours: &self.ours, others: &self.others, all: &self.all }
    }
}

/// One path in the stored object and in its sets. Each is null where it lacks the path.
#[derive(Clone, Copy)]
struct Node<'a> {
    live: &'a Value,
    ours: &'a Value,
    others: &'a Value,
    all: &'a Value,
}

impl<'a> Node<'a> {
    const NONE: Node<'static> =
        Node { live: &Value::Null, ours: &Value::Null, others: &Value::Null, all: &Value::Null };

    fn member(self, name: &str) -> Self {
        Node {
            live: &self.live[name],
            ours: field(self.ours, name),
            others: field(self.others, name),
            all: field(self.all, name),
        }
    }

    /// The stored items, each with its step in `managedFields`.
    fn items(self) -> Vec<(&'a str, Self)> {
        let stored = items(self.live);
        let steps = ListKeys::of(self.all).steps_of(stored).into_iter().map(Option::unwrap_or_default);
        let node = |(step, live)| {
            (step, Node { live, ours: &self.ours[step], others: &self.others[step], all: &self.all[step] })
        };
        steps.zip(stored).map(node).collect()
    }

    /// The members that identify an item, if the stated and the stored value are lists that an apply merges.
    fn key_names(self, body: &Value) -> Option<Vec<String>> {
        let stated = body.as_array()?;
        let stored = self.live.as_array()?;
        let keys = ListKeys::of(self.all);
        if !keys.steps.is_empty() {
            return Some(keys.names);
        }
        // Nobody owns the list, so its keys are unknown. Most lists have `name`.
        let have_names = stated.iter().chain(stored).all(|item| item["name"].is_string());
        (self.all.is_null() && have_names).then(|| ["name".into()].into())
    }
}
