//! [`GuardedUpdate`]: reads an object before an update, so that the update changes only what the program has changed.
//!
//! ```text
//! read ─► the core's `Update` completes the body ─► write
//!  ▲                                                  │
//!  └── a conflict with the version that we have added ┘
//! ```

use super::altered_caches;
use super::body;
use super::execution::conflict_delay;
use super::operation::Operation;
use super::request::ApiRequest;
use super::settings::ClientSettings;
use crate::base::error::{Error, ErrorKind};
use informer_core::__private::decode::decode_json;
use informer_core::__private::number::canonical;
use informer_core::__private::projection::decode;
use informer_core::__private::update::{BodyKind, CachedCopy, Update, subresource_to_read, version_of};
use informer_core::object::{DecodeError, Foreign, ForeignProtobuf, UpdateBody};
use informer_core::wire::Verb;
use informer_core::{Key, Object, Resource};
use serde::Serialize;
use serde_json::Value;
use std::any::{Any, TypeId, type_name};
use std::time::Duration;

/// The type of an update's body.
pub struct BodyType {
    name: &'static str,
    round_trip: fn(&[u8], &Resource) -> Result<Vec<u8>, DecodeError>,
    /// Encodes a value that has this type.
    encode: fn(&dyn Any) -> Option<Vec<u8>>,
}

impl BodyType {
    /// The type of a body that is passed to an `Api<T>`.
    pub fn of<T: Object, B: UpdateBody + ?Sized>(_: &B) -> Self {
        let round_trip = |json: &[u8], resource: &Resource| {
            // The program has read its value with `T::decode`, which may drop what `Deserialize` keeps.
            if TypeId::of::<T>() == TypeId::of::<B::Owned>()
                && let Ok(object) = T::decode(json, resource)
                && let Some(json) = encode_as::<B::Owned>(&object)
            {
                return Ok(json);
            }
            // A projection decodes in this way, so a required field that the server omits is no error.
            Ok(body::encode(&decode::<B::Owned>(json, resource)?)?)
        };
        BodyType { name: type_name::<B::Owned>(), round_trip, encode: encode_as::<B::Owned> }
    }
}

/// Encodes `value` if it is a `B`, or a wrapper in which a cache holds one.
fn encode_as<B: Serialize + 'static>(value: &dyn Any) -> Option<Vec<u8>> {
    let value: &B = if let Some(value) = value.downcast_ref::<Foreign<B>>() {
        value
    } else if let Some(value) = value.downcast_ref::<ForeignProtobuf<B>>() {
        value
    } else {
        value.downcast_ref()?
    };
    body::encode(value).ok()
}

/// One call of `update`, `update_status` or `update_subresource`.
pub struct GuardedUpdate {
    /// As the program has written it.
    request: ApiRequest,
    /// The parsed body of `request`. It is null for plain JSON.
    body: Value,
    body_type: BodyType,
    body_kind: BodyKind,
    cached: Vec<CachedCopy>,
    /// The last write had the version of our own read, so its conflict is not the program's.
    has_added_version: bool,
    attempts: u32,
}

impl GuardedUpdate {
    /// Prepares the update `request` of the client with these settings.
    pub fn new(request: &ApiRequest, body_type: BodyType, settings: &ClientSettings) -> Result<Self, Error> {
        let body_kind = BodyKind::of_type(body_type.name);
        let mut body = Value::Null;
        let mut cached = Vec::new();
        if body_kind != BodyKind::Json {
            body = decode_json(&request.body).map(canonical).map_err(|error| request.invalid(error))?;
            if subresource_to_read(&request.subresource).is_empty() {
                cached = altered_caches::copies_for(&settings.server, request, body_type.encode);
                cached.retain(|copy| copy.may_be_source_of(&body));
            }
        }
        let request = request.clone();
        Ok(GuardedUpdate { request, body, body_type, body_kind, cached, has_added_version: false, attempts: 0 })
    }

    /// The read that precedes the write, or `None` if the body is sent as written.
    pub fn read(&self) -> Result<Option<Operation<Value>>, Error> {
        let needs_read = match self.body_kind {
            BodyKind::Json => false,
            BodyKind::Dynamic => !self.cached.is_empty(),
            BodyKind::OpenApi | BodyKind::Own => true,
        };
        if !needs_read {
            return Ok(None);
        }
        let update = &self.request;
        let subresource = Some(subresource_to_read(&update.subresource)).filter(|name| !name.is_empty());
        let key = Key::new(&update.namespace, &update.name);
        let request = ApiRequest::object(Verb::Get, &update.resource, key.borrowed(), subresource)?;
        Ok(Some(Operation { request, decode: ApiRequest::read_json }))
    }

    /// Takes the result of that read, and returns the write. `update` decodes its response.
    pub fn write<R>(&mut self, update: &Operation<R>, stored: Result<Value, Error>) -> Result<Operation<R>, Error> {
        Ok(Operation { request: self.complete(stored)?, decode: update.decode })
    }

    /// The delay before the next read, if the write has failed with a conflict that the program has not asked for.
    pub fn retry_delay(&self, error: &Error) -> Option<Duration> {
        conflict_delay(error, self.attempts).filter(|_| self.has_added_version)
    }

    fn complete(&mut self, stored: Result<Value, Error>) -> Result<ApiRequest, Error> {
        self.attempts += 1;
        self.has_added_version = false;
        let mut request = self.request.clone();
        let stored = match stored {
            Ok(stored) => canonical(stored),
            // There is nothing to erase, and for some kinds an update creates the object.
            Err(error) if error.is_not_found() => return Ok(request),
            Err(error) if error.kind() == ErrorKind::Forbidden && !self.cached.is_empty() => {
                return Err(request.invalid(format_args!(
                    "a transform or saved state may have dropped data from this object, so it must be read first; grant \
                     `get`, or send a patch: {error}"
                )));
            }
            // Such a type lacks only the fields of a newer server, so a role without `get` keeps working, as in client-go.
            Err(error) if error.kind() == ErrorKind::Forbidden && self.body_kind == BodyKind::OpenApi => {
                return Ok(request);
            }
            // These kinds of error would say that the update may have been applied.
            Err(error) if error.is_outcome_unknown() || error.is_response_undecodable() => {
                return Err(
                    request.invalid(format_args!("the object must be read first, and that has failed: {error}"))
                );
            }
            Err(error) => return Err(error),
        };

        let resource = &self.request.resource;
        let round_trip =
            |json: &Value| decode_json(&(self.body_type.round_trip)(&body::encode(json)?, resource)?).map(canonical);
        let update = Update {
            resource,
            subresource: &self.request.subresource,
            body: &self.body,
            body_kind: self.body_kind,
            round_trip: &round_trip,
            cached: &self.cached,
        };
        let completed = update.complete(stored);
        let completed =
            completed.map_err(|erasure| request.invalid(format_args!("{} {erasure}", self.body_type.name)))?;
        if completed != self.body {
            request.body = body::encode(&completed).map_err(|error| request.invalid(error))?;
        }
        self.has_added_version = version_of(&completed) != version_of(&self.body);
        Ok(request)
    }
}
