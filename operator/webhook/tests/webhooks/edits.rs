//! A mutator's edit is refused only if an unknown field could end up on the wrong item.
//!
//! Each generated item has an `id` that the mutator's type lacks. The test follows the ids through its own edits, so it
//! knows where each belongs.

use crate::{pick, queue, seeds};
use informer_core::rng::Rng;
use informer_tokio::prelude::*;
use informer_webhook::{Review, Webhooks};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeSet, HashSet};

#[derive(Deserialize, Serialize)]
struct Mounts {
    metadata: LossyObjectMeta,
    spec: Spec,
}
impl_object!(Mounts, Resource::namespaced("example.com", "v1", "queues", "Queue"), LossyObjectMeta);

#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default)]
struct Spec {
    list: Vec<Mount>,
    sorted: BTreeSet<Mount>,
    hashed: HashSet<Mount>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
struct Mount {
    #[serde(skip_serializing_if = "Option::is_none")]
    name: Option<String>,
    path: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    source: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    read_only: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    weight: Option<u64>,
}

/// A mount, and its unknown field. One that the mutator has added has none.
#[derive(Clone, Debug)]
struct Item {
    id: Option<u64>,
    mount: Mount,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Edit {
    Prefix,
    Suffix,
    /// Changes the first folder of the path.
    Relocate,
    /// Leaves nothing of the path.
    Overwrite,
    Toggle,
    Reweigh,
}

/// A list, and which members its items have.
struct List {
    rng: Rng,
    items: Vec<Item>,
    names: &'static [&'static str],
    has_options: bool,
    has_source: bool,
    /// The items have moved, and their names have not.
    is_renumbered: bool,
    words: u32,
}

impl List {
    fn generate(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let names = pick::<&[&str]>(&mut rng, &[&[], &["data"], &["data", "logs", "tmp"]]);
        let has_options = rng.below(3) > 0;
        let has_source = rng.below(3) == 0;
        let mut list = List { rng, items: Vec::new(), names, has_options, has_source, is_renumbered: false, words: 0 };
        for id in 0..1 + list.rng.below(5) {
            let mount = list.new_mount();
            list.items.push(Item { id: Some(id), mount });
        }
        list
    }

    /// A word that no item has had.
    fn word(&mut self) -> String {
        self.words += 1;
        format!("{}{}", pick(&mut self.rng, &["db", "log", "x"]), self.words)
    }

    fn new_mount(&mut self) -> Mount {
        Mount {
            name: (!self.names.is_empty()).then(|| pick(&mut self.rng, self.names).into()),
            path: format!("/var/{}", self.word()),
            source: self.has_source.then(|| format!("/host/{}", self.word())),
            read_only: pick(&mut self.rng, &[None, Some(false), Some(true)]).filter(|_| self.has_options),
            weight: self.has_options.then_some(self.rng.below(3)),
        }
    }

    fn position(&mut self) -> usize {
        self.rng.below(self.items.len() as u64) as usize
    }

    /// Edits every item, or some of them.
    fn edit(&mut self, edit: Edit) {
        let edits_all = self.rng.below(2) == 0;
        for at in 0..self.items.len() {
            let word = self.word();
            let mount = &mut self.items[at].mount;
            match edit {
                _ if !edits_all && self.rng.below(2) == 0 => {}
                Edit::Prefix => {
                    for path in [&mut mount.path].into_iter().chain(&mut mount.source) {
                        path.insert_str(0, "/mnt");
                    }
                }
                Edit::Suffix => mount.path += "/current",
                Edit::Relocate => mount.path = mount.path.replace("/var/", "/srv/"),
                Edit::Overwrite => mount.path = word,
                Edit::Toggle => mount.read_only = Some(mount.read_only != Some(true)),
                Edit::Reweigh => mount.weight = Some(7 + self.rng.below(2)),
            }
        }
    }

    /// Adds an item of a name that none has, or without a name if the others have none.
    fn insert(&mut self, at: usize) {
        let mut mount = self.new_mount();
        mount.name = mount.name.map(|_| self.word());
        self.items.insert(at, Item { id: None, mount });
    }

