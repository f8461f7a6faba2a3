//! [`FetchedSecrets`]: removes the values of Secrets from text that a reconciler has written.

use super::{passwords, without_values};
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::{Map, Value, json};

/// A shorter value, such as `1` or `on`, is a setting, and is in many messages by chance.
const MIN_BYTES: usize = 4;

/// Of a longer value, such as a Helm release, a cache keeps only the passwords a second time.
const MAX_KEPT_BYTES: usize = 4096;

/// The Secrets and the lists of Secrets that one reconcile has read or applied, as JSON.
#[derive(Clone, Default)]
pub struct FetchedSecrets {
    received: BTreeSet<Arc<[u8]>>,
    applied: BTreeSet<Arc<[u8]>>,
    /// Of the parent, its namespace and its children. They are shared, because each step of a reconcile takes a copy.
    names: Arc<Vec<String>>,
}

/// A Secret, or a list of them. The metadata would cost more to parse than the data.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Secrets {
    data: Value,
    /// Only a Secret that the reconciler applies has it.
    string_data: Value,
    items: Option<Vec<Secrets>>,
}

/// The decoded values in the JSON of a Secret, or of a list of them.
fn values(json: &[u8]) -> Vec<Vec<u8>> {
    let Secrets { data, string_data, items } = serde_json::from_slice(json).unwrap_or_default();
    let all_data = items.iter().flatten().map(|item| &item.data).chain([&data]);
    let encoded = all_data.filter_map(Value::as_object).flat_map(Map::values).filter_map(Value::as_str);
    let plain = string_data.as_object().into_iter().flat_map(Map::values).filter_map(Value::as_str).map(Vec::from);
    let decoded = encoded.filter_map(|text| STANDARD.decode(text).ok());
    decoded.chain(plain).filter(|bytes| bytes.len() >= MIN_BYTES).collect()
}

/// Reduces the JSON of a Secret to what [`FetchedSecrets`] needs. The result is empty if that is nothing.
pub(crate) fn values_to_keep(secret: &[u8]) -> Vec<u8> {
    let mut data = Map::new();
    for mut bytes in values(secret) {
        if bytes.len() > MAX_KEPT_BYTES {
            bytes = passwords::within(core::str::from_utf8(&bytes).unwrap_or_default()).join("\n").into();
        }
        if !bytes.is_empty() {
            data.insert(data.len().to_string(), STANDARD.encode(bytes).into());
        }
    }
    if data.is_empty() { Vec::new() } else { json!({"data": data}).to_string().into() }
}

/// The forms in which a value, or a part of it, can be in `message`.
fn pieces_of(bytes: &[u8], message: &str) -> Vec<String> {
    let value = String::from_utf8_lossy(bytes);
    let quoted = message.split(['"', '\'', '`', '\\']).filter(|part| value.contains(part));
    let mut pieces = Vec::from_iter(quoted.chain(value.lines()).map(String::from));
    pieces.extend(passwords::within(&value));
    pieces.extend([format!("{bytes:?}"), STANDARD.encode(bytes)]);
    pieces
}

impl FetchedSecrets {
    /// Adds a Secret, or a list of them.
    pub fn add(&mut self, json: &Arc<[u8]>) {
        self.received.insert(Arc::clone(json));
    }

    /// Adds a Secret that the reconciler applies.
    pub fn add_applied(&mut self, json: Arc<[u8]>) {
        self.applied.insert(json);
    }

    /// Adds the name of an object. An applied value within it, such as the host in a connection Secret, is not secret, and
    /// removing it would hide which object a message is about. A received value may have got into the name by mistake.
    pub fn add_name(&mut self, name: &str) {
        Arc::make_mut(&mut self.names).push(name.into());
    }

    /// Removes each value, each of its lines, the passwords within it, and any part of it that `message` quotes, as a
    /// parser's error does. Also removes the password of any URL, which may be from a flag or a spec.
    pub fn redact(&self, message: &mut String) {
        if message.is_empty() {
            return;
        }
        let mut pieces: Vec<String> = Vec::new();
        for bytes in self.received.iter().flat_map(|json| values(json)) {
            pieces.extend(pieces_of(&bytes, message));
        }
        let is_public = |piece: &str| self.names.iter().any(|name| name.contains(piece.trim()));
        for bytes in self.applied.iter().flat_map(|json| values(json)) {
            if !is_public(&String::from_utf8_lossy(&bytes)) {
                pieces.extend(pieces_of(&bytes, message).into_iter().filter(|piece| !is_public(piece)));
            }
        }
        pieces.retain(|piece| piece.trim().len() >= MIN_BYTES);
        *message = passwords::without_url_passwords(&without_values(message, &pieces.into()));
    }

