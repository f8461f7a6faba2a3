//! The envelope around a protobuf object: a magic number, then a message with the type (1) and the object (2).

use crate::object::protobuf::reader::{Invalid, first_fields};
use crate::object::protobuf::{META_VERSION, Schema};
use crate::wire::status::Status;
use alloc::string::String;

pub(super) const MAGIC: &[u8] = b"k8s\0";

/// The longest accepted kind or API version. Each item of a list gets a copy.
const MAX_TYPE_NAME: usize = 320;

/// An object's type and its undecoded message.
pub(super) struct Envelope<'a> {
    pub(super) api_version: &'a str,
    pub(super) kind: &'a str,
    pub(super) object: &'a [u8],
}

impl<'a> Envelope<'a> {
    pub(super) fn parse(bytes: &'a [u8]) -> Result<Self, Invalid> {
        let [type_meta, object] = first_fields(bytes.strip_prefix(MAGIC).ok_or(Invalid)?)?;
        let (api_version, kind) = parse_type(type_meta.bytes()?)?;
        Ok(Envelope { api_version, kind, object: object.bytes()? })
    }
}

/// The API version and kind.
pub(super) fn parse_type(type_meta: &[u8]) -> Result<(&str, &str), Invalid> {
    let [api_version, kind] = first_fields(type_meta)?
        .map(|name| core::str::from_utf8(name.bytes().ok()?).ok().filter(|name| name.len() <= MAX_TYPE_NAME));
    api_version.zip(kind).ok_or(Invalid)
}

/// Parses a Status without its envelope. A malformed one is an error without details.
pub(super) fn parse_status(object: &[u8]) -> Status {
    status_json(object).and_then(|json| Status::from_json(json.as_bytes())).unwrap_or_default()
}

fn status_json(object: &[u8]) -> Option<String> {
    Schema::find(META_VERSION, "Status")?.to_json(object).ok()
}

/// Like [`Status::from_response`], for a body in either encoding.
pub(crate) fn response_status(http_code: u16, body: &[u8]) -> Status {
    let envelope = Envelope::parse(body).ok().filter(|envelope| envelope.kind == "Status");
    let json = envelope.and_then(|envelope| status_json(envelope.object));
    Status::from_response(http_code, json.as_ref().map_or(body, String::as_bytes))
}
