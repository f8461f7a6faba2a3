//! Completes the body of an update with the stored fields that its type lacks.
//!
//! Three values are compared: the *stored* object, what the type has *read* of it (decoded and encoded again), and the
//! *body*. For a member of the stored object that the body lacks:
//!
//! | The member | Means | Result |
//! |---|---|---|
//! | Was read | The program has removed it. | Removed |
//! | Was read under another name | The type has an alias. | Removed |
//! | Was not read | The type lacks it, or skips this value. | Kept |
//! | Was not read, and has no certain place in the body | The type skips this value, if it rejects a wrong one. | Removed |
//! | | Otherwise the type lacks it. | Refused |
//!
//! A member has no certain place in a list item that the program has edited or moved, because nothing says which item
//! of the body that is. It has none either in a body without a version, which could overwrite a newer value.

#[cfg(test)]
mod tests;

use crate::escape::{Escaped, shorten};
use crate::object::DecodeError;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::fmt;
use serde_json::{Map, Value, json};

/// The members of `metadata` that the server keeps or sets, if an update lacks them.
const SET_BY_SERVER: [&str; 7] = [
    "creationTimestamp",
    "deletionGracePeriodSeconds",
    "deletionTimestamp",
    "generation",
    "namespace",
    "resourceVersion",
    "uid",
];

/// The subresource to read before an update of `subresource`. An empty name stands for the object itself.
///
/// Those listed here replace parts of the object, and need not be readable. Others, such as `scale`, are a kind of their own.
pub fn subresource_to_read(subresource: &str) -> &str {
    match subresource {
        "status" | "finalize" | "approval" | "ephemeralcontainers" | "resize" => "",
        other => other,
    }
}

/// Why an update could erase data. `Display` continues a sentence that starts with the name of the type.
#[derive(Debug, PartialEq, Eq)]
pub enum Erasure {
    /// The path of a field that the type lacks, in a list item that has changed.
    InChangedItem(String),
    /// The path of a field that the type lacks, if the body has no version.
    WithoutVersion(String),
    /// The stored object does not fit the type, before or after the update.
    Undecodable(DecodeError),
}

impl fmt::Display for Erasure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Erasure::InChangedItem(path) => write!(
                f,
                "lacks {}, which this update would erase, because it changes or moves that item of the list; add the field \
                 to the type, or change the item with a JSON patch",
                Escaped(shorten(path))
            ),
            Erasure::WithoutVersion(path) => write!(
                f,
                "lacks {}, which this update would erase, because it has no metadata.resourceVersion; read the object \
                 first and keep its version, or send a patch",
                Escaped(shorten(path))
            ),
            Erasure::Undecodable(error) => write!(
                f,
                "cannot hold the stored object ({error}), so this update could erase fields; send a patch, or replace the \
                 whole object with json! of the value"
            ),
        }
    }
}

/// Returns `body` with the members of `stored` that its type lacks, or `None` if it can be sent as it is.
///
/// `round_trip` decodes JSON as the type of the body, and encodes it again.
///
/// # Errors
///
/// If such a member cannot be kept, unless the server is going to reject the body's version.
pub fn complete_update(
    body: &Value,
    stored: &Value,
    subresource: &str,
    round_trip: &dyn Fn(&Value) -> Result<Value, DecodeError>,
) -> Result<Option<Value>, Erasure> {
    // The server takes "0" for no version.
    let version = body["metadata"]["resourceVersion"].as_str().filter(|version| !matches!(*version, "" | "0"));
    let stored_version = stored["metadata"]["resourceVersion"].as_str();
    let is_stale = version.zip(stored_version).is_some_and(|(sent, stored)| sent != stored);
    let update = Update { stored, subresource, has_version: version.is_some(), round_trip };
    match update.complete(body) {
        // The caller must get the server's conflict, after which it reads the object again.
        Err(_) if is_stale => Ok(None),
        result => result,
    }
}

/// One step from a JSON value to a part of it.
#[derive(Clone, Copy, PartialEq)]
enum Step<'a> {
    Member(&'a str),
    Item(usize),
}

struct Update<'a> {
    stored: &'a Value,
    subresource: &'a str,
    has_version: bool,
    round_trip: &'a dyn Fn(&Value) -> Result<Value, DecodeError>,
}

