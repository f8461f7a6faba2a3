//! [`MetadataView`], with an object's owners and `managedFields`, and [`TypeView`].

use super::{Items, Timestamp};
use crate::json::union;
use serde_json::Value;

pub(crate) fn metadata(object: &Value) -> MetadataView<'_> {
    MetadataView(&object["metadata"])
}

pub(crate) fn type_of(object: &Value) -> TypeView<'_> {
    TypeView(object)
}

view! {
    /// The `apiVersion` and `kind` of an object. A cached type may lack them.
    TypeView {
        api_version: Option<&'a str> = "apiVersion";
        kind: &'a str = "kind";
    }
}

impl<'a> TypeView<'a> {
    /// Empty for the core group.
    pub(crate) fn group(self) -> &'a str {
        self.api_version().and_then(|version| version.split_once('/')).map_or("", |(group, _)| group)
    }

    pub(crate) fn is(self, api_version: &str, kind: &str) -> bool {
        self.kind() == kind && self.api_version() == Some(api_version)
    }
}

view! {
    /// The `metadata` of an object or a template.
    MetadataView {
        name: &'a str = "name";
        /// Unlike `name`, it tells an absent name from an empty one.
        stated_name: Option<&'a str> = "name";
        namespace: Option<&'a str> = "namespace";
        uid: Option<&'a str> = "uid";
        resource_version: Option<&'a str> = "resourceVersion";
        generation: Option<i64> = "generation";
        created: Timestamp<'a> = "creationTimestamp";
        deleted: Timestamp<'a> = "deletionTimestamp";
        labels: &'a Value = "labels";
        annotations: &'a Value = "annotations";
        finalizers: Items<'a, &'a str> = "finalizers";
        owners: Items<'a, OwnerView<'a>> = "ownerReferences";
        managed_fields: Items<'a, FieldsEntry<'a>> = "managedFields";
    }
}

impl<'a> MetadataView<'a> {
    /// False for an object without a name, even if `name` is empty.
    pub(crate) fn has_name(self, name: &str) -> bool {
        self.stated_name() == Some(name)
    }

    pub(crate) fn has_uid(self, uid: &str) -> bool {
        self.uid() == Some(uid)
    }

    pub(crate) fn is_terminating(self) -> bool {
        !self.deleted().0.is_null()
    }

    pub(crate) fn label(self, name: &str) -> Option<&'a str> {
        self.labels()[name].as_str()
    }

    pub(crate) fn annotation(self, name: &str) -> Option<&'a str> {
        self.annotations()[name].as_str()
    }

    /// The controlling owner.
    pub(crate) fn controller(self) -> Option<OwnerView<'a>> {
        self.owners().find(|owner| owner.is_controller())
    }

    /// True if any owner, controlling or not, has this uid.
    pub(crate) fn is_owned_by(self, uid: &str) -> bool {
        self.owners().any(|owner| owner.has_uid(uid))
    }

    /// The entry of the server-side applies of `manager`.
    pub(crate) fn apply_of(self, manager: &str) -> Option<FieldsEntry<'a>> {
        self.managed_fields().find(|entry| entry.is_apply_of(manager))
    }

    /// Builds the union of the field sets of the entries that `counts` selects.
    pub(crate) fn fields_owned_by(self, counts: impl Fn(FieldsEntry<'a>) -> bool) -> Value {
        union(self.managed_fields().filter(|entry| counts(*entry)).map(|entry| entry.0))
    }
}

view! {
    /// An item of `ownerReferences`.
    OwnerView {
        api_version: Option<&'a str> = "apiVersion";
        kind: Option<&'a str> = "kind";
        name: Option<&'a str> = "name";
        uid: Option<&'a str> = "uid";
        is_controller: bool = "controller";
    }
}

impl OwnerView<'_> {
    pub(crate) fn has_uid(self, uid: &str) -> bool {
        self.uid() == Some(uid)
    }
}

view! {
    /// An item of `managedFields`.
    FieldsEntry {
        manager: Option<&'a str> = "manager";
        operation: &'a str = "operation";
        api_version: Option<&'a str> = "apiVersion";
        subresource: &'a str = "subresource";
        time: Timestamp<'a> = "time";
        /// The set of the fields that it owns.
        fields: &'a Value = "fieldsV1";
        metadata_fields: &'a Value = "fieldsV1" / "f:metadata";
        status_fields: &'a Value = "fieldsV1" / "f:status";
    }
}

impl FieldsEntry<'_> {
    pub(crate) fn is_of(self, manager: &str) -> bool {
        self.manager() == Some(manager)
    }

    /// True for the entry of the server-side applies of `manager` to the main resource.
    pub(crate) fn is_apply_of(self, manager: &str) -> bool {
        self.is_of(manager) && self.operation() == "Apply" && self.subresource().is_empty()
    }

    /// True if it records writes to the subresource `status`.
    pub(crate) fn is_for_status(self) -> bool {
        self.subresource() == "status"
    }
}
