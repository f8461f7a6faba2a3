//! [`BodyType`]: reads an object before an update, so that the update keeps the fields that its body's type lacks.

use super::body;
use super::operation::Operation;
use super::request::ApiRequest;
use crate::base::error::Error;
use informer_core::__private::decode::decode_json;
use informer_core::__private::number::canonical;
use informer_core::__private::projection::decode;
use informer_core::__private::update::{complete_update, is_sent_as_written, subresource_to_read};
use informer_core::object::{DecodeError, UpdateBody};
use informer_core::wire::Verb;
use informer_core::{Key, Resource};
use serde_json::Value;
use std::any::type_name;

/// The type of an update's body, if it may lack fields.
pub struct BodyType {
    name: &'static str,
    round_trip: fn(&[u8], &Resource) -> Result<Vec<u8>, DecodeError>,
}

impl BodyType {
    /// `None` if the body is sent as written.
    pub fn of<B: UpdateBody + ?Sized>(_: &B) -> Option<Self> {
        let name = type_name::<B::Owned>();
        // The cache decodes in this way, so a required field that the server omits is no error.
        let round_trip = |json: &[u8], resource: &Resource| Ok(body::encode(&decode::<B::Owned>(json, resource)?)?);
        (!is_sent_as_written(name)).then_some(BodyType { name, round_trip })
    }

    /// The read of what `update` replaces.
    pub fn read(update: &ApiRequest) -> Result<Operation<Value>, Error> {
        let subresource = Some(subresource_to_read(&update.subresource)).filter(|name| !name.is_empty());
        let key = Key::new(&update.namespace, &update.name);
        let request = ApiRequest::object(Verb::Get, &update.resource, key.borrowed(), subresource)?;
        Ok(Operation { request, decode: ApiRequest::read_json })
    }

    /// Takes the result of that read, and returns the update to send.
    pub fn complete<R>(&self, mut update: Operation<R>, stored: Result<Value, Error>) -> Result<Operation<R>, Error> {
        self.complete_request(&mut update.request, stored)?;
        Ok(update)
    }

    fn complete_request(&self, update: &mut ApiRequest, stored: Result<Value, Error>) -> Result<(), Error> {
        let stored = match stored {
            Ok(stored) => canonical(stored),
            // There is nothing to erase, and for some kinds an update creates the object.
            Err(error) if error.is_not_found() => return Ok(()),
            // These kinds of error would say that the update may have been applied.
            Err(error) if error.is_outcome_unknown() || error.is_response_undecodable() => {
                return Err(update.invalid(format_args!("the object must be read first, and that has failed: {error}")));
            }
            Err(error) => return Err(error),
        };
        let round_trip =
            |json: &Value| decode_json(&(self.round_trip)(&body::encode(json)?, &update.resource)?).map(canonical);
        let written = decode_json(&update.body).map(canonical).map_err(|error| update.invalid(error))?;
        let completed = complete_update(&written, &stored, &update.subresource, &round_trip)
            .map_err(|erasure| update.invalid(format_args!("{} {erasure}", self.name)))?;
        if let Some(completed) = completed {
            update.body = body::encode(&completed).map_err(|error| update.invalid(error))?;
        }
        Ok(())
    }
}
