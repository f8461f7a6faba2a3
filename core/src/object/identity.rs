//! [`Key`], [`Uid`] and [`Version`], which identify an object and its state.
//!
//! Each is generic over its storage. The plain name owns its string. `KeyRef`, `UidRef` and `VersionRef` borrow it,
//! usually from an [`Obj`](super::Obj), and are `Copy`. Both forms compare, order and hash alike.

use crate::escape::{Escaped, shorten};
use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;
use core::borrow::Borrow;
use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};
use serde::{Serialize, Serializer};

/// The namespace and name of an object: `namespace/name`, or `name` if it is cluster-scoped.
///
/// `Key` owns a reference-counted string. [`KeyRef`] borrows one, and [`to_key`](KeyRef::to_key) converts it. Both hash
/// like the string, so a map of keys can be queried with `&str`.
///
/// ```
/// use informer_core::object::Key;
///
/// let key = Key::new("web", "front");
/// assert_eq!((key.namespace(), key.name(), key.as_str()), ("web", "front", "web/front"));
/// assert_eq!(Key::new("", "node-1").as_str(), "node-1");
/// assert_eq!("web/front".parse::<Key>().unwrap(), key);
/// assert!("a/b/c".parse::<Key>().is_err());
/// assert_eq!(key.borrowed().to_key(), key);
/// ```
#[derive(Clone, Copy)]
pub struct Key<S = Arc<str>>(S);

/// A borrowed [`Key`].
pub type KeyRef<'a> = Key<&'a str>;

/// Splits a key string into its namespace and name.
fn split(key: &str) -> (&str, &str) {
    key.split_once('/').unwrap_or(("", key))
}

impl Key {
    /// The key of `name` in `namespace`; an empty namespace means cluster-scoped.
    pub fn new(namespace: &str, name: &str) -> Self {
        if namespace.is_empty() {
            return Key(Arc::from(name));
        }
        let mut text = String::with_capacity(namespace.len() + 1 + name.len());
        text.push_str(namespace);
        text.push('/');
        text.push_str(name);
        Key(Arc::from(text))
    }

    /// The namespace, empty for a cluster-scoped object.
    pub fn namespace(&self) -> &str {
        split(&self.0).0
    }

    /// The name.
    pub fn name(&self) -> &str {
        split(&self.0).1
    }

    /// `namespace/name` or `name`.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl<'a> KeyRef<'a> {
    /// Wraps a key string without validating it.
    pub(crate) fn of(text: &'a str) -> Self {
        Key(text)
    }

    /// The namespace, empty for a cluster-scoped object.
    pub fn namespace(self) -> &'a str {
        split(self.0).0
    }

    /// The name.
    pub fn name(self) -> &'a str {
        split(self.0).1
    }

    /// `namespace/name` or `name`.
    pub fn as_str(self) -> &'a str {
        self.0
    }

    /// Allocates an owned copy of the key.
    pub fn to_key(self) -> Key {
        Key(Arc::from(self.0))
    }
}

impl<S: AsRef<str>> Key<S> {
    /// Borrows this key.
    pub fn borrowed(&self) -> KeyRef<'_> {
        Key(self.0.as_ref())
    }

    /// True if `namespace` and `name` make this key; compares without building one.
    pub fn is(&self, namespace: &str, name: &str) -> bool {
        let key = self.0.as_ref();
        if namespace.is_empty() { key == name } else { split(key) == (namespace, name) }
    }
}

impl core::str::FromStr for Key {
    type Err = KeyError;

    /// The inverse of `Display`. Unlike client-go, it rejects an empty name (`""`, `"/"`, `"ns/"`) and an empty
    /// namespace before a slash (`"/n"`), because no object can have them.
    fn from_str(text: &str) -> Result<Self, KeyError> {
        let (namespace, name) = split(text);
        if name.is_empty() || name.contains('/') || (namespace.is_empty() && text.contains('/')) {
            return Err(KeyError(shorten(text).into()));
        }
        Ok(Key(Arc::from(text)))
    }
}

/// The error for a string that is not a valid key.
#[derive(Clone, PartialEq, Eq)]
pub struct KeyError(String);

impl fmt::Display for KeyError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} is not a valid key: expected \"name\" or \"namespace/name\"", self.0)
    }
}

crate::debug_is_display!(KeyError);

