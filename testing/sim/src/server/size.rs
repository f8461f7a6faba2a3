//! etcd's limit on the size of a write.
//!
//! A real server stores built-in objects as protobuf, and CRDs and custom resources as JSON. The size of JSON is exact here to
//! a few bytes. That of protobuf leaves out the empty fields, so an object that a real server stores is never refused.

use super::Server;
use super::prepare::{WriteOptions, parse};
use super::route::Target;
use crate::kinds::decoded_len;
use crate::object::Draft;
use crate::schema::builtin::QUANTITY;
use crate::schema::{Schema, take};
use crate::status::Status;
use serde_json::Value;

/// The default of etcd's `--max-request-bytes`.
const MAX_REQUEST_BYTES: usize = 1536 << 10;

/// The most that the API server's gRPC client sends to etcd.
const MAX_MESSAGE_BYTES: usize = 2 << 20;

/// What a transaction has besides its keys and its value, as measured on a real server.
const TRANSACTION_BYTES: usize = 40;

/// What a read within the transaction has besides its key.
const READ_BYTES: usize = 6;

/// Go writes `<` as `\u003c`, and nothing grows more.
const MAX_GROWTH: usize = 6;

/// What happens to an object that is too large for etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Oversize {
    /// For [`Server::put`].
    Store,
    /// It is stored without `managedFields` if it then fits, and otherwise refused.
    DropManagers,
    /// For an apply, which needs its `managedFields`.
    Refuse,
}

impl Oversize {
    pub(super) fn of(options: &WriteOptions) -> Self {
        if options.applied.is_some() { Oversize::Refuse } else { Oversize::DropManagers }
    }
}

impl Server {
    /// Fails with the real server's response if etcd would refuse `draft`. A dry run does not reach etcd.
    pub(super) fn fit_in_etcd(&self, target: &Target, draft: &mut Draft<'_>, oversize: Oversize) -> Result<(), Status> {
        if oversize == Oversize::Store || self.dry_run {
            return Ok(());
        }
        let mut bytes = self.oversized_request(target, draft, oversize)?;
        if bytes.is_some() && oversize == Oversize::DropManagers {
            draft.set_meta("managedFields", None);
            bytes = self.oversized_request(target, draft, oversize)?;
        }
        match bytes {
            None => Ok(()),
            Some(..=MAX_MESSAGE_BYTES) => Err(Status::internal("etcdserver: request is too large")),
            Some(bytes) => Err(Status::internal(format!(
                "rpc error: code = ResourceExhausted desc = trying to send message larger than max ({bytes} vs. \
                 {MAX_MESSAGE_BYTES})"
            ))),
        }
    }

    /// The size of the request to etcd, if it exceeds the limit.
    fn oversized_request(
        &self,
        target: &Target,
        draft: &Draft<'_>,
        oversize: Oversize,
    ) -> Result<Option<usize>, Status> {
        let table = &self.tables[target.table];
        let stored = draft.finish(&table.shape, 0);
        if stored.json().len() * MAX_GROWTH < MAX_REQUEST_BYTES {
            return Ok(None);
        }
        let mut object = parse(stored.json().as_bytes())?;
        take(&mut object["metadata"], "resourceVersion");
        let is_json = table.shape.custom || target.table == self.crds();
        let value = if is_json { json_len(&object) } else { protobuf_len(&object, table.shape.schema()) };

        // The transaction compares the key's version and puts the key. An update or apply also reads it after a conflict.
        let group = if is_json { format!("{}/", table.resource.group) } else { String::new() };
        let key = format!("/registry/{group}{}/{}", table.resource.plural, stored.key());
        let reads = oversize == Oversize::Refuse || table.get(stored.key().as_str()).is_some();
        let read = if reads { READ_BYTES + key.len() } else { 0 };
        Ok(Some(TRANSACTION_BYTES + 2 * key.len() + value + read).filter(|&bytes| bytes > MAX_REQUEST_BYTES))
    }
}

/// The length of a value as Go writes it, which escapes the characters that matter to HTML.
fn json_len(value: &Value) -> usize {
    let text = value.to_string();
    let is_escaped = |letter: &char| matches!(letter, '<' | '>' | '&' | '\u{2028}' | '\u{2029}');
    let growth: usize = text.chars().filter(is_escaped).map(|letter| MAX_GROWTH - letter.len_utf8()).sum();
    text.len() + growth
}

/// A lower bound for the length of a value in protobuf, without its own tag and length.
fn protobuf_len(value: &Value, schema: Schema<'_>) -> usize {
    // A tag takes at least one byte, and so does a length or a number.
    let field = |bytes: usize| 2 + bytes;
    let member = |value: &Value, schema: Schema<'_>| match value.as_array() {
        Some(list) => list.iter().map(|item| field(protobuf_len(item, schema.items()))).sum(),
        None => field(protobuf_len(value, schema)),
    };
    match value {
        // An unknown field, which a real server drops.
        _ if !schema.0.is_object() => 0,
        // Embedded JSON, such as `fieldsV1`.
        _ if schema.flag("x-kubernetes-preserve-unknown-fields") && schema.0.get(QUANTITY).is_none() => {
            value.to_string().len()
        }
        Value::String(text) => match schema.text("format") {
            "byte" => decoded_len(text),
            "date-time" | "micro-time" => 0,
            _ => text.len(),
        },
        Value::Object(members) => {
            let is_map = schema.0.get("additionalProperties").is_some();
            let len = |(name, value): (&String, &Value)| {
                let bytes = member(value, schema.field(name));
                if is_map { field(field(name.len()) + bytes) } else { bytes }
            };
            members.iter().map(len).sum()
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Array(_) => 0,
    }
}
