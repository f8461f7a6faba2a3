//! Saves a cache, so that the next run can start from it.
//!
//! A program normally starts with an empty cache and cannot know what was deleted while it was down. With saved state
//! ([`Store::preload`], [`InformerConfig::preloaded`]):
//!
//! - Readers see the saved objects immediately, but nothing is synced before the first complete list.
//! - That list is a consistent read, and decodes every object again. A transform's saved result stays if its object is unchanged.
//! - Once the list is complete, each handler receives the saved objects as initial adds, then the differences with
//!   cause [`Relist`](crate::listener::Cause::Relist), and is then synced. Deletes have an unknown final state.
//! - A handler added later receives the current state. The adapters also give it the deletions that the first list found.
//!
//! The format is JSON Lines: a header, then one line per object. The caller converts values to and from JSON; the key,
//! uid and version are stored separately, so a transform may drop them. The header names the collection and the schema,
//! and a mismatch is an error.
//!
//! Unknown fields are ignored. The first line is the header:
//!
//! - `informerState`: The format version, `1`.
//! - `origin`: Optional. `group`, `version`, `resource`, `namespaces`, `labelSelector` and `fieldSelector`. All must
//!   match the informer.
//! - `of`: The collection in words. Checked only if there is no `origin` to compare.
//! - `schema`: The name given to `InformerSpec::schema`, or else the Rust type name, which is compared without module
//!   paths.
//! - `resourceVersion`: The version that the cache was synced to.
//! - `objects`: The number of lines that follow. A truncated file is rejected.
//! - `earlier`: Optional. How many of the first lines are objects that the cache had deleted or replaced. Their keys
//!   can occur again.
//!
//! Each further line is one object:
//!
//! - `key`, `uid`, `resourceVersion`: The object's identity.
//! - `contentHash`: Optional and opaque. A fingerprint of the JSON or protobuf that the server sent.
//! - `object`: The cached value, after any transform, as your function serialized it.
//!
//! ```
//! use informer_core::store::checkpoint::Saved;
//! use informer_core::store::Store;
//! use informer_core::{DynamicObject, Obj, Object, Resource, Version};
//!
//! let pods = Resource::namespaced("", "v1", "pods", "Pod");
//! let json = br#"{"metadata": {"namespace": "web", "name": "a", "uid": "u", "resourceVersion": "7"}}"#;
//! let pod = Obj::of(DynamicObject::decode(json, &pods).unwrap()).unwrap();
//! let saved = Saved::new("pods", [pod], Version::new("9"));
//! let lines: Vec<String> = saved.lines(|pod| Ok(pod.json().to_string())).collect::<Result<_, _>>().unwrap();
//!
//! let lines = lines.iter().map(String::as_str);
//! let again = Saved::read("pods", lines, |json| DynamicObject::decode(json.as_bytes(), &pods)).unwrap();
//! let mut store = Store::new(7);
//! store.preload(again.objects().iter().cloned(), again.version().clone());
//! assert_eq!(store.get("web/a").unwrap().json(), std::str::from_utf8(json).unwrap());
//! assert!(!store.is_populated() && store.version() == *"9");
//! ```
//!
//! With a type that implements serde's traits:
//!
//! ```
//! use informer_core::store::checkpoint::{Saved, SavedError};
//! use informer_core::{Key, Obj, Uid, Version};
//!
//! #[derive(serde::Serialize, serde::Deserialize)]
//! struct Widget {
//!     size: u32,
//! }
//!
//! let widget = Obj::new(Key::new("web", "a"), Uid::new("u"), Version::new("7"), Widget { size: 3 });
//! let saved = Saved::new("widgets", [widget], Version::new("9"));
//! let lines = saved.lines(|widget| Ok(serde_json::to_string(widget)?)).collect::<Result<Vec<_>, _>>()?;
//!
//! let lines = lines.iter().map(String::as_str);
//! let again = Saved::<Widget>::read("widgets", lines, |json| Ok(serde_json::from_str(json)?))?;
//! assert_eq!(again.objects()[0].size, 3);
//! # Ok::<(), SavedError>(())
//! ```
//!
//! [`InformerConfig::preloaded`]: crate::informer::InformerConfig::preloaded

