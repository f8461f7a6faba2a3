//! Rejects an object in which a struct misses a field because it lacks `#[serde(rename_all)]`.
//!
//! **An object does not decode if a field with an underscore has stayed unset, and its struct has ignored a key that
//! differs from that field only in case, underscores or hyphens.**
//!
//! serde would read `keep_data` as `None` from `{"keepData": true}`, and a cleanup would delete the data. Only ignored keys
//! are compared, mostly by their last byte. Fields without an underscore are exempt, so that the label `App` cannot hide
//! an object from a struct that reads the label `app`.
//!
//! serde names no fields for a struct with `flatten`, or inside a tagged or untagged enum, so those are not checked.

use super::DecodeError;
use super::json_path::{MAX_DEPTH, Path};
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::cell::{Cell, RefCell};
use core::ops::Range;
use serde::Deserialize;
use serde::de::IgnoredAny;

type Names = &'static [&'static str];

/// The field that `key` spells differently, unless `key` is one of the `fields` itself.
pub(crate) fn misspelled_field(key: &[u8], fields: Names) -> Option<&'static str> {
    let is_match = |field: &&str| field.contains('_') && letters(field.as_bytes()).eq(letters(key));
    fields.iter().copied().find(is_match).filter(|_| fields.iter().all(|field| field.as_bytes() != key))
}

fn letters(name: &[u8]) -> impl Iterator<Item = u8> {
    name.iter().filter(|byte| !matches!(byte, b'_' | b'-')).map(u8::to_ascii_lowercase)
}

/// The keys of one document that may be misspelled fields.
#[derive(Default)]
pub(super) struct Misspellings {
    /// For each depth, the fields of the struct that has last begun there, until they are known to have no underscore.
    structs: [Cell<Option<Names>>; MAX_DEPTH],
    suspects: RefCell<Vec<Suspect>>,
}

/// An ignored key, whose object lacks the field's own name.
struct Suspect {
    /// Where the key is in the document, without its quotes.
    key: Range<usize>,
    field: &'static str,
    /// The struct's names that its object has. One of them may be an alias of `field`.
    present: Vec<&'static str>,
    /// The number of containers around the key's object.
    depth: usize,
    path: String,
}

impl Misspellings {
    #[inline]
    pub(super) fn begin_struct(&self, depth: usize, fields: Names) {
        if let Some(current) = self.structs.get(depth) {
            current.set(Some(fields));
        }
    }

    /// Checks the key that ends at `key_end` in `json`, and has no escapes. `path` leads to its value.
    #[inline]
    pub(super) fn check_ignored_key(&self, json: &str, key_end: usize, path: &Path) {
        let depth = path.depth().wrapping_sub(1);
        if let Some(fields) = self.structs.get(depth).and_then(Cell::get) {
            self.compare(json, key_end, path, depth, fields);
        }
    }

    fn compare(&self, json: &str, key_end: usize, path: &Path, depth: usize, fields: Names) {
        if !fields.iter().any(|field| field.bytes().any(|byte| byte == b'_')) {
            self.structs[depth].set(None);
            return;
        }
        let before_end = &json.as_bytes()[..key_end];
        let last = before_end.last().map(u8::to_ascii_lowercase);
        let may_match = |field: &&str| {
            let own_last = field.as_bytes().last().map(u8::to_ascii_lowercase);
            own_last == last || own_last == Some(b'_')
        };
        if !fields.iter().any(may_match) {
            return;
        }
        let key = before_end.iter().rposition(|byte| *byte == b'"').map_or(0, |quote| quote + 1)..key_end;
        if let Some(field) = misspelled_field(&before_end[key.clone()], fields) {
            self.add_if_unset(
                json,
                Suspect { key, field, present: Vec::new(), depth, path: String::new() },
                fields,
                path,
            );
        }
    }

    #[cold]
    fn add_if_unset(&self, json: &str, mut suspect: Suspect, fields: Names, path: &Path) {
        let start = object_start(&json.as_bytes()[..suspect.key.start.saturating_sub(1)]);
        let mut parser = serde_json::Deserializer::from_str(&json[start..]);
        let Ok(members) = BTreeMap::<String, IgnoredAny>::deserialize(&mut parser) else { return };
        suspect.present = fields.iter().copied().filter(|field| members.contains_key(*field)).collect();

        // The items of a list mostly have the same keys.
        let mut suspects = self.suspects.borrow_mut();
        let is_same = |other: &Suspect| {
            other.field == suspect.field && other.present == suspect.present && other.depth == suspect.depth
        };
        if !members.contains_key(suspect.field) && !suspects.iter().any(is_same) {
            suspect.path = path.locate(json).path;
            suspects.push(suspect);
        }
    }

    /// Fails for the first suspect whose field no alias has set. `error_depth` decodes another document as the same type.
    pub(super) fn confirm(&self, json: &str, error_depth: fn(&str) -> Option<usize>) -> Result<(), DecodeError> {
        for Suspect { key, field, depth, path, .. } in self.suspects.take() {
            // With an alias, the struct itself rejects the field's name as a duplicate.
            let respelled = [&json[..key.start], field, &json[key.end..]].concat();
            if error_depth(&respelled) != Some(depth) {
                // `rename_all` would turn `pod_ip` into `podIp`, which misses `podIP` and has no underscore to show that.
                return Err(DecodeError::new(format_args!(
                    "{}: the type ignores this key, and has left its field `{field}` unset; add #[serde(rename = {:?})] \
                     to the field, or a field for the key if it means something else",
                    path.escape_debug(),
                    &json[key]
                )));
            }
        }
        Ok(())
    }
}

