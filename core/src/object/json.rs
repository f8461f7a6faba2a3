//! Decodes the JSON of an object: repairs invalid UTF-8, and names the field in errors.

use super::DecodeError;
use alloc::borrow::Cow;
use alloc::format;
use alloc::string::{String, ToString};
use serde::de::DeserializeOwned;

/// Replaces each byte that is not valid UTF-8 with U+FFFD, as Go's JSON decoder does. `String::from_utf8_lossy` differs: it
/// replaces a truncated sequence of several bytes with one character.
pub(crate) fn repair_utf8(bytes: &[u8]) -> Cow<'_, str> {
    if let Ok(text) = core::str::from_utf8(bytes) {
        return Cow::Borrowed(text);
    }
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(|_| char::REPLACEMENT_CHARACTER));
    }
    Cow::Owned(text)
}

/// Deserializes `json`. An error starts with the path of the field, as in `spec.ports[1].addr: invalid IP address syntax`.
pub(super) fn from_str<T: DeserializeOwned>(json: &str) -> Result<T, DecodeError> {
    super::presized::from_str(json).map_err(|error| locate::<T>(json, error))
}

/// Tracking the path allocates for every key, so it is done in a second pass, after a failure.
#[cold]
fn locate<T: DeserializeOwned>(json: &str, error: serde_json::Error) -> DecodeError {
    let Err(located) = serde_path_to_error::deserialize::<_, T>(&mut serde_json::Deserializer::from_str(json)) else {
        return error.into(); // trailing characters, which belong to no field
    };
    let message = error.to_string();
    let position = format!(" at line {} column {}", error.line(), error.column());
    let message = message.strip_suffix(&position).unwrap_or(&message);
    match located.path().to_string().as_str() {
        // The top level, or a key there that cannot be read.
        "." | "?" => DecodeError::new(message),
        path => DecodeError::new(format_args!("{}: {message}", path.escape_debug())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeMap;
    use alloc::vec::Vec;
    use core::net::IpAddr;

    #[test]
    fn decode_error_names_the_field() {
        #[derive(Debug, serde::Deserialize)]
        struct Port {
            #[allow(dead_code, reason = "only decoded")]
            addr: IpAddr,
        }
        for (json, expected) in [
            (r#"{"ports":[{"addr":"::1"},{"addr":"x"}]}"#, "ports[1].addr: invalid IP address syntax"),
            (r#"{"ports":[{}]}"#, "ports[0]: missing field `addr`"),
            (r#"{"a\n":[{}]}"#, "a\\n[0]: missing field `addr`"),
            ("7", "invalid type: integer `7`, expected a map"),
            ("{} x", "trailing characters at line 1 column 4"),
        ] {
            assert_eq!(from_str::<BTreeMap<String, Vec<Port>>>(json).unwrap_err().to_string(), expected);
        }
    }

    #[test]
    fn invalid_utf8_is_replaced_byte_by_byte() {
        assert_eq!(repair_utf8(b"a\xff\xc3\xa9\xf0\x9f\"\xed\xa0\x80").replace('\u{fffd}', "?"), "a?é??\"???");
    }
}
