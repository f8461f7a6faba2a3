//! Encodes request bodies so that the server reads back the values it sent.
//!
//! Bodies do not pass through `serde_json::Value`, which would widen the `f32` 0.1 to 0.10000000149011612.

use serde::Serialize;
use serde_json::ser::{CompactFormatter, Formatter, Serializer};
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::io::{self, Write};

pub(crate) fn encode(body: &(impl Serialize + ?Sized)) -> serde_json::Result<Vec<u8>> {
    encode_erased(&body)
}

fn encode_erased(body: &dyn erased_serde::Serialize) -> serde_json::Result<Vec<u8>> {
    let mut json = Vec::new();
    body.serialize(&mut Serializer::with_formatter(&mut json, ServerFormat))?;
    Ok(json)
}

/// The top-level fields of a JSON object, with their values left as text.
#[derive(Default, Serialize)]
pub(crate) struct Fields(BTreeMap<String, Box<RawValue>>);

impl Fields {
    /// Parses a request body. `None` if `json` is not an object.
    pub(crate) fn parse(json: &[u8]) -> Option<Self> {
        serde_json::from_slice(json).ok().map(Fields)
    }

    /// The JSON of a field; `None` if it is absent, null or an empty string.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|value| value.get()).filter(|json| !matches!(*json, "null" | "\"\""))
    }

    pub(crate) fn set(&mut self, name: &str, value: &impl Serialize) -> serde_json::Result<()> {
        self.0.insert(name.into(), serde_json::value::to_raw_value(value)?);
        Ok(())
    }

    pub(crate) fn remove(&mut self, names: &[&str]) {
        self.0.retain(|name, _| !names.contains(&name.as_str()));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn set_if_missing(&mut self, name: &str, value: &str) -> serde_json::Result<()> {
        if self.get(name).is_none() { self.set(name, &value) } else { Ok(()) }
    }
}

/// Writes whole floats without a fraction, as the server does. It takes `1` and `1.0` for different values, and would
/// increment the generation of a custom resource that did not change.
struct ServerFormat;

/// From this magnitude on, the server writes an exponent.
const EXPONENT_FROM: f64 = 1e21;

fn is_whole(value: f64) -> bool {
    value.fract() == 0.0 && value.abs() < EXPONENT_FROM
}

impl Formatter for ServerFormat {
    fn write_f32<W: Write + ?Sized>(&mut self, out: &mut W, value: f32) -> io::Result<()> {
        if is_whole(value.into()) { write!(out, "{value}") } else { CompactFormatter.write_f32(out, value) }
    }

    fn write_f64<W: Write + ?Sized>(&mut self, out: &mut W, value: f64) -> io::Result<()> {
        if is_whole(value) { write!(out, "{value}") } else { CompactFormatter.write_f64(out, value) }
    }

    /// With serde_json's `arbitrary_precision`, the numbers of a `Value` arrive as text.
    fn write_number_str<W: Write + ?Sized>(&mut self, out: &mut W, text: &str) -> io::Result<()> {
        match text.parse::<f64>() {
            Ok(float) if text.contains(['.', 'e', 'E']) && float.is_finite() => self.write_f64(out, float),
            Ok(_) | Err(_) => out.write_all(text.as_bytes()),
        }
    }

    /// Writes the strings of a `RawValue` like any others, without the whitespace between its tokens. YAML rejects an
    /// escaped surrogate pair, an escaped slash, and a line break before a colon.
    fn write_raw_fragment<W: Write + ?Sized>(&mut self, out: &mut W, mut json: &str) -> io::Result<()> {
        if json.bytes().all(|byte| matches!(byte, b' '..=b'~')) && !json.contains("\\u") && !json.contains("\\/") {
            return out.write_all(json.as_bytes());
        }
        loop {
            let (tokens, rest) = json.split_at(json.find('"').unwrap_or(json.len()));
            for token in tokens.split_ascii_whitespace() {
                out.write_all(token.as_bytes())?;
            }
            let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<String>();
            // Either the JSON has ended, or the string has half a surrogate pair, which is left to the server.
            let Some(Ok(string)) = strings.next() else { return out.write_all(rest.as_bytes()) };
            out.write_all(&encode(&string)?)?;
            json = &rest[strings.byte_offset()..];
        }
    }

    /// An apply body is parsed as YAML, which rejects these characters or treats them as line breaks.
    fn write_string_fragment<W: Write + ?Sized>(&mut self, out: &mut W, text: &str) -> io::Result<()> {
        let mut start = 0;
        for (at, character) in text.char_indices() {
            if matches!(character, '\u{7f}'..='\u{9f}' | '\u{2028}' | '\u{2029}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
            {
                write!(out, "{}\\u{:04x}", &text[start..at], u32::from(character))?;
                start = at + character.len_utf8();
            }
        }
        out.write_all(&text.as_bytes()[start..])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn raw_value_is_encoded_so_that_yaml_reads_the_same_strings() {
        for (raw, expected) in [
            ("{\"a\u{85}\"\n\t: [1.50, \"b \u{85}\\\"\"] }", r#"{"a\u0085":[1.50,"b \u0085\""]}"#),
            (r#"["\ud83d\ude00", "\\ud83d"]"#, r#"["😀","\\ud83d"]"#),
            (r#"["a\/b"]"#, r#"["a/b"]"#),
            (r#"["é", "\ud83d"]"#, r#"["é","\ud83d"]"#),
        ] {
            let raw = RawValue::from_string(raw.into()).unwrap();
            assert_eq!(String::from_utf8(encode(&raw).unwrap()).unwrap(), expected);
        }
    }
}
