//! [`RawJson`]: takes the text of a JSON value apart, and puts such texts together.
//!
//! serde_json validates each [`RawValue`] again as it is deserialized or serialized. A merge descends through three
//! copies of an object, so with `RawValue`s, those validations would take about a third of a Pod mutator's time.

use serde::Serialize;
use serde::de::IgnoredAny;
use serde_json::Deserializer;
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// What can precede a name or a value in an object or a list.
const SEPARATORS: [char; 6] = [',', ':', ' ', '\t', '\r', '\n'];

/// The text of a valid JSON value, without whitespace around it.
#[derive(Clone, Copy)]
pub(crate) struct RawJson<'a>(&'a str);

/// The output of serde_json's serializer, which needs no validation.
#[derive(PartialEq, Eq)]
pub(crate) struct Serialized(String);

pub(crate) type Members<'a> = BTreeMap<String, RawJson<'a>>;

impl<'a> RawJson<'a> {
    pub(crate) fn of(value: &'a RawValue) -> Self {
        RawJson(value.get())
    }

    pub(crate) fn get(self) -> &'a str {
        self.0
    }

    /// Empty unless the value is an object.
    pub(crate) fn members(self) -> Members<'a> {
        let parts = self.parts_after('{');
        let (pairs, _) = parts.as_chunks::<2>();
        let members = pairs.iter().map(|&[name, value]| Some((serde_json::from_str(name.0).ok()?, value)));
        members.collect::<Option<_>>().unwrap_or_default()
    }

    /// Empty unless the value is a list.
    pub(crate) fn items(self) -> Vec<RawJson<'a>> {
        self.parts_after('[')
    }

    /// The values between the brackets. In an object, names and values alternate.
    fn parts_after(self, bracket: char) -> Vec<RawJson<'a>> {
        let mut parts = Vec::new();
        let mut rest = self.0.strip_prefix(bracket).unwrap_or_default();
        loop {
            rest = rest.trim_start_matches(SEPARATORS);
            let mut values = Deserializer::from_str(rest).into_iter::<IgnoredAny>();
            // The text is valid, so only its closing bracket is not a value.
            let Some(Ok(IgnoredAny)) = values.next() else { return parts };
            let (part, after) = rest.split_at(values.byte_offset());
            parts.push(RawJson(part));
            rest = after;
        }
    }
}

impl Serialized {
    pub(crate) fn of(value: &impl Serialize) -> serde_json::Result<Self> {
        serde_json::to_string(value).map(Serialized)
    }

    pub(crate) fn json(&self) -> RawJson<'_> {
        RawJson(&self.0)
    }
}

/// The text of an object whose members have these texts.
pub(crate) fn object_text(members: &BTreeMap<&String, Cow<'_, str>>) -> serde_json::Result<String> {
    let members = members.iter().map(|(name, value)| Ok(format!("{}:{value}", serde_json::to_string(name)?)));
    Ok(format!("{{{}}}", members.collect::<serde_json::Result<Vec<_>>>()?.join(",")))
}

/// The text of a list whose items have these texts.
pub(crate) fn list_text(items: &[Cow<'_, str>]) -> String {
    format!("[{}]", items.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Compares each value inside `json` with the one that serde_json finds, and joins them again.
    fn check(json: RawJson<'_>) {
        let members: BTreeMap<String, &RawValue> = serde_json::from_str(json.get()).unwrap_or_default();
        let found = json.members();
        let texts = BTreeMap::from_iter(found.iter().map(|(name, value)| (name, Cow::from(value.get()))));
        assert_eq!(object_text(&texts).unwrap(), serde_json::to_string(&members).unwrap());

        let items: Vec<&RawValue> = serde_json::from_str(json.get()).unwrap_or_default();
        let texts = Vec::from_iter(json.items().iter().map(|item| Cow::from(item.get())));
        assert_eq!(list_text(&texts), serde_json::to_string(&items).unwrap());

        for part in found.into_values().chain(json.items()) {
            check(part);
        }
    }

    #[test]
    fn parts_equal_those_of_serde_json() {
        let scalars = ["0", "-1.50e+3", "1e999", "123456789012345678901234567890", "true", "false", "null"];
        let strings = [r#""""#, r#""é,:]}""#, r#""\\""#, r#""\"[{""#, r#""\u0061""#, r#""\ud800""#];
        let values = Vec::from_iter(scalars.into_iter().chain(strings).chain(["{}", "[]", "{ }", "[[ ],{}]"]));
        for space in ["", " \t\r\n"] {
            for name in strings {
                for first in &values {
                    for last in &values {
                        let list = ["[", first, ",", last, "]"].join(space);
                        // One of the names is another spelling of `a`.
                        let object = ["{", r#""a""#, ":", first, ",", name, ":", last, "}"].join(space);
                        let both = ["[", &list, ",", &object, "]"].join(space);
                        check(RawJson::of(&RawValue::from_string(both).unwrap()));
                    }
                }
            }
        }
    }
}