impl core::error::Error for KeyError {}

impl<A: AsRef<str>, B: AsRef<str>> PartialEq<Key<B>> for Key<A> {
    fn eq(&self, other: &Key<B>) -> bool {
        self.0.as_ref() == other.0.as_ref()
    }
}

impl<S: AsRef<str>> Eq for Key<S> {}

impl<A: AsRef<str>, B: AsRef<str>> PartialOrd<Key<B>> for Key<A> {
    fn partial_cmp(&self, other: &Key<B>) -> Option<Ordering> {
        Some(self.0.as_ref().cmp(other.0.as_ref()))
    }
}

impl<S: AsRef<str>> Ord for Key<S> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.as_ref().cmp(other.0.as_ref())
    }
}

impl<S: AsRef<str>> Hash for Key<S> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.as_ref().hash(state);
    }
}

impl<S: AsRef<str>> Borrow<str> for Key<S> {
    fn borrow(&self) -> &str {
        self.0.as_ref()
    }
}

impl<S: AsRef<str>> AsRef<str> for Key<S> {
    fn as_ref(&self) -> &str {
        self.0.as_ref()
    }
}

impl<S: AsRef<str>> fmt::Display for Key<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.0.as_ref())
    }
}

/// As `Display` writes it.
impl<S: AsRef<str>> Serialize for Key<S> {
    fn serialize<Z: Serializer>(&self, serializer: Z) -> Result<Z::Ok, Z::Error> {
        serializer.collect_str(self)
    }
}

impl<S: AsRef<str>> fmt::Debug for Key<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", Escaped(self))
    }
}

/// The identifier that distinguishes an object from earlier and later objects of the same name.
///
/// A canonical UUID is stored in 16 bytes, and any other string as it is. Both print unchanged.
///
/// ```
/// use informer_core::object::{Uid, UidRef};
///
/// let uid = Uid::new("0b6c1e4d-9a2f-4c53-8f0e-1d2c3b4a5968");
/// assert_eq!(UidRef::of("0b6c1e4d-9a2f-4c53-8f0e-1d2c3b4a5968"), uid);
/// assert_eq!(uid.to_string(), "0b6c1e4d-9a2f-4c53-8f0e-1d2c3b4a5968");
/// ```
#[derive(Clone, Copy, Hash)]
pub struct Uid<S = Box<str>>(UidRepr<S>);

/// A borrowed [`Uid`].
pub type UidRef<'a> = Uid<&'a str>;

/// A uid as the 16 bytes of a UUID, or else as a string.
#[derive(Clone, Copy, Hash)]
enum UidRepr<S> {
    Uuid([u8; 16]),
    /// Any other uid. Never a canonical UUID, so that each uid has one representation.
    Text(S),
}

impl Uid {
    /// A uid of any form; empty if the server sent none.
    pub fn new(text: &str) -> Self {
        UidRef::of(text).to_uid()
    }
}

impl<'a> UidRef<'a> {
    /// A uid of any form; empty if the server sent none.
    pub fn of(text: &'a str) -> Self {
        Uid(parse_uuid(text).map_or(UidRepr::Text(text), UidRepr::Uuid))
    }

    pub(super) fn of_uuid(bytes: [u8; 16]) -> Self {
        Uid(UidRepr::Uuid(bytes))
    }

    pub(super) fn as_uuid(self) -> Option<[u8; 16]> {
        match self.0 {
            UidRepr::Uuid(bytes) => Some(bytes),
            UidRepr::Text(_) => None,
        }
    }

    /// An owned copy of the uid.
    pub fn to_uid(self) -> Uid {
        Uid(match self.0 {
            UidRepr::Uuid(bytes) => UidRepr::Uuid(bytes),
            UidRepr::Text(text) => UidRepr::Text(text.into()),
        })
    }
}

