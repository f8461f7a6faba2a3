//! Finds the values that a reconciler applies as a Secret, so that they are kept out of its messages.

use super::{Child, Parent};
use crate::view::metadata;
use alloc::string::ToString;
use informer_core::__private::errors::FetchedSecrets;

/// Adds the values of `child` if it is a Secret, and the names that must stay readable in any case.
pub fn note_secrets(child: &Child, parent: &Parent, secrets: &mut FetchedSecrets) {
    let Ok(body) = &child.body else { return };
    secrets.add_name(metadata(body).name());
    if body["apiVersion"] == "v1" && body["kind"] == "Secret" {
        secrets.add_applied(body.to_string().as_bytes().into());
        for name in [parent.key.namespace(), parent.key.name(), metadata(body).namespace().unwrap_or_default()] {
            secrets.add_name(name);
        }
    }
}
