//! Encodes a source's results as an API server would, so that one reflector and one decoder serve both.

use super::{SourceError, SourceEvent};
use crate::client::transport::error::Fault;
use informer_core::Version;
use informer_core::object::DecodeError;
use informer_core::wire::Head;
use serde::Serialize;
use serde_json::{Value, json};
use std::iter::{from_fn, once};

/// A list is encoded in chunks of about this many bytes, as the driver consumes them.
const CHUNK: usize = 64 * 1024;

pub(super) type Chunk = Result<Vec<u8>, Fault>;
pub(super) type Response = (Head, Box<dyn Iterator<Item = Chunk> + Send>);

/// Encodes a custom source's list as an HTTP response, whose body is serialized one chunk at a time.
pub(super) fn list<T: Serialize + Send + 'static>(result: Result<(Vec<T>, Version), SourceError>) -> Response {
    let (objects, version) = match result {
        Ok((_, version)) if version.is_unset() => {
            return failure(&SourceError::new("the list's version is empty or 0; start counting versions at 1"));
        }
        Ok(listed) => listed,
        Err(error) => return failure(&error),
    };
    let start = format!(r#"{{"kind":"List","metadata":{},"items":["#, metadata(&version));
    let mut objects = objects.into_iter().enumerate();
    let items = from_fn(move || {
        let mut chunk = Vec::new();
        while chunk.len() < CHUNK
            && let Some((index, object)) = objects.next()
        {
            chunk.extend((index > 0).then_some(b','));
            if let Err(error) = write(&mut chunk, &object) {
                return Some(Err(Fault::broken(error)));
            }
        }
        (!chunk.is_empty()).then_some(Ok(chunk))
    });
    (Head::new(200), Box::new(once(Ok(start.into_bytes())).chain(items).chain(once(Ok(b"]}".to_vec())))))
}

pub(super) fn failure(error: &SourceError) -> Response {
    let (code, status) = status(error);
    (Head::new(code), Box::new(once(Ok(status.to_string().into_bytes()))))
}

pub(super) fn event<T: Serialize>(event: &SourceEvent<T>) -> Chunk {
    let encoded = match event {
        // The store decides between add and update by whether it has the key.
        SourceEvent::Applied(object) => frame("MODIFIED", object),
        SourceEvent::Deleted(object) => frame("DELETED", object),
        SourceEvent::Bookmark(version) => frame("BOOKMARK", &json!({"metadata": metadata(version)})),
        SourceEvent::Error(error) => Err(error.clone()),
    };
    // Repeated error events lead to a list, which gets past an event that can never be serialized.
    encoded.or_else(|error| frame("ERROR", &status(&error).1)).map_err(Fault::broken)
}

fn frame(kind: &str, object: &impl Serialize) -> Result<Vec<u8>, SourceError> {
    let mut frame = format!(r#"{{"type":"{kind}","object":"#).into_bytes();
    write(&mut frame, object)?;
    frame.extend(b"}\n");
    Ok(frame)
}

fn write(buffer: &mut Vec<u8>, object: &impl Serialize) -> Result<(), SourceError> {
    serde_json::to_writer(buffer, object)
        .map_err(DecodeError::from)
        .map_err(|error| SourceError::new(format_args!("cannot serialize an object from the source: {error}")))
}

fn metadata(version: &Version) -> Value {
    json!({"resourceVersion": version.to_string()})
}

fn status(error: &SourceError) -> (u16, Value) {
    let (code, reason) = if error.expired { (410, "Expired") } else { (500, "SourceError") };
    (code, json!({"kind": "Status", "status": "Failure", "code": code, "reason": reason, "message": error.message}))
}