impl<S: AsRef<str>> Uid<S> {
    /// Borrows this uid.
    pub fn borrowed(&self) -> UidRef<'_> {
        Uid(match &self.0 {
            UidRepr::Uuid(bytes) => UidRepr::Uuid(*bytes),
            UidRepr::Text(text) => UidRepr::Text(text.as_ref()),
        })
    }

    /// True if the server sent none.
    pub fn is_empty(&self) -> bool {
        matches!(&self.0, UidRepr::Text(text) if text.as_ref().is_empty())
    }

    /// Passes the uid's string form to `put`, possibly in several parts.
    pub(super) fn print(&self, mut put: impl FnMut(&str)) {
        match &self.0 {
            UidRepr::Text(text) => put(text.as_ref()),
            UidRepr::Uuid(bytes) => {
                const DIGITS: &str = "0123456789abcdef";
                for (at, byte) in bytes.iter().enumerate() {
                    if matches!(at, 4 | 6 | 8 | 10) {
                        put("-");
                    }
                    for nibble in [byte >> 4, byte & 15] {
                        put(&DIGITS[usize::from(nibble)..][..1]);
                    }
                }
            }
        }
    }
}

/// Parses a UUID in canonical form only (lower case, hyphens in place), so that printing gives back the same bytes.
fn parse_uuid(text: &str) -> Option<[u8; 16]> {
    // A table, because a branch on random digits is mispredicted half of the time.
    const DIGITS: [u8; 256] = {
        let mut table = [u8::MAX; 256];
        let mut value = 0;
        while value < 16 {
            table[b"0123456789abcdef"[value] as usize] = value as u8;
            value += 1;
        }
        table
    };
    let text: &[u8; 36] = text.as_bytes().try_into().ok()?;
    let mut all = 0;
    let bytes = [0, 2, 4, 6, 9, 11, 14, 16, 19, 21, 24, 26, 28, 30, 32, 34].map(|at: usize| {
        let high = DIGITS[usize::from(text[at])];
        let low = DIGITS[usize::from(text[at + 1])];
        all |= high | low;
        high << 4 | low
    });
    (all < 16 && [8, 13, 18, 23].iter().all(|at| text[*at] == b'-')).then_some(bytes)
}

impl<A: AsRef<str>, B: AsRef<str>> PartialEq<Uid<B>> for Uid<A> {
    fn eq(&self, other: &Uid<B>) -> bool {
        match (&self.0, &other.0) {
            (UidRepr::Uuid(a), UidRepr::Uuid(b)) => a == b,
            (UidRepr::Text(a), UidRepr::Text(b)) => a.as_ref() == b.as_ref(),
            (UidRepr::Uuid(_), UidRepr::Text(_)) | (UidRepr::Text(_), UidRepr::Uuid(_)) => false,
        }
    }
}

impl<S: AsRef<str>> Eq for Uid<S> {}

impl<S: AsRef<str>> PartialEq<str> for Uid<S> {
    /// Compares without allocating.
    fn eq(&self, other: &str) -> bool {
        *self == UidRef::of(other)
    }
}

impl<S: AsRef<str>> fmt::Display for Uid<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut written = Ok(());
        self.print(|part| written = written.and_then(|()| f.write_str(part)));
        written
    }
}

/// As the server wrote it.
impl<S: AsRef<str>> Serialize for Uid<S> {
    fn serialize<Z: Serializer>(&self, serializer: Z) -> Result<Z::Ok, Z::Error> {
        serializer.collect_str(self)
    }
}

impl<S: AsRef<str>> fmt::Debug for Uid<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", Escaped(self))
    }
}

/// A `resourceVersion`, which is sent back to the server unchanged.
///
/// Decimal numbers without leading zeros, of any length, are ordered numerically. Any other version (`""`, `"0"`,
/// `"007"`, `"abc"`) equals itself and has no order.
///
/// `Version` owns its string, and [`VersionRef`] borrows it.
///
/// ```
/// use informer_core::object::{Version, VersionRef};
/// use core::cmp::Ordering;
///
/// assert_eq!(Version::new("9").compare(&Version::new("10")), Some(Ordering::Less));
/// let long = Version::new("340282366920938463463374607431768211456");
/// assert_eq!(long.compare(&VersionRef::of("10")), Some(Ordering::Greater));
/// assert_eq!(Version::new("007").compare(&Version::new("7")), None);
/// ```
#[derive(Clone, Copy)]
pub struct Version<S = Box<str>>(S);

/// A borrowed [`Version`].
pub type VersionRef<'a> = Version<&'a str>;

impl Version {
    /// A version of any form; empty if the server sent none.
    pub fn new(text: &str) -> Self {
        Version(text.into())
    }

