//! [`JsonLog`]: writes the lines of a JSON log to standard error, without duplicate keys.
//!
//! The formatter adds keys such as `target` and a span's `name`, even if a field has the same name. A strict parser
//! rejects such a line. The others read the last value, so that is the one to keep.

use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::Value;
use serde_json::value::RawValue;
use std::fmt;
use std::io::{self, Write, stderr};

/// Takes one whole line in each call of `write`, as the formatter sends it.
pub(super) struct JsonLog;

impl Write for JsonLog {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        match without_duplicate_keys(line) {
            Some(object) => stderr().write_all((object + "\n").as_bytes())?,
            None => stderr().write_all(line)?,
        }
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        stderr().flush()
    }
}

/// Returns `None` if `json` is not an object. Unlike a [`Value`], this keeps the order of the keys.
fn without_duplicate_keys(json: &[u8]) -> Option<String> {
    if !json.starts_with(b"{") {
        return None;
    }
    let members = serde_json::Deserializer::from_slice(json).deserialize_map(LastMembers).ok()?;

    let mut written = Vec::new();
    for (key, value) in members {
        let nested = without_duplicate_keys(value.get().as_bytes());
        written.push(format!("{}:{}", Value::from(key), nested.as_deref().unwrap_or(value.get())));
    }
    Some(format!("{{{}}}", written.join(",")))
}

/// Reads the last member of each name.
struct LastMembers;

impl<'de> Visitor<'de> for LastMembers {
    type Value = Vec<(String, &'de RawValue)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut members: Self::Value = Vec::new();
        while let Some((key, value)) = map.next_entry()? {
            members.retain(|(earlier, _)| *earlier != key);
            members.push((key, value));
        }
        Ok(members)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_log_keeps_the_last_value_of_each_key_in_order() {
        let line =
            br#"{"level":"INFO","target":"/api","a\"":1.50,"target":"informer","span":{"name":"a","name":"task"}}"#;
        let expected = r#"{"level":"INFO","a\"":1.50,"target":"informer","span":{"name":"task"}}"#;
        assert_eq!(without_duplicate_keys(line).unwrap(), expected);
    }
}
