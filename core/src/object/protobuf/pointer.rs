//! Follows a path through the schema of a built-in kind.

use super::Schema;
use super::schema::{Field, Message, Shape, Type};
use crate::object::Resource;
use alloc::string::String;

/// Why a segment of a path selects nothing.
pub enum Mismatch {
    /// The struct has no such field.
    UnknownField,
    /// It names an item of a list whose items have no `name`.
    NamelessItem,
    /// It follows a value that has no parts.
    Scalar,
}

/// What the segments so far have selected.
#[derive(Clone, Copy)]
enum Selected {
    Struct(&'static Message),
    List(&'static Type),
    Map(&'static Type),
    Scalar,
    /// The schema does not say what it has.
    Any,
}

/// The index of the first segment that selects nothing in `resource`, and why. `None` if there is none, or if the
/// schema is unknown. A list item is given by its `name`, and `*` stands for all items or members.
pub fn first_mismatch(resource: &Resource, path: &[String]) -> Option<(usize, Mismatch)> {
    let Schema(kind) = Schema::negotiable(resource, false)?;
    let mut selected = Selected::Struct(kind.message);
    for (index, segment) in path.iter().enumerate() {
        match selected.below(segment) {
            Ok(below) => selected = below,
            Err(mismatch) => return Some((index, mismatch)),
        }
    }
    None
}

impl Selected {
    fn below(self, segment: &str) -> Result<Self, Mismatch> {
        match self {
            Selected::Any => Ok(Selected::Any),
            Selected::Scalar => Err(Mismatch::Scalar),
            Selected::Struct(_) if segment == "*" => Ok(Selected::Any),
            Selected::Struct(message) => message.field(segment).map(Selected::field).ok_or(Mismatch::UnknownField),
            Selected::Map(value) => Ok(Selected::value(value)),
            Selected::List(item) => {
                let item = Selected::value(item);
                if segment == "*" || item.below("name").is_ok() { Ok(item) } else { Err(Mismatch::NamelessItem) }
            }
        }
    }

    fn field(field: &'static Field) -> Self {
        match field.shape {
            Shape::One | Shape::Inline => Selected::value(&field.element),
            Shape::List => Selected::List(&field.element),
            Shape::Map => Selected::Map(&field.element),
        }
    }

    fn value(value: &Type) -> Self {
        match value {
            Type::Struct(message) => Selected::Struct(message),
            Type::Json | Type::Texts => Selected::Any,
            Type::Bool | Type::Int32 | Type::Int64 | Type::Text | Type::Bytes => Selected::Scalar,
            Type::Time | Type::MicroTime | Type::Quantity | Type::IntOrText => Selected::Scalar,
        }
    }
}