    /// The version string, unchanged.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl<'a> VersionRef<'a> {
    /// A version of any form; empty if the server sent none.
    pub fn of(text: &'a str) -> Self {
        Version(text)
    }

    /// The version string, unchanged.
    pub fn as_str(self) -> &'a str {
        self.0
    }

    /// Allocates an owned copy of the version.
    pub fn to_version(self) -> Version {
        Version(self.0.into())
    }
}

impl Version<String> {
    /// Overwrites the version, reusing its buffer.
    pub(crate) fn set(&mut self, version: VersionRef<'_>) {
        self.0.clear();
        self.0.push_str(version.0);
    }
}

impl<S: AsRef<str>> Version<S> {
    /// Borrows this version.
    pub fn borrowed(&self) -> VersionRef<'_> {
        Version(self.0.as_ref())
    }

    /// True if the server sent none.
    pub fn is_empty(&self) -> bool {
        self.0.as_ref().is_empty()
    }

    /// True for `""` and `"0"`, which in a request name no particular version.
    pub fn is_unset(&self) -> bool {
        matches!(self.0.as_ref(), "" | "0")
    }

    /// The order of two versions of one resource, if both are well-formed.
    pub fn compare<O: AsRef<str>>(&self, other: &Version<O>) -> Option<Ordering> {
        if self == other {
            return Some(Ordering::Equal);
        }
        let a = self.0.as_ref();
        let b = other.0.as_ref();
        (self.is_decimal() && other.is_decimal()).then(|| a.len().cmp(&b.len()).then_with(|| a.cmp(b)))
    }

    /// True if both are well-formed and `self` is the smaller one.
    pub fn is_before<O: AsRef<str>>(&self, other: &Version<O>) -> bool {
        self.compare(other) == Some(Ordering::Less)
    }

    /// True for a decimal number without leading zeros, which can be compared with other versions.
    pub fn is_decimal(&self) -> bool {
        let bytes = self.0.as_ref().as_bytes();
        bytes.first().is_some_and(|first| (b'1'..=b'9').contains(first)) && bytes.iter().all(u8::is_ascii_digit)
    }
}

/// A plan puts this before a stored version, to stand for the one that a write would give its object.
pub const PLACEHOLDER_PREFIX: &str = "planned-";

/// The version that a plan's placeholder was made from. Any other version is returned as it is.
pub fn stored_version(version: &str) -> &str {
    version.strip_prefix(PLACEHOLDER_PREFIX).unwrap_or(version)
}

impl<A: AsRef<str>, B: AsRef<str>> PartialEq<Version<B>> for Version<A> {
    fn eq(&self, other: &Version<B>) -> bool {
        self.0.as_ref() == other.0.as_ref()
    }
}

impl<S: AsRef<str>> Eq for Version<S> {}

impl<S: AsRef<str>> PartialEq<str> for Version<S> {
    fn eq(&self, other: &str) -> bool {
        self.0.as_ref() == other
    }
}

impl<S: AsRef<str>> Hash for Version<S> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.as_ref().hash(state);
    }
}

impl<S: From<&'static str>> Default for Version<S> {
    /// The empty version, which means that the server sent none.
    fn default() -> Self {
        Version("".into())
    }
}

impl<S: AsRef<str>> AsRef<str> for Version<S> {
    fn as_ref(&self) -> &str {
        self.0.as_ref()
    }
}

impl<S: AsRef<str>> fmt::Display for Version<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.0.as_ref())
    }
}

/// As the server wrote it.
impl<S: AsRef<str>> Serialize for Version<S> {
    fn serialize<Z: Serializer>(&self, serializer: Z) -> Result<Z::Ok, Z::Error> {
        serializer.collect_str(self)
    }
}

impl<S: AsRef<str>> fmt::Debug for Version<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", Escaped(self))
    }
}

