//! Refuses the writes that would erase the fields which a projection lacks.
//!
//! A body is only `Serialize`, and can go to the `Api` of another type. Its type's name is all that identifies it, so the
//! process remembers the names of the projections that it reads.

use super::request::ApiRequest;
use crate::base::error::Error;
use informer_core::__private::projection::Projection;
use informer_core::wire::Verb;
use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

/// At most one name for each `projection!` in the program.
static NAMES: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());

/// Makes later requests recognize a body of this type. Call it before the program receives such a value.
pub fn remember(projection: Option<Projection>) {
    if let Some(projection) = projection {
        NAMES.lock().unwrap_or_else(PoisonError::into_inner).insert(projection.name());
    }
}

/// True if `body` names the type `inner`, also behind references and wrappers such as `Obj`.
fn is_or_wraps(body: &str, inner: &str) -> bool {
    let outer = body.trim_end_matches('>').strip_suffix(inner.trim_end_matches('>'));
    outer.is_some_and(|outer| outer.is_empty() || outer.ends_with(['&', '<', ' ']))
}

impl ApiRequest {
    /// Refuses a patch or a raw update with a body whose type is a projection. A patch replaces whole lists, and an apply
    /// removes what its manager has applied before.
    pub(super) fn check_body_type(&self, body: &str) -> Result<(), Error> {
        let is_raw_update = self.verb == Verb::Update && self.resource.plural.is_empty();
        if self.verb != Verb::Patch && !is_raw_update {
            return Ok(());
        }
        let names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
        names.iter().find(|name| is_or_wraps(body, name)).map_or(Ok(()), |name| Err(self.erases_fields(name)))
    }

    /// Refuses to send a whole object through the `Api` of a projection, because it may have been made from one.
    pub(super) fn check_api_type(&self, projection: Option<Projection>) -> Result<(), Error> {
        match projection {
            // A Scale is a kind of its own.
            Some(projection) if self.subresource != "scale" => Err(self.erases_fields(projection.name())),
            Some(_) | None => Ok(()),
        }
    }

    fn erases_fields(&self, projection: &str) -> Error {
        let patch = match &*self.subresource {
            "" => "merge_patch",
            "status" => "merge_patch_status",
            _ => "patch_subresource",
        };
        self.invalid(format_args!(
            "{projection} is a projection, so this write could erase the fields that it lacks; use {patch} with json! of \
             only the changed fields. That replaces each list that it names, so change an item of a list with a JSON patch, \
             or with a strategic merge patch of a built-in kind"
        ))
    }
}
