//! A scenario's expectations, and their comparison with an outcome.
//!
//! The fields mean:
//!
//! - `requests` matches the first requests, in order. Later requests are limited only by `requestCount`. The gap of the
//!   first request counts from time 0. A query or header value of `null` matches an absent or empty value.
//! - `requestCount` counts all requests by verb. A streaming list is a watch.
//! - `inOrder` and `perKey` are complete sequences. `perKey` considers only adds, updates and deletes, and a key that
//!   it does not name must have none.
//! - `errors` must occur in this order, with others allowed between them. `[]` means no errors.
//! - A request that matches no entry of the script always fails the scenario.
//!
//! The rules that apply to every scenario are in [`invariants`](crate::invariants).
//!
//! ```
//! use informer_conformance::expect::compare;
//! use informer_conformance::outcome::{Outcome, VIRTUAL};
//! use informer_conformance::scenario::Scenario;
//!
//! let scenario = Scenario::from_str(r#"{
//!     "name": "n", "seed": 1, "runForMs": 1000, "server": [],
//!     "resource": {"group": "", "version": "v1", "resource": "pods", "kind": "Pod", "namespaced": true},
//!     "expect": {"requestCount": {"list": 1}}
//! }"#).unwrap();
//! let nothing_happened = Outcome::new("n", VIRTUAL);
//! assert_eq!(compare(&scenario, &nothing_happened, 0), ["requestCount.list: want 1, got 0"]);
//! ```

use crate::form::{Bounds, pair, present};
use crate::outcome::{Cause, Change, ErrorEntry, ErrorPhase, Event, EventType, Outcome, Phase, Request, Store, json};
use crate::scenario::{Scenario, Verb};
use serde::{Deserialize, Deserializer, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

/// Tolerance added to upper time bounds on a real clock, in ms, to allow for scheduling on a busy machine.
pub const REAL_TIME_GRACE_MS: u64 = 250;

/// The expected outcome. Every field is optional.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[non_exhaustive]
pub struct Expect {
    /// The first requests.
    #[serde(default)]
    pub requests: Vec<RequestMatcher>,
    /// The number of requests of each verb.
    #[serde(default)]
    pub request_count: RequestCount,
    /// The events that each named handler received.
    #[serde(default)]
    pub handlers: BTreeMap<String, HandlerExpect>,
    /// The store at the end.
    #[serde(default)]
    pub store: StoreExpect,
    /// The reflector's phase at the end.
    #[serde(default, deserialize_with = "present")]
    pub phase: Option<Phase>,
    /// Maximum time from the `stop` command until the stop completes, in ms.
    #[serde(default, deserialize_with = "present")]
    pub stopped_within_ms: Option<u64>,
    /// Errors that must occur in this order, with others allowed between them. An empty list means no errors.
    #[serde(default, deserialize_with = "present")]
    pub errors: Option<Vec<ErrorMatcher>>,
    /// The number of errors.
    #[serde(default, deserialize_with = "present")]
    pub error_count: Option<Bounds>,
    /// What client-go does with the same script.
    #[serde(default, deserialize_with = "present")]
    pub client_go: Option<ClientGo>,
}

/// The expected number of requests of each verb.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RequestCount {
    /// Lists.
    #[serde(default, deserialize_with = "present")]
    pub list: Option<Bounds>,
    /// Watches, including streaming lists.
    #[serde(default, deserialize_with = "present")]
    pub watch: Option<Bounds>,
}

/// Matches one request. An omitted field matches anything.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RequestMatcher {
    /// List or watch; `None` matches both.
    #[serde(default, deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub verb: Option<Verb>,
    /// Query values. `None` matches an absent or empty value.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub query: BTreeMap<String, Option<String>>,
    /// Header values, by lower-case name. `None` matches an absent or empty value.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, Option<String>>,
    /// If true, no earlier request may have used the same connection.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub new_connection: bool,
    /// Time since the previous request was sent (since time 0 for the first), in ms.
    #[serde(default, deserialize_with = "pair", skip_serializing_if = "Option::is_none")]
    pub gap_ms: Option<Bounds>,
}