pub(crate) mod history;
mod origin;
pub(crate) mod unfinished;

#[doc(hidden)]
pub use origin::Origin;

use super::{BadItem, Store};
use crate::escape::shorten;
use crate::object::{ContentHash, DecodeError, Key, Obj, UidRef, Version};
use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::any::type_name;
use core::fmt;
use origin::same_type_name;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use xxhash_rust::xxh64::xxh64;

/// The version of the file format.
const FORMAT_VERSION: u32 = 1;

/// The objects of a collection at one resource version, from which a later run can start.
///
/// `Informer::save` returns it, and `InformerSpec::read_saved` reads it back. Both have an example.
#[derive(Clone)]
pub struct Saved<T> {
    of: String,
    origin: Option<Origin>,
    schema: String,
    /// The earlier objects, and then the cached ones.
    objects: Vec<Obj<T>>,
    /// How many of `objects` the cache had deleted or replaced.
    earlier: usize,
    version: Version,
}

/// The first line of a saved state.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Header<'a> {
    informer_state: u32,
    #[serde(borrow)]
    of: Cow<'a, str>,
    /// May be absent, which turns the schema check off.
    #[serde(borrow, default)]
    schema: Cow<'a, str>,
    #[serde(borrow)]
    resource_version: Cow<'a, str>,
    objects: usize,
    /// How many of the objects are earlier ones. They come first, so a reader that ignores this field reports their
    /// deletion too, and lets a cached object replace an earlier one of its key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    earlier: Option<usize>,
    /// Absent in files of release 0.1.0, and in a state that no informer saved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    origin: Option<Origin>,
}

/// The line of one object, for writing.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Written<'a> {
    key: &'a str,
    uid: String,
    resource_version: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    content_hash: Option<String>,
    object: &'a RawValue,
}

/// The line of one object, for reading.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Read<'a> {
    #[serde(borrow)]
    key: Cow<'a, str>,
    #[serde(borrow)]
    uid: Cow<'a, str>,
    #[serde(borrow)]
    resource_version: Cow<'a, str>,
    content_hash: Option<String>,
    #[serde(borrow)]
    object: &'a RawValue,
}

impl<T> Saved<T> {
    /// Creates a state from the objects of a collection at `version`. `of` names the collection, as in `pods in
    /// namespace "web"`; an empty string turns that check off.
    pub fn new(of: &str, objects: impl IntoIterator<Item = Obj<T>>, version: Version) -> Self {
        let schema = type_name::<T>().to_string();
        Saved { of: of.to_string(), origin: None, schema, objects: objects.into_iter().collect(), earlier: 0, version }
    }

    /// Sets the schema name, which defaults to the name of `T`. Change it when the saved values are no longer usable, as
    /// after a change of the transform, so that older files are rejected.
    #[must_use]
    pub fn with_schema(mut self, schema: &str) -> Self {
        self.schema = schema.to_string();
        self
    }

    /// Records what the informer was watching.
    #[doc(hidden)]
    #[must_use]
    pub fn with_origin(self, origin: Origin) -> Self {
        Saved { of: origin.label(), origin: Some(origin), ..self }
    }

    /// Checks that an informer with this origin and schema may start from this state.
    #[doc(hidden)]
    pub fn check_for(&self, origin: &Origin, schema: &str) -> Result<(), SavedError> {
        self.check(&origin.label(), Some(origin), schema)
    }

    fn check(&self, of: &str, origin: Option<&Origin>, schema: &str) -> Result<(), SavedError> {
        match self.origin.as_ref().zip(origin) {
            Some((is, wanted)) if is != wanted => {
                return Err(SavedError::Other { is: is.describe_against(wanted), wanted: wanted.describe_against(is) });
            }
            Some(_) => {}
            None => SavedError::check_of(&self.of, of)?,
        }
        if schema == type_name::<T>() && same_type_name(&self.schema, schema) {
            return Ok(());
        }
        SavedError::check_schema(&self.schema, schema)
    }

