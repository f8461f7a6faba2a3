//! Decodes the parts of responses that the calls of a reconciler need.

use crate::error::Error;
use informer_core::LossyObjectMeta;
use informer_core::object::DecodeError;
use serde::Deserialize;
use serde::de::DeserializeOwned;

/// The part of a response that is decoded.
#[derive(Deserialize)]
pub(super) struct Header<M = LossyObjectMeta> {
    pub(super) metadata: M,
}

/// All that is needed of the response to a write.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Revision {
    pub(super) uid: String,
    pub(super) resource_version: String,
    pub(super) generation: Option<i64>,
}

pub(super) fn decode<R: DeserializeOwned>(body: &[u8]) -> Result<R, Error> {
    serde_json::from_slice(body)
        .map_err(|error| Error::Context(format!("the response is not an object: {}", DecodeError::from(error))))
}