/// The events that one handler must receive.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "HandlerForm")]
#[non_exhaustive]
pub enum HandlerExpect {
    /// The complete sequence.
    InOrder(Vec<EventMatcher>),
    /// The complete sequence for each key.
    PerKey(BTreeMap<String, Vec<EventMatcher>>),
}

/// The JSON form of the expected events of one handler, before validation.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct HandlerForm {
    #[serde(default, deserialize_with = "present")]
    in_order: Option<Vec<EventMatcher>>,
    #[serde(default, deserialize_with = "present")]
    per_key: Option<BTreeMap<String, Vec<EventMatcher>>>,
}

impl TryFrom<HandlerForm> for HandlerExpect {
    type Error = String;

    fn try_from(form: HandlerForm) -> Result<Self, String> {
        match (form.in_order, form.per_key) {
            (Some(events), None) => Ok(HandlerExpect::InOrder(events)),
            (None, Some(keys)) => {
                for (key, events) in &keys {
                    if let Some(kind) = events.iter().filter_map(|event| event.kind).find(|kind| !kind.is_keyed()) {
                        return Err(format!("perKey.{key}: a {kind} event has no key; use inOrder"));
                    }
                }
                Ok(HandlerExpect::PerKey(keys))
            }
            (None, None) | (Some(_), Some(_)) => Err("needs exactly one of inOrder, perKey".into()),
        }
    }
}

/// A nullable matcher field: `None` matches anything, and `Some(None)`, from `null` in the file, matches only no value.
type Nullable<T> = Option<Option<T>>;

fn nullable<'de, D: Deserializer<'de>, T: Deserialize<'de>>(de: D) -> Result<Nullable<T>, D::Error> {
    Option::deserialize(de).map(Some)
}

/// Matches one event that a handler received. An omitted field matches anything.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[non_exhaustive]
pub struct EventMatcher {
    /// When the handler call started, in ms.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub at_ms: Option<Bounds>,
    /// The event's type.
    #[serde(rename = "type", deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub kind: Option<EventType>,
    /// The object's key.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Option::is_none")]
    pub key: Nullable<String>,
    /// Uid of the delivered object.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Option::is_none")]
    pub uid: Nullable<String>,
    /// Version of the delivered object.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Option::is_none")]
    pub resource_version: Nullable<String>,
    /// Version that the handler last received for this key.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Option::is_none")]
    pub old_resource_version: Nullable<String>,
    /// Whether it belongs to the first complete list or to a replay.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Option::is_none")]
    pub initial: Nullable<bool>,
    /// The source of the change.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Option::is_none")]
    pub cause: Nullable<Cause>,
    /// False for a delete whose final state is unknown.
    #[serde(deserialize_with = "nullable", skip_serializing_if = "Option::is_none")]
    pub final_state_known: Nullable<bool>,
}

/// Matches one reported error. An omitted field matches anything.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[non_exhaustive]
pub struct ErrorMatcher {
    /// When it was reported, in ms.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub at_ms: Option<Bounds>,
    /// The kind of request that failed.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub phase: Option<ErrorPhase>,
    /// The error's code.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub code: Option<u16>,
    /// The error's reason.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The error's complete message.
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

impl ErrorMatcher {
    fn allows(&self, error: &ErrorEntry, grace_ms: u64) -> bool {
        self.at_ms.is_none_or(|at| at.widened(grace_ms).allow(error.at_ms))
            && self.phase.is_none_or(|phase| phase == error.phase)
            && self.code.is_none_or(|code| code == error.code)
            && self.reason.as_ref().is_none_or(|reason| *reason == error.reason)
            && self.message.as_ref().is_none_or(|message| *message == error.message)
    }
}

/// The expected store at the end. Each field that is present must match exactly.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct StoreExpect {
    /// The version that a new watch would start from.
    #[serde(default, deserialize_with = "present")]
    pub resource_version: Option<String>,
    /// Version of each key.
    #[serde(default, deserialize_with = "present")]
    pub objects: Option<BTreeMap<String, String>>,
    /// For each index named, the keys under each value, in any order.
    #[serde(default)]
    pub indexes: BTreeMap<String, BTreeMap<String, Vec<String>>>,
}

