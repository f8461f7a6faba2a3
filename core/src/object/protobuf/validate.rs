//! Establishes, without allocating, that a `k8s-openapi` type can decode an object.
//!
//! Those types are generated from the same definitions as the tables. They accept every value of the right JSON type, except
//! for some timestamps, `null` elements and invalid embedded JSON, and require only [`REQUIRED_TIMES`].
//! `checks/peers/protobuf/check-types` compares their source with the tables and with that list.

use super::node::{Members, Node};
use super::reader::Invalid;
use super::schema::{Field, Kind, Type};
use crate::object::Object;
use core::ops::Range;

/// The years 1970 to 8999, which every time library can represent.
const ORDINARY_SECONDS: Range<i64> = 0..221_845_392_000;

/// A timestamp has no default, so these must be present in some of the types that have them.
const REQUIRED_TIMES: &[&str] = &["lastTransitionTime", "lastObservedTime"];

/// False means only that the object has to be decoded to find out.
pub(super) fn is_known_to_decode<T: Object>(kind: &'static Kind, bytes: &[u8]) -> bool {
    is_generated_for::<T>(kind) && check(&Node::Root(kind, bytes)).is_ok()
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

fn check(node: &Node<'_>) -> Result<(), Invalid> {
    match *node {
        Node::Bool(_) | Node::Int(_) | Node::Text(_) | Node::Bytes(_) => Ok(()),
        Node::Time { seconds, micros: None | Some(..1_000_000) } if ORDINARY_SECONDS.contains(&seconds) => Ok(()),
        Node::Time { .. } | Node::Null | Node::Json(_) => Err(Invalid),
        Node::Root(&Kind { message, .. }, bytes) | Node::Struct(message, bytes) => {
            let mut members = Members::new(message, bytes, None);
            let mut value = Node::Null;
            let mut missing = message.0.iter().filter(|field| is_required(field)).count();
            while let Some(name) = members.next(&mut value)? {
                if matches!(value, Node::Time { .. }) && REQUIRED_TIMES.contains(&name) {
                    missing = missing.checked_sub(1).ok_or(Invalid)?;
                }
                if !matches!(value, Node::Null | Node::Text(_)) {
                    check(&value)?;
                }
            }
            if missing == 0 { Ok(()) } else { Err(Invalid) }
        }
        Node::List(mut list) => (0..list.len).try_for_each(|_| check(&list.next_element()?)),
        Node::Map(mut map) => (0..map.len).try_for_each(|_| check(&map.next_entry()?.1)),
    }
}

fn is_required(field: &Field) -> bool {
    matches!(field.element, Type::Time | Type::MicroTime) && REQUIRED_TIMES.contains(&field.name)
}