/// The position of the brace that opens the object in which `json` ends.
fn object_start(json: &[u8]) -> usize {
    let mut depth = 0_usize;
    let mut is_in_string = false;
    for (at, byte) in json.iter().enumerate().rev() {
        match byte {
            b'"' => {
                let backslashes = json[..at].iter().rev().take_while(|byte| **byte == b'\\').count();
                is_in_string ^= backslashes % 2 == 0;
            }
            _ if is_in_string => {}
            b'}' => depth += 1,
            b'{' if depth == 0 => return at,
            b'{' => depth -= 1,
            _ => {}
        }
    }
    0
}

#[cfg(test)]
mod tests {
    use crate::object::json::from_str;
    use crate::rng::Rng;
    use alloc::boxed::Box;
    use alloc::collections::BTreeMap;
    use alloc::format;
    use alloc::string::{String, ToString};
    use alloc::vec::Vec;
    use serde::Deserialize;
    use serde_json::{Value, json};

    #[derive(Debug, Default, Deserialize, PartialEq)]
    #[serde(default)]
    struct Bucket {
        #[serde(alias = "retain")]
        keep_data: Option<bool>,
        #[serde(alias = "maxSize")]
        max_size: u32,
        /// The CRD has both spellings, and so has the type.
        log_level: Option<u32>,
        #[serde(rename = "logLevel")]
        other_level: Option<u32>,
        region: Option<u32>,
        labels: BTreeMap<String, u32>,
        flat: Option<Flat>,
        buckets: Vec<Bucket>,
        variant: Option<Variant>,
    }

    #[derive(Debug, Deserialize, PartialEq)]
    struct Flat {
        keep_data: Option<bool>,
        #[serde(flatten)]
        rest: BTreeMap<String, bool>,
    }

    #[derive(Debug, Deserialize, PartialEq)]
    enum Variant {
        Named { inner: Box<Bucket>, time_zone: Option<u32> },
    }

    /// Returns a bucket, and whether the type would miss a value in it.
    fn generate(rng: &mut Rng, depth: u32) -> (Value, bool) {
        let mut bucket = json!({});
        let members = [
            ("note", json!("a \\\" { \\")),
            ("keep_data", json!(true)),
            (["keepData", "keep-data", "KeepData"][rng.below(3) as usize], json!(true)),
            ("maxSize", json!(1)),
            ("logLevel", json!(1)),
            ("Region", json!(1)),
            ("labels", json!({"keepData": 1})),
            ("flat", json!({"keepData": true})),
            ("ignored", json!({"keepData": "}"})),
        ];
        let near_miss = members[2].0;
        for (name, value) in members {
            if rng.below(3) == 0 {
                bucket[name] = value;
            }
        }
        if bucket.get("keep_data").is_none() && rng.below(2) == 0 {
            bucket["retain"] = json!(false);
        }
        let has = |name: &str| bucket.get(name).is_some();
        let mut is_missed = has(near_miss) && !has("keep_data") && !has("retain");

        if depth > 0 {
            let (items, missed): (Vec<_>, Vec<_>) = (0..rng.below(3)).map(|_| generate(rng, depth - 1)).unzip();
            bucket["buckets"] = items.into();
            is_missed |= missed.contains(&true);
        }
        if depth > 0 && rng.below(4) == 0 {
            let (inner, missed) = generate(rng, 0);
            let zone = ["time_zone", "timeZone"][rng.below(2) as usize];
            bucket["variant"] = json!({"Named": {"inner": inner, zone: 1}});
            is_missed |= missed || zone == "timeZone";
        }
        (bucket, is_missed)
    }

    #[test]
    fn object_is_rejected_exactly_if_a_field_misses_its_value() {
        for seed in 0..500 {
            let (bucket, is_missed) = generate(&mut Rng::new(seed), 2);
            let json = if seed % 2 == 0 { bucket.to_string() } else { format!("{bucket:#}") };
            let expected = (!is_missed).then(|| serde_json::from_str::<Bucket>(&json).unwrap());
            assert_eq!(from_str::<Bucket>(&json).ok(), expected, "{json}");
        }
    }

    #[test]
    fn error_names_the_key_and_the_field_also_if_the_value_would_not_fit() {
        let error = from_str::<Bucket>(r#"{"buckets": [{}, {"keepData": "yes"}]}"#).unwrap_err().to_string();
        assert!(error.starts_with("buckets[1].keepData: ") && error.contains("`keep_data`"), "{error}");
    }

    #[test]
    fn error_advises_the_exact_key() {
        let error = from_str::<Bucket>(r#"{"keepDATA": true}"#).unwrap_err().to_string();
        assert!(error.contains(r#"#[serde(rename = "keepDATA")]"#), "{error}");
    }
}
