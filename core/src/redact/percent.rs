//! Undoes percent-encoding. Encoders differ in what they escape, so a message is decoded before it is searched.

use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Range;

/// A text without its percent-encoding.
pub(super) struct Decoded {
    pub(super) text: String,
    /// For each byte of `text`, the bytes of the encoded text that stand for it.
    pub(super) sources: Vec<Range<usize>>,
}

/// The readings of `text` that differ from it: as part of a URL, and as part of a form, in which `+` is a space.
pub(super) fn decodings(text: &str) -> Vec<Decoded> {
    let mut decodings = Vec::new();
    if text.contains('%') {
        decodings.push(decode(text));
    }
    if text.contains('+') {
        decodings.push(decode(&text.replace('+', " ")));
    }
    decodings
}

fn decode(encoded: &str) -> Decoded {
    let mut bytes = Vec::new();
    let mut sources = Vec::new();
    let mut at = 0;
    while let Some(&byte) = encoded.as_bytes().get(at) {
        let digits =
            encoded.get(at + 1..at + 3).filter(|it| byte == b'%' && it.bytes().all(|it| it.is_ascii_hexdigit()));
        let escaped = digits.and_then(|digits| u8::from_str_radix(digits, 16).ok());
        let end = at + if escaped.is_some() { 3 } else { 1 };
        bytes.push(escaped.unwrap_or(byte));
        sources.push(at..end);
        at = end;
    }

    // Each invalid byte becomes one byte, so that `sources` still fits.
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(|_| '?'));
    }
    Decoded { text, sources }
}
