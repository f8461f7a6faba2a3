//! A serializer that skips the members outside a [`FieldMask`], without calling their `Serialize`.

use super::FieldMask;
use alloc::string::String;
use informer_core::__private::number::PlainNumber;
use serde::ser::{Error as _, Impossible, SerializeMap, SerializeStruct};
use serde::{Serialize, Serializer};
use serde_json::{Error, Map, Result, Value};

impl FieldMask {
    /// Serializes the fields of a typed object.
    pub fn to_value(self, object: &dyn erased_serde::Serialize) -> Result<Value> {
        let value = masked(object, self).or_else(|_| serde_json::to_value(object))?;
        // `serde_json::to_value` widens the `f32` 0.1 to 0.10000000149011612, so floats take the slower way through text.
        if has_float(&value) { self.parse(&serde_json::to_vec(object)?) } else { Ok(value) }
    }
}

fn has_float(value: &Value) -> bool {
    match value {
        Value::Number(number) => matches!(PlainNumber::of(number), Some(PlainNumber::Float(_))),
        Value::Array(items) => items.iter().any(has_float),
        Value::Object(fields) => fields.values().any(has_float),
        Value::Null | Value::Bool(_) | Value::String(_) => false,
    }
}

/// Fails where the mask expects an object, and the value is neither an object nor null.
fn masked<T: Serialize + ?Sized>(value: &T, mask: FieldMask) -> Result<Value> {
    if mask.is_all() {
        return serde_json::to_value(value);
    }
    value.serialize(MaskedObject { mask, members: Map::new(), key: None })
}

/// One struct or map that is being serialized.
struct MaskedObject {
    mask: FieldMask,
    members: Map<String, Value>,
    /// The key of the map entry whose value comes next.
    key: Option<String>,
}

impl MaskedObject {
    fn add<T: Serialize + ?Sized>(&mut self, name: &str, value: &T) -> Result<()> {
        if let Some(mask) = self.mask.member(name) {
            self.members.insert(name.into(), masked(value, mask)?);
        }
        Ok(())
    }
}

fn not_an_object<T>() -> Result<T> {
    Err(Error::custom("not an object"))
}

/// Implements methods of `Serializer` that fail.
macro_rules! reject {
    ($($method:ident($($argument:ty),*) -> $result:ty;)*) => {
        $(fn $method(self, $(_: $argument),*) -> Result<$result> {
            not_an_object()
        })*
    };
}

impl Serializer for MaskedObject {
    type Ok = Value;
    type Error = Error;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeSeq = Impossible<Value, Error>;
    type SerializeTuple = Impossible<Value, Error>;
    type SerializeTupleStruct = Impossible<Value, Error>;
    type SerializeTupleVariant = Impossible<Value, Error>;
    type SerializeStructVariant = Impossible<Value, Error>;

    fn serialize_map(self, _: Option<usize>) -> Result<Self> {
        Ok(self)
    }

    fn serialize_struct(self, name: &'static str, _: usize) -> Result<Self> {
        // serde_json passes a `RawValue` as a struct with such a name, whose one field is the text.
        if name.starts_with('$') { not_an_object() } else { Ok(self) }
    }

    fn serialize_none(self) -> Result<Value> {
        Ok(Value::Null)
    }

    fn serialize_unit(self) -> Result<Value> {
        Ok(Value::Null)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<Value> {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Result<Value> {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        _: &'static str,
        _: &T,
    ) -> Result<Value> {
        not_an_object()
    }

    reject! {
        serialize_bool(bool) -> Value;
        serialize_i8(i8) -> Value;
        serialize_i16(i16) -> Value;
        serialize_i32(i32) -> Value;
        serialize_i64(i64) -> Value;
        serialize_u8(u8) -> Value;
        serialize_u16(u16) -> Value;
        serialize_u32(u32) -> Value;
        serialize_u64(u64) -> Value;
        serialize_f32(f32) -> Value;
        serialize_f64(f64) -> Value;
        serialize_char(char) -> Value;
        serialize_str(&str) -> Value;
        serialize_bytes(&[u8]) -> Value;
        serialize_unit_struct(&'static str) -> Value;
        serialize_unit_variant(&'static str, u32, &'static str) -> Value;
        serialize_seq(Option<usize>) -> Self::SerializeSeq;
        serialize_tuple(usize) -> Self::SerializeTuple;
        serialize_tuple_struct(&'static str, usize) -> Self::SerializeTupleStruct;
        serialize_tuple_variant(&'static str, u32, &'static str, usize) -> Self::SerializeTupleVariant;
        serialize_struct_variant(&'static str, u32, &'static str, usize) -> Self::SerializeStructVariant;
    }
}

impl SerializeStruct for MaskedObject {
    type Ok = Value;
    type Error = Error;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<()> {
        self.add(name, value)
    }

    fn end(self) -> Result<Value> {
        Ok(self.members.into())
    }
}

impl SerializeMap for MaskedObject {
    type Ok = Value;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<()> {
        let Value::String(key) = serde_json::to_value(key)? else { return not_an_object() };
        self.key = Some(key);
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        let Some(key) = self.key.take() else { return not_an_object() };
        self.add(&key, value)
    }

    fn end(self) -> Result<Value> {
        Ok(self.members.into())
    }
}