impl<'a> Update<'a> {
    fn complete(&self, body: &Value) -> Result<Option<Value>, Erasure> {
        let read = (self.round_trip)(self.stored).map_err(Erasure::Undecodable)?;
        let mut completed = body.clone();
        self.compare(&mut Vec::new(), self.stored, &read, Some(&mut completed))?;
        if completed == *body {
            return Ok(None);
        }
        // A kept member could clash with one of the body, and then the program could no longer read its object.
        match (self.round_trip)(&completed) {
            Err(error) if (self.round_trip)(body).is_ok() => Err(Erasure::Undecodable(error)),
            Ok(_) | Err(_) => Ok(Some(completed)),
        }
    }

    /// Compares the values at `path`. `body` is `None` inside a list item whose counterpart in the body is unknown.
    fn compare(
        &self,
        path: &mut Vec<Step<'a>>,
        stored: &'a Value,
        read: &Value,
        body: Option<&mut Value>,
    ) -> Result<(), Erasure> {
        match (stored, body) {
            (Value::Object(stored), Some(Value::Object(body))) => self.compare_members(path, stored, read, Some(body)),
            (Value::Object(stored), None) => self.compare_members(path, stored, read, None),
            (Value::Array(stored), Some(Value::Array(body))) => {
                let depth = path.len();
                let mut completed = body.clone();
                *body = match self.compare_items(path, stored, read, Some(&mut completed)) {
                    Ok(()) => completed,
                    Err(erasure) => self.with_stored_items(stored, read, body).ok_or(erasure)?,
                };
                path.truncate(depth);
                Ok(())
            }
            (Value::Array(stored), None) => self.compare_items(path, stored, read, None),
            // A scalar has no fields, and the program has replaced a value of another shape as a whole.
            _ => Ok(()),
        }
    }

    fn compare_members(
        &self,
        path: &mut Vec<Step<'a>>,
        stored: &'a Map<String, Value>,
        read: &Value,
        mut body: Option<&mut Map<String, Value>>,
    ) -> Result<(), Erasure> {
        for (name, value) in stored {
            path.push(Step::Member(name));
            let was_read = read.get(name).is_some();
            // The type writes this field, but has not read its value.
            let is_read_as_null = is_null(read.get(name));
            match body.as_deref_mut() {
                _ if self.is_kept_by_server(path) => {}
                Some(body) if is_read_as_null && is_null(body.get(name)) => {
                    if self.has_version {
                        body.insert(name.clone(), value.clone());
                    } else {
                        self.require_known(path, value, Erasure::WithoutVersion)?;
                    }
                }
                Some(body) if body.contains_key(name) => self.compare(path, value, &read[name], body.get_mut(name))?,
                Some(_) if was_read || self.is_alias(path, value, stored, read) => {}
                Some(body) if self.has_version => _ = body.insert(name.clone(), value.clone()),
                Some(_) => self.require_known(path, value, Erasure::WithoutVersion)?,
                None if was_read && !is_read_as_null => self.compare(path, value, &read[name], None)?,
                None => self.require_known(path, value, Erasure::InChangedItem)?,
            }
            path.pop();
        }
        Ok(())
    }

    fn compare_items(
        &self,
        path: &mut Vec<Step<'a>>,
        stored: &'a [Value],
        read: &Value,
        mut body: Option<&mut Vec<Value>>,
    ) -> Result<(), Erasure> {
        let read = read.as_array().map_or(&[][..], Vec::as_slice);
        // A set or a custom deserializer can reorder or drop items.
        let fates = match &body {
            Some(body) if body.is_empty() && read.len() == stored.len() => return Ok(()),
            Some(body) if is_in_order(read, stored) => fates(read, body),
            Some(_) | None => vec![Fate::Unknown; stored.len()],
        };
        for (index, (item, fate)) in stored.iter().zip(fates).enumerate() {
            let counterpart = match fate {
                Fate::Removed => continue,
                Fate::At(at) => body.as_deref_mut().map(|body| &mut body[at]),
                Fate::Unknown => None,
            };
            path.push(Step::Item(index));
            self.compare(path, item, read.get(index).unwrap_or(&Value::Null), counterpart)?;
            path.pop();
        }
        Ok(())
    }

