//! Formats and parses the API's RFC 3339 timestamps, and parses the three HTTP date formats (RFC 9110, 5.6.7).

use alloc::format;
use alloc::string::{String, ToString};
use jiff::civil::{DateTime, datetime};
use jiff::{SignedDuration, Timestamp};

/// Dates are counted from here as a [`DateTime`], because a [`Timestamp`] ends before `9999-12-31`, which means "never"
/// in a certificate.
const EPOCH: DateTime = datetime(1970, 1, 1, 0, 0, 0, 0);

/// The HTTP date formats, after the day of the week.
const HTTP_FORMATS: [&str; 3] = ["%d %b %Y %H:%M:%S GMT", "%d-%b-%y %H:%M:%S GMT", "%b %d %H:%M:%S %Y"];

/// Formats a Unix time as the API does: RFC 3339 in UTC, with whole seconds. A time after the year 9999 becomes
/// the last second of that year.
///
/// ```
/// assert_eq!(informer_core::__private::wire::rfc3339(1_767_225_599), "2025-12-31T23:59:59Z");
/// ```
pub fn rfc3339(unix_seconds: u64) -> String {
    let since_epoch = SignedDuration::from_secs(unix_seconds.try_into().unwrap_or(i64::MAX));
    format!("{:.0}Z", EPOCH.saturating_add(since_epoch))
}

/// Parses the output of [`rfc3339`] to a Unix time. Returns `None` for anything else, including other time zones and
/// fractional seconds.
///
/// ```
/// assert_eq!(informer_core::__private::wire::rfc3339_seconds("2025-12-31T23:59:59Z"), Some(1_767_225_599));
/// assert_eq!(informer_core::__private::wire::rfc3339_seconds("2025-12-32T23:59:59Z"), None);
/// ```
pub fn rfc3339_seconds(text: &str) -> Option<u64> {
    let is_plain = text.len() == 20 && text.bytes().skip(4).step_by(3).eq(*b"--T::Z");
    let date: DateTime = text.strip_suffix('Z').filter(|_| is_plain)?.parse().ok()?;
    date.duration_since(EPOCH).as_secs().try_into().ok()
}

/// Parses any RFC 3339 timestamp before `9999-12-30T22:00:01Z` to a Unix time and its nanoseconds.
///
/// As in ISO 8601, the dashes and colons may be missing, and so may the seconds and the minutes. Annotations in brackets, from
/// RFC 9557, are ignored.
pub fn parse_timestamp(text: &str) -> Option<(i64, u32)> {
    let nanoseconds = text.parse::<Timestamp>().ok()?.as_nanosecond();
    Some((nanoseconds.div_euclid(1_000_000_000) as i64, nanoseconds.rem_euclid(1_000_000_000) as u32))
}

