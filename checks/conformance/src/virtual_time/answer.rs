//! A scripted response as the sequence of events that an HTTP/1.1 client observes.
//!
//! ```text
//! Refused ──► End::Refused
//! Connecting ──► Connected ──► Head ──► Body … ──► End        (a hang stops anywhere on the way)
//! ```
//!
//! With a `Content-Length`, bytes beyond that length are discarded, and a shorter body ends with [`End::Broken`].

use crate::scenario::EndKind;
use crate::script::{self, Timeline};
use informer_core::reflector::End;
use informer_core::wire::Head;

/// One network event of a response.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Arrival {
    Connected,
    Head(Head),
    Body(Vec<u8>),
    End(End),
}

/// A scripted response that is being delivered.
pub(super) struct Response {
    stage: Stage,
    /// True if the connection can be reused after the response ends.
    reusable: bool,
}

/// What the client observes next.
enum Stage {
    Refused,
    /// The connection is accepted. Without a timeline, no response follows.
    Connecting(Option<Timeline>),
    Head(Timeline),
    /// `left` is the number of bytes that remain according to `Content-Length`.
    Body {
        timeline: Timeline,
        left: Option<u64>,
    },
    Finished,
}

impl Response {
    pub(super) fn new(answer: script::Answer) -> Self {
        let (stage, reusable) = match answer {
            script::Answer::Refuse => (Stage::Refused, false),
            script::Answer::Hang { .. } => (Stage::Connecting(None), false),
            script::Answer::Reply(timeline) => {
                let closes = timeline.header("connection").is_some_and(|value| value.eq_ignore_ascii_case("close"));
                let reusable = timeline.ends_cleanly() && !closes;
                (Stage::Connecting(Some(timeline)), reusable)
            }
        };
        Response { stage, reusable }
    }

    pub(super) fn is_refused(&self) -> bool {
        matches!(self.stage, Stage::Refused)
    }

    pub(super) fn is_reusable(&self) -> bool {
        self.reusable
    }

    /// Returns the next arrival, and its delay in ms after the previous one (after the request for the first).
    pub(super) fn next(&mut self) -> Option<(u64, Arrival)> {
        let finish = |delay, end| Some((delay, Stage::Finished, Arrival::End(end)));
        let (delay, stage, arrival) = match std::mem::replace(&mut self.stage, Stage::Finished) {
            Stage::Refused => finish(0, End::Refused("connection refused".into())),
            Stage::Finished => None,
            Stage::Connecting(None) => Some((0, Stage::Finished, Arrival::Connected)),
            Stage::Connecting(Some(timeline)) => Some((0, Stage::Head(timeline), Arrival::Connected)),
            Stage::Head(timeline) => {
                let delay = timeline.head_after_ms();
                match timeline.header("content-length").map(|declared| declared.trim().parse::<u64>()) {
                    Some(Err(_)) => finish(delay, End::Broken("Content-Length is not a number".into())),
                    Some(Ok(declared)) => {
                        Some((delay, Stage::Body { left: Some(declared), timeline: timeline.clone() }, head(&timeline)))
                    }
                    None => Some((delay, Stage::Body { left: None, timeline: timeline.clone() }, head(&timeline))),
                }
            }
            Stage::Body { timeline, left } => body(timeline, left),
        }?;
        self.stage = stage;
        Some((delay, arrival))
    }
}

fn head(timeline: &Timeline) -> Arrival {
    let mut head = Head::new(timeline.status());
    for (name, value) in timeline.headers() {
        head.set(name, value);
    }
    Arrival::Head(head)
}