    /// The stored items and then the new ones, if the program has left the list as it was read, or has only appended.
    ///
    /// That needs no counterpart for each item, which a type hides if it sorts them or fills in defaults.
    fn with_stored_items(&self, stored: &[Value], read: &Value, body: &[Value]) -> Option<Vec<Value>> {
        let read = read.as_array().filter(|read| self.has_version && !read.is_empty())?;
        Some([stored, body.strip_prefix(read.as_slice())?].concat())
    }

    /// True for a member that stays on the server if the body lacks it.
    fn is_kept_by_server(&self, path: &[Step<'_>]) -> bool {
        match path {
            [Step::Member("metadata"), Step::Member("managedFields")] => true,
            [Step::Member("metadata"), Step::Member(name)] => !self.has_version && SET_BY_SERVER.contains(name),
            [Step::Member("apiVersion" | "kind")] => !self.has_version,
            [Step::Member("spec")] => self.subresource == "status",
            // Only built-in kinds can be updated without a version, and their status is a subresource.
            [Step::Member("status")] => self.subresource.is_empty() && !self.has_version,
            _ => false,
        }
    }

    /// True if the type reads the member at `path`, and has written its value under a name that `siblings` lacks.
    fn is_alias(&self, path: &[Step<'_>], value: &Value, siblings: &Map<String, Value>, read: &Value) -> bool {
        let mut members = read.as_object().into_iter().flatten();
        members
            .any(|(name, renamed)| !siblings.contains_key(name) && !renamed.is_null() && is_read_from(renamed, value))
            && self.rejects_wrong_value(path, value)
    }

    /// Fails if the member at `path` holds data, and the type has no field for it.
    fn require_known(&self, path: &[Step<'_>], value: &Value, erasure: fn(String) -> Erasure) -> Result<(), Erasure> {
        if value.is_null() || self.rejects_wrong_value(path, value) {
            return Ok(());
        }
        let steps = path.iter().map(|step| match step {
            Step::Member(name) => format!(".{name}"),
            Step::Item(index) => format!("[{index}]"),
        });
        Err(erasure(steps.collect::<String>().trim_start_matches('.').into()))
    }

    /// True if the type has a field at `path`, which holds `value`. Unlike a list of names, this sees through `flatten`.
    fn rejects_wrong_value(&self, path: &[Step<'_>], value: &Value) -> bool {
        let mut object = self.stored.clone();
        let place = path.iter().fold(&mut object, |value, step| match *step {
            Step::Member(name) => &mut value[name],
            Step::Item(index) => &mut value[index],
        });
        *place = if value.is_object() || value.is_array() { json!(true) } else { json!([[]]) };
        (self.round_trip)(&object).is_err()
    }
}

/// True for a member that is present and `null`.
fn is_null(member: Option<&Value>) -> bool {
    member.is_some_and(Value::is_null)
}

/// What the program has done with an item of a list.
#[derive(Clone, Copy, PartialEq)]
enum Fate {
    /// It is unchanged, and has this index in the body.
    At(usize),
    Removed,
    Unknown,
}

/// The fate of each item of `read`. It is certain if the program has only added items, only removed items, or left the
/// item in its place in a list of the same length.
fn fates(read: &[Value], body: &[Value]) -> Vec<Fate> {
    if read.len() == body.len() {
        return (0..read.len()).map(|at| if read[at] == body[at] { Fate::At(at) } else { Fate::Unknown }).collect();
    }
    if let Some(places) = only_places(read, body) {
        return places.into_iter().map(Fate::At).collect();
    }
    let Some(places) = only_places(body, read) else { return vec![Fate::Unknown; read.len()] };
    (0..read.len()).map(|index| places.binary_search(&index).map_or(Fate::Removed, Fate::At)).collect()
}

/// The indexes at which `whole` has the items of `part` in order, if there is exactly one such choice.
fn only_places(part: &[Value], whole: &[Value]) -> Option<Vec<usize>> {
    let mut forwards = 0..whole.len();
    let earliest = part.iter().map(|item| forwards.find(|at| whole[*at] == *item)).collect::<Option<Vec<_>>>()?;
    let mut backwards = 0..whole.len();
    let latest = part.iter().rev().filter_map(|item| backwards.rfind(|at| whole[*at] == *item));
    latest.eq(earliest.iter().rev().copied()).then_some(earliest)
}

/// True if each item of `read` has come from the item of `stored` with the same index.
fn is_in_order(read: &[Value], stored: &[Value]) -> bool {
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
