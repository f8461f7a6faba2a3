//! What an index function may return ([`IndexValues`]), and the types that its values may have ([`IndexValue`]).
//!
//! Values are stored as strings, and different values never share a string. A custom type needs two conversion
//! functions:
//!
//! ```
//! use informer_core::store::{IndexDef, IndexValue, Store};
//! use informer_core::{Key, Obj, Uid, Version};
//! use std::borrow::Cow;
//!
//! #[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
//! enum Size {
//!     Small,
//!     Large,
//! }
//!
//! impl IndexValue for Size {
//!     type Query = Size;
//!     fn to_text(size: &Size) -> Cow<'_, str> {
//!         Cow::Borrowed(match size {
//!             Size::Small => "small",
//!             Size::Large => "large",
//!         })
//!     }
//!     fn from_text(text: &str) -> Option<Size> {
//!         [Size::Small, Size::Large].into_iter().find(|size| Size::to_text(size) == text)
//!     }
//! }
//!
//! let mut store = Store::<u16>::new(7);
//! store.add_index(IndexDef::new("size", |n| if **n < 100 { Size::Small } else { Size::Large })).unwrap();
//! store.add_index(IndexDef::new("port", |n| **n)).unwrap();
//! for port in [80, 8080, 8443] {
//!     store.upsert(Obj::new(Key::new("", &port.to_string()), Uid::new("u"), Version::new("1"), port));
//! }
//! assert_eq!(store.by_value::<Size>("size", &Size::Large).unwrap().len(), 2);
//! assert_eq!(store.by_value::<u16>("port", &8080).unwrap().len(), 1);
//! ```

use crate::object::Key;
use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::any::{TypeId, type_name};
use core::borrow::Borrow;
use core::fmt;
use smallvec::SmallVec;

/// One value of an index: a string, an integer, a [`Key`], or a custom type.
///
/// `from_text(to_text(v))` must equal `v`, so that different values never share a string. Debug builds assert this for
/// every value that an index function returns.
///
/// Floating-point numbers do not qualify: `0.0` and `-0.0` are equal but print differently, and NaN does not equal
/// itself.
pub trait IndexValue: Ord + Borrow<Self::Query> + 'static {
    /// The argument type of a lookup: `str` for strings, otherwise the type itself.
    type Query: ?Sized;

    /// Converts a value to its string form.
    fn to_text(value: &Self::Query) -> Cow<'_, str>;

    /// Parses the string form. Returns `None` if it is invalid.
    fn from_text(text: &str) -> Option<Self>
    where
        Self: Sized;
}

impl IndexValue for String {
    type Query = str;

    fn to_text(value: &str) -> Cow<'_, str> {
        Cow::Borrowed(value)
    }

    fn from_text(text: &str) -> Option<String> {
        Some(text.into())
    }
}

macro_rules! text_types {
    ($($type:ty),*) => {$(
        impl IndexValue for $type {
            type Query = str;

            fn to_text(value: &str) -> Cow<'_, str> {
                Cow::Borrowed(value)
            }

            fn from_text(text: &str) -> Option<$type> {
                Some(text.into())
            }
        }
    )*};
}

text_types!(Box<str>, Arc<str>);

macro_rules! printed_types {
    ($($type:ty),*) => {$(
        impl IndexValue for $type {
            type Query = $type;

            fn to_text(value: &$type) -> Cow<'_, str> {
                Cow::Owned(value.to_string())
            }

            fn from_text(text: &str) -> Option<$type> {
                text.parse().ok()
            }
        }
    )*};
}

printed_types!(u8, u16, u32, u64, u128, usize, i8, i16, i32, i64, i128, isize, bool, char);

impl IndexValue for Key {
    type Query = Key;

    fn to_text(value: &Key) -> Cow<'_, str> {
        Cow::Borrowed(value.as_str())
    }

    /// Accepts any string, because an index function may build a key from parts that no real object has.
    fn from_text(text: &str) -> Option<Key> {
        Some(Key::new("", text))
    }
}

/// The return type of an index function: an [`IndexValue`], possibly nested in `Option` or `Vec`.
///
/// ```
/// use informer_core::store::IndexValues;
///
/// assert_eq!(Some("a".to_string()).into_values().len(), 1);
/// assert_eq!(None::<u16>.into_values().len(), 0);
/// assert_eq!(vec![80, 443].into_values().len(), 2);
/// ```
pub trait IndexValues {
    /// The type of one value.
    type Value: IndexValue;

    /// Converts the values to strings. Duplicates count once.
    fn into_values(self) -> Values;
}

/// The values of one object in one index. Most objects have one.
pub type Values = SmallVec<ValueText, 1>;

/// The string form of one index value. Short strings are stored inline.
#[derive(Clone)]
pub struct ValueText(Text);

/// A string that is stored inline if it is short.
#[derive(Clone)]
enum Text {
    Short { length: u8, bytes: [u8; SHORT] },
    Long(Box<str>),
}

/// The most bytes that fit inline, beside the length, in three machine words.
const SHORT: usize = 22;

impl ValueText {
    #[inline]
    fn short(text: &str) -> Option<Self> {
        let mut bytes = [0; SHORT];
        bytes.get_mut(..text.len())?.copy_from_slice(text.as_bytes());
        Some(ValueText(Text::Short { length: text.len() as u8, bytes }))
    }