/// What client-go does with the same script.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ClientGo {
    /// client-go's recorded outcome also meets the expectations.
    Same,
    /// client-go's recorded outcome differs, because of the named deliberate deviations.
    Differs(String),
}

impl<'de> Deserialize<'de> for ClientGo {
    fn deserialize<D: Deserializer<'de>>(de: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl<'de> serde::de::Visitor<'de> for Visitor {
            type Value = ClientGo;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("\"same\" or {\"differs\": \"why\"}")
            }

            fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<ClientGo, E> {
                match text {
                    "same" => Ok(ClientGo::Same),
                    other => Err(E::unknown_variant(other, &["same"])),
                }
            }

            fn visit_map<A: serde::de::MapAccess<'de>>(self, map: A) -> Result<ClientGo, A::Error> {
                #[derive(Deserialize)]
                #[serde(deny_unknown_fields)]
                struct Form {
                    differs: String,
                }
                let form = Form::deserialize(serde::de::value::MapAccessDeserializer::new(map))?;
                Ok(ClientGo::Differs(form.differs))
            }
        }
        de.deserialize_any(Visitor)
    }
}

/// Describes each difference between the expectations of `scenario` and `outcome`. An empty result means success.
///
/// `grace_ms` is added to every upper time bound: 0 in virtual time, [`REAL_TIME_GRACE_MS`] on a real clock. For a
/// sequence, only the first mismatching element is reported, because later ones usually follow from it.
pub fn compare(scenario: &Scenario, outcome: &Outcome, grace_ms: u64) -> Vec<String> {
    let expect = &scenario.expect;
    let mut out = Vec::new();
    if let Some(request) = outcome.requests.iter().find(|request| request.unexpected) {
        out.push(format!("unexpected request: {} {} at {}ms", request.verb, json(&request.query), request.at_ms));
    }
    compare_requests(&expect.requests, &outcome.requests, grace_ms, &mut out);
    for (verb, want) in [(Verb::List, expect.request_count.list), (Verb::Watch, expect.request_count.watch)] {
        let got = outcome.requests.iter().filter(|request| request.verb == verb).count() as u64;
        if let Some(want) = want.filter(|want| !want.allow(got)) {
            out.push(format!("requestCount.{verb}: want {want}, got {got}"));
        }
    }
    for (name, want) in &expect.handlers {
        match outcome.handlers.get(name) {
            None => out.push(format!("handlers.{name}: no such handler in the outcome")),
            Some(events) => compare_handler(name, want, events, grace_ms, &mut out),
        }
    }
    compare_store(&expect.store, &outcome.store, &mut out);
    if let (Some(bound), Some(stop)) = (expect.stopped_within_ms, scenario.stop_at_ms()) {
        let in_time = |at: u64| at.saturating_sub(stop) <= bound.saturating_add(grace_ms);
        if !outcome.stopped_at_ms.is_some_and(in_time) {
            let at = outcome.stopped_at_ms.map_or("never".to_owned(), |at| at.to_string());
            out.push(format!("stoppedWithinMs: stop at {stop}, stopped at {at}"));
        }
    }
    if let Some(want) = expect.phase.filter(|want| *want != outcome.phase) {
        out.push(format!("phase: want {}, got {}", json(&want), json(&outcome.phase)));
    }
    let got = outcome.errors.len() as u64;
    if let Some(want) = expect.error_count.filter(|want| !want.allow(got)) {
        out.push(format!("errorCount: want {want}, got {got}"));
    }
    if let Some(want) = &expect.errors {
        compare_errors(want, &outcome.errors, grace_ms, &mut out);
    }
    if outcome.name != scenario.name {
        out.push(format!("name: want {:?}, got {:?}", scenario.name, outcome.name));
    }
    out
}

