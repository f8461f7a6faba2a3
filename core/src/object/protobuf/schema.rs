//! The types of the generated tables, which say how each protobuf field appears in JSON.
#![cfg_attr(not(feature = "protobuf"), allow(dead_code))]

use alloc::vec;
use alloc::vec::Vec;

/// A built-in kind and its top-level message.
pub(super) struct Kind {
    pub(super) api_version: &'static str,
    pub(super) name: &'static str,
    pub(super) message: &'static Message,
    /// Whether protobuf may be requested: the kind has a list type with the usual field numbers, is not recursive, and
    /// has the same field numbers in all releases.
    pub(super) negotiable: bool,
}

/// Fields in ascending order of their numbers. No message contains itself, which bounds the decoder's recursion.
pub(super) struct Message(pub(super) &'static [Field]);

impl Message {
    /// True if the JSON form can have a member `name`.
    pub(super) fn has(&self, name: &str) -> bool {
        self.field(name).is_some()
    }

    /// The field of the JSON member `name`.
    pub(super) fn field(&self, name: &str) -> Option<&'static Field> {
        self.0.iter().find_map(|field| match (field.shape, &field.element) {
            (Shape::Inline, Type::Struct(inner)) => inner.field(name),
            _ => (field.name == name).then_some(field),
        })
    }

    /// The names of the members that the JSON form can have.
    pub(super) fn names(&self) -> Vec<&'static str> {
        let names = self.0.iter().flat_map(|field| match (field.shape, &field.element) {
            (Shape::Inline, Type::Struct(inner)) => inner.names(),
            _ => vec![field.name],
        });
        names.collect()
    }
}

/// One field of a message: its protobuf number, JSON name and type.
pub(super) struct Field {
    pub(super) number: u16,
    pub(super) name: &'static str,
    pub(super) shape: Shape,
    pub(super) element: Type,
    pub(super) empty: Empty,
}

/// How many values a field has, and how they appear in JSON.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    One,
    List,
    /// A map with string keys.
    Map,
    /// An embedded Go struct: a nested message whose JSON members belong to the parent.
    Inline,
}

/// The type of a field's value, or of each of its elements.
pub(super) enum Type {
    Bool,
    Int32,
    Int64,
    Text,
    /// Base64 in JSON.
    Bytes,
    /// A message that wraps a list of strings.
    Texts,
    Time,
    MicroTime,
    Quantity,
    IntOrText,
    /// A message that wraps JSON text: `FieldsV1` or `RawExtension`.
    Json,
    Struct(&'static Message),
}

/// How JSON differs from protobuf for an empty value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Empty {
    /// JSON has the member exactly if protobuf has the field.
    Keep,
    /// Protobuf has the zero value, and JSON omits it.
    Omit,
    /// Protobuf omits the field, and JSON has `null`.
    Null,
}

pub(super) const fn field(number: u16, name: &'static str, shape: Shape, element: Type, empty: Empty) -> Field {
    Field { number, name, shape, element, empty }
}

pub(super) const fn kind(
    api_version: &'static str,
    name: &'static str,
    message: &'static Message,
    negotiable: bool,
) -> Kind {
    Kind { api_version, name, message, negotiable }
}

#[cfg(test)]
mod tests {
    use super::super::tables::KINDS;

    #[test]
    fn each_group_with_lists_is_known_as_built_in() {
        for kind in KINDS.iter().filter(|kind| kind.negotiable && !kind.api_version.starts_with("meta.")) {
            let group = kind.api_version.rsplit_once('/').map_or("", |(group, _)| group);
            assert!(crate::object::resource::is_built_in_group(group) || group == "apidiscovery.k8s.io", "{group}");
        }
    }
}