    /// Changes which item is where.
    fn rearrange(&mut self) {
        let [at, other] = [self.position(), self.position()];
        match self.rng.below(7) {
            0 => self.items.swap(at, other),
            1 => self.items.reverse(),
            2 => self.items.sort_by(|a, b| a.mount.path.cmp(&b.mount.path)),
            3 if self.items.len() > 1 => drop(self.items.remove(at)),
            4 => {
                let mount = self.new_mount();
                self.items.insert(at, Item { id: None, mount });
            }
            5 if !self.names.is_empty() => {
                self.items.remove(at);
                self.insert(at);
            }
            // The names stay where they are, as when a mutator numbers its items.
            _ => {
                let names = Vec::from_iter(self.items.iter().map(|item| item.mount.name.clone()));
                self.is_renumbered = true;
                self.items.rotate_left(at);
                for (item, name) in self.items.iter_mut().zip(names) {
                    item.mount.name = name;
                }
            }
        }
    }
}

fn to_json(items: &[Item]) -> Vec<Value> {
    let with_id = |item: &Item| {
        let mut value = json!(item.mount);
        if let Some(id) = item.id {
            value["id"] = id.into();
        }
        value
    };
    items.iter().map(with_id).collect()
}

/// Runs a mutator that turns `before` into `after` in the list `field`. It is `Ok(false)` if that is refused, and an
/// error if an id ends up on the wrong item.
fn is_admitted(field: &'static str, before: &[Item], after: &[Item]) -> Result<bool, String> {
    let mounts = Vec::from_iter(after.iter().map(|item| item.mount.clone()));
    let left = Spec::deserialize(json!({field: mounts})).unwrap();
    let webhooks = Webhooks::new().mutate(move |object: &mut Mounts, _: &Review<Mounts>| {
        object.spec = left.clone();
        Ok(())
    });
    let mut found = match webhooks.admit(&queue("v1", json!({field: to_json(before)})), None) {
        Ok(admitted) => admitted.object["spec"][field].as_array().unwrap().clone(),
        Err(error) if error.to_string().contains("[].id of this Queue") => return Ok(false),
        Err(error) => return Err(error.to_string()),
    };
    let mut expected = to_json(after);
    if field != "list" {
        for items in [&mut found, &mut expected] {
            items.sort_by_key(|item| item["path"].to_string());
        }
    }
    if found == expected { Ok(true) } else { Err(format!("patched to {}", json!(found))) }
}

/// Checks `holds` for each seed. `change` edits the list, and returns the name of the field that holds it.
fn check(change: impl Fn(&mut List) -> &'static str, holds: impl Fn(&Result<bool, String>) -> bool) {
    check_from(|_| {}, change, holds);
}

/// Like [`check`], for lists that `prepare` has changed before the mutator gets them.
fn check_from(
    prepare: impl Fn(&mut List),
    change: impl Fn(&mut List) -> &'static str,
    holds: impl Fn(&Result<bool, String>) -> bool,
) {
    let mut faults = Vec::new();
    for seed in seeds(250) {
        let mut list = List::generate(seed);
        prepare(&mut list);
        let before = list.items.clone();
        let field = change(&mut list);
        let result = is_admitted(field, &before, &list.items);
        if !holds(&result) {
            let [before, after] = [&before, &list.items].map(|items| json!(to_json(items)));
            faults.push(format!("seed {seed}: {field} {before} to {after}: {result:?}"));
        }
    }
    assert!(faults.is_empty(), "{} faults, such as\n{}", faults.len(), faults[..faults.len().min(5)].join("\n"));
}

#[test]
fn edit_in_place_is_admitted_and_keeps_each_unknown_field_on_its_item() {
    let change = |list: &mut List| {
        let extensions = [Edit::Prefix, Edit::Suffix];
        // Two items that exchange their flags and keep nothing else look swapped, so no list gets both of these.
        let either = pick(&mut list.rng, &[Edit::Overwrite, Edit::Toggle]);
        let changes = [Edit::Relocate, Edit::Reweigh, either];
        // Without a name, an item with two changed members looks the same as a new item in its place.
        let count = if list.names.is_empty() { 1 } else { 3 };
        for choices in std::iter::repeat_n(changes.as_slice(), count).chain([extensions.as_slice()]) {
            let edit = pick(&mut list.rng, choices);
            if list.rng.below(3) > 0 {
                list.edit(edit);
            }
        }
        // A new item without a name looks the same as an overwritten one that an insertion has shifted.
        if !list.names.is_empty() && list.rng.below(3) == 0 {
            list.insert(list.items.len());
        }
        "list"
    };
    check(change, |result| *result == Ok(true));
}

#[test]
fn prefixed_items_are_admitted_beside_a_new_item_of_their_name() {
    let change = |list: &mut List| {
        list.edit(Edit::Prefix);
        let mount = list.new_mount();
        list.items.push(Item { id: None, mount });
        "list"
    };
    check(change, |result| *result == Ok(true));
}

/// No path is overwritten, because an item that moves and keeps nothing looks the same as an edit in place. So
/// does one that takes another item's name and keeps only words.
#[test]
fn rearranged_items_keep_their_unknown_fields_or_are_refused() {
    let change = |list: &mut List| {
        list.rearrange();
        for _ in 0..list.rng.below(3) {
            let edit = pick(&mut list.rng, &[Edit::Prefix, Edit::Suffix, Edit::Relocate, Edit::Toggle, Edit::Reweigh]);
            if edit != Edit::Relocate || !list.is_renumbered {
                list.edit(edit);
            }
        }
        "list"
    };
    check(change, Result::is_ok);
}

/// Words such as the parts of a version pass between items by chance.
#[test]
fn uniquely_named_items_are_admitted_if_only_words_pass_between_them() {
    let versions = |list: &mut List, scheme: &str| {
        for at in 0..list.items.len() {
            let image = pick(&mut list.rng, &["db", "web", "mirror/db"]);
            let [major, minor] = [list.rng.below(4), list.rng.below(4)];
            list.items[at].mount.name = Some(format!("n{at}"));
            list.items[at].mount.path = format!("{scheme}/{image}:{major}.{minor}-{scheme}");
        }
    };
    let change = |list: &mut List| {
        versions(list, "new");
        "list"
    };
    check_from(|list| versions(list, "old"), change, |result| *result == Ok(true));
}

/// Gives the items paths that have the same words, or that are each other's prefixes.
fn give_similar_paths(list: &mut List) {
    let mut paths = vec!["/", "/*", "/a", "/A", "/a-b", "/a/b", "a.io", "*.a.io", "é"];
    // A name outweighs a number that gets a unit.
    if list.names.len() < 2 {
        paths.extend(["20", "200"]);
    }
    for item in &mut list.items {
        item.mount.path = paths.swap_remove(list.rng.below(paths.len() as u64) as usize).into();
        item.mount.source = None;
    }
}

/// Adds one prefix or suffix to every path, perhaps in the middle of a word.
fn extend_paths(list: &mut List) -> &'static str {
    let (prefix, suffix) = pick(&mut list.rng, &[("prod", ""), ("/mnt", ""), ("", "Mi"), ("", ".")]);
    for item in &mut list.items {
        item.mount.path = format!("{prefix}{}{suffix}", item.mount.path);
    }
    "list"
}

