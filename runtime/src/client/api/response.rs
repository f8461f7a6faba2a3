//! Turns the response to an [`ApiRequest`] into a value or an error.

use super::altered_caches::note_fetched;
use super::deletion::Deletion;
use super::deletion::NotADeletion;
use super::request::ApiRequest;
use crate::base::error::{ApiError, Error};
use informer_core::__private::decode::decode_json;
use informer_core::Object;
use informer_core::object::DecodeError;
use informer_core::wire::Verb;
use serde::de::{DeserializeOwned, IgnoredAny};

impl ApiRequest {
    /// Returns the body of a successful response.
    ///
    /// # Errors
    ///
    /// [`Error::Api`] for any code but 2xx.
    pub fn read<'a>(&self, code: u16, body: &'a [u8]) -> Result<&'a [u8], Error> {
        if (200..300).contains(&code) { Ok(body) } else { Err(ApiError::from_response(self, code, body).into()) }
    }

    /// Decodes the object in a response.
    ///
    /// # Errors
    ///
    /// [`Error::Api`] for any code but 2xx, and [`Error::Transport`] if the object does not fit the type.
    pub fn read_object<T: Object>(&self, code: u16, body: &[u8]) -> Result<T, Error> {
        let body = self.read(code, body)?;
        if self.verb == Verb::Get {
            note_fetched(&self.resource, [body]);
        }
        T::decode(body, &self.resource).map_err(|error| self.undecodable(body, error))
    }

    /// Decodes the response to a [delete](Self::delete).
    ///
    /// # Errors
    ///
    /// [`Error::Api`] for any code but 2xx, and [`Error::Transport`] if the body is neither an object nor a Status.
    pub fn read_deletion<T: Object>(&self, code: u16, body: &[u8]) -> Result<Deletion<T>, Error> {
        match Deletion::read(code, self.read(code, body)?, |body| T::decode(body, &self.resource)) {
            Ok(deletion) => Ok(if self.dry_run { deletion.into_dry_run() } else { deletion }),
            Err(NotADeletion::Failure(status)) => Err(ApiError::new(self, status).into()),
            Err(NotADeletion::Unrecognized) => Err(Error::Transport {
                request: self.describe(),
                reason: "the response is neither an object nor a Status; the object may or may not have been deleted"
                    .into(),
                source: None,
            }),
        }
    }

    pub(super) fn read_json<R: DeserializeOwned>(&self, code: u16, body: &[u8]) -> Result<R, Error> {
        decode_json(self.read(code, body)?).map_err(|error| self.undecodable(body, error))
    }

    pub(super) fn read_nothing(&self, code: u16, body: &[u8]) -> Result<(), Error> {
        self.read_json(code, body).map(|IgnoredAny| ())
    }

    pub(super) fn undecodable(&self, body: &[u8], error: DecodeError) -> Error {
        if serde_json::from_slice::<IgnoredAny>(body).is_ok() {
            return Error::undecodable_response(self.describe(), error);
        }
        // A proxy's login page also has the code 200, so this does not prove that a write was applied.
        let reason = format!("the response is not JSON: {error}");
        Error::Transport { request: self.describe(), reason, source: Some(error.into()) }
    }
}
