//! [`RawBatch`]: undecoded items as received, with the positions of their identity fields.
//!
//! The parsers fill a batch with each object's unparsed JSON. They find the identity fields in the same pass that finds
//! the object's end. A batch keeps all of its bytes in one allocation.
//!
//! ```
//! use informer_core::object::Key;
//! use informer_core::wire::{ItemKind, RawBatch};
//!
//! let mut batch = RawBatch::new();
//! batch.push(ItemKind::Added, br#"{"metadata": {"namespace": "web", "name": "a", "resourceVersion": "7"}}"#);
//! let item = batch.get(0);
//! assert_eq!((item.namespace, item.name, item.version, item.uid), ("web", "a", "7", ""));
//! assert_eq!(item.key(), Some(Key::new("web", "a")));
//! ```

use super::excerpt::excerpt;
use super::json::scan::{Field, Marks, OF_ITEM, Scanner, Shape, Span, unescape};
use super::json::value_buffer::Json;
use super::limits::{DEPTH, MAX_FRAME_BYTES};
use crate::object::protobuf::PARTIAL_KIND;
use crate::object::protobuf::reader::{Payload, first_fields};
use crate::object::{ContentHash, Key, Resource, repair_utf8};
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::ops::Range;

/// A longer value takes over its buffer instead of being copied. It is also the step by which a large batch grows.
const MAX_COPIED: usize = 256 << 10;

/// How the server reported an object.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ItemKind {
    /// As an item of a list.
    Listed,
    /// The object was created or started to match the watch's selectors.
    Added,
    /// The object changed.
    Modified,
    /// The object was deleted or stopped matching. The JSON is its last state.
    Deleted,
}

/// Undecoded items in the order received.
#[derive(Clone, Default)]
pub struct RawBatch {
    bytes: Vec<u8>,
    items: Vec<Entry>,
    /// The kind of items that name none, taken from the kind of their list.
    pub(crate) default_kind: Option<Box<str>>,
    /// `PartialObjectMetadata` was requested, so that kind is not reported as the kind of an item.
    pub(crate) metadata_only: bool,
}

/// The position of one item in the batch's buffer, and what the parser found in it.
#[derive(Clone)]
struct Entry {
    start: usize,
    length: u32,
    kind: ItemKind,
    too_deep: bool,
    /// The item is protobuf. Never set in a batch that a user can see.
    protobuf: bool,
    /// The item is a deletion whose version is older than an earlier event's.
    is_behind_cursor: bool,
    /// The identity fields, relative to `start`. A string with escapes is stored unescaped after the JSON.
    spans: [Span; OF_ITEM.end],
}

impl RawBatch {
    /// An empty batch; allocates nothing.
    pub fn new() -> Self {
        Self::default()
    }

    /// The number of items.
    pub fn len(&self) -> usize {
        self.items.len()
    }

    /// True if there is no item.
    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// The size of all items and their bookkeeping, which is what the batch counts for in a memory budget.
    pub fn bytes_len(&self) -> usize {
        self.bytes.len() + self.items.len() * size_of::<Entry>()
    }

    /// The size of the items alone.
    pub(crate) fn content_len(&self) -> usize {
        self.items.iter().map(|entry| entry.length as usize).sum()
    }

    /// The kind and version of each item. Cheaper than [`iter`](Self::iter), which validates every identity field.
    pub(crate) fn kinds_and_versions(&self) -> impl Iterator<Item = (ItemKind, &str)> {
        self.items.iter().map(|entry| {
            let span = entry.spans[Field::Version as usize];
            let version = &self.bytes[entry.start..][span.start as usize..span.end as usize];
            (entry.kind, core::str::from_utf8(version).unwrap_or_default())
        })
    }

    /// Marks the deletion at `index` as older than an earlier event, so that its version does not become the store's.
    pub(crate) fn mark_behind_cursor(&mut self, index: usize) {
        self.items[index].is_behind_cursor = true;
    }

