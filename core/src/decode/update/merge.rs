//! [`Merge`]: applies the difference between the read value and the body to the stored value.
//!
//! | A member of the body | Means | The result has |
//! |---|---|---|
//! | Equals what was read, or both lack it | The program has left it alone. | The stored member, if there is one |
//! | Is missing, but was read | The program has removed it. | No such member |
//! | Differs from what was read | The program has changed it. | The merge of the three, under its stored name |

use super::Erasure;
use super::hidden::HiddenData;
use super::place::{Place, is_same_in_any_order};
use alloc::string::String;
use alloc::vec::Vec;
use serde_json::{Map, Value};

type Members = Map<String, Value>;

/// What becomes of a default that the type has filled in, and that the program has left alone.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Defaults {
    Omit,
    /// It is written if the type would read the result differently without it. That takes an experiment for each struct.
    OmitIfReadBack,
}

pub(super) struct Merge {
    defaults: Defaults,
    pub(super) hidden: HiddenData,
}

impl Merge {
    pub(super) fn new(defaults: Defaults) -> Self {
        Merge { defaults, hidden: HiddenData::default() }
    }

    /// Merges the values at `place`. `read` is null if nothing was read.
    pub(super) fn value(
        &mut self,
        place: &Place<'_>,
        stored: Option<&Value>,
        read: &Value,
        body: &Value,
    ) -> Result<Value, Erasure> {
        let no_members = Members::new();
        match (stored, body) {
            (Some(stored), _) if read == body => Ok(stored.clone()),
            (Some(Value::Object(stored)), Value::Object(body)) => {
                self.members(place, stored, read.as_object().unwrap_or(&no_members), body).map(Value::Object)
            }
            (None | Some(Value::Null), Value::Object(body)) if let Some(default) = read.as_object() => {
                self.members(place, &no_members, default, body).map(Value::Object)
            }
            (Some(Value::Array(stored)), Value::Array(body)) => {
                self.items(place, stored, read.as_array().map_or(&[], Vec::as_slice), body).map(Value::Array)
            }
            // A scalar has no parts, and the program has replaced a value of another shape as a whole.
            _ => Ok(body.clone()),
        }
    }

    fn members(
        &mut self,
        place: &Place<'_>,
        stored: &Members,
        read: &Members,
        body: &Members,
    ) -> Result<Members, Erasure> {
        let names = StoredNames::new(place, stored, read, body);
        let mut merged = stored.clone();

        for (name, read) in read.iter().filter(|(name, _)| !body.contains_key(*name)) {
            let name = names.of(name, read);
            let Some(stored) = stored.get(name) else { continue };
            match remainder(&place.member(name, stored), stored, read) {
                Some(remainder) => merged[name] = remainder,
                None => _ = merged.remove(name),
            }
        }

        let mut omitted = Vec::new();
        for (name, value) in body {
            let read = read.get(name);
            if read == Some(value) {
                omitted.extend((!stored.contains_key(name) && !value.is_null()).then_some(name));
                continue;
            }
            let read = read.unwrap_or(&Value::Null);
            let name = names.of(name, if value.is_null() { read } else { value });
            let stored = stored.get(name);
            let place = place.member(name, stored.filter(|stored| !stored.is_null()).unwrap_or(read));
            merged.insert(name.into(), self.value(&place, stored, read, value)?);
        }

        if self.defaults == Defaults::OmitIfReadBack {
            omitted.retain(|name| names.of(name, &body[*name]) == *name);
            add_needed_defaults(place, &mut merged, &omitted, body);
        }
        Ok(merged)
    }
}

/// Finds the stored name of a field that the type reads through `#[serde(alias)]`.
struct StoredNames<'a> {
    place: &'a Place<'a>,
    stored: &'a Members,
    /// The stored members that the type has not written under their own names.
    unread: Vec<&'a str>,
}

impl<'a> StoredNames<'a> {
    fn new(place: &'a Place<'a>, stored: &'a Members, read: &Members, body: &Members) -> Self {
        let unread = stored.keys().filter(|name| !read.contains_key(*name) && !body.contains_key(*name));
        StoredNames { place, stored, unread: unread.map(String::as_str).collect() }
    }

    /// The stored name of the field `name`, or else `name`. `value` is any value that fits the field.
    ///
    /// serde rejects an object with two names of one field, and accepts it without the alias.
    fn of(&self, name: &'a str, value: &Value) -> &'a str {
        let is_accepted_without = |removed: Option<&str>| {
            let mut members = self.stored.clone();
            members.retain(|other, _| Some(other.as_str()) != removed);
            members.insert(name.into(), value.clone());
            self.place.try_value(Value::Object(members)).is_some()
        };
        if self.unread.is_empty() || self.stored.contains_key(name) || is_accepted_without(None) {
            return name;
        }
        self.unread.iter().copied().find(|alias| is_accepted_without(Some(alias))).unwrap_or(name)
    }
}

/// The unread members of a struct that the body lacks, if the type skips that struct because its own fields are empty.
fn remainder(place: &Place<'_>, stored: &Value, read: &Value) -> Option<Value> {
    let mut unread = stored.as_object()?.clone();
    unread.retain(|name, _| read.get(name).is_none());
    if unread.is_empty() {
        return None;
    }
    let unread = Value::Object(unread);
    is_same_in_any_order(&place.try_value(unread.clone())?, &place.try_absent()?).then_some(unread)
}

/// Adds those of the `omitted` members of `body` without which the type would not read `merged` as it reads `body`.
fn add_needed_defaults(place: &Place<'_>, merged: &mut Members, omitted: &[&String], body: &Members) {
    if omitted.is_empty() {
        return;
    }
    let intended = place.try_value(Value::Object(body.clone()));
    let is_read_back = |members: &Members| {
        let found = place.try_value(Value::Object(members.clone()));
        found.zip(intended.as_ref()).is_some_and(|(found, intended)| is_same_in_any_order(&found, intended))
    };
    if is_read_back(merged) {
        return;
    }

    merged.extend(omitted.iter().map(|name| (String::clone(name), body[*name].clone())));
    for name in omitted {
        merged.remove(*name);
        if !is_read_back(merged) {
            merged.insert(String::clone(name), body[*name].clone());
        }
    }
}
