//! Builds and sets owner references, for this crate's metadata types and those of `k8s-openapi` and `kube`.

use super::{AsObject, LossyObjectMeta, Meta, Metadata, Object, OwnerRef, OwnerReference};
use crate::escape::Escaped;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

/// Metadata whose owner references can be changed: [`Metadata`], [`LossyObjectMeta`], and `k8s-openapi`'s `ObjectMeta`.
pub trait OwnersMut: Meta {
    /// The type of one entry.
    type Reference: From<OwnerReference>;

    /// `ownerReferences`, in the order of [`Meta::owners`].
    fn owners_mut(&mut self) -> &mut Vec<Self::Reference>;
}

impl OwnersMut for Metadata {
    type Reference = OwnerReference;

    fn owners_mut(&mut self) -> &mut Vec<OwnerReference> {
        &mut self.owner_references
    }
}

impl OwnersMut for LossyObjectMeta {
    type Reference = OwnerReference;

    fn owners_mut(&mut self) -> &mut Vec<OwnerReference> {
        &mut self.owner_references
    }
}

/// Why an owner reference cannot be built or set.
#[derive(Clone, PartialEq, Eq)]
pub struct OwnerError(String);

impl fmt::Display for OwnerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", Escaped(&self.0))
    }
}

crate::debug_is_display!(OwnerError);

impl core::error::Error for OwnerError {}

/// A reference to `owner` with `controller` and `blockOwnerDeletion` set. `.into()` converts it to `k8s-openapi`'s type.
///
/// Some clusters require the verb `update` on the owner's `finalizers` subresource to set `blockOwnerDeletion`.
///
/// # Errors
///
/// If the owner has no name, uid or kind, as when it was not read from the server.
#[doc(alias = "NewControllerRef", alias = "controller_owner_ref")]
pub fn controller_reference(owner: &impl AsObject) -> Result<OwnerReference, OwnerError> {
    Ok(OwnerReference { controller: Some(true), block_owner_deletion: Some(true), ..reference(owner.as_object())? })
}

/// Makes `owner` the controller of the object whose metadata is `dependent`. See [`controller_reference`].
///
/// An existing reference to an owner of the same group, kind and name is replaced.
///
/// # Errors
///
/// If the dependent already has another controller, and for the reasons given at [`set_owner_reference`].
#[doc(alias = "SetControllerReference")]
pub fn set_controller_reference(owner: &impl AsObject, dependent: &mut impl OwnersMut) -> Result<(), OwnerError> {
    let reference = controller_reference(owner)?;
    if let Some(other) = dependent.owners().find(|other| other.controller && !is_same_owner(other, &reference)) {
        return Err(OwnerError(format!(
            "the object is already controlled by {:?} of kind {:?}",
            other.name, other.kind
        )));
    }
    insert(owner.as_object(), reference, dependent)
}

/// Adds `owner` as an owner that is not the controller. The garbage collector deletes the dependent when all its owners are gone.
///
/// An existing reference to an owner of the same group, kind and name is replaced.
///
/// # Errors
///
/// If the owner has no name, uid or kind, or if it is namespaced and `dependent` does not name the same namespace. The
/// garbage collector treats an owner in another namespace as absent, and would delete the dependent.
#[doc(alias = "SetOwnerReference", alias = "owner_ref")]
pub fn set_owner_reference(owner: &impl AsObject, dependent: &mut impl OwnersMut) -> Result<(), OwnerError> {
    insert(owner.as_object(), reference(owner.as_object())?, dependent)
}

fn reference(owner: &impl Object) -> Result<OwnerReference, OwnerError> {
    let identity = owner.metadata().identity().unwrap_or_default();
    let (api_version, kind) = owner.api_version_and_kind();
    for (field, value) in [("name", identity.name), ("uid", identity.uid)] {
        if value.is_empty() {
            return Err(OwnerError(format!("the owner has no {field}; use an object that was read from the server")));
        }
    }
    if kind.is_empty() {
        return Err(OwnerError(
            "the owner has no kind; read it with a Resource that has one, such as from discovery".into(),
        ));
    }
    Ok(OwnerReference { api_version, kind, name: identity.name.into(), uid: identity.uid.into(), ..Default::default() })
}

fn insert(owner: &impl Object, reference: OwnerReference, dependent: &mut impl OwnersMut) -> Result<(), OwnerError> {
    let required = owner.metadata().identity().unwrap_or_default().namespace;
    let actual = dependent.identity().unwrap_or_default().namespace;
    if !required.is_empty() && required != actual {
        return Err(OwnerError(format!(
            "an owner in namespace {required:?} can only own objects there, but metadata.namespace is {actual:?}"
        )));
    }
    let existing = dependent.owners().position(|other| is_same_owner(&other, &reference));
    match existing {
        Some(index) => dependent.owners_mut()[index] = reference.into(),
        None => dependent.owners_mut().push(reference.into()),
    }
    Ok(())
}

fn is_same_owner(existing: &OwnerRef<'_>, new: &OwnerReference) -> bool {
    let new = new.borrowed();
    (existing.group(), existing.kind, existing.name) == (new.group(), new.kind, new.name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::DynamicObject;
    use serde_json::json;

    fn owner(namespace: &str, name: &str, uid: &str) -> DynamicObject {
        let metadata = json!({"namespace": namespace, "name": name, "uid": uid});
        serde_json::from_value(json!({"apiVersion": "a.io/v1", "kind": "App", "metadata": metadata})).unwrap()
    }

    #[test]
    fn owner_references_are_replaced_by_name_and_invalid_ones_change_nothing() {
        let mut child = Metadata { namespace: "web".into(), ..Metadata::default() };
        set_controller_reference(&owner("web", "a", "1"), &mut child).unwrap();
        set_owner_reference(&owner("", "global", "2"), &mut child).unwrap();
        set_controller_reference(&owner("web", "a", "3"), &mut child).unwrap();
        for (result, cause) in [
            (set_controller_reference(&owner("web", "b", "4"), &mut child), "already controlled by \"a\""),
            (set_owner_reference(&owner("db", "b", "4"), &mut child), "in namespace \"db\""),
            (set_owner_reference(&owner("web", "b", ""), &mut child), "has no uid"),
        ] {
            assert!(result.unwrap_err().0.contains(cause), "{cause}");
        }
        let owners: Vec<_> = child.owners().map(|owner| (owner.kind, owner.uid, owner.controller)).collect();
        assert_eq!(owners, [("App", "3", true), ("App", "2", false)]);
    }
}
