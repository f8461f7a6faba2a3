//! Establishes, without building it, that a `k8s-openapi` type can decode an object.
//!
//! Those types are generated from the same definitions as the tables. They accept every value of the right JSON type, except
//! for some timestamps, `null` elements and invalid embedded JSON, and require only [`REQUIRED_TIMES`].
//! `checks/peers/protobuf/check-types` compares their source with the tables and with that list.

use super::node::Node;
use super::reader::{self, Invalid};
use super::schema::{Field, Kind, Message, Shape, Type};
use crate::object::Object;
use crate::object::field_set::is_field_set;
use core::ops::Range;

/// The years 1970 to 8999, which every time library can represent.
const ORDINARY_SECONDS: Range<i64> = 0..221_845_392_000;

/// A timestamp has no default, so these must be present in some of the types that have them.
const REQUIRED_TIMES: &[&str] = &["lastTransitionTime", "lastObservedTime"];

/// False means only that the object has to be decoded to find out.
pub(super) fn is_known_to_decode<T: Object>(kind: &'static Kind, bytes: &[u8]) -> bool {
    is_generated_for::<T>(kind) && check_message(kind.message, bytes).is_ok()
}

fn is_generated_for<T: Object>(kind: &Kind) -> bool {
    // The traits do not tell, because users implement them too. If the compiler's names change, this only gets slower.
    core::any::type_name::<T>().starts_with("k8s_openapi::") && {
        let resource = T::resource();
        // A field of an alpha or beta version may have another type in another release.
        let is_stable = matches!(&*resource.version, "v1" | "v2");
        is_stable && resource.kind == kind.name && resource.is_api_version(kind.api_version)
    }
}

/// Reads the bytes as [`Members`](super::node::Members) does, but passes over them once, and produces no members.
fn check_message(message: &Message, mut bytes: &[u8]) -> Result<(), Invalid> {
    let mut fields = message.0;
    let mut lowest_number = 1;
    while !bytes.is_empty() {
        let (number, payload) = reader::field(&mut bytes)?;
        if number < lowest_number {
            return Err(Invalid);
        }
        lowest_number = number;

        while let Some(absent) = fields.first().filter(|field| u64::from(field.number) < number) {
            if is_required(absent) {
                return Err(Invalid);
            }
            fields = &fields[1..];
        }
        // Any other field is one of a newer server.
        let Some(field) = fields.first().filter(|field| u64::from(field.number) == number) else { continue };

        let (value, may_be_null) = match field.shape {
            Shape::One | Shape::Inline => {
                fields = &fields[1..];
                lowest_number += 1;
                (payload, !is_required(field))
            }
            Shape::List => (payload, false),
            Shape::Map => {
                let [key, value] = reader::first_fields(payload.bytes()?)?;
                key.bytes()?;
                (value, false)
            }
        };
        // Most fields are one of the first two.
        if let Type::Text = field.element {
            value.bytes()?;
        } else if let Type::Struct(inner) = field.element {
            check_message(inner, value.bytes()?)?;
        } else {
            check_value(Node::new(&field.element, value)?, may_be_null)?;
        }
    }
    if fields.iter().any(is_required) { Err(Invalid) } else { Ok(()) }
}

fn check_value(node: Node<'_>, may_be_null: bool) -> Result<(), Invalid> {
    let is_valid = match node {
        Node::Bool(_) | Node::Int(_) | Node::Text(_) | Node::Bytes(_) => true,
        Node::Null => may_be_null,
        Node::Time { seconds, micros } => ORDINARY_SECONDS.contains(&seconds) && micros < Some(1_000_000),
        Node::Json(json) => core::str::from_utf8(json).is_ok_and(is_field_set),
        // Strings in a wrapper.
        Node::List(mut list) => (0..list.len).all(|_| list.next_element().is_ok()),
        Node::Root(..) | Node::Struct(..) | Node::Map(_) => false,
    };
    if is_valid { Ok(()) } else { Err(Invalid) }
}

fn is_required(field: &Field) -> bool {
    matches!(field.element, Type::Time | Type::MicroTime) && REQUIRED_TIMES.contains(&field.name)
}