    /// Captures a store, or returns `None` if it has no resource version yet. Undecodable versions are omitted; the
    /// next list finds them again.
    pub fn of_store(of: &str, store: &Store<T>) -> Option<Self> {
        let version = store.version().to_version();
        (!version.is_empty()).then(|| Saved::new(of, store.iter().cloned(), version))
    }

    /// The name of the collection. May be empty.
    pub fn of(&self) -> &str {
        &self.of
    }

    /// The schema name: the name of `T`, unless [overridden](Self::with_schema).
    pub fn schema(&self) -> &str {
        &self.schema
    }

    /// The objects.
    ///
    /// A state from `Informer::save` begins with the objects whose deletion a consumer has not finished, and then has
    /// the cached ones. So a key can occur more than once, and its last object is the newest.
    pub fn objects(&self) -> &[Obj<T>] {
        &self.objects
    }

    /// The resource version that the cache was synced to.
    pub fn version(&self) -> &Version {
        &self.version
    }

    /// Returns the objects and the resource version.
    pub fn into_parts(self) -> (Vec<Obj<T>>, Version) {
        (self.objects, self.version)
    }

    /// Puts those of the `earlier` objects in front that the cached ones have replaced or lack.
    pub(crate) fn with_earlier(mut self, earlier: Vec<Obj<T>>) -> Self {
        let mut objects = history::missing_from(earlier, &self.objects);
        self.earlier += objects.len();
        objects.append(&mut self.objects);
        Saved { objects, ..self }
    }

    /// Removes and returns the earlier objects.
    pub(crate) fn take_earlier(&mut self) -> Vec<Obj<T>> {
        self.objects.drain(..core::mem::take(&mut self.earlier)).collect()
    }