#[test]
fn extended_strings_without_distinct_words_are_admitted_in_place() {
    check_from(give_similar_paths, extend_paths, |result| *result == Ok(true));
}

#[test]
fn extended_strings_without_distinct_words_keep_their_unknown_fields_in_a_move_or_are_refused() {
    let change = |list: &mut List| {
        list.rearrange();
        extend_paths(list)
    };
    check_from(give_similar_paths, change, Result::is_ok);
}

#[test]
fn shifted_items_with_nested_paths_keep_their_unknown_fields_or_are_refused() {
    let change = |list: &mut List| {
        let names = Vec::from_iter(list.items.iter().map(|item| item.mount.name.clone()));
        if list.items.len() > 1 {
            list.items.remove(0);
        }
        for (item, name) in list.items.iter_mut().zip(names) {
            item.mount.name = name;
        }
        list.edit(Edit::Toggle);
        list.insert(list.items.len());
        "list"
    };
    check_from(give_similar_paths, change, Result::is_ok);
}

#[test]
fn uniquely_named_items_are_admitted_if_a_number_starts_with_anothers_old_one() {
    let set_paths = |list: &mut List, paths: [&str; 5]| {
        let first = list.rng.below(5) as usize;
        for (at, item) in list.items.iter_mut().enumerate() {
            item.mount.name = Some(format!("n{at}"));
            item.mount.path = paths[(first + at) % 5].into();
            item.mount.source = None;
        }
    };
    let change = |list: &mut List| {
        set_paths(list, ["100m", "1.5", "x:1.20", "250m", "2Gi"]);
        "list"
    };
    check_from(|list| set_paths(list, ["1", "2", "x:1.2", "50m", "5"]), change, |result| *result == Ok(true));
}

/// An edit can move any item of a set, so positions alone confirm nothing there.
#[test]
fn edited_items_of_a_set_keep_their_unknown_fields_or_are_refused() {
    let change = |list: &mut List| {
        let edit = pick(&mut list.rng, &[Edit::Prefix, Edit::Relocate, Edit::Overwrite, Edit::Toggle, Edit::Reweigh]);
        list.edit(edit);
        pick(&mut list.rng, &["sorted", "hashed"])
    };
    check(change, Result::is_ok);
}
