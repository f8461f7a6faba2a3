//! Percent-encoding (RFC 3986, 2.1): [`percent_decode`], [`query_pairs`], and the encoding of what we send.

use alloc::string::String;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

/// Encodes all but the unreserved characters of RFC 3986. A space becomes `%20`, which is valid in both a query and a
/// form, unlike `+`.
pub(super) fn encode(out: &mut String, text: &str) {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    out.extend(utf8_percent_encode(text, RESERVED));
}

/// Percent-decodes a path segment. A `+` stays a `+`, a `%` without two hexadecimal digits is kept literally, and
/// invalid UTF-8 becomes U+FFFD.
///
/// ```
/// use informer_core::__private::wire::percent_decode;
///
/// assert_eq!(percent_decode("a%3Ab+c%2"), "a:b+c%2");
/// ```
pub fn percent_decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}

/// Splits a query into names and values, decoded as by [`percent_decode`] except that `+` is a space. A name without
/// `=` has an empty value, and a repeated name is returned each time.
///
/// ```
/// use informer_core::__private::wire::query_pairs;
///
/// let pairs: Vec<_> = query_pairs("watch&labelSelector=a%20in+(b%2Cc)").collect();
/// assert_eq!(pairs, [("watch".into(), "".into()), ("labelSelector".into(), "a in (b,c)".into())]);
/// ```
pub fn query_pairs(query: &str) -> impl Iterator<Item = (String, String)> {
    query.split('&').filter(|pair| !pair.is_empty()).map(|pair| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        (percent_decode(&name.replace('+', " ")), percent_decode(&value.replace('+', " ")))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;
    use proptest::prelude::*;

    #[test]
    fn invalid_escape_is_kept_literally() {
        for (text, plain) in [
            ("a%3Db+c%2", "a=b+c%2"),
            ("%zz%C3%A9%e2%82%ac", "%zzé€"),
            ("%", "%"),
            ("%4", "%4"),
            ("%%41", "%A"),
            ("%ff", "\u{fffd}"),
            ("%é1", "%é1"),
        ] {
            assert_eq!(percent_decode(text), plain, "{text}");
        }
    }

    #[test]
    fn queries_are_taken_apart_before_they_are_decoded() {
        let pairs: Vec<_> = query_pairs("&a=%26+%3d=&&b&a=").collect();
        assert_eq!(pairs, [("a".into(), "& ==".into()), ("b".into(), String::new()), ("a".into(), String::new())]);
        assert_eq!(query_pairs("").count(), 0);
    }

    proptest! {
        #[test]
        fn encoding_round_trips(text in "\\PC{0,20}|[%+&=0-9a-f ]{0,20}") {
            let mut encoded = String::new();
            encode(&mut encoded, &text);
            prop_assert_eq!(&percent_decode(&encoded), &text);
            let pair = alloc::format!("{encoded}={encoded}");
            prop_assert_eq!(query_pairs(&pair).collect::<Vec<_>>(), [(text.clone(), text)]);
        }

        #[test]
        fn any_text_decodes_without_panic(text in "\\PC{0,20}|[%+&=0-9a-fé]{0,20}") {
            let _ = (percent_decode(&text), query_pairs(&text).count());
        }
    }
}