/// True unless both uids are present and differ.
pub(crate) fn same_incarnation(a: UidRef<'_>, b: UidRef<'_>) -> bool {
    a == b || a.is_empty() || b.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    #[test]
    fn key_uid_and_version_serialize_unchanged() {
        for uid in ["0b6c1e4d-9a2f-4c53-8f0e-1d2c3b4a5968", "u-1", ""] {
            assert_eq!(serde_json::to_value(Uid::new(uid)).unwrap(), uid);
        }
        assert_eq!(serde_json::to_value(VersionRef::of("007")).unwrap(), "007");
        assert_eq!(
            serde_json::to_value([Key::new("ns", "a"), Key::new("", "b")]).unwrap(),
            serde_json::json!(["ns/a", "b"])
        );
    }

    #[test]
    fn keys_split_and_join() {
        for text in ["n", "ns/n"] {
            let key: Key = text.parse().unwrap();
            assert_eq!(Key::new(key.namespace(), key.name()), key);
            assert_eq!(key.to_string(), text);
            assert!(key.is(key.namespace(), key.name()));
        }
        for text in ["", "/", "ns/", "/n", "a/b/c"] {
            assert_eq!(text.parse::<Key>(), Err(KeyError(text.into())));
        }
        assert!(!Key::new("a", "b").is("", "a/c"));
    }

    #[test]
    fn uids_print_unchanged() {
        for text in [
            "0b6c1e4d-9a2f-4c53-8f0e-1d2c3b4a5968",
            "0B6C1E4D-9A2F-4C53-8F0E-1D2C3B4A5968",
            "0b6c1e4d99a2f-4c53-8f0e-1d2c3b4a5968",
            "uid-a",
            "",
        ] {
            let uid = Uid::new(text);
            assert_eq!(uid.to_string(), text);
            assert!(uid == *text);
            assert!(uid != *"other");
        }
        assert!(Uid::new("").is_empty());
        assert!(core::mem::size_of::<Uid>() <= 24);
    }

    #[test]
    fn versions_compare_by_the_official_rule() {
        let v = Version::new;
        assert!(v("9").is_before(&v("10")));
        assert!(!v("10").is_before(&v("9")));
        assert!(!v("10").is_before(&v("10")));
        for odd in ["", "0", "007", "abc", "1a", "-1"] {
            assert_eq!(v(odd).compare(&v("5")), None, "{odd}");
            assert_eq!(v(odd).compare(&v(odd)), Some(Ordering::Equal));
        }
        assert!(v("").is_unset() && v("0").is_unset() && !v("1").is_unset());
    }

    #[test]
    fn owned_and_borrowed_are_the_same() {
        let hash = |value: &dyn Fn(&mut std::hash::DefaultHasher)| {
            let mut hasher = std::hash::DefaultHasher::new();
            value(&mut hasher);
            hasher.finish()
        };
        let key = Key::new("web", "a");
        let other = Key::new("web", "b");
        assert!(key == key.borrowed() && key.borrowed() == key && key != other.borrowed());
        assert!(key < other.borrowed() && other.borrowed() > key && key.borrowed() < other.borrowed());
        let hashes = [hash(&|h| key.hash(h)), hash(&|h| key.borrowed().hash(h)), hash(&|h| "web/a".hash(h))];
        assert!(hashes.iter().all(|one| *one == hashes[0]), "a map of keys can be queried with a str");
        assert_eq!(std::collections::HashMap::from([(key, 1)]).get("web/a"), Some(&1));

        for text in ["0b6c1e4d-9a2f-4c53-8f0e-1d2c3b4a5968", "uid-a", ""] {
            let uid = Uid::new(text);
            assert!(uid == uid.borrowed() && uid.borrowed().to_uid() == UidRef::of(text));
            assert_eq!(hash(&|h| uid.hash(h)), hash(&|h| uid.borrowed().hash(h)));
        }
        let mut version = Version(String::from("9"));
        version.set(VersionRef::of("10"));
        assert!(version == Version::new("10") && version.borrowed() == VersionRef::of("10"));
        assert!(VersionRef::of("9").is_before(&version) && version.borrowed().to_version() == version);
    }

    #[test]
    fn uid_keeps_its_text_with_any_character_in_any_position() {
        let uuid = "01234567-89ab-cdef-0123-456789abcdef";
        assert_eq!(parse_uuid(uuid), Some(0x0123456789abcdef_0123456789abcdef_u128.to_be_bytes()));
        for (at, character) in (0..uuid.len()).flat_map(|at| ('\0'..='\x7f').map(move |character| (at, character))) {
            let text = alloc::format!("{}{character}{}", &uuid[..at], &uuid[at + 1..]);
            let mut printed = String::new();
            UidRef::of(&text).print(|part| printed.push_str(part));
            assert_eq!(printed, text);
        }
    }
}