    /// Serializes the state as lines without line feeds. `json` serializes one value.
    ///
    /// The manual's page "Embedding" saves a cache to a file.
    pub fn lines<'a>(
        &'a self,
        json: impl Fn(&T) -> Result<String, DecodeError> + 'a,
    ) -> impl Iterator<Item = Result<String, SavedError>> + 'a {
        let header = Header {
            informer_state: FORMAT_VERSION,
            of: Cow::Borrowed(&self.of),
            schema: Cow::Borrowed(&self.schema),
            resource_version: Cow::Borrowed(self.version.as_str()),
            objects: self.objects.len(),
            earlier: (self.earlier > 0).then_some(self.earlier),
            origin: self.origin.clone(),
        };
        let header = serde_json::to_string(&header).map_err(|error| SavedError::at(1, error));
        let line = move |(at, object): (usize, &Obj<T>)| {
            let bad = |error: &dyn fmt::Display| {
                let bad = BadItem::new(Some(object.key().to_key()), object.version().to_version(), error);
                SavedError::at(at + 2, bad)
            };
            let mut json = json(object.value()).map_err(|error| bad(&error))?;
            if json.contains(['\n', '\r']) {
                // These are between tokens, because JSON escapes them inside strings.
                json = json.replace(['\n', '\r'], " ");
            }
            let raw: Box<RawValue> = RawValue::from_string(json).map_err(|error| bad(&error))?;
            let written = Written {
                key: object.key().as_str(),
                uid: object.uid().to_string(),
                resource_version: object.version().as_str(),
                content_hash: Obj::content_hash(object)
                    .map(|hash| format!("{:016x}", hash.to_bits() ^ mask(&self.schema, &raw))),
                object: &raw,
            };
            serde_json::to_string(&written).map_err(|error| bad(&error))
        };
        core::iter::once(header).chain(self.objects.iter().enumerate().map(line))
    }

    /// Parses the output of [`lines`](Self::lines). `build` deserializes one value. Transforms are not applied again.
    ///
    /// # Errors
    ///
    /// If a line is invalid, missing or extra, or the state belongs to another collection than `of` (when both are
    /// named) or another type than `T`. Module paths in type names are ignored. After an error, start without saved
    /// state.
    pub fn read<'a>(
        of: &str,
        lines: impl IntoIterator<Item = &'a str>,
        build: impl FnMut(&str) -> Result<T, DecodeError>,
    ) -> Result<Self, SavedError> {
        Saved::read_as(of, type_name::<T>(), lines, build)
    }

    /// Parses a state that was written with a [custom schema name](Self::with_schema).
    ///
    /// # Errors
    ///
    /// As [`read`](Self::read).
    pub fn read_as<'a>(
        of: &str,
        schema: &str,
        lines: impl IntoIterator<Item = &'a str>,
        build: impl FnMut(&str) -> Result<T, DecodeError>,
    ) -> Result<Self, SavedError> {
        Saved::parse(of, None, schema, lines, build)
    }

    /// Reads a state for an informer with this origin and schema.
    #[doc(hidden)]
    pub fn read_for<'a>(
        origin: &Origin,
        schema: &str,
        lines: impl IntoIterator<Item = &'a str>,
        build: impl FnMut(&str) -> Result<T, DecodeError>,
    ) -> Result<Self, SavedError> {
        Saved::parse(&origin.label(), Some(origin), schema, lines, build)
    }

    /// Parses and validates a saved state. `build` decodes the JSON of each object.
    fn parse<'a>(
        of: &str,
        origin: Option<&Origin>,
        schema: &str,
        lines: impl IntoIterator<Item = &'a str>,
        mut build: impl FnMut(&str) -> Result<T, DecodeError>,
    ) -> Result<Self, SavedError> {
        let mut lines = lines.into_iter();
        let header = lines.next().ok_or_else(|| SavedError::at(1, "the file is empty"))?;
        let header: Header<'_> =
            serde_json::from_str(header).map_err(|error| SavedError::at(1, DecodeError::from(error)))?;
        if header.informer_state != FORMAT_VERSION {
            let format = header.informer_state;
            return Err(SavedError::at(
                1,
                format_args!("unsupported format version {format}, expected {FORMAT_VERSION}"),
            ));
        }
        let saved = Saved {
            of: header.of.into_owned(),
            origin: header.origin,
            schema: header.schema.into_owned(),
            objects: Vec::new(),
            earlier: header.earlier.unwrap_or(0),
            version: Version::new(&header.resource_version),
        };
        if saved.earlier > header.objects {
            return Err(SavedError::at(1, "the header counts more earlier objects than objects"));
        }
        saved.check(of, origin, schema)?;

        let mut objects = Vec::new();
        for (at, line) in lines.enumerate() {
            let at = at + 2;
            let read: Read<'_> =
                serde_json::from_str(line).map_err(|error| SavedError::at(at, DecodeError::from(error)))?;
            let key: Key = read.key.parse().map_err(|error| SavedError::at(at, error))?;
            let version = Version::new(&read.resource_version);
            let value = build(read.object.get())
                .map_err(|error| SavedError::at(at, BadItem::new(Some(key.clone()), version.clone(), error)))?;
            let hash = match read.content_hash.and_then(|hex| u64::from_str_radix(&hex, 16).ok()) {
                Some(masked) => ContentHash::from_bits(masked ^ mask(schema, read.object)),
                // Matches if the object was saved exactly as the server sends it.
                None => origin.and_then(|origin| ContentHash::of_json(read.object.get(), &origin.version)),
            };
            objects.push(Obj::made(0, "", key.as_str(), UidRef::of(&read.uid), version.as_str(), hash, value));
        }
        if objects.len() != header.objects {
            let found = objects.len();
            let expected = header.objects;
            return Err(SavedError::at(
                found + 1,
                format_args!("the file ends after {found} objects, expected {expected}"),
            ));
        }
        Ok(Saved { schema: schema.to_string(), objects, ..saved })
    }
}

/// Ties a recorded hash to the line and type that it was written with. If the line is edited, or is read as a type from another
/// module that may have more fields, the hash no longer matches and the first list replaces the object.
fn mask(schema: &str, object: &RawValue) -> u64 {
    xxh64(object.get().as_bytes(), xxh64(schema.as_bytes(), 0))
}

impl<T> fmt::Debug for Saved<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} objects of {:?} at version {}", self.objects.len(), self.of, self.version)
    }
}