/// Returns the next non-empty chunk, or the end of the body.
fn body(mut timeline: Timeline, left: Option<u64>) -> Option<(u64, Stage, Arrival)> {
    let finish = |delay, end| Some((delay, Stage::Finished, Arrival::End(end)));
    if left == Some(0) {
        return finish(0, End::Closed);
    }
    let mut delay = 0;
    // An empty chunk only adds its delay.
    while let Some((after, bytes)) = timeline.next_part() {
        delay += after;
        let limit = left.map_or(usize::MAX, |left| usize::try_from(left).unwrap_or(usize::MAX));
        let bytes = bytes[..bytes.len().min(limit)].to_vec();
        if !bytes.is_empty() {
            let left = left.map(|left| left - bytes.len() as u64);
            return Some((delay, Stage::Body { timeline, left }, Arrival::Body(bytes)));
        }
    }
    match timeline.end() {
        EndKind::Close if left.is_some() => {
            finish(delay, End::Broken("the connection ended before its Content-Length".into()))
        }
        EndKind::Close => finish(delay, End::Closed),
        EndKind::Reset => finish(delay, End::Broken("connection reset".into())),
        EndKind::Hang => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::scenario_with_server;
    use crate::scenario::Verb;
    use crate::script::Script;

    fn response(reply: &str) -> Response {
        let scenario = scenario_with_server(&format!(r#"[{{"when": {{"verb": "list"}}, "reply": {reply}}}]"#));
        Response::new(Script::new(&scenario.server).request(0, Verb::List, &[], &[]))
    }

    /// Returns every arrival with its time, and whether the connection can be reused.
    fn played(reply: &str) -> (Vec<(u64, String)>, bool) {
        let mut response = response(reply);
        let mut at = 0;
        let all = std::iter::from_fn(|| response.next()).map(|(delay, arrival)| {
            at += delay;
            let text = match arrival {
                Arrival::Connected => "connected".to_owned(),
                Arrival::Head(head) => format!("{} {:?}", head.status, head.retry_after),
                Arrival::Body(bytes) => String::from_utf8(bytes).unwrap(),
                Arrival::End(end) => format!("{end:?}"),
            };
            (at, text)
        });
        (all.collect(), response.is_reusable())
    }

    fn arrivals(all: &[(u64, &str)]) -> Vec<(u64, String)> {
        all.iter().map(|(at, text)| (*at, (*text).to_owned())).collect()
    }

    #[test]
    fn chunks_arrive_after_their_delays_and_empty_ones_are_skipped() {
        let reply = r#"{"afterMs": 5, "status": 503, "headers": {"Retry-After": "7"},
            "body": [{"text": "a", "afterMs": 1, "repeat": 2}, {"text": "", "afterMs": 10}, {"text": "b", "afterMs": 2}]}"#;
        let want = [(0, "connected"), (5, "503 Some(\"7\")"), (6, "a"), (7, "a"), (19, "b"), (19, "Closed")];
        assert_eq!(played(reply), (arrivals(&want), true));
    }

    #[test]
    fn content_length_truncates_body_or_detects_short_one() {
        let of = |declared: &str, end: &str| {
            played(&format!(
                r#"{{"headers": {{"Content-Length": "{declared}"}}, "body": [{{"text": "abc"}}], "end": "{end}"}}"#
            ))
        };
        let connected = (0, "connected");
        let head = (0, "200 None");
        assert_eq!(of("3", "close"), (arrivals(&[connected, head, (0, "abc"), (0, "Closed")]), true));
        assert_eq!(of("2", "close"), (arrivals(&[connected, head, (0, "ab"), (0, "Closed")]), false));
        assert_eq!(of("0", "close"), (arrivals(&[connected, head, (0, "Closed")]), false));
        assert_eq!(of("3", "hang"), (arrivals(&[connected, head, (0, "abc"), (0, "Closed")]), false));
        let short = "Broken(\"the connection ended before its Content-Length\")";
        assert_eq!(of("4", "close"), (arrivals(&[connected, head, (0, "abc"), (0, short)]), false));
        let unreadable = "Broken(\"Content-Length is not a number\")";
        assert_eq!(of("x", "close"), (arrivals(&[connected, (0, unreadable)]), false));
    }

    #[test]
    fn refused_reset_and_hanging_connections_are_not_reusable() {
        let refused = arrivals(&[(0, "Refused(\"connection refused\")")]);
        assert_eq!(played(r#"{"refuse": true}"#), (refused, false));
        assert_eq!(played(r#"{"hang": true}"#), (arrivals(&[(0, "connected")]), false));
        let hangs = arrivals(&[(0, "connected"), (0, "200 None"), (0, "a")]);
        assert_eq!(played(r#"{"body": [{"text": "a"}], "end": "hang"}"#), (hangs, false));
        let reset = arrivals(&[(0, "connected"), (0, "200 None"), (0, "Broken(\"connection reset\")")]);
        assert_eq!(played(r#"{"end": "reset"}"#), (reset, false));
        assert!(!response(r#"{"headers": {"Connection": "close"}}"#).is_reusable());
    }
}
