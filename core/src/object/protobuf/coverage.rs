//! Checks that the tables describe every field that a Rust type reads. A type that reads more must use JSON, or it would
//! silently lose those fields.
//!
//! Serde reveals the fields of a struct only when it is deserialized. So for each nested message, the type is given an
//! object that contains only the path to that message.

use super::de::{Findings, Value, is_member};
use super::node::Node;
use super::reader::write_field;
use super::schema::{Field, Kind, Message, Shape, Type};
use alloc::string::String;
use alloc::vec::Vec;

/// The field number of the value in a map entry.
const MAP_VALUE: u16 = 2;

/// A field that a type reads, and that the tables lack.
#[derive(Debug)]
pub struct UnknownField {
    /// The path before the name, as in `spec.containers[].`.
    pub prefix: String,
    /// The JSON name that the type reads.
    pub name: &'static str,
    /// The names that the tables have in that place.
    pub known: Vec<&'static str>,
}

/// The result of [`check`].
pub(super) struct Coverage {
    /// Also false for a type that keeps all members without naming them.
    pub(super) is_complete: bool,
    pub(super) unknown: Vec<UnknownField>,
}

pub(super) fn check(kind: &'static Kind, deserialize: fn(Value<'_, '_>)) -> Coverage {
    let findings = Findings::default();
    let mut unknown = Vec::new();
    let mut probe = |path: &[&Field], message: &Message| {
        deserialize(Value { node: &Node::Root(kind, &encode(path)), findings: Some(&findings) });
        for name in findings.wanted.take().iter().filter(|name| !is_member(message, name)) {
            unknown.push(UnknownField { prefix: describe(path), name, known: message.names() });
        }
    };
    probe(&[], kind.message);
    for_each_path(kind.message, &mut Vec::new(), &mut probe);
    Coverage { is_complete: !findings.is_uncovered.get(), unknown }
}

fn for_each_path(message: &Message, path: &mut Vec<&Field>, probe: &mut dyn FnMut(&[&Field], &Message)) {
    for field in message.0 {
        let Type::Struct(inner) = field.element else { continue };
        path.push(field);
        if field.shape != Shape::Inline {
            probe(path, inner);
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

fn describe(path: &[&Field]) -> String {
    let segments = path.iter().flat_map(|field| match field.shape {
        Shape::One => [field.name, "."],
        Shape::List | Shape::Map => [field.name, "[]."],
        Shape::Inline => ["", ""],
    });
    segments.collect()
}
