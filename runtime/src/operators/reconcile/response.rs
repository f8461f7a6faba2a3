//! Decodes the parts of responses that the calls of a reconciler need.

use crate::base::error::Error;
use informer_core::object::DecodeError;
use serde::Deserialize;
use serde::de::DeserializeOwned;

/// The part of a response that is decoded.
#[derive(Deserialize)]
pub(crate) struct Header {
    pub(crate) metadata: Revision,
}

/// All that is needed of the response to a write.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Revision {
    pub(crate) uid: String,
    pub(crate) resource_version: String,
}

pub(crate) fn decode<R: DeserializeOwned>(body: &[u8]) -> Result<R, Error> {
    let object = serde_json::from_slice(body).map_err(DecodeError::from);
    object.map_err(|error| Error::Context(format!("the response is not an object: {error}")))
}
