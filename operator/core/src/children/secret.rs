//! Finds the values that a reconciler applies as a Secret, so that they are kept out of its messages.

use super::Child;
use alloc::string::ToString;
use alloc::sync::Arc;

/// The JSON of `child`, if it is a Secret.
pub fn secret_json(child: &Child) -> Option<Arc<[u8]>> {
    let body = child.body.as_ref().ok().filter(|body| body["apiVersion"] == "v1" && body["kind"] == "Secret")?;
    Some(body.to_string().as_bytes().into())
}