    /// Redacts the decode errors that an edit has put in status fields. Any other string stays, because it may have an id or
    /// a host name that the reconciler reads back.
    pub fn redact_edit(&self, before: &Value, after: &mut Value) {
        match after {
            _ if self.received.is_empty() && self.applied.is_empty() || before == after => {}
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

    fn secrets() -> FetchedSecrets {
        let [password, config, flag] = ["hunter2\n", r#"{"port": "s3cr3t"}"#, "1"].map(|text| STANDARD.encode(text));
        let secret = json!({"data": {"password": password, "config": config, "flag": flag}});
        FetchedSecrets { received: [secret.to_string().as_bytes().into()].into(), ..FetchedSecrets::default() }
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

    fn holding(value: &str) -> Value {
        json!({"data": {"a": STANDARD.encode(value)}})
    }

    fn redacted(received: &Value, message: &str) -> String {
        let mut secrets = FetchedSecrets::default();
        secrets.add(&received.to_string().as_bytes().into());
        let mut message = message.into();
        secrets.redact(&mut message);
        message
    }

    #[test]
    fn value_within_a_name_stays_only_if_it_is_just_applied() {
        let mut secrets = FetchedSecrets::default();
        secrets.add_name("orders-primary");
        for value in ["orders", "primary\n", "orders-barley", "postgres://orders-primary/shop"] {
            secrets.add_applied(holding(value).to_string().as_bytes().into());
        }
        let mut message = r#"Service "orders-primary" of orders refuses orders-barley"#.into();
        secrets.redact(&mut message);
        assert_eq!(message, r#"Service "orders-primary" of orders refuses <redacted>"#);

        secrets.add(&holding("orders").to_string().as_bytes().into());
        secrets.redact(&mut message);
        assert!(!message.contains("orders"), "{message}");
    }

    #[test]
    fn percent_encoded_value_is_removed() {
        for encoded in ["p%40ss%2Fw%C3%B6rd%20%2B1", "p%40ss/w%c3%b6rd%20+1", "p%40ss%2Fw%C3%B6rd+%2B1"] {
            let message = format!("100% sure: %FF login={encoded}&ssl=a%20b é%");
            assert_eq!(redacted(&holding("p@ss/wörd +1"), &message), "100% sure: %FF login=<redacted>&ssl=a%20b é%");
        }
        assert_eq!(redacted(&holding("s3cr"), "app%3As3cr%40db"), "app%3A<redacted>%40db");
    }

    #[test]
    fn password_within_a_value_is_removed_and_its_host_stays() {
        for value in [
            "postgres://app:s3!cr3t@primary:5432/shop",
            "postgres://app:s3%21cr3t@primary:5432/shop",
            "app:s3!cr3t@tcp(primary:3306)/shop",
            "jdbc:postgresql://primary/shop?password=s3%21cr3t&ssl=true",
            "host=primary password=s3!cr3t port=5432",
            "host=primary password = 's3!cr3t'",
            "Server=primary;Pwd=s3!cr3t;Encrypt=true",
            "host: primary\napi_token: s3!cr3t\n",
            r#"{"host":"primary","clientSecret":"s3!cr3t"}"#,
        ] {
            assert_eq!(redacted(&holding(value), "primary refuses s3!cr3t."), "primary refuses <redacted>.", "{value}");
        }
    }

    #[test]
    fn cache_keeps_short_values_and_the_passwords_in_long_ones() {
        let kept = |value: &str| values(&values_to_keep(holding(value).to_string().as_bytes()));
        let padding = "x".repeat(MAX_KEPT_BYTES);
        assert_eq!(kept(&padding), [padding.as_bytes()]);
        assert_eq!(kept(&format!("{padding}\ntoken: 'hunter2'")), [b"hunter2"]);
        assert!(values_to_keep(holding(&padding.repeat(2)).to_string().as_bytes()).is_empty());
    }

    #[test]
    fn values_of_a_list_are_removed() {
        let list = json!({"items": [{}, holding("first-one"), holding("second-one")]});
        assert_eq!(redacted(&list, "first-one, second-one"), "<redacted>, <redacted>");
    }

    #[test]
    fn password_of_a_url_is_removed_without_a_secret() {
        for (message, expected) in [
            ("postgres://app:a@db is down: ask a@b", "postgres://app:<redacted>@db is down: ask a@b"),
            ("redis://:p@ss/w#rd@db:6379/0", "redis://:<redacted>@db:6379/0"),
            ("mysql://app@shop:1234@db", "mysql://app@shop:<redacted>@db"),
            ("amqp://a:b@one,amqp://c:d@two", "amqp://a:<redacted>@one,amqp://c:<redacted>@two"),
            ("mysql://db?user=a&password=b&ssl=1", "mysql://db?user=a&password=<redacted>&ssl=1"),
            ("sqlserver://db:1433;Password=b", "sqlserver://db:1433;Password=<redacted>"),
        ] {
            let mut message = message.into();
            for _ in 0..2 {
                FetchedSecrets::default().redact(&mut message);
                assert_eq!(message, expected);
            }
        }
    }

    #[test]
    fn url_without_a_password_stays() {
        for url in [
            "https://db:8443/users/ann@example.com",
            "https://db:8443?user=ann@example.com",
            "http://[::1]:80/a@b",
            "oci://registry/web:1@sha256:0a",
            "ssh://git@host:22/repository@v1",
            "postgres://app:@db/password?passwords=2",
            r#"{"url":"http://db:80","owner":"ann@example.com"}"#,
        ] {
            assert_eq!(redacted(&Value::Null, url), url);
        }
    }

    #[test]
    fn only_decode_errors_in_status_fields_are_redacted() {
        let mut fields = json!({"login": "host=db user=hunter2", "errors": ["hunter2, expected u8"]});
        secrets().redact_edit(&Value::Null, &mut fields);
        assert_eq!(fields, json!({"login": "host=db user=hunter2", "errors": ["<redacted>, expected u8"]}));
    }
}
