//! A fingerprint of an object's bytes, by which a relist recognises an unchanged object without decoding it.
//!
//! The uid and resource version are not enough: the server applies defaults and conversions when it reads an object, and
//! reuses versions after a restore.

use core::num::NonZeroU64;
use core::ops::Range;
use serde::Deserialize;
use serde_json::value::RawValue;
use xxhash_rust::xxh64::{Xxh64, xxh64};

/// Equal hashes mean equal content. Different hashes prove nothing, because spacing and the order of members count.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ContentHash(NonZeroU64);

impl ContentHash {
    /// The seed for objects of `group/version` or `version`. The same JSON in another API version is another object.
    pub(crate) fn seed(api_version: &str) -> u64 {
        xxh64(api_version.rsplit('/').next().unwrap_or_default().as_bytes(), 0)
    }

    /// Hashes a JSON object without its `apiVersion` and `kind` members, which a watch event has and a list item may lack.
    /// The ranges are their values inside the quotes, or `0..0` if absent.
    pub(crate) fn new(seed: u64, json: &[u8], api_version: Range<usize>, kind: Range<usize>) -> Self {
        let closing_brace = json.len().saturating_sub(1)..json.len();
        let mut skipped =
            [member(json, b"\"apiVersion\"", api_version), member(json, b"\"kind\"", kind), Some(closing_brace)];
        skipped.sort_unstable_by_key(|range| range.as_ref().map(|range| range.start));
        let mut hasher = Xxh64::new(seed);
        let mut from = 1;
        for skip in skipped.into_iter().flatten() {
            let members = json.get(from..skip.start).unwrap_or_default().trim_ascii();
            let members = members.strip_prefix(b",").unwrap_or(members);
            let members = members.strip_suffix(b",").unwrap_or(members).trim_ascii();
            if !members.is_empty() {
                hasher.update(members);
                hasher.update(b",");
            }
            from = skip.end;
        }
        ContentHash(NonZeroU64::new(hasher.digest()).unwrap_or(NonZeroU64::MIN))
    }

    /// Computes the content hash of JSON that was not scanned. `api_version` applies if the JSON has none.
    pub(crate) fn of_json(json: &str, api_version: &str) -> Option<Self> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct TypeMeta<'a> {
            #[serde(borrow)]
            api_version: Option<&'a RawValue>,
            #[serde(borrow)]
            kind: Option<&'a RawValue>,
        }
        let json = json.trim_ascii();
        let meta: TypeMeta<'_> = serde_json::from_str(json).ok()?;
        let [own_version, kind] =
            [meta.api_version, meta.kind].map(|value| value?.get().strip_prefix('"')?.strip_suffix('"'));
        let range = |value: Option<&str>| {
            value.map_or(0..0, |value| {
                let start = value.as_ptr().addr() - json.as_ptr().addr();
                start..start + value.len()
            })
        };
        let seed = ContentHash::seed(own_version.unwrap_or(api_version));
        Some(ContentHash::new(seed, json.as_bytes(), range(own_version), range(kind)))
    }

    /// Hashes a protobuf object, whose type is in its envelope. It differs from the hash of the object's JSON.
    pub(crate) fn of_protobuf(seed: u64, object: &[u8]) -> Self {
        ContentHash(NonZeroU64::new(xxh64(object, seed)).unwrap_or(NonZeroU64::MIN))
    }

    pub(crate) fn to_bits(self) -> u64 {
        self.0.get()
    }

    /// Zero means that there is no hash.
    pub(crate) fn from_bits(bits: u64) -> Option<Self> {
        NonZeroU64::new(bits).map(ContentHash)
    }
}

/// Widens the range of a string value to its whole member, `"name": "value"`.
fn member(json: &[u8], name: &[u8], value: Range<usize>) -> Option<Range<usize>> {
    let before = json.get(..value.start)?.strip_suffix(b"\"")?.trim_ascii_end().strip_suffix(b":")?;
    Some(before.trim_ascii_end().strip_suffix(name)?.len()..value.end + 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{ItemKind, RawBatch};
    use alloc::{format, vec};

    fn hash(json: &str) -> ContentHash {
        let mut batch = RawBatch::new();
        batch.push(ItemKind::Listed, json.as_bytes());
        let scanned = batch.content_hash(0, ContentHash::seed("v1"));
        assert_eq!(ContentHash::of_json(json, "apps/v1"), Some(scanned), "{json}");
        scanned
    }

    #[test]
    fn api_version_and_kind_are_skipped_in_any_position() {
        for (first, second) in (0..3).flat_map(|first| (0..4).map(move |second| (first, second))) {
            let mut members = vec![r#""metadata":{}"#, r#""spec":1"#];
            members.insert(first, r#""kind" : "K""#);
            members.insert(second, r#""apiVersion":"apps/v1""#);
            assert_eq!(hash(&format!("{{{}}}", members.join(","))), hash(r#"{"metadata":{},"spec":1}"#));
        }
    }

    #[test]
    fn every_other_member_and_the_api_version_count() {
        let json = r#"{"a":7,"kind":"K","b":7,"apiVersion":"v1","ref":{"kind":"7"},"c":7}"#;
        for (at, _) in json.match_indices('7') {
            assert_ne!(hash(&format!("{}8{}", &json[..at], &json[at + 1..])), hash(json));
        }
        assert_ne!(ContentHash::of_json("{}", "v1"), ContentHash::of_json("{}", "v2"));
    }
}
