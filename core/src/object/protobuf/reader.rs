//! The protobuf wire format: varints, tags and length-delimited fields.

use alloc::vec::Vec;
use core::fmt;

/// The bytes are malformed, or do not fit the Rust type. It has no details, which keeps results small; the caller gets
/// them by decoding the object again as JSON.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Invalid;

impl fmt::Display for Invalid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("malformed or too deeply nested protobuf")
    }
}

impl core::error::Error for Invalid {}

impl serde::de::Error for Invalid {
    fn custom<T: fmt::Display>(_: T) -> Self {
        Invalid
    }
}

/// The value of one field. An absent field reads as zero or empty.
#[derive(Clone, Copy)]
pub(crate) enum Payload<'a> {
    Absent,
    Varint(u64),
    Bytes(&'a [u8]),
    /// A 32-bit or 64-bit value. No known field has one.
    Fixed,
}

impl<'a> Payload<'a> {
    #[inline]
    pub(crate) fn bytes(self) -> Result<&'a [u8], Invalid> {
        match self {
            Payload::Absent => Ok(&[]),
            Payload::Bytes(bytes) => Ok(bytes),
            Payload::Varint(_) | Payload::Fixed => Err(Invalid),
        }
    }

    #[inline]
    pub(crate) fn int(self) -> Result<i64, Invalid> {
        match self {
            Payload::Absent => Ok(0),
            Payload::Varint(value) => Ok(value as i64),
            Payload::Bytes(_) | Payload::Fixed => Err(Invalid),
        }
    }
}

/// The longest varint, in bytes.
pub(crate) const MAX_VARINT: usize = 10;

/// Takes a varint from the front of `input`.
#[inline(always)]
pub(crate) fn varint(input: &mut &[u8]) -> Result<u64, Invalid> {
    let value;
    (value, *input) = match *input {
        [byte @ ..0x80, rest @ ..] => (u64::from(*byte), rest),
        [low, high @ ..0x80, rest @ ..] => (u64::from(low & 0x7f) | u64::from(*high) << 7, rest),
        longer => long_varint(longer)?,
    };
    Ok(value)
}

#[inline(never)]
fn long_varint(input: &[u8]) -> Result<(u64, &[u8]), Invalid> {
    let mut value = 0;
    for (index, byte) in input.iter().take(MAX_VARINT).enumerate() {
        value |= u64::from(byte & 0x7f) << (7 * index);
        if *byte < 0x80 {
            return Ok((value, &input[index + 1..]));
        }
    }
    Err(Invalid)
}

/// Takes a field from the front of `input`, and returns its number and value.
#[inline(always)]
pub(crate) fn field<'a>(input: &mut &'a [u8]) -> Result<(u64, Payload<'a>), Invalid> {
    let tag = varint(input)?;
    let length = match tag & 7 {
        0 => return Ok((tag >> 3, Payload::Varint(varint(input)?))),
        1 => 8,
        2 => usize::try_from(varint(input)?).map_err(|_| Invalid)?,
        5 => 4,
        _ => return Err(Invalid),
    };
    let (bytes, rest) = input.split_at_checked(length).ok_or(Invalid)?;
    *input = rest;
    Ok((tag >> 3, if tag & 7 == 2 { Payload::Bytes(bytes) } else { Payload::Fixed }))
}

/// Fields 1 to `N` of a message. Reading stops at field `N`, so damage after it is not noticed.
#[inline]
pub(crate) fn first_fields<const N: usize>(mut message: &[u8]) -> Result<[Payload<'_>; N], Invalid> {
    let mut fields = [Payload::Absent; N];
    let mut last = 0;
    while !message.is_empty() && last < N as u64 {
        let (number, payload) = field(&mut message)?;
        if number <= last {
            return Err(Invalid);
        }
        if number <= N as u64 {
            fields[number as usize - 1] = payload;
        }
        last = number;
    }
    Ok(fields)
}

/// Appends a length-delimited field whose value is the concatenation of `parts`.
pub(crate) fn write_field(out: &mut Vec<u8>, number: u16, parts: &[&[u8]]) {
    for mut value in [usize::from(number) << 3 | 2, parts.iter().map(|part| part.len()).sum()] {
        while value >= 0x80 {
            out.push(value as u8 | 0x80);
            value >>= 7;
        }
        out.push(value as u8);
    }
    parts.iter().for_each(|part| out.extend_from_slice(part));
}
