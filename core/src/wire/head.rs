//! The response status and the headers that the core uses.
//!
//! ```
//! use core::time::Duration;
//! use informer_core::wire::Head;
//!
//! let mut head = Head::new(429);
//! head.set("Retry-After", "5");
//! head.set("X-Powered-By", "not kept");
//! assert_eq!(head.retry_after(), Some(Duration::from_secs(5)));
//! ```

use super::date::unix_seconds;
use super::status::seconds;
use alloc::string::String;
use core::time::Duration;

/// The status code and headers of a response.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Head {
    /// The status code.
    pub status: u16,
    /// `content-type`.
    pub content_type: Option<String>,
    /// `content-encoding`, for [`Body`](super::Body).
    pub content_encoding: Option<String>,
    /// The raw `retry-after` header. [`retry_after`](Head::retry_after) parses it.
    pub retry_after: Option<String>,
    /// `date`: the server's clock.
    pub date: Option<String>,
}

impl Head {
    /// A head without headers.
    pub fn new(status: u16) -> Self {
        Head { status, ..Head::default() }
    }

    /// Stores the header if the core uses it. Names are case-insensitive, and the first of duplicate headers wins.
    pub fn set(&mut self, name: &str, value: &str) {
        let fields = [
            ("content-type", &mut self.content_type),
            ("content-encoding", &mut self.content_encoding),
            ("retry-after", &mut self.retry_after),
            ("date", &mut self.date),
        ];
        for (known, field) in fields {
            if name.eq_ignore_ascii_case(known) {
                field.get_or_insert_with(|| value.trim().into());
            }
        }
    }

    /// The delay that `retry-after` requests. A date is compared with the response's `date` header, so the local clock
    /// does not matter. Returns `None` if the value is absent, zero, negative, invalid or in the past, or is a date and
    /// there is no `date` header. The caller must cap the result.
    pub fn retry_after(&self) -> Option<Duration> {
        self.retry_after_at(None)
    }

    /// Like [`retry_after`](Self::retry_after), but without a `date` header it compares a date with `unix`, the local
    /// Unix time. The caller's cap limits the effect of a wrong clock.
    pub fn retry_after_at(&self, unix: Option<Duration>) -> Option<Duration> {
        let text = self.retry_after.as_deref()?.trim();
        let delay = if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) {
            text.parse().unwrap_or(u64::MAX) // saturate on overflow
        } else {
            let until = unix_seconds(text)?;
            let now = match (&self.date, unix) {
                (Some(date), _) => unix_seconds(date)?,
                (None, unix) => i64::try_from(unix?.as_secs()).ok()?,
            };
            u64::try_from(until.checked_sub(now)?).ok()?
        };
        (delay > 0).then(|| seconds(delay))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DATE: &str = "Sun, 06 Nov 1994 08:49:37 GMT";

    fn retry_after(retry: &str, date: Option<&str>) -> Option<u64> {
        let mut head = Head::new(503);
        head.set("Retry-After", retry);
        if let Some(date) = date {
            head.set("DATE", date);
        }
        head.retry_after().map(|delay| delay.as_secs())
    }

    #[test]
    fn seconds_are_read() {
        assert_eq!(retry_after("1", None), Some(1));
        assert_eq!(retry_after(" 30 ", None), Some(30));
        assert_eq!(retry_after("1000000000", None), Some(1_000_000_000));
        assert_eq!(retry_after("99999999999999999999999", None), Some(u64::from(u32::MAX)));
    }

    #[test]
    fn retry_after_date_uses_response_date() {
        assert_eq!(retry_after("Sun, 06 Nov 1994 08:50:37 GMT", Some(DATE)), Some(60));
        assert_eq!(retry_after("Sunday, 06-Nov-94 08:49:40 GMT", Some(DATE)), Some(3));
        assert_eq!(retry_after("Mon Nov  7 08:49:37 1994", Some(DATE)), Some(86_400));
    }

    #[test]
    fn retry_after_date_falls_back_to_local_clock() {
        let mut head = Head::new(503);
        head.set("retry-after", "Sun, 06 Nov 1994 08:50:37 GMT");
        let at = |head: &Head, unix| head.retry_after_at(unix).map(|delay| delay.as_secs());
        assert_eq!(at(&head, Some(Duration::from_millis(784_111_777_900))), Some(60));
        assert_eq!(at(&head, Some(Duration::from_secs(784_111_837))), None, "now");
        assert_eq!(at(&head, Some(Duration::from_secs(900_000_000))), None, "long past");
        assert_eq!((at(&head, Some(Duration::MAX)), at(&head, None)), (None, None));
        head.set("date", DATE);
        assert_eq!(at(&head, Some(Duration::ZERO)), Some(60), "the server's own clock comes first");
        head.date = Some("today".into());
        assert_eq!(at(&head, Some(Duration::ZERO)), None, "an invalid date header disables the fallback");
    }

    #[test]
    fn invalid_retry_after_is_none() {
        for retry in ["", "0", "-1", "1.5", "+5", "soon", "0x10", DATE, "Sun, 06 Nov 1994 08:49:36 GMT"] {
            assert_eq!(retry_after(retry, Some(DATE)), None, "{retry:?}");
        }
        assert_eq!(retry_after("Sun, 06 Nov 1994 08:50:37 GMT", None), None);
        assert_eq!(retry_after("Sun, 06 Nov 1994 08:50:37 GMT", Some("today")), None);
        assert_eq!(Head::new(200).retry_after(), None);
    }

    #[test]
    fn known_headers_are_kept_in_any_case_and_once() {
        let mut head = Head::new(200);
        for (name, value) in [
            ("Content-Type", "application/json"),
            ("CONTENT-ENCODING", " gzip"),
            ("date", DATE),
            ("server", "x"),
            ("content-type", "text/html"),
        ] {
            head.set(name, value);
        }
        let expected = Head {
            status: 200,
            content_type: Some("application/json".into()),
            content_encoding: Some("gzip".into()),
            retry_after: None,
            date: Some(DATE.into()),
        };
        assert_eq!(head, expected);
    }
}
