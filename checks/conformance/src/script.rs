//! The scripted API server, without IO: maps each request to a response.
//!
//! A request uses the first matching entry that has `times` left. The response is a [`Timeline`]: chunks with a delay
//! before each, and how the body ends. The caller, in virtual time or on a real socket, applies the delays.
//!
//! ```
//! use informer_conformance::scenario::{EndKind, Scenario, Verb};
//! use informer_conformance::script::{Answer, Script};
//!
//! let scenario = Scenario::from_str(r#"{
//!     "name": "n", "seed": 1, "runForMs": 1000,
//!     "resource": {"group": "", "version": "v1", "resource": "pods", "kind": "Pod", "namespaced": true},
//!     "server": [{"when": {"verb": "list"}, "times": 1,
//!                 "reply": {"afterMs": 5, "body": [{"text": "{"}, {"afterMs": 3, "text": "}"}]}}]
//! }"#).unwrap();
//! let mut script = Script::new(&scenario.server);
//! let Answer::Reply(mut timeline) = script.request(0, Verb::List, &[], &[]) else { panic!("no response") };
//! assert_eq!((timeline.head_after_ms(), timeline.status()), (5, 200));
//! assert_eq!(timeline.next_part(), Some((0, &b"{"[..])));
//! assert_eq!(timeline.next_part(), Some((3, &b"}"[..])));
//! assert_eq!(timeline.next_part(), None);
//! assert_eq!(timeline.end(), EndKind::Close);
//! // The entry is used up.
//! assert_eq!(script.request(9, Verb::List, &[], &[]), Answer::Hang { unexpected: true });
//! ```

use crate::expect::same_value;
use crate::scenario::{AnswerSpec, EndKind, Reply, ServerEntry, Verb, When};
use std::sync::Arc;

/// The server of a scenario.
#[derive(Clone, Debug)]
pub struct Script {
    entries: Vec<Entry>,
    unexpected: Option<String>,
}

/// A rule of the script: which requests it matches, how many more, and its response.
#[derive(Clone, Debug)]
struct Entry {
    when: When,
    times_left: Option<u64>,
    reply: SharedReply,
}

/// A [`Reply`] that can be used many times without copying its body.
#[derive(Clone, Debug)]
enum SharedReply {
    Refuse,
    Hang,
    Answer(Arc<AnswerSpec>),
}

/// The server's reaction to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The connection is refused.
    Refuse,
    /// The connection is accepted, but no response is sent.
    Hang {
        /// True if nothing in the script matched, which fails the run.
        unexpected: bool,
    },
    /// A response is sent.
    Reply(Timeline),
}

impl Script {
    /// Creates a server from these entries.
    pub fn new(server: &[ServerEntry]) -> Self {
        let entries = server.iter().map(|entry| Entry {
            when: entry.when.clone(),
            times_left: entry.times,
            reply: match &entry.reply {
                Reply::Refuse => SharedReply::Refuse,
                Reply::Hang => SharedReply::Hang,
                Reply::Answer(answer) => SharedReply::Answer(Arc::new(answer.clone())),
            },
        });
        Script { entries: entries.collect(), unexpected: None }
    }

    /// Handles a request that arrived at `at_ms`, consuming one of the matching entry's `times`.
    pub fn request(
        &mut self,
        at_ms: u64,
        verb: Verb,
        query: &[(String, String)],
        headers: &[(String, String)],
    ) -> Answer {
        let Some(n) = self.find(verb, query, headers) else {
            self.unexpected.get_or_insert_with(|| format!("{verb} {query:?} at {at_ms}ms"));
            return Answer::Hang { unexpected: true };
        };
        let entry = &mut self.entries[n];
        if let Some(times_left) = &mut entry.times_left {
            *times_left -= 1;
        }
        match &entry.reply {
            SharedReply::Refuse => Answer::Refuse,
            SharedReply::Hang => Answer::Hang { unexpected: false },
            SharedReply::Answer(answer) => Answer::Reply(Timeline { answer: Arc::clone(answer), part: 0, sent: 0 }),
        }
    }