fn compare_requests(want: &[RequestMatcher], got: &[Request], grace_ms: u64, out: &mut Vec<String>) {
    let mut previous_at_ms = 0;
    for (n, matcher) in want.iter().enumerate() {
        let Some(request) = got.get(n) else {
            out.push(format!("requests[{n}]: missing {} (only {} were sent)", json(matcher), got.len()));
            return;
        };
        let mismatches = request_differences(matcher, request, &got[..n], previous_at_ms, grace_ms);
        previous_at_ms = request.at_ms;
        if !mismatches.is_empty() {
            out.extend(mismatches.into_iter().map(|mismatches| format!("requests[{n}]: {mismatches}")));
            return; // later requests depend on this one
        }
    }
}

/// Describes each way in which a request differs from its matcher.
fn request_differences(
    want: &RequestMatcher,
    got: &Request,
    earlier: &[Request],
    previous_at_ms: u64,
    grace_ms: u64,
) -> Vec<String> {
    let mut mismatches = Vec::new();
    if let Some(verb) = want.verb.filter(|verb| *verb != got.verb) {
        mismatches.push(format!("verb: want {verb}, got {} {}", got.verb, json(&got.query)));
    } else {
        compare_values("query", &want.query, &got.query, &mut mismatches);
        compare_values("header", &want.headers, &got.headers, &mut mismatches);
    }
    if want.new_connection && earlier.iter().any(|request| request.connection == got.connection) {
        mismatches.push(format!("connection {} was used before", got.connection));
    }
    if let Some(gap_ms) = want.gap_ms.filter(|_| mismatches.is_empty()) {
        let gap = got.at_ms.saturating_sub(previous_at_ms);
        if !gap_ms.widened(grace_ms).allow(gap) {
            mismatches.push(format!("gap {gap}ms is outside [{}, {}]", gap_ms.min, gap_ms.max));
        }
    }
    mismatches
}

fn compare_values(
    what: &str,
    want: &BTreeMap<String, Option<String>>,
    got: &BTreeMap<String, String>,
    mismatches: &mut Vec<String>,
) {
    for (name, want) in want {
        let got = got.get(name);
        if !same_value(want.as_deref(), got.map(String::as_str)) {
            mismatches.push(format!("{what} {name}: want {}, got {}", json(want), json(&got)));
        }
    }
}

/// Returns true if `got` matches `want`. A `want` of `None` matches an absent or empty value.
pub(crate) fn same_value(want: Option<&str>, got: Option<&str>) -> bool {
    match want {
        None => got.is_none_or(str::is_empty),
        Some(_) => got == want,
    }
}

/// Compares a handler's events with the expected ones, in total order or per key, and adds the differences to `out`.
fn compare_handler(name: &str, want: &HandlerExpect, got: &[Event], grace_ms: u64, out: &mut Vec<String>) {
    match want {
        HandlerExpect::InOrder(want) => {
            compare_sequence(&format!("handlers.{name}"), want, &got.iter().collect::<Vec<_>>(), grace_ms, out);
        }
        HandlerExpect::PerKey(want) => {
            let mut by_key = BTreeMap::<&str, Vec<&Event>>::new();
            for event in got {
                if let Some(change) = event.change() {
                    by_key.entry(&change.key).or_default().push(event);
                }
            }
            let keys: BTreeSet<&str> = want.keys().map(String::as_str).chain(by_key.keys().copied()).collect();
            for key in keys {
                let want = want.get(key).map_or(&[][..], Vec::as_slice);
                let got = by_key.get(key).map_or(&[][..], Vec::as_slice);
                compare_sequence(&format!("handlers.{name}.{key}"), want, got, grace_ms, out);
            }
        }
    }
}

