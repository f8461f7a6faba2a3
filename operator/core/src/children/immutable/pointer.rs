//! [`Pointer`]: a JSON pointer in which a list item is selected by its `name`, and all items or members by `*`.

use crate::json::{items, members, pointer_segment, remove};
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use serde_json::Value;

const ALL: &str = "*";

/// The unescaped segments of a pointer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::children) struct Pointer(pub(in crate::children) Vec<String>);

impl Pointer {
    pub(in crate::children) fn new(text: &str) -> Self {
        let segments = text.strip_prefix('/').unwrap_or_default().split('/');
        Pointer(segments.map(|segment| segment.replace("~1", "/").replace("~0", "~")).collect())
    }

    pub(in crate::children) fn is_well_formed(&self) -> bool {
        !self.0.iter().any(String::is_empty)
    }

    pub(super) fn has_wildcard(&self) -> bool {
        self.0.iter().any(|segment| segment == ALL)
    }

    pub(super) fn is(&self, path: &[&str]) -> bool {
        self.0 == path
    }

    /// The rest of `path`, if that leads to this field or into it.
    pub(in crate::children) fn strip_from<'a, 'b>(&self, path: &'a [&'b str]) -> Option<&'a [&'b str]> {
        let (start, rest) = path.split_at_checked(self.0.len())?;
        self.0.iter().zip(start).all(|(segment, name)| segment == ALL || segment == name).then_some(rest)
    }

    /// True if `path` leads to this field or to a value around it.
    pub(in crate::children) fn is_within(&self, path: &[&str]) -> bool {
        path.len() <= self.0.len() && self.0.iter().zip(path).all(|(segment, name)| segment == ALL || segment == name)
    }

    /// The selected value, with a list or a map for each `*`. Null if there is none.
    pub(in crate::children) fn select(&self, object: &Value) -> Value {
        select(object, &self.0)
    }

    pub(super) fn remove_from(&self, object: &mut Value) {
        // Null has none of the selected members.
        self.copy(&Value::Null, object);
    }

    /// Gives the selected members of `target` the values that they have in `source`, or removes them if they have none.
    pub(in crate::children) fn copy(&self, source: &Value, target: &mut Value) {
        copy(source, target, &self.0);
    }
}

impl fmt::Display for Pointer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|segment| write!(f, "/{}", pointer_segment(segment)))
    }
}

/// `/ports/*/port` gives `[80, 443]` if `ports` is a list, and `{"http": 80, "https": 443}` if it is a map.
fn select(value: &Value, path: &[String]) -> Value {
    let Some((segment, rest)) = path.split_first() else { return value.clone() };
    if segment != ALL {
        let named_item = items(value).iter().find(|item| item["name"] == *segment);
        return select(named_item.unwrap_or(&value[segment]), rest);
    }
    let of_items: Vec<_> = items(value).iter().map(|item| select(item, rest)).filter(|part| !part.is_null()).collect();
    if !of_items.is_empty() {
        return of_items.into();
    }
    let of_members = members(value).map(|(name, member)| (name.clone(), select(member, rest)));
    let of_members: serde_json::Map<_, _> = of_members.filter(|(_, part)| !part.is_null()).collect();
    if of_members.is_empty() { Value::Null } else { of_members.into() }
}

/// For `/ports/*/port`, each item of `ports` in `target` gets the `port` of its counterpart in `source`.
fn copy(source: &Value, target: &mut Value, path: &[String]) {
    let Some((segment, rest)) = path.split_first() else { return target.clone_from(source) };
    if let Some(list) = target.as_array_mut() {
        let selected = list.iter_mut().enumerate().filter(|(_, item)| segment == ALL || item["name"] == *segment);
        for (index, item) in selected {
            // An item's counterpart has the same name, or else the same index.
            let by_name = items(source).iter().find(|other| item["name"].is_string() && other["name"] == item["name"]);
            copy(by_name.unwrap_or(&source[index]), item, rest);
        }
    } else if segment == ALL {
        for name in Vec::from_iter(members(target).map(|(name, _)| name.clone())) {
            copy_member(&source[&name], target, &name, rest);
        }
    } else if target.is_object() {
        copy_member(&source[segment], target, segment, rest);
    }
}

/// `value` is what the source has in place of the member `name` of `target`.
fn copy_member(value: &Value, target: &mut Value, name: &str, rest: &[String]) {
    if rest.is_empty() && value.is_null() {
        remove(target, name);
    } else if let Some(member) = target.get_mut(name) {
        copy(value, member, rest);
    } else if !value.is_null() {
        target[name] = value.clone();
    }
}