    /// Returns true if this request's connection would be refused. Does not consume the entry.
    pub fn would_refuse(&self, verb: Verb, query: &[(String, String)], headers: &[(String, String)]) -> bool {
        self.find(verb, query, headers).is_some_and(|n| matches!(self.entries[n].reply, SharedReply::Refuse))
    }

    /// Describes the first request that matched no entry.
    pub fn unexpected(&self) -> Option<&str> {
        self.unexpected.as_deref()
    }

    fn find(&self, verb: Verb, query: &[(String, String)], headers: &[(String, String)]) -> Option<usize> {
        self.entries.iter().position(|entry| entry.times_left != Some(0) && matches(&entry.when, verb, query, headers))
    }
}

fn matches(when: &When, verb: Verb, query: &[(String, String)], headers: &[(String, String)]) -> bool {
    let value = |all: &[(String, String)], name: &str| {
        all.iter().find(|(other, _)| other == name).map(|(_, value)| value.clone())
    };
    let header =
        |name: &str| headers.iter().find(|(other, _)| other.eq_ignore_ascii_case(name)).map(|(_, value)| value.clone());
    when.verb == verb
        && when.query.iter().all(|(name, want)| same_value(want.as_deref(), value(query, name).as_deref()))
        && when.headers.iter().all(|(name, want)| same_value(want.as_deref(), header(name).as_deref()))
}

/// A response in progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timeline {
    answer: Arc<AnswerSpec>,
    /// Index of the current chunk.
    part: usize,
    /// How many times the current chunk has been sent.
    sent: u64,
}

impl Timeline {
    /// Returns the delay from the request to the response head, in ms.
    pub fn head_after_ms(&self) -> u64 {
        self.answer.after_ms
    }

    /// Status code.
    pub fn status(&self) -> u16 {
        self.answer.status
    }

    /// Headers, in order and as written.
    pub fn headers(&self) -> &[(String, String)] {
        &self.answer.headers
    }