    /// The bytes of the text.
    pub fn as_bytes(&self) -> &[u8] {
        match &self.0 {
            Text::Short { length, bytes } => &bytes[..usize::from(*length)],
            Text::Long(text) => text.as_bytes(),
        }
    }

    /// The text.
    pub fn as_str(&self) -> &str {
        match &self.0 {
            Text::Short { .. } => core::str::from_utf8(self.as_bytes()).expect("the bytes came from a str"),
            Text::Long(text) => text,
        }
    }
}

impl From<Cow<'_, str>> for ValueText {
    fn from(text: Cow<'_, str>) -> Self {
        match ValueText::short(&text) {
            Some(short) => short,
            None => ValueText(Text::Long(text.into())),
        }
    }
}

impl Default for ValueText {
    fn default() -> Self {
        ValueText(Text::Short { length: 0, bytes: [0; SHORT] })
    }
}

impl From<&str> for ValueText {
    #[inline]
    fn from(text: &str) -> Self {
        ValueText::short(text).unwrap_or_else(|| ValueText(Text::Long(text.into())))
    }
}

impl fmt::Debug for ValueText {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.as_str().fmt(f)
    }
}

impl<V: IndexValue> IndexValues for V {
    type Value = V;

    fn into_values(self) -> Values {
        debug_assert!(
            V::from_text(&V::to_text(self.borrow())).is_some_and(|again| again == self),
            "an IndexValue must round-trip, but {} parses {:?} as a different value",
            type_name::<V>(),
            V::to_text(self.borrow()),
        );
        SmallVec::from([V::to_text(self.borrow()).into()])
    }
}

impl IndexValues for &'static str {
    type Value = String;

    fn into_values(self) -> Values {
        SmallVec::from([self.into()])
    }
}

impl<V: IndexValues> IndexValues for Option<V> {
    type Value = V::Value;

    fn into_values(self) -> Values {
        self.map_or_else(Values::new, V::into_values)
    }
}

impl<V: IndexValues> IndexValues for Vec<V> {
    type Value = V::Value;

    fn into_values(self) -> Values {
        self.into_iter().flat_map(V::into_values).collect()
    }
}

/// The type of an index's values.
#[derive(Clone, Copy)]
pub(crate) struct ValueType {
    id: TypeId,
    name: &'static str,
}

impl ValueType {
    pub(crate) fn of<V: IndexValue>() -> Self {
        ValueType { id: TypeId::of::<V>(), name: type_name::<V>() }
    }

    /// True if an index of this type can be read as `asked`. Every index can be read as `String`.
    pub(crate) fn reads_as(self, asked: ValueType) -> bool {
        self.id == asked.id || asked.id == TypeId::of::<String>()
    }

    pub(crate) fn name(self) -> &'static str {
        self.name
    }
}

impl fmt::Debug for ValueType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::format;

    fn round_trip<V: IndexValue + Clone + fmt::Debug>(value: V) {
        let text = ValueText::from(V::to_text(value.borrow()));
        assert_eq!(V::to_text(value.borrow()), text.as_str());
        assert_eq!(text.as_bytes(), text.as_str().as_bytes());
        assert_eq!(V::from_text(text.as_str()), Some(value));
    }

    proptest! {
        #[test]
        fn every_value_round_trips(
            text in prop_oneof![".*", ".{15,25}"], a in any::<u64>(), b in any::<i128>(), c in any::<u8>(), d in any::<bool>(), e in any::<char>(),
            (namespace, name) in (".{0,3}", "[a/]{0,3}"),
        ) {
            round_trip::<Box<str>>(text.as_str().into());
            round_trip::<Arc<str>>(text.as_str().into());
            round_trip(text);
            round_trip(a);
            round_trip(b);
            round_trip(c);
            round_trip(d);
            round_trip(e);
            round_trip(Key::new(&namespace, &name));
        }
    }

    #[test]
    fn nested_values_are_flattened() {
        let nested = std::vec![Some(std::vec![1_u8, 2]), None, Some(std::vec![2])];
        assert_eq!(format!("{:?}", nested.into_values()), r#"["1", "2", "2"]"#);
        assert_eq!(format!("{:?}", "static".into_values()), r#"["static"]"#);
    }

    #[test]
    fn short_strings_are_stored_inline() {
        assert_eq!(core::mem::size_of::<ValueText>(), 24);
        for length in [0, 1, SHORT, SHORT + 1] {
            let text = ValueText::from("x".repeat(length).as_str());
            assert_eq!(matches!(text.0, Text::Short { .. }), length <= SHORT);
            assert_eq!(text.as_str().len(), length);
        }
    }

    /// A type whose string form loses information.
    #[derive(PartialEq, Eq, PartialOrd, Ord)]
    struct Lossy(u8);

    impl IndexValue for Lossy {
        type Query = Lossy;

        fn to_text(value: &Lossy) -> Cow<'_, str> {
            Cow::Owned(format!("{}", value.0 / 2))
        }

        fn from_text(text: &str) -> Option<Lossy> {
            text.parse().ok().map(Lossy)
        }
    }

    #[test]
    #[cfg(debug_assertions)]
    #[should_panic(expected = "Lossy parses \"3\" as a different value")]
    fn lossy_value_type_panics_in_debug_builds() {
        _ = Lossy(7).into_values();
    }
}