    pub(crate) fn is_behind_cursor(&self, index: usize) -> bool {
        self.items[index].is_behind_cursor
    }

    /// Drops the items that `keep` rejects. Their bytes are freed with the batch.
    pub(crate) fn retain(&mut self, keep: impl Fn(&RawItem<'_>) -> bool) {
        let mut items = core::mem::take(&mut self.items);
        items.retain(|entry| keep(&self.item(entry)));
        self.items = items;
    }

    /// Drops the items after the first `len`.
    pub(crate) fn truncate(&mut self, len: usize) {
        if let Some(first_dropped) = self.items.get(len) {
            self.bytes.truncate(first_dropped.start);
            self.items.truncate(len);
        }
    }

    /// The item at `index`.
    ///
    /// # Panics
    ///
    /// If `index` is not less than [`len`](Self::len).
    pub fn get(&self, index: usize) -> RawItem<'_> {
        self.item(&self.items[index])
    }

    /// The items, in the order received.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = RawItem<'_>> {
        self.items.iter().map(|entry| self.item(entry))
    }

    /// The hash of the item at `index`, with a [seed](ContentHash::seed) for its API version.
    pub(crate) fn content_hash(&self, index: usize, seed: u64) -> ContentHash {
        let entry = &self.items[index];
        let range = |field: Field| {
            let span = entry.spans[field as usize];
            span.start as usize..span.end as usize
        };
        let json = &self.bytes[entry.start..][..entry.length as usize];
        if entry.protobuf {
            return ContentHash::of_protobuf(seed, json);
        }
        ContentHash::new(seed, json, range(Field::ApiVersion), range(Field::Kind))
    }

    /// True if [`RawItem::json`] of the item at `index` holds protobuf instead.
    pub(crate) fn is_protobuf(&self, index: usize) -> bool {
        self.items[index].protobuf
    }

    /// Removes all items and keeps the memory for the next ones.
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.items.clear();
        self.default_kind = None;
    }

    /// Appends one object and scans it for its identity. This is for preloaded lists and tests; the parsers scan as
    /// they read. Input that is not an object is appended without an identity, and input beyond 1 GiB is truncated.
    pub fn push(&mut self, kind: ItemKind, json: &[u8]) {
        let json = json.trim_ascii();
        let json = &json[..json.len().min(MAX_FRAME_BYTES)];
        let mut scanner = Scanner::new(Shape::Item, DEPTH);
        let is_whole = scanner.scan(json).is_ok_and(|end| end == Some(json.len()));
        self.append(kind, Json::Borrowed(json), 0..json.len(), if is_whole { scanner.marks() } else { &Marks::NONE });
    }

    /// Reserves room for the items of a body chunk of this size, to avoid growing repeatedly.
    pub(crate) fn reserve(&mut self, bytes: usize) {
        self.bytes.reserve(bytes);
    }

    /// Appends the items of another batch.
    pub(crate) fn extend(&mut self, other: &RawBatch) {
        self.default_kind = self.default_kind.take().or_else(|| other.default_kind.clone());
        self.metadata_only |= other.metadata_only;
        let offset = self.bytes.len();
        self.bytes.extend_from_slice(&other.bytes);
        self.items.extend(other.items.iter().map(|entry| Entry { start: entry.start + offset, ..entry.clone() }));
    }

    /// Appends the range `object` of a scanned value, with its marks.
    pub(crate) fn append(&mut self, kind: ItemKind, value: Json<'_>, object: Range<usize>, marks: &Marks) {
        let base = object.start as u32;
        let length = object.len();
        let start = match value {
            // Take the buffer, because copying a long value would briefly double its memory.
            Json::Buffered(buffer) if self.bytes.is_empty() && length > MAX_COPIED => {
                self.bytes = core::mem::take(buffer);
                self.bytes.truncate(object.end);
                if self.bytes.capacity() > 2 * self.bytes.len() {
                    self.bytes.shrink_to_fit();
                }
                object.start
            }
            Json::Buffered(_) | Json::Borrowed(_) => {
                let start = self.bytes.len();
                self.grow(length);
                self.bytes.extend_from_slice(&value[object]);
                start
            }
        };

        // The marks count from the start of the frame, and the spans of an entry from that of its object. A field that
        // is not plain text gets a decoded copy behind the object.
        let json = start..start + length;
        let mut spans = marks.item_spans();
        for (index, span) in spans.iter_mut().enumerate().filter(|(_, span)| span.is_present()) {
            span.start -= base;
            span.end -= base;
            let raw = span.of(&self.bytes[json.clone()]);
            if marks.is_escaped(index) || !raw.is_ascii() {
                let text = unescape(repair_utf8(raw).as_bytes()).unwrap_or_default();
                let offset = self.bytes.len() - start;
                self.bytes.extend_from_slice(text.as_bytes());
                *span = Span::new(offset, self.bytes.len() - start);
            }
        }
        self.items.push(Entry {
            start,
            length: length as u32,
            kind,
            too_deep: marks.is_too_deep(),
            protobuf: false,
            is_behind_cursor: false,
            spans,
        });
    }

    /// Appends a protobuf object, followed by the parts of its identity that it does not contain.
    pub(crate) fn append_protobuf(&mut self, kind: ItemKind, api_version: &str, object_kind: &str, object: &[u8]) {
        // `metadata` is field 1 of every object, and the identity is among the first six fields of `ObjectMeta`.
        let metadata = first_fields(object).and_then(|[metadata]| first_fields(metadata.bytes()?));
        let [name, _, namespace, _, uid, version] = metadata.unwrap_or([Payload::Absent; 6]);
        let [namespace, name, uid, version] =
            [namespace, name, uid, version].map(|text| repair_utf8(text.bytes().unwrap_or_default()));
        let identity = [&*namespace, &*name, &*uid, &*version, api_version, object_kind];
        self.grow(object.len() + api_version.len() + object_kind.len());
        let start = self.bytes.len();
        self.bytes.extend_from_slice(object);
        let spans = identity.map(|text| {
            let mut from = text.as_ptr().addr().wrapping_sub(object.as_ptr().addr());
            let is_inside_object = from < object.len();
            if !is_inside_object {
                from = self.bytes.len() - start;
                self.bytes.extend_from_slice(text.as_bytes());
            }
            Span::new(from, from + text.len())
        });
        self.items.push(Entry {
            start,
            length: object.len() as u32,
            kind,
            too_deep: false,
            protobuf: true,
            is_behind_cursor: false,
            spans,
        });
    }

    /// Makes room for `length` more bytes. A large batch grows in steps instead of doubling.
    fn grow(&mut self, length: usize) {
        if self.bytes.len() > MAX_COPIED && self.bytes.capacity() - self.bytes.len() < length {
            self.bytes.reserve_exact(length.max(MAX_COPIED));
        }
        self.bytes.reserve(length);
    }

    fn item(&self, entry: &Entry) -> RawItem<'_> {
        let bytes = &self.bytes[entry.start..];
        let text = |field: Field| core::str::from_utf8(entry.spans[field as usize].of(bytes)).unwrap_or("");
        let is_partial = self.metadata_only && text(Field::Kind) == PARTIAL_KIND;
        let type_text = |field| if is_partial { "" } else { text(field) };
        RawItem {
            kind: entry.kind,
            json: &bytes[..entry.length as usize],
            namespace: text(Field::Namespace),
            name: text(Field::Name),
            uid: text(Field::Uid),
            version: text(Field::Version),
            api_version: type_text(Field::ApiVersion),
            object_kind: type_text(Field::Kind),
            too_deep: entry.too_deep,
        }
    }
}

