//! Checks that the tables describe every field that a Rust type reads. A type that reads more must use JSON, or it would
//! silently lose those fields.
//!
//! Serde reveals the fields of a struct only when it is deserialized. So for each nested message, the type is given an
//! object that contains only the path to that message.

use super::de::Value;
use super::node::Node;
use super::reader::write_field;
use super::schema::{Kind, Message, Shape, Type};
use alloc::vec::Vec;
use core::cell::Cell;

/// The field number of the value in a map entry.
const MAP_VALUE: u16 = 2;

pub(super) fn is_covered(kind: &'static Kind, deserialize: fn(Value<'_, '_>)) -> bool {
    let uncovered = Cell::new(false);
    let probe = |path: &[u16]| {
        let bytes = path.iter().rfold(Vec::new(), |inner, number| {
            let mut outer = Vec::new();
            write_field(&mut outer, *number, &[&inner]);
            outer
        });
        deserialize(Value { node: &Node::Root(kind, &bytes), uncovered: Some(&uncovered) });
    };
    probe(&[]);
    for_each_path(kind.message, &mut Vec::new(), &probe);
    !uncovered.get()
}

fn for_each_path(message: &Message, path: &mut Vec<u16>, probe: &dyn Fn(&[u16])) {
    let depth = path.len();
    for field in message.0 {
        let Type::Struct(inner) = field.element else { continue };
        path.push(field.number);
        path.extend((field.shape == Shape::Map).then_some(MAP_VALUE));
        if field.shape != Shape::Inline {
            probe(path);
        }
        for_each_path(inner, path, probe);
        path.truncate(depth);
    }
}
