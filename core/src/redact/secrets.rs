//! [`FetchedSecrets`]: removes the values of Secrets from text that a reconciler has written.

use super::without_values;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::Value;

/// A shorter value, such as `1` or `on`, is a setting, and is in many messages by chance.
const MIN_BYTES: usize = 4;

/// The Secrets that one reconcile has read, as JSON.
#[derive(Clone, Default)]
pub struct FetchedSecrets(Vec<Arc<[u8]>>);

/// The metadata would cost more to parse than the data.
#[derive(Default, Deserialize)]
struct Secret {
    data: Value,
}

impl FetchedSecrets {
    /// Adds a Secret.
    pub fn add(&mut self, json: &Arc<[u8]>) {
        if !self.0.contains(json) {
            self.0.push(Arc::clone(json));
        }
    }

    /// Removes each value, each of its lines, and any part of it that `message` quotes, as a parser's error does.
    pub fn redact(&self, message: &mut String) {
        if self.0.is_empty() || message.is_empty() {
            return;
        }
        let mut pieces: Vec<String> = Vec::new();
        for secret in &self.0 {
            let Secret { data } = serde_json::from_slice(secret).unwrap_or_default();
            let encoded = data.as_object().into_iter().flatten().filter_map(|(_, value)| value.as_str());
            for bytes in encoded.filter_map(|text| STANDARD.decode(text).ok()).filter(|bytes| bytes.len() >= MIN_BYTES)
            {
                let value = String::from_utf8_lossy(&bytes);
                let quoted = message.split(['"', '\'', '`', '\\']).filter(|part| value.contains(part));
                pieces.extend(quoted.chain(value.lines()).map(String::from));
                pieces.extend([format!("{bytes:?}"), STANDARD.encode(&bytes)]);
            }
        }
        pieces.retain(|piece| piece.trim().len() >= MIN_BYTES);
        *message = without_values(message, &pieces.into());
    }

    /// Redacts the decode errors that an edit has put in status fields. Any other string stays, because it may have an id or
    /// a host name that the reconciler reads back.
    pub fn redact_edit(&self, before: &Value, after: &mut Value) {
        match after {
            _ if self.0.is_empty() || before == after => {}
            Value::String(text) if text.contains(", expected ") => self.redact(text),
            Value::Array(items) => {
                for (index, item) in items.iter_mut().enumerate() {
                    self.redact_edit(&before[index], item);
                }
            }
            Value::Object(members) => {
                for (name, member) in members {
                    self.redact_edit(&before[name], member);
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;
    use serde_json::json;

    fn secrets() -> FetchedSecrets {
        let [password, config, flag] = ["hunter2\n", r#"{"port": "s3cr3t"}"#, "1"].map(|text| STANDARD.encode(text));
        let secret = json!({"data": {"password": password, "config": config, "flag": flag}});
        FetchedSecrets([secret.to_string().as_bytes().into()].into())
    }

    #[test]
    fn secret_values_are_removed_in_every_spelling() {
        for (message, expected) in [
            ("postgres://app:hunter2@db is down", "postgres://app:<redacted>@db is down"),
            ("bad data aHVudGVyMgo=", "bad data <redacted>"),
            ("ByteString([104, 117, 110, 116, 101, 114, 50, 10])", "ByteString(<redacted>)"),
            (r#"invalid type: string "s3cr3t" at line 1"#, r#"invalid type: string "<redacted>" at line 1"#),
            (r#"Error("string \"s3cr3t\"")"#, r#"Error("string \"<redacted>\"")"#),
            ("the key `password` has no port", "the key `password` has no port"),
        ] {
            let mut message = message.into();
            secrets().redact(&mut message);
            assert_eq!(message, expected);
        }
    }

    #[test]
    fn only_decode_errors_in_status_fields_are_redacted() {
        let mut fields = json!({"login": "host=db user=hunter2", "errors": ["hunter2, expected u8"]});
        secrets().redact_edit(&Value::Null, &mut fields);
        assert_eq!(fields, json!({"login": "host=db user=hunter2", "errors": ["<redacted>, expected u8"]}));
    }
}
