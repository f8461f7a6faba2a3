//! Decodes the JSON of an object: repairs invalid UTF-8, and names the field in errors.

use super::DecodeError;
use super::presized::{Document, Presized};
use crate::redact::redact_json_error;
use alloc::borrow::Cow;
use alloc::string::String;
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

/// Deserializes a response or an object. An error names the field, and has none of the input's values.
pub fn decode_json<T: DeserializeOwned>(json: &[u8]) -> Result<T, DecodeError> {
    from_str(&repair_utf8(json))
}

/// Deserializes `json`. An error starts with the path of the field, as in `spec.ports[1].addr: invalid IP address syntax`.
///
/// It also fails if the type has missed a field because it [spells its name differently](super::misspelling).
pub(super) fn from_str<T: DeserializeOwned>(json: &str) -> Result<T, DecodeError> {
    let document = Document::new(json);
    let value = deserialize(&document)?;
    document.misspellings.confirm(json, error_depth::<T>)?;
    Ok(value)
}

fn deserialize<T: DeserializeOwned>(document: &Document<'_>) -> Result<T, DecodeError> {
    let mut parser = serde_json::Deserializer::from_str(document.json);
    let value = T::deserialize(Presized::new(&mut parser, document)).map_err(|error| locate(document, &error))?;
    parser.end()?;
    Ok(value)
}

/// The number of containers around the place at which `json` does not fit `T`, if there is one.
#[cold]
fn error_depth<T: DeserializeOwned>(json: &str) -> Option<usize> {
    let document = Document::new(json);
    deserialize::<T>(&document).is_err().then(|| document.path.depth())
}

#[cold]
fn locate(document: &Document<'_>, error: &serde_json::Error) -> DecodeError {
    let place = document.path.locate(document.json);
    let message = redact_json_error(error, &place.value);
    match place.path.as_str() {
        "" => DecodeError::new(message),
        path => DecodeError::new(format_args!("{}: {message}", path.escape_debug())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeMap;
    use alloc::format;
    use alloc::string::ToString;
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
            ("7", "invalid type: integer, expected a map"),
            ("{} x", "trailing characters at line 1 column 4"),
        ] {
            assert_eq!(from_str::<BTreeMap<String, Vec<Port>>>(json).unwrap_err().to_string(), expected);
        }
    }

    #[test]
    fn values_and_error_paths_equal_those_of_serde_path_to_error() {
        #[derive(Debug, PartialEq, serde::Deserialize)]
        enum Tree {
            Unit,
            Newtype(Leaf),
            Tuple(u8, Option<Leaf>),
            Struct { pair: (u8, u8), by_number: BTreeMap<u8, Vec<Tree>> },
        }
        #[derive(Debug, PartialEq, serde::Deserialize)]
        struct Leaf(Vec<Vec<Untagged>>);
        #[derive(Debug, PartialEq, serde::Deserialize)]
        #[serde(untagged)]
        enum Untagged {
            Number(u8),
        }
        let valid = r#"["Unit", {"Struct": {"skipped": [[0]], "p\u0061ir": [0, 0], "by_number":
            {"1": [], "2": [{"Tuple": [0, [[0, 0], [0]]]}, {"Newtype": [[], [0]]}]}}}]"#;
        let mut errors = 0;
        for (at, _) in valid.match_indices(['0', '[']).filter(|(at, _)| !valid[..*at].ends_with(['u', '0'])) {
            for wrong in ["true", "{}", "-1", "?"] {
                let json = [&valid[..at], wrong, &valid[at + 1..]].concat();
                let expected = serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_str(&json));
                match (from_str::<Vec<Tree>>(&json), expected) {
                    (Err(found), Err(expected)) if at > 0 => {
                        let path = expected.path().to_string().replace(".?", "");
                        assert!(found.to_string().starts_with(&format!("{path}: ")), "{found} != {expected}");
                        errors += 1;
                    }
                    (found, expected) => assert_eq!(found.ok(), expected.ok()),
                }
            }
        }
        assert!(errors > 60 && from_str::<Vec<Tree>>(valid).is_ok(), "{errors}");
    }

    #[test]
    fn invalid_utf8_is_replaced_byte_by_byte() {
        assert_eq!(repair_utf8(b"a\xff\xc3\xa9\xf0\x9f\"\xed\xa0\x80").replace('\u{fffd}', "?"), "a?é??\"???");
    }
}