impl fmt::Debug for RawBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

/// One object as received. A field is empty if it is missing or not a string. Invalid UTF-8 in it becomes U+FFFD.
///
/// If a field is duplicated, the last one wins, and a second `metadata` replaces the first entirely. serde_json's maps
/// and `k8s-openapi`'s types do the same, and types that derive `Deserialize` reject the object, so the identity and
/// the decoded value cannot disagree. Go's decoder would merge the two, but an API server writes no duplicates.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct RawItem<'a> {
    /// How the server reported the object.
    pub kind: ItemKind,
    /// The object's exact bytes. Brackets are balanced and strings are terminated; nothing else is validated.
    pub json: &'a [u8],
    /// `metadata.namespace`.
    pub namespace: &'a str,
    /// `metadata.name`.
    pub name: &'a str,
    /// `metadata.uid`.
    pub uid: &'a str,
    /// `metadata.resourceVersion`.
    pub version: &'a str,
    /// `apiVersion`. The items of a typed list have none.
    pub api_version: &'a str,
    /// The object's `kind`. The items of a typed list have none.
    pub object_kind: &'a str,
    /// The object is nested deeper than [`Limits::depth`](super::Limits::depth) allows.
    pub too_deep: bool,
}

impl RawItem<'_> {
    /// The item's share of [`RawBatch::bytes_len`], excluding unescaped copies of its strings.
    pub(crate) fn bytes_len(&self) -> usize {
        self.json.len() + size_of::<Entry>()
    }

    /// The object's key. `None` if it has no name, or if a slash in its name or namespace would make the key ambiguous.
    pub fn key(&self) -> Option<Key> {
        self.has_key().then(|| Key::new(self.namespace, self.name))
    }

    pub(crate) fn has_key(&self) -> bool {
        !self.name.is_empty() && !self.name.contains('/') && !self.namespace.contains('/')
    }
}

