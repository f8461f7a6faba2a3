//! Continuation tokens for paging through a cache.
//!
//! ```text
//! base64url of:  format (1)  checksum (4)  list (8)  snapshot (8)  last key (the rest)
//! ```
//!
//! Tokens are untrusted input: whatever one contains, the page comes from the requested list. The checksum detects
//! truncation and typing errors, but does not authenticate the token.
//!
//! It is a stored format, without padding and with big-endian numbers. The format is `1`. The checksum is the low 32
//! bits of the 64-bit FNV-1a hash of the remaining bytes. The list is a hash of the collection, namespace and label
//! selector, so a token for another list is rejected. The key is in UTF-8.

use crate::fnv::fnv1a;
use crate::selector::LabelSelector;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use base64::{DecodeError, Engine};
use core::fmt;
use core::str::FromStr;

/// The format version, stored in the first byte.
const FORMAT_VERSION: u8 = 1;

/// Bytes before the key.
const HEAD: usize = 1 + 4 + 8 + 8;

/// The longest accepted token, in characters. A key has at most 507 bytes, so this leaves room. Longer input is
/// rejected without decoding.
const MAX_TEXT: usize = 2_048;

/// Identifies a list by its collection, namespace and selector. It is the same in every process.
///
/// ```
/// use informer_core::lister::ListId;
/// use informer_core::selector::LabelSelector;
///
/// let shop: LabelSelector = "app=shop".parse().unwrap();
/// assert_eq!(ListId::new("pods", "web", &shop), ListId::new("pods", "web", &shop));
/// assert_ne!(ListId::new("pods", "web", &shop), ListId::new("pods", "", &shop));
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct ListId(u64);

impl ListId {
    /// Identifies the objects of `collection` that match `selector` in a namespace (`""` for all).
    pub fn new(collection: &str, namespace: &str, selector: &LabelSelector) -> Self {
        // NUL separates the parts, because no name or selector contains it.
        ListId(fnv1a(&[format!("{collection}\0{namespace}\0{selector}")]))
    }
}

/// The position after a page: its last key, its list and its snapshot.
///
/// `Display` and `FromStr` convert it to and from a string of letters, digits, `-` and `_`.
///
/// A token has at most 2,048 characters, and is rejected by any list other than the one that it came from.
///
/// It is neither signed nor encrypted. Its holder can read the last key of the page, and can forge another position. A
/// forged token cannot reach objects outside the list that your code queries.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PageToken {
    list: ListId,
    snapshot: u64,
    after: Box<str>,
}

impl PageToken {
    pub(super) fn new(list: ListId, snapshot: u64, after: &str) -> Self {
        PageToken { list, snapshot, after: after.into() }
    }

    /// The id of the snapshot that the page came from.
    pub fn snapshot(&self) -> u64 {
        self.snapshot
    }

    /// The key of the last object of the page.
    pub fn after(&self) -> &str {
        &self.after
    }

    /// The list that the page came from.
    pub fn list(&self) -> ListId {
        self.list
    }

    /// The bytes that the checksum covers.
    fn body(&self) -> Vec<u8> {
        let mut body = Vec::with_capacity(HEAD + self.after.len());
        body.extend(self.list.0.to_be_bytes());
        body.extend(self.snapshot.to_be_bytes());
        body.extend(self.after.as_bytes());
        body
    }
}

impl fmt::Display for PageToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let body = self.body();
        let mut bytes = Vec::with_capacity(HEAD + self.after.len());
        bytes.push(FORMAT_VERSION);
        bytes.extend((fnv1a(&[&body]) as u32).to_be_bytes());
        bytes.extend(body);
        f.write_str(&URL_SAFE_NO_PAD.encode(&bytes))
    }
}

impl FromStr for PageToken {
    type Err = TokenError;

    fn from_str(text: &str) -> Result<Self, TokenError> {
        let broken = |reason: &str| TokenError::Unreadable { text: shortened(text), reason: reason.into() };
        if text.len() > MAX_TEXT {
            return Err(broken(&format!("it has {} characters, and a token has at most {MAX_TEXT}", text.len())));
        }
        let bytes = decode(text).map_err(|reason| broken(&reason))?;
        let Some((format, rest)) = bytes.split_first() else { return Err(broken("it is empty")) };
        if *format != FORMAT_VERSION {
            return Err(broken(&format!("unsupported format version {format}, expected {FORMAT_VERSION}")));
        }
        let truncated = || broken("it is truncated");
        let (checksum, body) = rest.split_first_chunk().ok_or_else(truncated)?;
        if u32::from_be_bytes(*checksum) != fnv1a(&[body]) as u32 {
            return Err(broken("a part of it is missing or was changed"));
        }
        let (list, rest) = body.split_first_chunk().ok_or_else(truncated)?;
        let (snapshot, after) = rest.split_first_chunk().ok_or_else(truncated)?;
        let after = core::str::from_utf8(after).map_err(|_| broken("its key is not valid UTF-8"))?;
        let list = ListId(u64::from_be_bytes(*list));
        let snapshot = u64::from_be_bytes(*snapshot);
        Ok(PageToken { list, snapshot, after: after.into() })
    }
}

