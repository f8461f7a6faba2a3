//! Merges a list that the program has changed.
//!
//! Each item of the body is merged with the stored item that it has come from. Where that is a guess, the stored item must
//! have no hidden data. A wrong guess then changes only how a default or a number is spelled.

use super::Erasure;
use super::merge::Merge;
use super::pairing::{Fate, Positions, fates, guess_origins, is_in_order};
use super::place::{Place, is_same_in_any_order};
use alloc::vec;
use alloc::vec::Vec;
use serde_json::{Value, json};

/// A `HashSet` of two items has a given order half of the time, so it passes this many experiments once in 65,536 times.
const ORDER_EXPERIMENTS: usize = 16;

impl Merge {
    pub(super) fn items(
        &mut self,
        place: &Place<'_>,
        stored: &[Value],
        read: &[Value],
        body: &[Value],
    ) -> Result<Vec<Value>, Erasure> {
        // This needs no counterpart for each item, which a type hides if it drops some.
        if let Some(appended) = body.strip_prefix(read).filter(|_| !read.is_empty()) {
            return Ok([stored, appended].concat());
        }

        let read_in_order = read_in_stored_order(place, stored, read)?;
        let is_set =
            !read_in_order.iter().copied().eq(read) || (has_moved_items(read, body) && ignores_order(place, read));
        let body = if is_set { in_order_of(&read_in_order, body) } else { body.iter().collect() };

        let fates = fates(place.name(), &read_in_order, &body);
        for (index, fate) in fates.iter().enumerate() {
            let item = &stored[index];
            if *fate == Fate::Unknown
                && let Some(path) = self.hidden.find(&place.item(index, item), item, read_in_order[index])
            {
                return Err(Erasure::InChangedItem(path));
            }
        }

        let mut merged = Vec::new();
        for (item, origin) in body.iter().zip(guess_origins(&fates, &read_in_order, &body)) {
            merged.push(match origin {
                Some(at) => self.value(&place.item(at, &stored[at]), Some(&stored[at]), read_in_order[at], item)?,
                None => Value::clone(item),
            });
        }
        Ok(merged)
    }
}

/// The item of `read` that each stored item has become. A set can reorder them, and read two as one.
///
/// # Errors
///
/// If the type drops a stored item.
fn read_in_stored_order<'a>(place: &Place<'_>, stored: &[Value], read: &'a [Value]) -> Result<Vec<&'a Value>, Erasure> {
    if is_in_order(read, stored) {
        return Ok(read.iter().collect());
    }
    let alone = |item: &Value| place.try_value(json!([item]));
    let read_alone: Vec<_> = read.iter().map(|item| alone(item).unwrap_or_default()).collect();
    let stored_alone: Vec<_> = stored.iter().map(alone).collect();

    // An item with a `HashSet` is read in another order each time, so it may by chance equal only its twin.
    let is_alike = |at: usize| {
        stored_alone[at].as_ref().is_some_and(|stored| are_same_reading(place, &read[at], stored, &read_alone[at]))
    };
    if read.len() == stored.len() && (0..read.len()).all(is_alike) {
        return Ok(read.iter().collect());
    }

    let positions = Positions::of(&read_alone);
    let mut in_order = Vec::new();
    for (index, item) in stored_alone.iter().enumerate() {
        match item.as_ref().and_then(|item| positions.first(item)) {
            Some(at) => in_order.push(&read[at]),
            // The list is a tuple.
            None if read.len() == stored.len() && !ignores_order(place, read) => return Ok(read.iter().collect()),
            None => return Err(Erasure::InChangedItem(place.item(index, &stored[index]).path())),
        }
    }
    Ok(in_order)
}

/// True if two values are equal, or differ only in order while the type reads `item` in another order each time.
fn are_same_reading(place: &Place<'_>, item: &Value, one: &Value, other: &Value) -> bool {
    let varies = || {
        let first = place.try_value(json!([item]));
        (0..ORDER_EXPERIMENTS).any(|_| place.try_value(json!([item])) != first)
    };
    one == other || is_same_in_any_order(one, other) && varies()
}

/// True if `body` has two items of `read` in another order.
fn has_moved_items(read: &[Value], body: &[Value]) -> bool {
    let positions = Positions::of(read);
    !body.iter().filter_map(|item| positions.first(item)).is_sorted()
}

/// True if the type has read two of the `items` in one way from both of their orders.
fn ignores_order(place: &Place<'_>, items: &[Value]) -> bool {
    let Some(first) = items.first() else { return false };
    let Some(other) = items.iter().find(|item| !are_same_reading(place, first, first, item)) else {
        return false;
    };
    (0..ORDER_EXPERIMENTS).any(|_| {
        let forwards = place.try_value(json!([first, other]));
        forwards.is_some() && forwards == place.try_value(json!([other, first]))
    })
}

/// Orders the items of a set as `read` has them. New items take the places of the missing ones, and then follow.
fn in_order_of<'a>(read: &[&Value], body: &'a [Value]) -> Vec<&'a Value> {
    let mut positions = Positions::of(read.iter().copied());
    let mut ordered = vec![None; read.len()];
    let mut new = Vec::new();
    for item in body {
        match positions.take(item) {
            Some(at) => ordered[at] = Some(item),
            None => new.push(item),
        }
    }
    let mut new = new.into_iter();
    let mut ordered: Vec<_> = ordered.into_iter().filter_map(|item| item.or_else(|| new.next())).collect();
    ordered.extend(new);
    ordered
}
