//! Edits that converters are made of.

use crate::BoxError;
use informer_core::__private::number::parse_value;
use serde_json::{Map, Value};

/// Moves a member of an object to another place, for [`convert`](crate::Webhooks::convert). It does nothing if the member is missing.
///
/// Both places are JSON pointers, which cannot go through a list. Missing parents are created, and those that become empty
/// are removed, so that the opposite move restores the object.
///
/// ```
/// use serde_json::json;
///
/// let mut queue = json!({"spec": {"subject": "orders"}});
/// informer_webhook::move_field(&mut queue, "/spec/subject", "/spec/topic/name")?;
/// assert_eq!(queue, json!({"spec": {"topic": {"name": "orders"}}}));
/// # Ok::<(), informer_webhook::BoxError>(())
/// ```
///
/// # Errors
///
/// If a pointer is invalid or goes through a list, or a parent of `to` is not an object.
pub fn move_field(object: &mut Value, from: &str, to: &str) -> Result<(), BoxError> {
    let destination = names(to)?;
    let Some(value) = take(object, &names(from)?)? else { return Ok(()) };
    Ok(put(object, destination, value).ok_or_else(|| format!("a parent of {to} is not an object"))?)
}

/// Moves a field into an annotation, as JSON, for a version whose schema lacks the field. It does nothing if the field is
/// missing. The opposite converter calls [`move_from_annotation`].
///
/// A client of that version can edit the annotation. To have your validators see such an edit, name the annotation in
/// [`on_annotation_change`](crate::Webhooks::on_annotation_change).
///
/// ```
/// use informer_webhook::{move_from_annotation, move_to_annotation};
/// use serde_json::json;
///
/// let mut queue = json!({"metadata": {"name": "a"}, "spec": {"priority": 3}});
/// move_to_annotation(&mut queue, "/spec/priority", "example.com/priority")?;
/// assert_eq!(queue, json!({"metadata": {"name": "a", "annotations": {"example.com/priority": "3"}}}));
/// move_from_annotation(&mut queue, "example.com/priority", "/spec/priority")?;
/// assert_eq!(queue, json!({"metadata": {"name": "a"}, "spec": {"priority": 3}}));
/// # Ok::<(), informer_webhook::BoxError>(())
/// ```
///
/// # Errors
///
/// If `from` is not a JSON pointer, or goes through a list.
pub fn move_to_annotation(object: &mut Value, from: &str, annotation: &str) -> Result<(), BoxError> {
    let Some(value) = take(object, &names(from)?)? else { return Ok(()) };
    Ok(put(object, annotation_path(annotation), value.to_string().into()).ok_or("the metadata is not an object")?)
}

/// Restores a field that [`move_to_annotation`] has saved, and removes the annotation.
///
/// It does nothing if the annotation is missing or is not JSON, so that a mistyped annotation cannot fail a list.
///
/// # Errors
///
/// If `to` is not a JSON pointer, or one of its parents is not an object.
pub fn move_from_annotation(object: &mut Value, annotation: &str, to: &str) -> Result<(), BoxError> {
    let destination = names(to)?;
    let Some(Ok(value)) = object["metadata"]["annotations"][annotation].as_str().map(parse_value) else {
        return Ok(());
    };
    take(object, &annotation_path(annotation))?;
    Ok(put(object, destination, value).ok_or_else(|| format!("a parent of {to} is not an object"))?)
}

/// Sets a member, and creates its missing parents. `None` if a parent is not an object.
pub(crate) fn put(object: &mut Value, path: impl IntoIterator<Item: Into<String>>, value: Value) -> Option<()> {
    let mut place = object;
    for name in path {
        if place.is_null() {
            *place = Map::new().into();
        }
        place = place.as_object_mut()?.entry(name).or_insert(Value::Null);
    }
    *place = value;
    Some(())
}

fn annotation_path(annotation: &str) -> [String; 3] {
    ["metadata", "annotations", annotation].map(String::from)
}

fn names(pointer: &str) -> Result<Vec<String>, BoxError> {
    let path =
        pointer.strip_prefix('/').ok_or_else(|| format!("{pointer:?} is not a JSON pointer, such as /spec/size"))?;
    Ok(path.split('/').map(|name| name.replace("~1", "/").replace("~0", "~")).collect())
}

fn take(object: &mut Value, path: &[String]) -> Result<Option<Value>, BoxError> {
    if object.is_array() {
        return Err("move_field cannot go through a list; call it on each element".into());
    }
    let (Some(members), [name, rest @ ..]) = (object.as_object_mut(), path) else { return Ok(None) };
    if rest.is_empty() {
        return Ok(members.remove(name));
    }
    let Some(parent) = members.get_mut(name) else { return Ok(None) };
    let value = take(parent, rest)?;
    if value.is_some() && parent.as_object().is_some_and(Map::is_empty) {
        members.remove(name);
    }
    Ok(value)
}