fn compare_sequence(place: &str, want: &[EventMatcher], got: &[&Event], grace_ms: u64, out: &mut Vec<String>) {
    for n in 0..want.len().max(got.len()) {
        let mismatches = match (want.get(n), got.get(n)) {
            (None, Some(event)) => vec![format!("{place}[{n}]: unexpected {event}")],
            (Some(want), None) => vec![format!("{place}[{n}]: missing {}", json(want))],
            (Some(want), Some(event)) => {
                let differences = event_differences(want, event, grace_ms);
                differences.into_iter().map(|mismatches| format!("{place}[{n}] ({event}): {mismatches}")).collect()
            }
            (None, None) => unreachable!("n is below the longer length"),
        };
        if !mismatches.is_empty() {
            out.extend(mismatches);
            return; // later differences usually follow from the first
        }
    }
}

/// Describes each field in which an event differs from its matcher.
fn event_differences(want: &EventMatcher, got: &Event, grace_ms: u64) -> Vec<String> {
    let mut mismatches = Vec::new();
    if let Some(at_ms) = want.at_ms.filter(|at_ms| !at_ms.widened(grace_ms).allow(got.at_ms)) {
        mismatches.push(differs("atMs", at_ms, got.at_ms));
    }
    if let Some(kind) = want.kind.filter(|kind| *kind != got.kind()) {
        mismatches.push(differs("type", kind, got.kind()));
    }
    let change = got.change();
    let mut text = |field: &str, want: &Nullable<String>, get: fn(&Change) -> Option<&String>| {
        let got = change.and_then(get);
        if want.as_ref().is_some_and(|want| want.as_ref() != got) {
            mismatches.push(differs(field, json(want), json(&got)));
        }
    };
    text("key", &want.key, |change| Some(&change.key));
    text("uid", &want.uid, |change| Some(&change.uid));
    text("resourceVersion", &want.resource_version, |change| Some(&change.resource_version));
    text("oldResourceVersion", &want.old_resource_version, |change| change.old_resource_version.as_ref());
    let mut flag = |field: &str, want: Nullable<bool>, got: Option<bool>| {
        if want.is_some_and(|want| want != got) {
            mismatches.push(differs(field, json(&want), json(&got)));
        }
    };
    flag("initial", want.initial, change.map(|change| change.initial));
    flag("finalStateKnown", want.final_state_known, change.map(|change| change.final_state_known));
    let cause = change.map(|change| change.cause);
    if want.cause.is_some_and(|want| want != cause) {
        mismatches.push(differs("cause", json(&want.cause), json(&cause)));
    }
    mismatches
}

fn differs(field: &str, want: impl Display, got: impl Display) -> String {
    format!("{field}: want {want}, got {got}")
}

fn compare_store(want: &StoreExpect, got: &Store, out: &mut Vec<String>) {
    if let Some(want) = want.resource_version.as_ref().filter(|want| **want != got.resource_version) {
        out.push(format!("store.resourceVersion: want {want:?}, got {:?}", got.resource_version));
    }
    if let Some(want) = want.objects.as_ref().filter(|want| **want != got.objects) {
        out.push(format!("store.objects: want {}, got {}", truncate(json(want)), truncate(json(&got.objects))));
    }
    for (name, want) in &want.indexes {
        let got = got.indexes.get(name).map(sorted).unwrap_or_default();
        if sorted(want) != got {
            out.push(format!("store.indexes.{name}: want {}, got {}", json(want), json(&got)));
        }
    }
}

/// Returns the index with the keys of each value sorted.
pub(crate) fn sorted(index: &BTreeMap<String, Vec<String>>) -> BTreeMap<&str, Vec<&str>> {
    index
        .iter()
        .map(|(value, keys)| {
            let mut keys: Vec<&str> = keys.iter().map(String::as_str).collect();
            keys.sort_unstable();
            (value.as_str(), keys)
        })
        .collect()
}

