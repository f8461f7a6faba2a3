//! Converts protobuf request bodies, which kubectl and client-go send for built-in types, to JSON.

use crate::schema::builtin::Struct;
use crate::schema::normalize::is_zero;
use base64::prelude::{BASE64_STANDARD, Engine};
use informer_core::__private::wire::rfc3339;
use serde_json::{Map, Value};

pub(crate) const MEDIA_TYPE: &str = "application/vnd.kubernetes.protobuf";

/// The last second of the year 9999.
const LATEST: u64 = 253_402_300_799;

/// One field on the wire. Kubernetes types use only varints and length-delimited values.
#[derive(Clone, Copy, Default)]
struct Raw<'a> {
    varint: u64,
    bytes: &'a [u8],
}

/// Decodes a body. The nesting depth is bounded because no type in `builtin.txt` contains itself.
pub(crate) fn to_json(body: &[u8]) -> Result<Value, String> {
    let [type_meta, object] = first_fields(body.strip_prefix(b"k8s\0").ok_or("the k8s prefix is missing")?)?;
    let [version, kind] = first_fields(type_meta.bytes)?.map(|raw| String::from_utf8_lossy(raw.bytes));
    let of = Struct::of_kind(if kind == "DeleteOptions" { "meta/v1" } else { &version }, &kind);
    let of = of.ok_or_else(|| format!("protobuf is not simulated for kind {kind:?}; send JSON"))?;
    let mut fields = message(object.bytes, of)?;
    fields.extend([("apiVersion".into(), version.into()), ("kind".into(), kind.into())]);
    Ok(fields.into())
}

/// Decodes a protobuf message of the built-in struct `of` to JSON members.
fn message(bytes: &[u8], of: &Struct) -> Result<Map<String, Value>, String> {
    let wire = split(bytes)?;
    let mut out = Map::new();
    for field in &of.fields {
        let found: Vec<Raw<'_>> = wire.iter().filter(|(number, _)| *number == field.number).map(|raw| raw.1).collect();
        let Some(&last) = found.last() else { continue };
        let decoded: Value = if let Some(kind) = field.kind.strip_prefix("[]") {
            found.into_iter().map(|raw| value(raw, kind)).collect::<Result<_, _>>()?
        } else if let Some(kind) = field.kind.strip_prefix("{}") {
            let entry = |raw: Raw<'_>| {
                let [key, raw] = first_fields(raw.bytes)?;
                Ok((String::from_utf8_lossy(key.bytes).into_owned(), value(raw, kind)?))
            };
            found.into_iter().map(entry).collect::<Result<_, String>>()?
        } else {
            value(last, field.kind)?
        };
        if let ("-", Some(inlined)) = (field.name, decoded.as_object()) {
            out.extend(inlined.clone());
        } else if !(is_zero(&decoded) && field.markers.contains(&"omitempty")) {
            out.insert(field.name.into(), decoded);
        }
    }
    Ok(out)
}

/// Decodes one protobuf value of the type `kind` to JSON.
fn value(raw: Raw<'_>, kind: &str) -> Result<Value, String> {
    Ok(match kind {
        "string" => String::from_utf8_lossy(raw.bytes).into(),
        "bool" => (raw.varint != 0).into(),
        "int" => (raw.varint as i64).into(),
        "bytes" => BASE64_STANDARD.encode(raw.bytes).into(),
        "time" | "microtime" | "json" if raw.bytes.is_empty() => Value::Null,
        "time" | "microtime" => {
            let [seconds, nanos] = first_fields(raw.bytes)?;
            let end = if kind == "time" { "Z".into() } else { format!(".{:06}Z", nanos.varint / 1_000) };
            rfc3339(seconds.varint.min(LATEST)).replace('Z', &end).into()
        }
        "json" => serde_json::from_slice(first_fields::<1>(raw.bytes)?[0].bytes).map_err(|error| error.to_string())?,
        "quantity" => value(first_fields::<1>(raw.bytes)?[0], "string")?,
        "intorstring" => {
            let [is_string, int, string] = first_fields(raw.bytes)?;
            if is_string.varint == 0 { value(int, "int")? } else { value(string, "string")? }
        }
        // A list in a map is wrapped in a message.
        "[]string" => split(raw.bytes)?.into_iter().map(|(_, raw)| value(raw, "string")).collect::<Result<_, _>>()?,
        name => message(raw.bytes, Struct::named(name).expect("builtin.txt defines every type it uses"))?.into(),
    })
}

/// Fields 1 to `N` of a message.
fn first_fields<const N: usize>(bytes: &[u8]) -> Result<[Raw<'_>; N], String> {
    let wire = split(bytes)?;
    Ok(std::array::from_fn(|at| wire.iter().rfind(|raw| raw.0 == at as u64 + 1).map(|raw| raw.1).unwrap_or_default()))
}

fn split(mut rest: &[u8]) -> Result<Vec<(u64, Raw<'_>)>, String> {
    let mut fields = Vec::new();
    while !rest.is_empty() {
        let tag = varint(&mut rest)?;
        let mut raw = Raw { varint: varint(&mut rest)?, bytes: &[] };
        match tag & 7 {
            0 => {}
            2 => (raw.bytes, rest) = rest.split_at_checked(raw.varint as usize).ok_or("a field is truncated")?,
            other => return Err(format!("unexpected wire type {other}")),
        }
        fields.push((tag >> 3, raw));
    }
    Ok(fields)
}

fn varint(rest: &mut &[u8]) -> Result<u64, String> {
    let last = rest.iter().take(10).position(|&byte| byte < 0x80).ok_or("a number is truncated")?;
    let value = rest[..=last].iter().rev().fold(0, |value, byte| value << 7 | u64::from(byte & 0x7f));
    *rest = &rest[last + 1..];
    Ok(value)
}