/// An invalid page token.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum TokenError {
    /// The string is not a valid token.
    Unreadable {
        /// The string, truncated if it is long.
        text: String,
        /// What is wrong with it.
        reason: String,
    },
    /// The token belongs to a different list.
    OtherList,
}

impl fmt::Display for TokenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TokenError::Unreadable { text, reason } => {
                write!(f, "invalid page token {text:?}: {reason}; pass the token unchanged, or omit it to start from the first page")
            }
            TokenError::OtherList => f.write_str(
                "the page token belongs to a different list; use the same kind, namespace and selector, or omit the token",
            ),
        }
    }
}

crate::debug_is_display!(TokenError);

impl core::error::Error for TokenError {}

/// Truncates untrusted input for quoting in an error.
fn shortened(text: &str) -> String {
    const QUOTED: usize = 40;
    match text.char_indices().nth(QUOTED) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.into(),
    }
}

fn decode(text: &str) -> Result<Vec<u8>, String> {
    URL_SAFE_NO_PAD.decode(text).map_err(|error| match error {
        DecodeError::InvalidByte(at, _) => format!("invalid character at byte {at}"),
        DecodeError::InvalidPadding => String::from("unexpected padding"),
        DecodeError::InvalidLength(_) | DecodeError::InvalidLastSymbol { .. } => String::from("it is truncated"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::string::ToString;

    /// The digits of base64url (RFC 4648, section 5), without padding.
    const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

    fn list(selector: &str) -> ListId {
        ListId::new("pods", "web", &selector.parse().unwrap())
    }

    proptest! {
        #[test]
        fn token_round_trips_through_its_string(snapshot in any::<u64>(), key in ".{0,40}") {
            let token = PageToken::new(list("app=shop"), snapshot, &key);
            let text = token.to_string();
            prop_assert!(text.bytes().all(|byte| DIGITS.contains(&byte)), "{}", text);
            prop_assert_eq!(text.parse(), Ok(token));
        }

        #[test]
        fn truncated_or_changed_token_is_rejected(
            key in "[a-z]{1,9}/[a-z]{1,20}", at in any::<prop::sample::Index>(), digit in 0usize..64,
        ) {
            let text = PageToken::new(list(""), 7, &key).to_string();
            let at = at.index(text.len());
            prop_assert!(text[..at].parse::<PageToken>().is_err(), "cut");
            let mut changed = text.clone().into_bytes();
            changed[at] = DIGITS[digit];
            let changed = String::from_utf8(changed).unwrap();
            prop_assert_eq!(changed.parse::<PageToken>().is_ok(), changed == text);
        }

        #[test]
        fn parsing_never_panics(text in ".*") {
            let parsed = text.parse::<PageToken>();
            prop_assert!(parsed.is_err() || parsed.unwrap().to_string() == text);
        }
    }

    #[test]
    fn encoding_is_standard_base64url() {
        // The vectors of RFC 4648, section 10, and a byte pair that needs both URL-safe digits.
        for (bytes, text) in [
            (&b""[..], ""),
            (b"f", "Zg"),
            (b"fo", "Zm8"),
            (b"foo", "Zm9v"),
            (b"foob", "Zm9vYg"),
            (b"fooba", "Zm9vYmE"),
            (b"foobar", "Zm9vYmFy"),
            (&[0xfb, 0xff], "-_8"),
        ] {
            assert_eq!((URL_SAFE_NO_PAD.encode(bytes).as_str(), decode(text).as_deref()), (text, Ok(bytes)));
        }
    }

    #[test]
    fn token_error_gives_cause_and_remedy() {
        let error = |text: &str| text.parse::<PageToken>().unwrap_err().to_string();
        assert_eq!(
            error(""),
            "invalid page token \"\": it is empty; pass the token unchanged, or omit it to start from the first page"
        );
        assert!(error("a b").contains("invalid page token \"a b\": invalid character at byte 1"));
        assert!(error("Zg").contains("unsupported format version"));
        assert!(error("A").contains("it is truncated"));
        let long = error(&"A".repeat(5_000));
        assert!(long.contains("AAA…") && long.contains("5000 characters") && long.len() < 300, "{long}");
    }

    #[test]
    fn list_id_depends_on_every_part() {
        let lists =
            [("pods", "web", "a"), ("pods", "we", "a"), ("nodes", "web", "a"), ("pods", "web", "b"), ("pods", "", "a")];
        let ids: std::collections::BTreeSet<u64> = lists
            .iter()
            .map(|(kind, namespace, label)| ListId::new(kind, namespace, &label.parse().unwrap()).0)
            .collect();
        assert_eq!(ids.len(), lists.len());
        assert_eq!(list("a,b").0, 0xa6b8_9ff6_06c7_4846, "issued tokens must stay valid");
    }
}