fn compare_errors(want: &[ErrorMatcher], got: &[ErrorEntry], grace_ms: u64, out: &mut Vec<String>) {
    if want.is_empty()
        && let Some(first) = got.first()
    {
        out.push(format!("errors: want none, got {}", truncate(json(first))));
    }
    let mut rest = got.iter();
    for (n, matcher) in want.iter().enumerate() {
        if !rest.any(|error| matcher.allows(error, grace_ms)) {
            let seen: Vec<_> = got.iter().map(|error| (error.code, &error.reason)).collect();
            let seen = truncate(json(&seen));
            out.push(format!("errors[{n}]: nothing matches {}; seen [code, reason]: {seen}", json(matcher)));
            return;
        }
    }
}

/// Maximum length of a JSON excerpt in a reported difference, in characters.
const MAX_EXCERPT_CHARS: usize = 300;

/// Truncates `text` to [`MAX_EXCERPT_CHARS`], and appends `...` if it was longer.
pub(crate) fn truncate(text: String) -> String {
    match text.char_indices().nth(MAX_EXCERPT_CHARS) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{self, change, pairs};
    use crate::outcome::{VIRTUAL, What};

    fn scenario(expect: &str) -> Result<Scenario, crate::FormError> {
        fixtures::scenario(&format!(
            r#""runForMs": 1000, "server": [], "handlers": [{{"name": "h"}}],
                "commands": [{{"atMs": 5, "do": "stop"}}], "expect": {expect}"#
        ))
    }

    fn good() -> Outcome {
        let mut outcome = Outcome::new("n", VIRTUAL);
        outcome.phase = Phase::Watching;
        let list = Request::new(0, "/p", &pairs(&[("limit", "500"), ("resourceVersion", "0")]), &[]);
        let watch = Request::new(900, "/p", &pairs(&[("watch", "1"), ("resourceVersion", "5")]), &[]);
        outcome.requests = vec![Request { connection: 1, ..list }, Request { connection: 2, ..watch }];
        let events = vec![
            Event { at_ms: 1, what: What::Add(change("a", "5", None)) },
            Event { at_ms: 1, what: What::Synced },
            Event { at_ms: 1, what: What::Update(change("a", "6", Some("5"))) },
        ];
        outcome.handlers.insert("h".into(), events);
        let error = |at_ms, phase, code, reason: &str| ErrorEntry {
            at_ms,
            phase,
            code,
            reason: reason.into(),
            message: "m".into(),
        };
        outcome.errors = vec![error(3, ErrorPhase::Watch, 410, "Expired"), error(4, ErrorPhase::List, 500, "X")];
        outcome.store = Store {
            resource_version: "6".into(),
            objects: [("ns/a".into(), "6".into())].into(),
            indexes: [("namespace".into(), [("ns".into(), vec!["ns/a".into()])].into())].into(),
        };
        outcome
    }

    const FULL: &str = r#"{
        "requests": [{"verb": "list", "query": {"limit": "500", "continue": null}}, {"verb": "watch", "gapMs": [800, 1000]}],
        "requestCount": {"list": 1, "watch": [1, 2]},
        "handlers": {"h": {"inOrder": [{"type": "add", "key": "a"}, {"type": "synced"},
                                       {"type": "update", "oldResourceVersion": "5"}]}},
        "store": {"resourceVersion": "6", "objects": {"ns/a": "6"}, "indexes": {"namespace": {"ns": ["ns/a"]}}},
        "phase": "watching", "errors": [{"code": 410}, {"code": 500}], "clientGo": "same"}"#;

    const MORE: &str = r#"{"requests": [{"newConnection": true}, {"newConnection": true}], "errorCount": [1, 2],
        "handlers": {"h": {"perKey": {"a": [{"atMs": [0, 1]}, {"atMs": 1}]}}}}"#;

    #[track_caller]
    fn assert_met(expect: &str, outcome: &Outcome) {
        assert_eq!(compare(&scenario(expect).unwrap(), outcome, 0), [""; 0], "{expect}");
    }

    #[track_caller]
    fn mismatch(expect: &str, change: impl FnOnce(&mut Outcome)) -> String {
        let mut outcome = good();
        change(&mut outcome);
        let differences = compare(&scenario(expect).unwrap(), &outcome, 0);
        assert!(!differences.is_empty(), "accepted: {}", outcome.to_json());
        differences.join("\n")
    }

    #[test]
    fn matching_outcome_has_no_differences() {
        assert_met(FULL, &good());
        assert_met(MORE, &good());
        assert_met("{}", &good());
        assert_met(r#"{"handlers": {"h": {"perKey": {"a": [{"type": "add"}, {"type": "update"}]}}}}"#, &good());
        assert_met(r#"{"handlers": {"h": {"inOrder": [{"oldResourceVersion": null}, {"key": null}, {}]}}}"#, &good());
        assert_met(r#"{"stoppedWithinMs": 100}"#, &Outcome { stopped_at_ms: Some(100), ..good() });
    }

    #[test]
    fn each_mismatch_is_reported() {
        type Change = fn(&mut Outcome);
        let changes: [Change; 19] = [
            |o| drop(o.requests.pop()),
            |o| o.requests.push(o.requests[0].clone()),
            |o| o.requests[1].at_ms = 1001,
            |o| o.requests[1].at_ms = 799,
            |o| drop(o.requests[0].query.insert("continue".into(), "t".into())),
            |o| drop(o.requests[0].query.remove("limit")),
            |o| o.requests[0].unexpected = true,
            |o| drop(o.handlers.get_mut("h").unwrap().pop()),
            |o| o.handlers.get_mut("h").unwrap().push(Event { at_ms: 1, what: What::Removed }),
            |o| drop(o.handlers.remove("h")),
            |o| o.handlers.get_mut("h").unwrap().reverse(),
            |o| o.handlers.get_mut("h").unwrap()[2].what = What::Update(change("a", "6", Some("4"))),
            |o| o.store.resource_version = "7".into(),
            |o| drop(o.store.objects.insert("ns/b".into(), "1".into())),
            |o| drop(o.store.indexes.get_mut("namespace").unwrap().insert("x".into(), vec![])),
            |o| o.phase = Phase::Stopped,
            |o| drop(o.errors.remove(0)),
            |o| o.errors.reverse(),
            |o| o.name = "other".into(),
        ];
        for change in changes {
            mismatch(FULL, change);
        }
        mismatch(MORE, |o| o.requests[1].connection = 1);
        mismatch(MORE, |o| o.errors.clear());
        mismatch(MORE, |o| o.handlers.get_mut("h").unwrap()[0].at_ms = 2);
        mismatch(r#"{"stoppedWithinMs": 100}"#, |_| ());
        mismatch(r#"{"stoppedWithinMs": 100}"#, |o| o.stopped_at_ms = Some(106));
        mismatch(r#"{"errors": []}"#, |_| ());
        mismatch(r#"{"handlers": {"h": {"perKey": {"b": []}}}}"#, |_| ());
        mismatch(r#"{"errors": [{"phase": "list"}, {"phase": "watch"}]}"#, |_| ());
    }

    #[test]
    fn headers_are_compared_as_sent() {
        let expect = r#"{"requests": [{"headers": {"authorization": "Bearer A", "accept-encoding": null}}]}"#;
        let with = |o: &mut Outcome, all: &[(&str, &str)]| {
            o.requests[0].headers = all.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect();
        };
        mismatch(expect, |_| ());
        mismatch(expect, |o| with(o, &[("authorization", "Bearer A"), ("accept-encoding", "gzip")]));
        let mut outcome = good();
        with(&mut outcome, &[("authorization", "Bearer A"), ("accept-encoding", "")]);
        assert_met(expect, &outcome);
    }

    #[test]
    fn differences_name_field_expected_and_actual_value() {
        assert_eq!(mismatch(FULL, |o| o.requests[1].at_ms = 1001), "requests[1]: gap 1001ms is outside [800, 1000]");
        assert_eq!(
            mismatch(FULL, |o| o.handlers.get_mut("h").unwrap()[2].what = What::Update(change("a", "6", Some("4")))),
            r#"handlers.h[2] (update a 6@1ms): oldResourceVersion: want "5", got "4""#
        );
        assert_eq!(
            mismatch(FULL, |o| drop(o.handlers.get_mut("h").unwrap().pop())),
            r#"handlers.h[2]: missing {"type":"update","oldResourceVersion":"5"}"#
        );
        assert_eq!(
            mismatch(FULL, |o| drop(o.requests.pop())),
            concat!(
                r#"requests[1]: missing {"verb":"watch","gapMs":[800,1000]} (only 1 were sent)"#,
                "\nrequestCount.watch: want [1, 2], got 0"
            )
        );
        assert_eq!(
            mismatch(FULL, |o| o.errors.reverse()),
            r#"errors[1]: nothing matches {"code":500}; seen [code, reason]: [[500,"X"],[410,"Expired"]]"#
        );
    }

    #[test]
    fn grace_moves_only_upper_bounds() {
        let expect = r#"{"requests": [{}, {"gapMs": [800, 850]}], "stoppedWithinMs": 10,
            "handlers": {"h": {"inOrder": [{"atMs": 1}, {}, {}]}}, "errors": [{"atMs": [3, 3]}]}"#;
        let mut late = Outcome { stopped_at_ms: Some(25), ..good() };
        late.handlers.get_mut("h").unwrap()[0].at_ms = 9;
        late.errors[0].at_ms = 9;
        let scenario = scenario(expect).unwrap();
        assert_eq!(compare(&scenario, &late, 0).len(), 4);
        assert_eq!(compare(&scenario, &late, 50), [""; 0]);
        late.requests[1].at_ms = 799;
        assert_eq!(compare(&scenario, &late, 50), ["requests[1]: gap 799ms is outside [800, 850]"]);
    }

    #[test]
    fn invalid_expectation_is_rejected_with_its_path() {
        for (expect, place) in [
            (r#"{"request": []}"#, "expect.request"),
            (r#"{"requests": [{"verbs": 1}]}"#, "expect.requests[0].verbs"),
            (r#"{"requests": [{"verb": "get"}]}"#, "expect.requests[0].verb"),
            (r#"{"requests": [{"gapMs": [2, 1]}]}"#, "expect.requests[0].gapMs"),
            (r#"{"requests": [{"gapMs": 2}]}"#, "expect.requests[0].gapMs"),
            (r#"{"handlers": {"h": {}}}"#, "expect.handlers.h"),
            (r#"{"handlers": {"h": {"inOrder": [], "perKey": {}}}}"#, "expect.handlers.h"),
            (r#"{"handlers": {"h": {"inOrder": [{"kee": 1}]}}}"#, "expect.handlers.h.inOrder[0].kee"),
            (r#"{"handlers": {"h": {"inOrder": [{"type": "gone"}]}}}"#, "expect.handlers.h.inOrder[0].type"),
            (r#"{"handlers": {"h": {"perKey": {"a": [{"type": "synced"}]}}}}"#, "expect.handlers.h"),
            (r#"{"requestCount": {"get": 1}}"#, "expect.requestCount.get"),
            (r#"{"requestCount": {"list": "1"}}"#, "expect.requestCount.list"),
            (r#"{"errors": [{"cod": 1}]}"#, "expect.errors[0].cod"),
            (r#"{"phase": "resting"}"#, "expect.phase"),
            (r#"{"clientGo": {"why": 1}}"#, "expect.clientGo.why"),
            (r#"{"clientGo": "alike"}"#, "expect.clientGo"),
            (r#"{"store": {"keys": 1}}"#, "expect.store.keys"),
        ] {
            let error = scenario(expect).expect_err(expect);
            assert_eq!(error.place(), place, "{error}");
        }
    }

    #[test]
    fn long_values_are_truncated_at_a_character_boundary() {
        assert_eq!(truncate("é".repeat(301)), format!("{}...", "é".repeat(300)));
        assert_eq!(truncate("é".repeat(300)), "é".repeat(300));
    }
}
