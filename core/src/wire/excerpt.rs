//! Truncates and escapes server text for log lines.

use crate::escape::Escaped;
use alloc::string::String;
use core::fmt::Write;
use memchr::memmem;

/// The most bytes of an unexpected body that an error quotes: a line of text, not a page of HTML.
pub(crate) const EXCERPT_BYTES: usize = 200;

/// An excerpt ends after the first of these markers, so that Secret data and other object contents do not reach a log.
/// The last one starts a protobuf body.
const REDACT_AFTER: [&str; 6] =
    ["\"data\"", "\"stringData\"", "\"binaryData\"", "\"spec\"", "\"annotations\"", "k8s\0"];

/// Returns the start of `body` on one line, with control characters escaped and invalid UTF-8 replaced. It is cut after
/// [`EXCERPT_BYTES`] bytes or a marker of [`REDACT_AFTER`], whichever comes first, and then ends with `…`.
pub(crate) fn excerpt(body: &[u8]) -> String {
    let body = body.trim_ascii();
    let head = &body[..body.len().min(EXCERPT_BYTES)];
    let redact_at =
        REDACT_AFTER.iter().filter_map(|mark| Some(memmem::find(head, mark.as_bytes())? + mark.len())).min();
    let head = &head[..redact_at.unwrap_or(head.len())];
    let is_cut = head.len() < body.len();
    let mut text = String::with_capacity(head.len() + 3);
    let mut chunks = head.utf8_chunks().peekable();
    while let Some(chunk) = chunks.next() {
        for character in chunk.valid().chars() {
            if Escaped::applies_to(character) {
                let _ = write!(text, "{}", character.escape_default()); // writing to a String cannot fail
            } else {
                text.push(character);
            }
        }
        // A character that the truncation split is not invalid input, so it gets no replacement character.
        let is_incomplete = core::str::from_utf8(chunk.invalid()).is_err_and(|error| error.error_len().is_none());
        let is_split_by_truncation = is_cut && chunks.peek().is_none() && is_incomplete;
        if !chunk.invalid().is_empty() && !is_split_by_truncation {
            text.push(char::REPLACEMENT_CHARACTER);
        }
    }
    if is_cut {
        text.push('…');
    }
    text
}

/// Cuts `text` to at most `bytes`, between two characters, and marks the cut.
pub(crate) fn clip(text: &mut String, bytes: usize) {
    if text.len() > bytes {
        let mut end = bytes;
        while !text.is_char_boundary(end) {
            end -= 1;
        }
        text.truncate(end);
        text.push('…');
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped_and_the_rest_is_kept() {
        assert_eq!(excerpt(b" <p>\x1b[31m\r\nno\0pe</p>\n"), "<p>\\u{1b}[31m\\r\\nno\\u{0}pe</p>");
        assert_eq!(excerpt("grüße".as_bytes()), "grüße");
        assert_eq!(excerpt(b"a\xffb"), "a\u{fffd}b");
    }

    #[test]
    fn object_contents_are_redacted() {
        assert_eq!(excerpt(br#"{"kind":"Secret","data":{"a":"b"},"spec":1}"#), r#"{"kind":"Secret","data"…"#);
    }

    #[test]
    fn invalid_byte_at_the_cut_is_replaced() {
        let mut body = alloc::vec![b'a'; EXCERPT_BYTES - 1];
        body.extend(b"\xffb");
        assert!(excerpt(&body).ends_with("a\u{fffd}…"));
    }

    #[test]
    fn long_text_is_cut_between_characters() {
        let mut body = alloc::vec![b'a'; EXCERPT_BYTES - 1];
        body.extend("üü".bytes());
        let text = excerpt(&body);
        assert_eq!(text.len(), EXCERPT_BYTES - 1 + "…".len());
        assert!(text.ends_with("a…"));
        let mut text = String::from("aü");
        clip(&mut text, 2);
        assert_eq!(text, "a…");
    }
}
