//! Which members of an object the API server keeps under the schema of a CRD.
//!
//! [`Place::member`] drops a member exactly if the server prunes it. Every check that depends on pruning walks a value,
//! or another schema, with that function.

use serde_json::Value;

/// The members that the server keeps without a schema, in an object and in one that is embedded.
pub const IMPLICIT_MEMBERS: [&str; 3] = ["apiVersion", "kind", "metadata"];

const KEEPS_UNKNOWN: &str = "x-kubernetes-preserve-unknown-fields";

/// A place in an object, with its part of the schema.
#[derive(Clone, Copy)]
pub struct Place<'a> {
    /// Not an object if the schema says nothing about this place.
    pub schema: &'a Value,
    keeps_unknown: bool,
    is_resource: bool,
}

/// What the server does with one member of an object.
pub enum Member<'a> {
    /// It is one of the schema's `properties`.
    Property(Place<'a>),
    /// It is an entry of a map.
    Entry(Place<'a>),
    /// It stays with all of its content, although the schema lacks it.
    Kept,
    /// It is removed.
    Pruned,
}

impl<'a> Place<'a> {
    /// A place without a schema, in which the server keeps everything.
    pub const FREE_FORM: Place<'static> = Place { schema: &Value::Null, keeps_unknown: true, is_resource: false };

    /// The whole object. Without a schema, nothing is pruned.
    pub fn root(schema: &'a Value) -> Self {
        if schema.is_object() { Place { is_resource: true, ..Place::of(schema) } } else { Place::FREE_FORM }
    }

    fn of(schema: &'a Value) -> Self {
        let is_resource = schema["x-kubernetes-embedded-resource"] == true;
        Place { schema, keeps_unknown: schema[KEEPS_UNKNOWN] == true, is_resource }
    }

    /// The member `name`, if an object is in this place.
    pub fn member(self, name: &str) -> Member<'a> {
        if self.is_resource && IMPLICIT_MEMBERS.contains(&name) {
            Member::Kept
        } else if let Some(schema) = self.schema["properties"].get(name) {
            Member::Property(Place::of(schema))
        } else if let Some(schema) = self.schema.get("additionalProperties") {
            // With `true` in place of a schema, the server keeps the entries, but prunes every member inside them.
            Member::Entry(Place::of(schema))
        } else if self.keeps_unknown {
            Member::Kept
        } else {
            Member::Pruned
        }
    }

    /// The place of the items, if a list is in this place. They keep unknown members if their list does.
    pub fn items(self) -> Self {
        let items = Place::of(&self.schema["items"]);
        Place { keeps_unknown: items.keeps_unknown || self.keeps_unknown, ..items }
    }

    /// True if nothing is pruned in this place, at any depth.
    pub(super) fn is_free_form(self) -> bool {
        self.keeps_unknown && ["properties", "additionalProperties", "items"].iter().all(|it| self.schema[it].is_null())
    }
}

impl<'a> Member<'a> {
    /// The place of the member's value, unless the member is pruned.
    pub fn place(self) -> Option<Place<'a>> {
        match self {
            Member::Property(place) | Member::Entry(place) => Some(place),
            Member::Kept => Some(Place::FREE_FORM),
            Member::Pruned => None,
        }
    }
}