/// Why a saved state cannot be used or written.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum SavedError {
    /// A line is invalid.
    Line {
        /// The line number, starting at 1.
        line: usize,
        /// What is wrong with it.
        reason: String,
    },
    /// The state belongs to another resource, API version, namespace or selector.
    Other {
        /// The collection that was saved.
        is: String,
        /// The expected collection.
        wanted: String,
    },
    /// The objects were saved with another schema name.
    OtherSchema {
        /// The saved schema name.
        is: String,
        /// The expected schema name.
        wanted: String,
    },
}

impl SavedError {
    fn at(line: usize, reason: impl fmt::Display) -> Self {
        SavedError::Line { line, reason: shorten(&reason.to_string()).into() }
    }

    /// Checks that two collection names match. An empty name matches any other.
    ///
    /// # Errors
    ///
    /// [`SavedError::Other`] if they differ.
    pub fn check_of(is: &str, wanted: &str) -> Result<(), Self> {
        if is == wanted || is.is_empty() || wanted.is_empty() {
            return Ok(());
        }
        Err(SavedError::Other { is: shorten(is).into(), wanted: wanted.to_string() })
    }

    /// Checks that two schema names match. An empty name matches any other.
    ///
    /// # Errors
    ///
    /// [`SavedError::OtherSchema`] if they differ.
    pub fn check_schema(is: &str, wanted: &str) -> Result<(), Self> {
        if is == wanted || is.is_empty() || wanted.is_empty() {
            return Ok(());
        }
        Err(SavedError::OtherSchema { is: shorten(is).into(), wanted: wanted.to_string() })
    }
}

impl fmt::Display for SavedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SavedError::Line { line, reason } => write!(f, "line {line} of a saved state: {reason}"),
            SavedError::Other { is, wanted } => {
                write!(f, "the saved state belongs to {is}, not to {wanted}; start without it or use the matching file")
            }
            SavedError::OtherSchema { is, wanted } => {
                write!(f, "the saved state has schema {is}, not {wanted}; start without it")
            }
        }
    }
}

crate::debug_is_display!(SavedError);

impl core::error::Error for SavedError {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::Uid;

    fn saved() -> Saved<u32> {
        let object = |name: &str, value: u32| {
            Obj::new(Key::new("web", name), Uid::new("u"), Version::new(&value.to_string()), value)
        };
        Saved::new("numbers", [object("a", 7), object("b", 8)], Version::new("9"))
    }

    fn lines() -> Vec<String> {
        // The value contains a line feed, as from a pretty printer.
        saved().lines(|value| Ok(format!("{{\n\"n\": {value}}}"))).collect::<Result<_, _>>().unwrap()
    }

    fn read(of: &str, lines: &[String]) -> Result<Saved<u32>, SavedError> {
        Saved::read(of, lines.iter().map(String::as_str), |json| {
            let digits: String = json.chars().filter(char::is_ascii_digit).collect();
            digits.parse().map_err(DecodeError::new)
        })
    }

