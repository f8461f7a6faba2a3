//! Checks that the tables describe every field that a Rust type reads. A type that reads more must use JSON, or it would
//! silently lose those fields.
//!
//! Serde reveals the fields of a struct only when it is deserialized. So for each nested message, the type is given an
//! object that contains only the path to that message. That reuses the type's decoder. A projection is small enough to
//! compile the more thorough check in [`fields`](super::fields).

use super::de::{Mode, Value};
use super::node::Node;
use super::reader::write_field;
use super::schema::{Field, Kind, Message, Shape, Type};
use alloc::vec::Vec;
use core::cell::Cell;

/// The field number of the value in a map entry.
const MAP_VALUE: u16 = 2;

/// Also false for a type that keeps all members without naming them.
pub(super) fn is_complete(kind: &'static Kind, deserialize: fn(Value<'_, '_>)) -> bool {
    let mode = Mode::Coverage { is_uncovered: Cell::new(false) };
    let probe = |path: &[&Field]| deserialize(Value { node: &Node::Root(kind, &encode(path)), mode: &mode });
    probe(&[]);
    for_each_path(kind.message, &mut Vec::new(), &probe);
    matches!(mode, Mode::Coverage { is_uncovered } if !is_uncovered.get())
}

fn for_each_path(message: &Message, path: &mut Vec<&Field>, probe: &dyn Fn(&[&Field])) {
    for field in message.0 {
        let Type::Struct(inner) = field.element else { continue };
        path.push(field);
        if field.shape != Shape::Inline {
            probe(path);
        }
        for_each_path(inner, path, probe);
        path.pop();
    }
}

/// An object that has only an empty message at `path`.
fn encode(path: &[&Field]) -> Vec<u8> {
    let numbers = path.iter().flat_map(|field| [Some(field.number), (field.shape == Shape::Map).then_some(MAP_VALUE)]);
    numbers.flatten().rfold(Vec::new(), |inner, number| {
        let mut outer = Vec::new();
        write_field(&mut outer, number, &[&inner]);
        outer
    })
}
