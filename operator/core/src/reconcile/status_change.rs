//! Describes what a write has changed in a status, and whether that may only be the current time.
//!
//! A reconciler that reports `lastChecked: now` changes the status in each run, and each change starts the next run.
//! `Echoes` recognizes such a loop, and this file finds the part of the status to name.

use crate::controller::echoes::StatusChange;
use crate::json::members;
use crate::view::{condition, conditions};
use alloc::format;
use alloc::vec::Vec;
use informer_core::__private::wire::rfc3339_seconds;
use serde_json::Value;

/// A reconciler may read the clock at its start, and can run for this long by default.
const NEAR_SECONDS: u64 = 300;

/// A message with this many digits may have a time of day, such as 23:59:59.
const DIGITS_OF_A_TIME: usize = 6;

/// A Unix time can count seconds, milliseconds, microseconds or nanoseconds.
const UNITS_PER_SECOND: [f64; 4] = [1.0, 1e3, 1e6, 1e9];

/// Describes one part of the status that differs between two states of a parent, preferably one that may be a clock.
/// `now` is in Unix seconds.
pub(super) fn status_change(before: &Value, after: &Value, now: u64) -> StatusChange {
    let mut changes = Vec::new();
    for new in conditions(after).iter() {
        let type_ = new.type_();
        if condition(before, type_).0 != new.0 {
            // A message can have a time or a duration in any format.
            let may_be_clock = new.message().bytes().filter(u8::is_ascii_digit).count() >= DIGITS_OF_A_TIME;
            changes
                .push(StatusChange { field: format!("the message or state of the condition {type_}"), may_be_clock });
        }
    }

    let changed =
        members(&after["status"]).filter(|(name, new)| *name != "conditions" && before["status"][name] != **new);
    let fields = Vec::from_iter(changed.map(|(name, new)| StatusChange {
        field: format!("status.{name}"),
        may_be_clock: changes_only_times(&before["status"][name], new, now),
    }));
    // The fields count as a clock only if all of them do, since a step that also records its time is progress.
    let progress = fields.iter().find(|change| !change.may_be_clock);
    changes.extend(progress.or(fields.first()).cloned());

    let clock = changes.iter().rfind(|change| change.may_be_clock);
    let change = clock.or(changes.last()).cloned();
    change.unwrap_or_else(|| StatusChange { field: "the status".into(), may_be_clock: false })
}

/// True if each changed value in `new` is a time near `now`.
fn changes_only_times(old: &Value, new: &Value, now: u64) -> bool {
    let is_near = |seconds: u64| seconds.abs_diff(now) <= NEAR_SECONDS;
    let is_unix_time = |number: f64| UNITS_PER_SECOND.iter().any(|units| is_near((number / units) as u64));
    match new {
        _ if old == new => true,
        Value::Object(members) => members.iter().all(|(name, new)| changes_only_times(&old[name], new, now)),
        Value::Array(items) => items.iter().enumerate().all(|(index, new)| changes_only_times(&old[index], new, now)),
        Value::Number(number) => number.as_f64().is_some_and(is_unix_time),
        Value::String(text) => {
            let mut numbers = text.split(|it: char| !it.is_ascii_digit()).filter_map(|digits| digits.parse().ok());
            let mut dates = text.char_indices().filter_map(|(start, _)| leading_date(&text[start..]));
            numbers.any(is_unix_time) || dates.any(is_near)
        }
        Value::Null | Value::Bool(_) => false,
    }
}

/// The Unix time with which `text` starts, as in `2026-01-02 03:04:05.678+02:00`. Without an offset, it is in UTC.
fn leading_date(text: &str) -> Option<u64> {
    let date = text.get(..10).filter(|date| date.as_bytes()[4] == b'-')?;
    let time = text.get(11..19)?;
    let local = rfc3339_seconds(&format!("{date}T{time}Z"))?;

    // The zone follows any fraction of a second. Its `02:00`, as a time of the epoch's first day, is the offset in
    // seconds.
    let zone = text[19..].trim_start_matches(|it: char| it.is_ascii_digit() || ". ".contains(it));
    let offset = zone.get(1..6).and_then(|offset| rfc3339_seconds(&format!("1970-01-01T{offset}:00Z"))).unwrap_or(0);
    if zone.starts_with('-') { local.checked_add(offset) } else { local.checked_sub(offset) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn field_is_a_clock_only_if_it_changes_to_a_time_near_now() {
        let now = rfc3339_seconds("2026-01-02T03:04:05Z").unwrap();
        let before = json!({"status": {"field": {"started": now}}});
        for (value, expected) in [
            (json!(123_456), false),
            (json!("binlog.000123:45678901"), false),
            (json!("2025-01-02T03:04:05Z"), false),
            (json!({"started": now, "offset": 123_456}), false),
            (json!({"started": now + 1, "offset": 123_456}), false),
            (json!({"started": now + 1}), true),
            (json!([now * 1_000]), true),
            (json!(format!("{now}.123")), true),
            (json!("2026-01-02T03:04:05.678Z"), true),
            (json!("geprüft 2026-01-02 05:04:05.678 +02:00"), true),
            (json!("2026-01-01T22:04:05-05:00"), true),
        ] {
            let change = status_change(&before, &json!({"status": {"field": value}}), now);
            assert_eq!(change.may_be_clock, expected, "{value}");
        }
    }
}
