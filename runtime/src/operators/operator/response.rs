//! Decodes the parts of responses that the calls of a reconciler need.

use crate::error::Error;
use informer_core::__private::FieldMask;
use informer_core::LossyObjectMeta;
use informer_core::object::DecodeError;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The part of a response that is decoded.
#[derive(Deserialize)]
pub(crate) struct Header<M = LossyObjectMeta> {
    pub(crate) metadata: M,
}

/// All that is needed of the response to a write.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Revision {
    pub(crate) uid: String,
    pub(crate) resource_version: String,
    pub(crate) generation: Option<i64>,
}

pub(crate) fn decode<R: DeserializeOwned>(body: &[u8]) -> Result<R, Error> {
    serde_json::from_slice(body).map_err(not_an_object)
}

pub(crate) fn decode_masked(body: &[u8], mask: FieldMask) -> Result<Value, Error> {
    mask.parse(body).map_err(not_an_object)
}

fn not_an_object(error: serde_json::Error) -> Error {
    Error::Context(format!("the response is not an object: {}", DecodeError::from(error)))
}
