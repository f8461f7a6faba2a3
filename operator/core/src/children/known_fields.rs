//! Refuses the pointer of an option if it cannot match anything in a built-in kind, as `/date` in a ConfigMap.
//!
//! The schemas are those of the feature `protobuf`, which have the fields of several releases of Kubernetes. A custom
//! kind is not checked, because its installed CRD may be older than the one that the program was written for.

use super::immutable::Pointer;
use alloc::format;
use alloc::string::String;
use informer_core::__private::pointers::{Mismatch, first_mismatch};
use informer_core::object::Resource;
use serde_json::Value;

/// Fails, with the cause, if no object of `resource` has a field at `pointer`.
pub(super) fn check_known(pointer: &Pointer, resource: &Resource, body: &Value) -> Result<(), String> {
    let Some((index, mismatch)) = first_mismatch(resource, &pointer.0) else { return Ok(()) };
    // A field that the child states may be newer than the schemas, and the server refuses it if it does not exist.
    if !Pointer(pointer.0[..=index].into()).select(body).is_null() {
        return Ok(());
    }
    let kind = &resource.kind;
    let name = &pointer.0[index];
    let holder = Pointer(pointer.0[..index].into());
    Err(match mismatch {
        Mismatch::UnknownField if index == 0 => format!("{kind} has no field {name:?}"),
        Mismatch::UnknownField => format!("{kind} has no field {name:?} in {holder}"),
        Mismatch::NamelessItem => format!("the items of {holder} have no name by which {name:?} could select one"),
        Mismatch::Scalar => format!("{holder} has no fields; write a `/` in a key as `~1`"),
    })
}
