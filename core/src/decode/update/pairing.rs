//! Decides which item of a list in the body is which item that was read.
//!
//! | The list | An item is certain to be the same if |
//! |---|---|
//! | Has a merge key, such as `name` | It has the same key. |
//! | Has the same length as before | It is unchanged, and in its place. |
//! | Has only gained, or only lost items | It is unchanged, and no other choice of items fits. |
//!
//! Without a key, a moved item is not certain. Swapping the weights of two items gives the same list as swapping the items.

use alloc::collections::VecDeque;
use alloc::vec;
use alloc::vec::Vec;
use foldhash::fast::FixedState;
use hashbrown::HashMap;
use serde_json::{Value, json};

/// The lists that Kubernetes merges by another member than `name`, with that member.
const MERGE_KEYS: [(&str, &str); 8] = [
    ("conditions", "type"),
    ("hostAliases", "ip"),
    ("ownerReferences", "uid"),
    ("ports", "containerPort"),
    ("ports", "port"),
    ("topologySpreadConstraints", "topologyKey"),
    ("volumeDevices", "devicePath"),
    ("volumeMounts", "mountPath"),
];

/// What the program has done with an item of a list.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Fate {
    /// It has this index in the body.
    At(usize),
    Removed,
    Unknown,
}

/// The fate of each item of `read`, in a list that is the member `list_name`.
pub(super) fn fates(list_name: &str, read: &[&Value], body: &[&Value]) -> Vec<Fate> {
    let special_keys = MERGE_KEYS.iter().filter(|(list, _)| *list == list_name).map(|(_, key)| *key);
    let by_key = ["name"].into_iter().chain(special_keys).find_map(|key| fates_by_key(key, read, body));
    by_key.unwrap_or_else(|| fates_by_position(read, body))
}

/// `None` unless each item of both lists has its own value of the member `key`.
fn fates_by_key(key: &str, read: &[&Value], body: &[&Value]) -> Option<Vec<Fate>> {
    let before = Positions::of_unique_keys(key, read)?;
    let after = Positions::of_unique_keys(key, body)?;
    // A new key may be a missing item that was renamed.
    let has_new_key = body.iter().any(|item| before.first(&item[key]).is_none());
    let missing = if has_new_key { Fate::Unknown } else { Fate::Removed };
    Some(read.iter().map(|item| after.first(&item[key]).map_or(missing, Fate::At)).collect())
}

fn fates_by_position(read: &[&Value], body: &[&Value]) -> Vec<Fate> {
    if read.len() == body.len() {
        // Of two items that look alike, either may be the one that has changed.
        let changed = Positions::of((0..read.len()).filter(|at| read[*at] != body[*at]).map(|at| read[at]));
        let fate = |at: usize| if changed.first(read[at]).is_none() { Fate::At(at) } else { Fate::Unknown };
        return (0..read.len()).map(fate).collect();
    }
    if let Some(places) = only_places(read, body) {
        return places.into_iter().map(Fate::At).collect();
    }
    let Some(places) = only_places(body, read) else { return vec![Fate::Unknown; read.len()] };
    (0..read.len()).map(|index| places.binary_search(&index).map_or(Fate::Removed, Fate::At)).collect()
}

/// The indexes at which `whole` has the items of `part` in order, if there is exactly one such choice.
fn only_places(part: &[&Value], whole: &[&Value]) -> Option<Vec<usize>> {
    let mut forwards = 0..whole.len();
    let earliest = part.iter().map(|item| forwards.find(|at| whole[*at] == *item)).collect::<Option<Vec<_>>>()?;
    let mut backwards = 0..whole.len();
    let latest = part.iter().rev().filter_map(|item| backwards.rfind(|at| whole[*at] == *item));
    latest.eq(earliest.iter().rev().copied()).then_some(earliest)
}

/// For each item of `body`, the index of the item of `read` that it has come from.
///
/// The items with an unknown fate go to equal items first, and the rest to the remaining items in order.
pub(super) fn guess_origins(fates: &[Fate], read: &[&Value], body: &[&Value]) -> Vec<Option<usize>> {
    let mut origins = vec![None; body.len()];
    let mut unknown = Vec::new();
    for (index, fate) in fates.iter().enumerate() {
        match fate {
            Fate::At(at) => origins[*at] = Some(index),
            Fate::Unknown => unknown.push(Some(index)),
            Fate::Removed => {}
        }
    }

    let mut equal = Positions::of(unknown.iter().flatten().map(|index| read[*index]));
    for (origin, item) in origins.iter_mut().zip(body).filter(|(origin, _)| origin.is_none()) {
        *origin = equal.take(item).and_then(|at| unknown[at].take());
    }
    let mut remaining = unknown.into_iter().flatten();
    origins.into_iter().map(|origin| origin.or_else(|| remaining.next())).collect()
}

/// True if each item of `read` has come from the item of `stored` with the same index.
pub(super) fn is_in_order(read: &[Value], stored: &[Value]) -> bool {
    read.len() == stored.len()
        && (read.len() == 1 || read.iter().zip(stored).all(|(read, stored)| is_read_from(read, stored)))
}

/// True if `read` has only values of `stored`, and the zero values that a type fills in.
fn is_read_from(read: &Value, stored: &Value) -> bool {
    match (read, stored) {
        (Value::Object(read), _) => read.iter().all(|(name, value)| is_read_from(value, &stored[name])),
        (Value::Array(read), Value::Array(stored)) => {
            read.len() == stored.len() && read.iter().zip(stored).all(|(read, stored)| is_read_from(read, stored))
        }
        (_, Value::Null) => [Value::Null, json!(false), json!(0), json!(""), json!([])].contains(read),
        _ => read == stored,
    }
}

/// The ascending positions of each value in a list.
pub(super) struct Positions<'a>(HashMap<&'a Value, VecDeque<usize>, FixedState>);

impl<'a> Positions<'a> {
    pub(super) fn of(items: impl IntoIterator<Item = &'a Value>) -> Self {
        let mut positions = HashMap::<_, VecDeque<_>, _>::default();
        for (at, item) in items.into_iter().enumerate() {
            positions.entry(item).or_default().push_back(at);
        }
        Positions(positions)
    }

    /// The positions of the values of the member `key`. `None` if an item lacks one, or shares it with another.
    fn of_unique_keys(key: &str, items: &[&'a Value]) -> Option<Self> {
        let positions = Positions::of(items.iter().map(|item| &item[key]));
        (positions.0.len() == items.len() && positions.first(&Value::Null).is_none()).then_some(positions)
    }

    pub(super) fn first(&self, item: &Value) -> Option<usize> {
        self.0.get(item)?.front().copied()
    }

    /// Returns the first position of `item`, and removes it.
    pub(super) fn take(&mut self, item: &'a Value) -> Option<usize> {
        self.0.get_mut(item)?.pop_front()
    }
}
