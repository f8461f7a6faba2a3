//! The fields of built-in kinds that the server leaves out.
//!
//! | The Go field | If it is absent | A projection that requires it |
//! |---|---|---|
//! | A number, boolean or string with `omitempty`; a list or a map | It has its zero value | Reads that value |
//! | A pointer or a timestamp | It is unset, which no value stands for | Is refused, if it is known to be often unset |

use super::schema::{Empty, Field, Message, Shape, Type};
use crate::object::projection::inspect::{Inspector, Reading, Step};
use alloc::vec::Vec;
use serde_json::{Value, json};

/// Go pointers without a default, and timestamps that can be `null`. The server defaults or requires many other
/// pointers, and the tables do not say which.
const OFTEN_UNSET: &str = "activeDeadlineSeconds affinity claimRef completionTime deletionTimestamp eventTime firstTimestamp \
    holderIdentity ingressClassName lastProbeTime lastScaleTime lastScheduleTime lastSuccessfulTime lastTimestamp livenessProbe \
    readinessProbe running startTime startupProbe targetRef terminated valueFrom waiting zone";

/// True if valid objects can lack `field`, and it has no zero value.
pub(super) fn is_often_unset(field: &Field) -> bool {
    zero_value(field).is_none() && OFTEN_UNSET.split(' ').any(|name| name == field.name)
}

/// The value that Go reads if `field` is absent. `None` for a pointer, a struct or a timestamp.
fn zero_value(field: &Field) -> Option<Value> {
    match (field.shape, field.empty, &field.element) {
        (Shape::List, _, _) => Some(json!([])),
        (Shape::Map, _, _) => Some(json!({})),
        (Shape::One, Empty::Omit, Type::Bool) => Some(json!(false)),
        (Shape::One, Empty::Omit, Type::Int32 | Type::Int64) => Some(json!(0)),
        (Shape::One, Empty::Omit, Type::Text | Type::Bytes) => Some(json!("")),
        (Shape::One | Shape::Inline, _, _) => None,
    }
}

/// Gives the missing field at the JSON `pointer` its zero value, and returns true if that has changed `object`.
///
/// An index or a key in `pointer` stands for all elements of its list or map.
pub(super) fn add_zero_value(root: &Message, inspector: Inspector, object: &mut Value, pointer: &str) -> bool {
    let Some((path, field)) = resolve(root, inspector, pointer) else { return false };
    zero_value(field).is_some_and(|zero| insert(object, &path, field.name, &zero))
}

/// Returns the path to the object that `pointer` ends in, and the field that it names there.
fn resolve(root: &Message, inspector: Inspector, pointer: &str) -> Option<(Vec<Step>, &'static Field)> {
    let (parents, name) = pointer.rsplit_once('/')?;
    let mut message = root;
    let mut path = Vec::new();
    let mut segments = parents.split('/').skip(1);
    while let Some(segment) = segments.next() {
        let field = message.field(segment)?;
        let Type::Struct(inner) = field.element else { return None };
        message = inner;
        path.push(Step::Member(field.name));
        match field.shape {
            Shape::One | Shape::Inline => continue,
            Shape::List => path.push(Step::Element),
            Shape::Map => path.push(Step::Entry),
        }
        segments.next()?;
    }
    let field = message.field(name).or_else(|| aliased_field(message, inspector, &path, name))?;
    Some((path, field))
}

/// serde reports a missing field by its own name, even if the kind knows only its alias.
fn aliased_field(message: &Message, inspector: Inspector, path: &[Step], name: &str) -> Option<&'static Field> {
    let Reading::Named(names) = inspector.reading(path) else { return None };
    let name = names.iter().find(|known| **known == name)?;
    names.iter().filter_map(|alias| message.field(alias)).find(|field| inspector.is_alias(path, name, field.name))
}

/// Adds the member `name` to each object at `path` that lacks it.
fn insert(value: &mut Value, path: &[Step], name: &str, zero: &Value) -> bool {
    let mut has_changed = false;
    match (path.split_first(), value) {
        (None, Value::Object(members)) if !members.contains_key(name) => {
            members.insert(name.into(), zero.clone());
            has_changed = true;
        }
        (Some((Step::Member(member), rest)), Value::Object(members)) => {
            has_changed = members.get_mut(*member).is_some_and(|inner| insert(inner, rest, name, zero));
        }
        (Some((Step::Entry, rest)), Value::Object(entries)) => {
            for entry in entries.values_mut() {
                has_changed |= insert(entry, rest, name, zero);
            }
        }
        (Some((Step::Element, rest)), Value::Array(elements)) => {
            for element in elements {
                has_changed |= insert(element, rest, name, zero);
            }
        }
        _ => {}
    }
    has_changed
}
