//! Formats a protobuf timestamp as the server does in JSON, without allocating.

use super::reader::Invalid;

const TEMPLATE: [u8; 27] = *b"0000-00-00T00:00:00.000000Z";

/// The calendar repeats every 400 years, so adding 2,000 years makes every valid date later than 1970.
const SHIFT_YEARS: u64 = 2000;
const SHIFT_SECONDS: i64 = 5 * 146_097 * 86_400;

/// The years 0 to 9999.
const VALID: core::ops::Range<i64> = -62_167_219_200..253_402_300_800;

/// Formats Unix seconds, and optionally microseconds, as RFC 3339 in `buffer`.
pub(super) fn format(seconds: i64, micros: Option<u32>, buffer: &mut [u8; 27]) -> Result<&str, Invalid> {
    if !VALID.contains(&seconds) || micros > Some(999_999) {
        return Err(Invalid);
    }
    let seconds = (seconds + SHIFT_SECONDS) as u64;
    let (year, month, day) = civil(seconds / 86_400);
    let hour = seconds / 3600 % 24;
    let minute = seconds / 60 % 60;
    let fraction = micros.unwrap_or(0).into();
    *buffer = TEMPLATE;
    let parts =
        [(4, year - SHIFT_YEARS), (7, month), (10, day), (13, hour), (16, minute), (19, seconds % 60), (26, fraction)];
    for (mut end, mut value) in parts {
        while value > 0 {
            end -= 1;
            buffer[end] = b'0' + (value % 10) as u8;
            value /= 10;
        }
    }
    let zone = if micros.is_some() { 26 } else { 19 };
    buffer[zone] = b'Z';
    core::str::from_utf8(&buffer[..=zone]).map_err(|_| Invalid)
}

/// Year, month and day of a day counted from 1970-01-01. Years start in March here, so that a leap day comes last;
/// 400 years always have 146,097 days.
fn civil(days: u64) -> (u64, u64, u64) {
    let shifted = days + 719_468;
    let era = shifted / 146_097;
    let day_of_era = shifted % 146_097;
    let year_of_era = (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let month = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month + 2) / 5 + 1;
    let month = if month < 10 { month + 3 } else { month - 9 };
    (era * 400 + year_of_era + u64::from(month <= 2), month, day)
}
