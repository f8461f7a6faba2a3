//! Formats a protobuf timestamp as the server does in JSON, without allocating.

use super::reader::Invalid;
use crate::time::civil;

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
