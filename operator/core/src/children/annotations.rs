//! [`Annotations`]: what is written on a child besides its marker.
//!
//! They are not part of the content hash, and do not count as drift. The fields annotation is compared with the desired
//! immutable fields, to find out whether we have changed one.
//!
//! | Annotation | Written if | Contents |
//! |---|---|---|
//! | `informer-child-fields` | The child may be recreated | Hashes of its immutable fields |
//! | `informer-child-parent` | The child outlives its parent | Where to find that parent |
//! | `informer-child-lease` | Another installation has overwritten the child | The Lease of this installation |
//! | `informer-child-stated-zero` | The child states `replicas: 0` | `1` |

use super::desired::Desired;
use super::former_parent::FormerParent;
use super::immutable::ImmutableField;
use super::marker::{FIELDS_ANNOTATION, LEASE_ANNOTATION, PARENT_ANNOTATION, STATED_ZERO_ANNOTATION};
use super::parent::Parent;
use crate::view::WorkloadView;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::Resource;
use serde_json::Value;

/// What is known about the immutable fields in the schema of the child's kind.
pub(super) enum Schema {
    Unread,
    Unavailable,
    /// A built-in kind has none there.
    Fields(Vec<ImmutableField>),
}

/// What the annotations of a child are derived from.
#[derive(Clone, Copy)]
pub(super) struct Annotations<'a> {
    pub(super) desired: &'a Desired,
    pub(super) parent: &'a Parent,
    pub(super) parent_resource: &'a Resource,
    pub(super) schema: &'a Schema,
}

impl Annotations<'_> {
    pub(super) fn add_to(self, object: &mut Value) {
        let parent = (!self.desired.has_owner()).then(|| FormerParent::record(self.parent, self.parent_resource));
        let lease = self.desired.named_lease().map(|lease| format!("1 {lease}"));
        let zero = WorkloadView(self.desired.stated()).is_scaled_to_zero().then(|| "1".into());
        for (name, text) in [
            (FIELDS_ANNOTATION, self.fields()),
            (PARENT_ANNOTATION, parent),
            (LEASE_ANNOTATION, lease),
            (STATED_ZERO_ANNOTATION, zero),
        ] {
            if let Some(text) = text {
                object["metadata"]["annotations"][name] = text.into();
            }
        }
    }

    /// The text of the fields annotation, if the child gets one.
    pub(super) fn fields(self) -> Option<String> {
        self.has_fields().then(|| self.desired.fields_record(&self.immutable_fields()))
    }

    pub(super) fn has_fields(self) -> bool {
        // An empty annotation would say that the schema has no immutable field.
        let is_unknown = || matches!(self.schema, Schema::Unavailable) && self.immutable_fields().is_empty();
        self.desired.recreation().is_some() && !is_unknown()
    }

    /// True if the fields annotation is incomplete until the schema is read.
    pub(super) fn needs_schema(self) -> bool {
        self.desired.recreation().is_some() && matches!(self.schema, Schema::Unread)
    }

    pub(super) fn immutable_fields(self) -> Vec<ImmutableField> {
        match self.schema {
            Schema::Fields(fields) => self.desired.immutable_fields(fields),
            Schema::Unread | Schema::Unavailable => self.desired.immutable_fields(&[]),
        }
    }
}
