//! Calls with metadata-only types: they request only metadata, and never replace a whole object.

use super::body::Fields;
use super::request::{ApiRequest, JSON};
use crate::base::error::Error;
use informer_core::Object;
use informer_core::wire::Verb;
use serde::Serialize;
use std::any::{type_name, type_name_of_val};

// Plain JSON is the fallback for aggregated servers that cannot convert.
const ACCEPT_OBJECT: &str = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1,application/json";
const ACCEPT_LIST: &str = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json";

/// The kind of an object that was reduced to its metadata, as JSON.
const PARTIAL_KIND: &str = "\"PartialObjectMetadata\"";

impl ApiRequest {
    /// Requests only metadata if `T` reads nothing else.
    pub(crate) fn accepting<T: Object>(self) -> Self {
        if T::is_metadata_only() { self.accepting_metadata() } else { self }
    }

    pub(crate) fn accepting_metadata(self) -> Self {
        let is_list = self.verb == Verb::List || self.is_collection_delete();
        ApiRequest { accept: if is_list { ACCEPT_LIST } else { ACCEPT_OBJECT }, ..self }
    }

    /// Undoes [`accepting`](Self::accepting), for a response that is decoded as another type.
    pub(crate) fn accepting_whole_objects(self) -> Self {
        if matches!(self.accept, ACCEPT_OBJECT | ACCEPT_LIST) { ApiRequest { accept: JSON, ..self } } else { self }
    }

    /// Refuses an update whose body, of type `B`, is a `MetadataOnly` or kube's `PartialObjectMeta`. For another write,
    /// removes the kind `PartialObjectMetadata`, which the server would reject.
    pub(crate) fn check_partial_body<B: ?Sized>(self) -> Result<Self, Error> {
        // The search saves parsing every body.
        let may_be_partial = str::from_utf8(&self.body).is_ok_and(|body| body.contains(PARTIAL_KIND));
        let fields = may_be_partial.then(|| Fields::parse(&self.body)).flatten();
        let partial = fields.filter(|fields| fields.get("kind") == Some(PARTIAL_KIND));
        // kube's type can have any kind or none. A body is only `Serialize`, so its name is all that identifies it.
        if self.verb == Verb::Update && (partial.is_some() || type_name::<B>().contains("::PartialObjectMeta<")) {
            return Err(self.would_erase());
        }
        let Some(mut fields) = partial else { return Ok(self) };
        fields.remove(&["apiVersion", "kind", "metadataOf"]);
        self.with_json(&fields)
    }

    /// Refuses an update through the API of a metadata-only `T`, unless `body` is a whole object.
    pub(crate) fn check_update<T: Object>(self, body: &(impl Serialize + ?Sized)) -> Result<Self, Error> {
        if !T::is_metadata_only() {
            return Ok(self);
        }
        // Also matches `&T` and `Obj<T>`, whatever defaulted fields they serialize.
        let is_same_type =
            type_name_of_val(body).trim_end_matches('>').ends_with(type_name::<T>().trim_end_matches('>'));
        let mut content = Fields::parse(&self.body).unwrap_or_default();
        content.remove(&["apiVersion", "kind", "metadata"]);
        if is_same_type || content.is_empty() { Err(self.would_erase()) } else { Ok(self) }
    }

    fn would_erase(&self) -> Error {
        self.invalid("an update with only metadata would erase the rest of the object; use merge_patch")
    }
}
