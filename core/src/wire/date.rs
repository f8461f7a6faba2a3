//! Formats and parses the API's RFC 3339 timestamps, and parses the three HTTP date formats (RFC 9110, 5.6.7).

use crate::time::civil;
use alloc::format;
use alloc::string::String;

/// Formats a Unix time as the API does: RFC 3339 in UTC, with whole seconds.
///
/// ```
/// assert_eq!(informer_core::wire::rfc3339(1_767_225_599), "2025-12-31T23:59:59Z");
/// ```
pub fn rfc3339(unix_seconds: u64) -> String {
    let days = unix_seconds / 86_400;
    let rest = unix_seconds % 86_400;
    let (year, month, day) = civil(days);
    format!("{year:04}-{month:02}-{day:02}T{:02}:{:02}:{:02}Z", rest / 3_600, rest / 60 % 60, rest % 60)
}

/// Parses the output of [`rfc3339`] to a Unix time. Returns `None` for anything else, including other time zones and
/// fractional seconds.
///
/// ```
/// assert_eq!(informer_core::wire::rfc3339_seconds("2025-12-31T23:59:59Z"), Some(1_767_225_599));
/// assert_eq!(informer_core::wire::rfc3339_seconds("2025-12-32T23:59:59Z"), None);
/// ```
pub fn rfc3339_seconds(text: &str) -> Option<u64> {
    let is_plain = text.len() == 20 && text.bytes().skip(4).step_by(3).eq(*b"--T::Z");
    let (seconds, _) = parse_timestamp(text).filter(|_| is_plain)?;
    seconds.try_into().ok()
}

/// Parses any RFC 3339 timestamp to a Unix time and its nanoseconds.
///
/// As in ISO 8601, the dashes and colons may be missing, and so may the seconds and the minutes. Annotations in brackets, from
/// RFC 9557, are ignored.
pub fn parse_timestamp(text: &str) -> Option<(i64, u32)> {
    let text = text.split_once('[').filter(|_| text.ends_with(']')).map_or(text, |(text, _)| text);
    let (date, rest) = text.split_once(['T', 't', ' '])?;
    let (time, zone) = rest.split_at(rest.find(['Z', 'z', '+', '-'])?);
    let (time, fraction) = time.split_once(['.', ',']).unwrap_or((time, "0"));
    let [year_in_century, month, day] = pairs(date.get(2..)?, '-')?;
    let year = 100 * number(date.get(..2)?, 2)? + year_in_century;
    let offset = match zone.split_at(1) {
        ("Z" | "z", "") => 0,
        ("+", offset) => seconds_of_day(pairs(offset, ':')?)?,
        ("-", offset) => -seconds_of_day(pairs(offset, ':')?)?,
        _ => return None,
    };
    let seconds = seconds_at(year, month - 1, day, pairs(time, ':')?)? - offset;
    let nanoseconds = number(fraction, 9)? * 10_i64.pow(9 - fraction.len() as u32);
    Some((seconds, nanoseconds as u32))
}

/// One to three numbers of two digits, with or without a `separator` between them. Those that are missing are 0.
fn pairs(mut text: &str, separator: char) -> Option<[i64; 3]> {
    let mut numbers = [0; 3];
    for slot in &mut numbers {
        let (digits, rest) = text.split_at_checked(2)?;
        *slot = number(digits, 2)?;
        if rest.is_empty() {
            return Some(numbers);
        }
        text = rest.strip_prefix(separator).unwrap_or(rest);
    }
    None
}

/// Parses an HTTP date to a Unix time: `Sun, 06 Nov 1994 08:49:37 GMT`, `Sunday, 06-Nov-94 08:49:37 GMT` or
/// `Sun Nov  6 08:49:37 1994`. The day of the week is not checked. A two-digit year means 1970 to 2069.
pub(crate) fn unix_seconds(text: &str) -> Option<i64> {
    let mut parts = text.split([' ', ',']).filter(|part| !part.is_empty());
    let _day_of_week = parts.next()?;
    let first = parts.next()?;
    let (day, month, year, time) = if let Some((day, rest)) = first.split_once('-') {
        let (month, year) = rest.split_once('-')?;
        let year = number(year, 2)?;
        (number(day, 2)?, month, if year < 70 { 2000 + year } else { 1900 + year }, parts.next()?)
    } else if first.as_bytes()[0].is_ascii_digit() {
        let month = parts.next()?;
        let year = parts.next()?;
        (number(first, 2)?, month, number(year, 4)?, parts.next()?)
    } else {
        let day = parts.next()?;
        let time = parts.next()?;
        let year = parts.next()?;
        // The only form without a zone.
        return seconds(number(year, 4)?, first, number(day, 2)?, time).filter(|_| parts.next().is_none());
    };
    if parts.next()? != "GMT" || parts.next().is_some() {
        return None;
    }
    seconds(year, month, day, time)
}

fn seconds(year: i64, month: &str, day: i64, time: &str) -> Option<i64> {
    const MONTHS: [&str; 12] = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
    let month = MONTHS.iter().position(|&known| known == month)? as i64;
    let mut clock = time.split(':').map(|part| number(part, 2));
    let time = [clock.next()??, clock.next()??, clock.next()??];
    seconds_at(year, month, day, time).filter(|_| year >= 1601 && clock.next().is_none())
}

/// The Unix time of a date in UTC, with a zero-based month.
fn seconds_at(year: i64, month: i64, day: i64, time: [i64; 3]) -> Option<i64> {
    let is_date = (0..12).contains(&month) && (1..=days_of(month, year)).contains(&day);
    let time = seconds_of_day(time).filter(|_| is_date)?;
    Some((days_before(year, month) + day - 1) * 86_400 + time)
}

/// A leap second counts as the first one of the next minute.
fn seconds_of_day([hour, minute, second]: [i64; 3]) -> Option<i64> {
    (hour < 24 && minute < 60 && second <= 60).then_some(hour * 3600 + minute * 60 + second)
}

fn is_leap(year: i64) -> bool {
    year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)
}

/// Days of a month that is counted from 0.
fn days_of(month: i64, year: i64) -> i64 {
    match month {
        1 => 28 + i64::from(is_leap(year)),
        3 | 5 | 8 | 10 => 30,
        _ => 31,
    }
}

/// Days from 1970 to the first of a month that is counted from 0.
fn days_before(year: i64, month: i64) -> i64 {
    let years = year - 1;
    let to_new_year = years * 365 + years / 4 - years / 100 + years / 400 - 719_162;
    to_new_year + (0..month).map(|earlier| days_of(earlier, year)).sum::<i64>()
}

/// A decimal of one to `digits` digits.
fn number(text: &str, digits: usize) -> Option<i64> {
    let is_number = text.len() <= digits && text.bytes().all(|byte| byte.is_ascii_digit());
    if is_number { text.parse().ok() } else { None }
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
        ] {
            assert_eq!(rfc3339(seconds), text);
            assert_eq!(rfc3339_seconds(text), Some(seconds));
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