    #[test]
    fn state_round_trips_with_one_line_per_object() {
        let lines = lines();
        assert_eq!(lines[0], r#"{"informerState":1,"of":"numbers","schema":"u32","resourceVersion":"9","objects":2}"#);
        assert_eq!(lines[1], r#"{"key":"web/a","uid":"u","resourceVersion":"7","object":{ "n": 7}}"#);
        let again = read("numbers", &lines).unwrap();
        assert_eq!(format!("{:?} {:?}", again, again.objects()), format!("{:?} {:?}", saved(), saved().objects()));
        assert_eq!(again.objects().iter().map(|object| **object).collect::<Vec<_>>(), [7, 8]);
    }

    #[test]
    fn earlier_objects_come_first_and_round_trip() {
        let replaced = Obj::new(Key::new("web", "a"), Uid::new("u"), Version::new("3"), 3);
        let saved = saved().with_earlier(Vec::from([replaced]));
        let mut lines: Vec<String> = saved.lines(|value| Ok(value.to_string())).collect::<Result<_, _>>().unwrap();
        assert!(lines[0].ends_with(r#""objects":3,"earlier":1}"#), "{}", lines[0]);

        let mut again = read("numbers", &lines).unwrap();
        assert_eq!(format!("{:?} {:?}", again.take_earlier(), again.objects()), "[web/a@3] [web/a@7, web/b@8]");

        // A reader that does not know the field must end with the cached objects.
        lines[0] = lines[0].replace("earlier", "unknown");
        let (objects, version) = read("numbers", &lines).unwrap().into_parts();
        let mut store = Store::new(1);
        store.preload(objects, version);
        assert_eq!(**store.get("web/a").unwrap(), 7);

        lines[0] = lines[0].replace(r#""unknown":1"#, r#""earlier":4"#);
        let error = read("numbers", &lines).unwrap_err().to_string();
        assert_eq!(error, "line 1 of a saved state: the header counts more earlier objects than objects");
    }

    #[test]
    fn state_with_the_name_of_its_type_is_rejected_under_a_new_name() {
        let lines = lines();
        let read_as = |schema| Saved::<u32>::read_as("numbers", schema, lines.iter().map(String::as_str), |_| Ok(0));
        assert!(read_as(type_name::<u32>()).is_ok());
        assert_eq!(read_as("v2").unwrap_err(), SavedError::OtherSchema { is: "u32".into(), wanted: "v2".into() });
    }

    #[test]
    fn of_store_captures_the_objects_once_the_store_has_a_version() {
        let mut store = Store::<u32>::new(7);
        assert!(Saved::of_store("numbers", &store).is_none());

        store.preload(saved().objects().iter().cloned(), Version::new("9"));
        let captured = Saved::of_store("numbers", &store).unwrap();
        assert_eq!(captured.of(), "numbers");
        assert_eq!(captured.version(), &Version::new("9"));
        let mut values: Vec<u32> = captured.objects().iter().map(|object| **object).collect();
        values.sort_unstable();
        assert_eq!(values, [7, 8]);
    }

    #[test]
    fn damaged_or_foreign_state_is_rejected_with_line_number() {
        let whole = lines();
        let mut odd = whole.clone();
        odd[2] = odd[2].replace("web/b", "a/b/c");
        let mut unbuilt = whole.clone();
        unbuilt[1] = unbuilt[1].replace("\"n\": 7", "\"n\": false");
        let mut newer = whole.clone();
        newer[0] = newer[0].replace(":1,", ":2,");
        for (lines, wanted) in [
            (&whole[..0], "line 1 of a saved state: the file is empty"),
            (&whole[1..], "line 1 of a saved state: missing field"),
            (&whole[..2], "line 2 of a saved state: the file ends after 1 objects, expected 2"),
            (&odd[..], "line 3 of a saved state: \"a/b/c\" is not a valid key"),
            (&unbuilt[..], "line 2 of a saved state: web/a at version 7 cannot be used"),
            (&newer[..], "line 1 of a saved state: unsupported format version 2, expected 1"),
        ] {
            let error = read("numbers", lines).unwrap_err().to_string();
            assert!(error.starts_with(wanted), "{error}");
        }
        let error = read("letters", &whole).unwrap_err().to_string();
        assert!(error.starts_with("the saved state belongs to numbers, not to letters"), "{error}");
        assert!(read("", &whole).is_ok());
    }

    #[test]
    fn other_schema_is_rejected_and_absent_schema_is_accepted() {
        let texts = lines();
        let as_text = |schema: &str| {
            let lines = texts.iter().map(String::as_str);
            Saved::<String>::read_as("numbers", schema, lines, |json| Ok(json.to_string())).map(|saved| saved.schema)
        };
        let error = as_text("text").unwrap_err().to_string();
        assert_eq!(error, "the saved state has schema u32, not text; start without it");
        let own = saved().with_schema("numbers v2");
        let own: Vec<String> = own.lines(|value| Ok(value.to_string())).collect::<Result<_, _>>().unwrap();
        assert!(
            matches!(read("numbers", &own), Err(SavedError::OtherSchema { is, wanted }) if is == "numbers v2" && wanted == "u32")
        );
        let again = Saved::read_as("numbers", "numbers v2", own.iter().map(String::as_str), |_| Ok(7_u8)).unwrap();
        assert_eq!(again.schema(), "numbers v2");
        let mut silent = texts.clone();
        silent[0] = silent[0].replace(r#""schema":"u32","#, "");
        assert_eq!(read("numbers", &silent).unwrap().schema(), "u32");
    }
}