impl fmt::Debug for RawItem<'_> {
    /// Prints only the identity, because the JSON may hold a Secret's data.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {}/{}@{} ({} bytes)", self.kind, self.namespace, self.name, self.version, self.json.len())
    }
}

/// Returns the reason if the item's kind or API version is not that of `resource`. A resource without a known kind
/// accepts any kind.
pub(crate) fn foreign(raw: &RawItem<'_>, resource: &Resource) -> Option<String> {
    let wrong_kind = !raw.object_kind.is_empty() && !resource.kind.is_empty() && raw.object_kind != resource.kind;
    let wrong_version = !raw.api_version.is_empty() && !resource.is_api_version(raw.api_version);
    (wrong_kind || wrong_version).then(|| {
        let kind = if resource.kind.is_empty() { "an object".into() } else { format!("a {}", resource.kind) };
        let of = resource.api_version();
        let [its_kind, its_version] = [raw.object_kind, raw.api_version].map(|text| excerpt(text.as_bytes()));
        format!("it is a {its_kind} of {its_version}, not {kind} of {of}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(json: &str) -> RawBatch {
        let mut batch = RawBatch::new();
        batch.push(ItemKind::Listed, b"{}"); // so that positions do not start at 0
        batch.push(ItemKind::Modified, json.as_bytes());
        batch
    }

    #[test]
    fn extend_preserves_items() {
        let mut first = RawBatch::new();
        let mut second = RawBatch::new();
        first.push(ItemKind::Added, br#"{"metadata":{"name":"a"}}"#);
        second.push(ItemKind::Modified, br#"{"metadata":{"name":"b\u0063"}}"#);
        second.push(ItemKind::Deleted, br#"{"metadata":{"name":"d"}}"#);
        let each: Vec<_> = first.iter().chain(second.iter()).map(|item| format!("{item:?} {:?}", item.json)).collect();
        let mut both = first.clone();
        both.extend(&second);
        assert_eq!(both.iter().map(|item| format!("{item:?} {:?}", item.json)).collect::<Vec<_>>(), each);
        assert_eq!(both.bytes_len(), first.bytes_len() + second.bytes_len());
    }

    #[test]
    fn an_item_has_its_identity_and_its_bytes() {
        let json = r#"{"kind":"Pod","apiVersion":"v1","metadata":{"labels":{"name":"no"},"name":"a","namespace":"n",
            "ownerReferences":[{"uid":"no","name":"no","kind":"no"}],"uid":"u","resourceVersion":"8"},"spec":{"name":"no",
            "metadata":{"name":"no"}},"status":{"kind":"no"}}"#;
        let batch = batch(json);
        let item = batch.get(1);
        assert_eq!((item.api_version, item.object_kind), ("v1", "Pod"));
        assert_eq!((item.namespace, item.name, item.uid, item.version), ("n", "a", "u", "8"));
        assert_eq!((item.kind, item.json), (ItemKind::Modified, json.as_bytes()));
        assert_eq!(item.key(), Some(Key::new("n", "a")));
        assert_eq!(format!("{item:?}"), format!("Modified n/a@8 ({} bytes)", json.len()));
        assert_eq!((batch.len(), batch.iter().len()), (2, 2));
    }

    #[test]
    fn escapes_in_keys_and_texts_are_decoded() {
        let batch = batch(r#"{"met\u0061data":{"n\u0061me":"\u0061\ud83d\ude00","uid":"a\"b","namespace":"\ud83d"}}"#);
        let item = batch.get(1);
        assert_eq!((item.name, item.uid, item.namespace), ("a😀", "a\"b", ""));
        assert!(item.json.ends_with(br#""\ud83d"}}"#));
        assert_eq!(batch.get(0).json, b"{}");
    }

    #[test]
    fn invalid_utf8_in_the_identity_is_replaced() {
        let mut batch = RawBatch::new();
        batch.push(ItemKind::Listed, b"{\"metadata\":{\"name\":\"a\xff\",\"uid\":\"\\n\xff\",\"namespace\":\"n\"}}");
        assert_eq!((batch.get(0).name, batch.get(0).uid, batch.get(0).namespace), ("a\u{fffd}", "\n\u{fffd}", "n"));
        assert_eq!(batch.get(0).key(), Some(Key::new("n", "a\u{fffd}")));
    }

    #[test]
    fn the_last_of_duplicate_fields_counts() {
        let fields = |json: &str| {
            let batch = batch(json);
            let item = batch.get(1);
            format!("{} {}", item.name, item.uid)
        };
        assert_eq!(fields(r#"{"metadata":{"name":"a","name":"b","uid":"u"}}"#), "b u");
        assert_eq!(fields(r#"{"metadata":{"name":"\t","name":"b"}}"#), "b ");
        assert_eq!(fields(r#"{"metadata":{"name":"a","name":null}}"#), " ");
        assert_eq!(fields(r#"{"metadata":{"name":"a","uid":"u"},"metadata":{"name":"b"}}"#), "b ");
        assert_eq!(fields(r#"{"metadata":{"name":"a"},"metadata":null}"#), " ");
        assert_eq!(fields(r#"{"metadata":{"name":{"name":"x"},"uid":["u"]}}"#), " ");
    }

    #[test]
    fn only_a_clean_name_makes_a_key() {
        let key = |namespace: &str, name: &str| {
            batch(&format!(r#"{{"metadata":{{"name":"{name}","namespace":"{namespace}"}}}}"#)).get(1).key()
        };
        assert_eq!(key("", "a"), Some(Key::new("", "a")));
        assert_eq!(key("n", ""), None);
        assert_eq!(key("", "n/a"), None);
        assert_eq!(key("n/m", "a"), None);
    }

    #[test]
    fn non_object_has_no_identity() {
        for json in ["", "null", "[{\"metadata\":{\"name\":\"a\"}}]", "{\"metadata\":{\"name\":\"a\"}", "{}{}", "<p>"] {
            assert_eq!(batch(json).get(1).key(), None, "{json}");
            assert_eq!(batch(json).get(1).json, json.as_bytes());
        }
    }

    #[test]
    fn clearing_keeps_the_memory() {
        let mut batch = batch("{}");
        let capacity = batch.bytes.capacity();
        batch.clear();
        assert_eq!((batch.len(), batch.bytes_len(), batch.bytes.capacity()), (0, 0, capacity));
        assert!(batch.is_empty());
    }
}