/// Parses an HTTP date to a Unix time: `Sun, 06 Nov 1994 08:49:37 GMT`, `Sunday, 06-Nov-94 08:49:37 GMT` or
/// `Sun Nov  6 08:49:37 1994`. The day of the week is not checked. A two-digit year means 1969 to 2068.
pub(crate) fn unix_seconds(text: &str) -> Option<i64> {
    let (_day_of_week, text) = text.trim().split_once([' ', ','])?;
    let text = text.trim_start_matches([' ', ',']);
    let date = HTTP_FORMATS.iter().find_map(|format| DateTime::strptime(format, text).ok())?;

    // jiff also takes a short year for `%Y`, and a month in any case.
    let is_exact = date.year() >= 1601 && text.contains(&date.strftime("%b").to_string());
    is_exact.then(|| date.duration_since(EPOCH).as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn written_dates_are_right_around_leap_days_and_year_ends() {
        for (seconds, text) in [
            (0, "1970-01-01T00:00:00Z"),
            (951_782_400, "2000-02-29T00:00:00Z"),
            (1_709_164_799, "2024-02-28T23:59:59Z"),
            (1_709_251_200, "2024-03-01T00:00:00Z"),
            (1_767_225_599, "2025-12-31T23:59:59Z"),
            (1_767_225_600, "2026-01-01T00:00:00Z"),
            (4_107_542_399, "2100-02-28T23:59:59Z"),
            (4_107_542_400, "2100-03-01T00:00:00Z"),
            (253_402_300_799, "9999-12-31T23:59:59Z"),
        ] {
            assert_eq!(rfc3339(seconds), text);
            assert_eq!(rfc3339_seconds(text), Some(seconds));
        }
    }

    #[test]
    fn rfc3339_ends_with_the_year_9999() {
        for seconds in [253_402_300_800, i64::MAX as u64, u64::MAX] {
            assert_eq!(rfc3339(seconds), "9999-12-31T23:59:59Z");
        }
    }

    #[test]
    fn rfc3339_rejects_other_formats() {
        for text in [
            "",
            "2026-01-01",
            "2026-00-01T00:00:00Z",
            "2026-13-01T00:00:00Z",
            "2026-02-29T00:00:00Z",
            "2026-1-01T00:00:00Z",
            "2026-01-01T0:00:00Z",
            "2026-01-01T00:00:00.5Z",
            "2026-01-01T00:00:00+01:00",
            "2026-01-01-01T00:00:00Z",
        ] {
            assert_eq!(rfc3339_seconds(text), None, "{text}");
        }
    }

    #[test]
    fn timestamps_with_fractions_and_offsets_are_parsed() {
        for (text, milliseconds) in [
            ("2026-01-01T00:00:00Z", 0),
            ("2026-01-01t00:00:00.5z", 500),
            ("2026-01-01 00:00:00,250000000+00:00", 250),
            ("2026-01-01T05:30:00+05:30", 0),
            ("2025-12-31T16:00:00.001-0800", 1),
            ("20260101T010000+01", 0),
            ("2026-01-01T01:00+01:00[Europe/Paris]", 0),
        ] {
            assert_eq!(parse_timestamp(text), Some((1_767_225_600, milliseconds * 1_000_000)), "{text}");
        }
        assert_eq!(parse_timestamp("0001-01-01T00:00:00Z"), Some((-62_135_596_800, 0)));
        assert_eq!(parse_timestamp("1969-12-31T23:59:59.75Z"), Some((-1, 750_000_000)));
    }

    #[test]
    fn malformed_timestamps_are_rejected() {
        for text in [
            "tomorrow",
            "2026-01-01T00:00:00",
            "2026-01T00:00:00Z",
            "2026-01-01T00:00:00.Z",
            "2026-01-01T00:00:00.0123456789Z",
            "2026-01-01T00:00:00Z01",
            "2026-01-01T00:00:00+1:00",
            "2026-01-01T00:00:00:00Z",
            "2é6-01-01T00:00:00Z",
        ] {
            assert_eq!(parse_timestamp(text), None, "{text}");
        }
    }

    #[test]
    fn the_three_forms_mean_the_same() {
        for text in ["Sun, 06 Nov 1994 08:49:37 GMT", "Sunday, 06-Nov-94 08:49:37 GMT", "Sun Nov  6 08:49:37 1994"] {
            assert_eq!(unix_seconds(text), Some(784_111_777), "{text}");
        }
    }

    #[test]
    fn known_days_are_right() {
        assert_eq!(unix_seconds("Thu, 01 Jan 1970 00:00:00 GMT"), Some(0));
        assert_eq!(unix_seconds("Wed, 31 Dec 1969 23:59:59 GMT"), Some(-1));
        assert_eq!(unix_seconds("Tue, 29 Feb 2000 00:00:00 GMT"), Some(951_782_400));
        assert_eq!(unix_seconds("Fri, 31 Dec 9999 23:59:59 GMT"), Some(253_402_300_799));
        assert_eq!(unix_seconds("Saturday, 01-Jan-00 00:00:00 GMT"), Some(946_684_800));
    }

    #[test]
    fn invalid_http_dates_are_rejected() {
        for text in [
            "",
            " , ",
            "Sun, 06 Nov 1994 08:49:37",
            "Sun, 06 Nov 1994 08:49:37 CET",
            "Sun, 06 Nov 1994 08:49:37 GMT x",
            "Sun, 29 Feb 1900 00:00:00 GMT",
            "Sun, 00 Nov 1994 08:49:37 GMT",
            "Sun, 06 Nov 1994 24:00:00 GMT",
            "Sun, 06 Nov 1994 08:49 GMT",
            "Sun, 06 Nov 94 08:49:37 GMT",
            "Sun, 06 nov 1994 08:49:37 GMT",
            "Sun, 6-Nov 08:49:37 GMT",
            "Sun, +6 Nov 1994 08:49:37 GMT",
            "Sun Nov 6 08:49:37 1994 GMT",
        ] {
            assert_eq!(unix_seconds(text), None, "{text:?}");
        }
    }

    proptest! {
        #[test]
        fn any_text_is_read_without_panic(text in "\\PC{0,40}|[SunNov0-9 ,:-]{0,40}") {
            let _ = unix_seconds(&text);
        }
    }
}