    /// Returns the value of a header. The name is case-insensitive.
    pub fn header(&self, name: &str) -> Option<&str> {
        let found = self.answer.headers.iter().find(|(other, _)| other.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }

    /// Returns the next chunk of the body, and its delay in ms after the previous one (after the head for the first).
    pub fn next_part(&mut self) -> Option<(u64, &[u8])> {
        if self.answer.body.get(self.part).is_some_and(|part| self.sent == part.repeat) {
            self.part += 1;
            self.sent = 0;
        }
        let part = self.answer.body.get(self.part)?;
        self.sent += 1;
        Some((part.after_ms, &part.bytes))
    }

    /// Returns what happens after the last chunk.
    pub fn end(&self) -> EndKind {
        self.answer.end
    }

    /// Length of the whole body in bytes; saturates.
    pub fn body_len(&self) -> u64 {
        let parts = self.answer.body.iter();
        parts.fold(0, |all, part| all.saturating_add((part.bytes.len() as u64).saturating_mul(part.repeat)))
    }

    /// Returns true if the client can reuse the connection: the body ends with [`EndKind::Close`], and its
    /// `Content-Length`, if any, is correct.
    pub fn ends_cleanly(&self) -> bool {
        let declared = self.header("content-length").map(|value| value.trim().parse::<u64>());
        self.end() == EndKind::Close && declared.is_none_or(|declared| declared == Ok(self.body_len()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{pairs, scenario_with_server};

    fn script(server: &str) -> Script {
        Script::new(&scenario_with_server(server).server)
    }

    fn status(answer: Answer) -> u16 {
        match answer {
            Answer::Reply(timeline) => timeline.status(),
            Answer::Refuse | Answer::Hang { .. } => panic!("{answer:?}"),
        }
    }

    #[test]
    fn first_matching_entry_with_times_left_responds() {
        let mut script = script(
            r#"[{"when": {"verb": "list"}, "times": 2, "reply": {"status": 500}},
                {"when": {"verb": "watch"}, "reply": {"hang": true}},
                {"when": {"verb": "list"}, "times": 1, "reply": {"refuse": true}},
                {"when": {"verb": "list"}, "reply": {"status": 200}}]"#,
        );
        assert_eq!(status(script.request(0, Verb::List, &[], &[])), 500);
        assert_eq!(script.request(0, Verb::Watch, &[], &[]), Answer::Hang { unexpected: false });
        assert_eq!(status(script.request(0, Verb::List, &[], &[])), 500);
        assert!(script.would_refuse(Verb::List, &[], &[]));
        assert_eq!(script.request(0, Verb::List, &[], &[]), Answer::Refuse);
        assert!(!script.would_refuse(Verb::List, &[], &[]));
        for _ in 0..3 {
            assert_eq!(status(script.request(0, Verb::List, &[], &[])), 200);
        }
        assert_eq!(script.unexpected(), None);
    }

    #[test]
    fn query_and_headers_must_be_equal_and_null_is_absent_or_empty() {
        let mut script = script(
            r#"[{"when": {"verb": "list", "query": {"limit": "500", "continue": null}}, "reply": {"status": 201}},
                {"when": {"verb": "list", "headers": {"authorization": "Bearer A"}}, "reply": {"status": 202}},
                {"when": {"verb": "list", "headers": {"authorization": null}}, "reply": {"status": 203}}]"#,
        );
        let mut send = |query: &[(&str, &str)], headers: &[(&str, &str)]| {
            script.request(7, Verb::List, &pairs(query), &pairs(headers))
        };
        assert_eq!(status(send(&[("limit", "500"), ("other", "x")], &[])), 201);
        assert_eq!(status(send(&[("limit", "500"), ("continue", "")], &[])), 201);
        assert_eq!(status(send(&[("limit", "500"), ("continue", "t")], &[("Authorization", "Bearer A")])), 202);
        assert_eq!(status(send(&[("limit", "5")], &[])), 203);
        assert_eq!(send(&[], &[("authorization", "Bearer B")]), Answer::Hang { unexpected: true });
        assert_eq!(script.unexpected(), Some("list [] at 7ms"));
    }

    #[test]
    fn repeated_chunk_is_delayed_each_time() {
        let mut script = script(
            r#"[{"when": {"verb": "watch"}, "reply": {"end": "hang",
                 "body": [{"text": "a", "afterMs": 2, "repeat": 3}, {"text": "b"}]}}]"#,
        );
        let Answer::Reply(mut timeline) = script.request(0, Verb::Watch, &[], &[]) else { panic!("no response") };
        let mut parts = Vec::new();
        while let Some((delay, bytes)) = timeline.next_part() {
            parts.push((delay, bytes.to_vec()));
        }
        assert_eq!(parts, [(2, b"a".to_vec()), (2, b"a".to_vec()), (2, b"a".to_vec()), (0, b"b".to_vec())]);
        assert_eq!((timeline.body_len(), timeline.end(), timeline.next_part()), (4, EndKind::Hang, None));
    }

    #[test]
    fn ends_cleanly_requires_close_and_correct_content_length() {
        let clean = |reply: &str| {
            let mut script = script(&format!(r#"[{{"when": {{"verb": "list"}}, "reply": {reply}}}]"#));
            let Answer::Reply(timeline) = script.request(0, Verb::List, &[], &[]) else { panic!("no response") };
            timeline.ends_cleanly()
        };
        assert!(clean(r#"{"body": [{"text": "ab"}]}"#));
        assert!(clean(r#"{"body": [{"text": "ab"}], "headers": {"content-length": "2"}}"#));
        assert!(!clean(r#"{"body": [{"text": "ab"}], "headers": {"Content-Length": "3"}}"#));
        assert!(!clean(r#"{"body": [{"text": "ab"}], "headers": {"Content-Length": "x"}}"#));
        assert!(!clean(r#"{"end": "reset"}"#));
        assert!(!clean(r#"{"end": "hang"}"#));
    }
}
