//! [`JsonText`]: deserializes any value into its JSON text, without building a tree.

use super::number::{KEEPS_TEXT, parse_value};
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt;
use core::ops::Range;
use serde::Deserializer;
use serde::de::{DeserializeSeed, Error, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

/// With `arbitrary_precision`, serde_json passes a float as a map that starts with this text. The value is its digits.
const NUMBER_START: &str = r#"{"$serde_json::private::Number""#;

/// Appends a value to the string as compact JSON. Members are sorted by their text, so equal values give equal text.
pub(super) struct JsonText<'a>(pub(super) &'a mut String);

impl<'de> DeserializeSeed<'de> for JsonText<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

/// Like [`JsonText`], for the name of a member. A format such as YAML would otherwise guess its type.
struct Name<'a>(&'a mut String);

impl<'de> DeserializeSeed<'de> for Name<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_str(JsonText(self.0))
    }
}

impl JsonText<'_> {
    fn push_scalar<E>(self, value: impl Into<Value>) -> Result<(), E> {
        self.0.push_str(&value.into().to_string());
        Ok(())
    }
}

impl<'de> Visitor<'de> for JsonText<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any valid JSON value")
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<(), E> {
        self.push_scalar(value)
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<(), E> {
        self.push_scalar(value)
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<(), E> {
        self.push_scalar(value)
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<(), E> {
        self.push_scalar(value)
    }

    fn visit_unit<E: Error>(self) -> Result<(), E> {
        self.push_scalar(())
    }

    fn visit_none<E: Error>(self) -> Result<(), E> {
        self.push_scalar(())
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        self.deserialize(deserializer)
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<(), E> {
        if value.bytes().any(|byte| byte < b' ' || byte == b'"' || byte == b'\\') {
            return self.push_scalar(value);
        }
        self.0.push('"');
        self.0.push_str(value);
        self.0.push('"');
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let text = self.0;
        text.push('[');
        while items.next_element_seed(JsonText(text))?.is_some() {
            text.push(',');
        }
        close(text, ']');
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut input: A) -> Result<(), A::Error> {
        let text = self.0;
        let opening = text.len();
        text.push('{');
        let mut members = Vec::new();
        let mut start = text.len();
        while input.next_key_seed(Name(text))?.is_some() {
            if !text[start..].starts_with('"') {
                return Err(A::Error::custom("a key is not a string"));
            }
            if KEEPS_TEXT && text[opening..] == *NUMBER_START {
                text.truncate(opening);
                let number = parse_value(input.next_value::<String>()?).map_err(A::Error::custom)?;
                return JsonText(text).push_scalar(number);
            }
            text.push(':');
            input.next_value_seed(JsonText(text))?;
            text.push(',');
            members.push(start..text.len());
            start = text.len();
        }
        sort(text, members);
        close(text, '}');
        Ok(())
    }
}

/// Sorts `members`, which are adjacent and end the text.
fn sort(text: &mut String, mut members: Vec<Range<usize>>) {
    if members.is_sorted_by_key(|member| &text[member.clone()]) {
        return;
    }
    let start = members[0].start;
    members.sort_by_key(|member| &text[member.clone()]);
    let sorted: String = members.into_iter().map(|member| &text[member]).collect();
    text.replace_range(start.., &sorted);
}

/// Ends a list or an object, in place of the comma after its last part.
fn close(text: &mut String, bracket: char) {
    if text.ends_with(',') {
        text.pop();
    }
    text.push(bracket);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text<'de>(deserializer: impl Deserializer<'de>) -> String {
        let mut text = String::new();
        assert!(JsonText(&mut text).deserialize(deserializer).is_ok());
        text
    }

    #[test]
    fn json_text_is_compact_and_sorted_whatever_the_source() {
        let input =
            r#"[ {"z": {"k:{\"a\":1}": {}, ".": {}}, "é\n": [1, -2, 0.5, null, true, "a,", []], "a": "\\"}, {} ]"#;
        let expected = r#"[{"a":"\\","z":{".":{},"k:{\"a\":1}":{}},"é\n":[1,-2,0.5,null,true,"a,",[]]},{}]"#;
        assert_eq!(text(&mut serde_json::Deserializer::from_str(input)), expected);
        assert_eq!(text(serde_json::from_str::<Value>(input).unwrap()), expected);
    }
}
