//! The result of running a scenario, which a runner prints as one JSON object.
//!
//! A runner records an [`Outcome`], and [`expect`](crate::expect) checks it. Fields are serialised in the documented
//! order. The recorded outcomes of other implementations use the same format.
//!
//! ```
//! use informer_conformance::outcome::{Cause, Change, Event, Outcome, What};
//!
//! let add = Change {
//!     key: "ns/a".into(),
//!     uid: "u".into(),
//!     resource_version: "5".into(),
//!     old_resource_version: None,
//!     initial: true,
//!     cause: Cause::List,
//!     final_state_known: true,
//! };
//! let mut outcome = Outcome::new("empty", "virtual");
//! outcome.handlers.insert("h".into(), vec![
//!     Event { at_ms: 5, what: What::Add(add) },
//!     Event { at_ms: 5, what: What::Synced },
//! ]);
//! assert_eq!(Outcome::from_str(&outcome.to_json()).unwrap(), outcome);
//! ```

use crate::form::{self, FormError, present};
use crate::scenario::Verb;
use serde::{Deserialize, Serialize, Serializer};
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

/// The observations from one run of a scenario. Times are in milliseconds from the start of the informer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Outcome {
    /// Name of the scenario.
    pub name: String,
    /// The runtime: `virtual`, `virtual-delta-fifo`, `tokio`, `smol`, `blocking`, or the name of a peer.
    pub runtime: String,
    /// The reflector's phase at the end.
    pub phase: Phase,
    /// When the `stop` command completed, if it did.
    #[serde(default)]
    pub stopped_at_ms: Option<u64>,
    /// Every request, in the order sent.
    pub requests: Vec<Request>,
    /// The events that each handler received, in order.
    pub handlers: BTreeMap<String, Vec<Event>>,
    /// Every error that the informer reported, in order.
    pub errors: Vec<ErrorEntry>,
    /// The store at the end.
    pub store: Store,
}

/// The `runtime` name of the bare core in virtual time.
pub const VIRTUAL: &str = "virtual";

/// The `runtime` name of the bare core in virtual time with the `DeltaFifo` queue.
pub const VIRTUAL_DELTA_FIFO: &str = "virtual-delta-fifo";

impl Outcome {
    /// Creates an empty outcome.
    pub fn new(name: impl Into<String>, runtime: impl Into<String>) -> Self {
        Outcome {
            name: name.into(),
            runtime: runtime.into(),
            phase: Phase::Idle,
            stopped_at_ms: None,
            requests: Vec::new(),
            handlers: BTreeMap::new(),
            errors: Vec::new(),
            store: Store::default(),
        }
    }

    /// Reads a recorded outcome.
    ///
    /// # Errors
    /// If the file cannot be read, is not JSON, or does not have the documented format.
    pub fn from_file(file: impl AsRef<Path>) -> Result<Self, FormError> {
        let file = file.as_ref();
        Self::from_str(&form::read(file)?).map_err(|error| error.in_file(file))
    }

    /// Parses an outcome.
    ///
    /// # Errors
    /// If `text` is not JSON or does not have the documented format.
    #[allow(clippy::should_implement_trait)] // pairs with `from_file`
    pub fn from_str(text: &str) -> Result<Self, FormError> {
        form::parse(text)
    }

    /// The outcome as one JSON object on one line.
    pub fn to_json(&self) -> String {
        json(self)
    }
}

/// Serialises `value` as one line of JSON.
pub(crate) fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("strings, numbers and string-keyed maps always serialise")
}

/// The phase of a reflector.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Phase {
    /// Not started.
    Idle,
    /// In a paged list.
    Listing,
    /// In a streaming list, before its end marker.
    Streaming,
    /// A watch was sent, and its response head has not arrived.
    Opening,
    /// A watch received status 200 and is open.
    Watching,
    /// Waiting before the next request.
    Backoff,
    /// Stopped.
    Stopped,
}

/// One request as it was sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Request {
    /// When it was sent.
    pub at_ms: u64,
    /// List or watch.
    pub verb: Verb,
    /// The request's path, without the query.
    pub path: String,
    /// The request's query, decoded.
    pub query: BTreeMap<String, String>,
    /// The request's `accept`, `accept-encoding` and `authorization` headers, as sent.
    #[serde(default)]
    pub headers: BTreeMap<String, String>,
    /// The number of its connection, counted from 1; 0 if the connection was refused.
    #[serde(default)]
    pub connection: u64,
    /// True if no entry of the script matched it, which fails the run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unexpected: bool,
}

/// The headers that an outcome records, in lower case.
pub const RECORDED_HEADERS: [&str; 3] = ["accept", "accept-encoding", "authorization"];

impl Request {
    /// Records a request from its decoded `query`, keeping only the [`RECORDED_HEADERS`].
    pub fn new(at_ms: u64, path: &str, query: &[(String, String)], headers: &[(String, String)]) -> Self {
        Request {
            at_ms,
            verb: Verb::of(query),
            path: path.to_owned(),
            query: query.iter().cloned().collect(),
            headers: headers
                .iter()
                .map(|(name, value)| (name.to_ascii_lowercase(), value.clone()))
                .filter(|(name, _)| RECORDED_HEADERS.contains(&name.as_str()))
                .collect(),
            connection: 0,
            unexpected: false,
        }
    }
}

/// One event that a handler received.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "EventForm")]
pub struct Event {
    /// When the handler call started.
    pub at_ms: u64,
    /// The event's type and data.
    pub what: What,
}

impl Event {
    /// The type, as the file names it.
    pub fn kind(&self) -> EventType {
        match &self.what {
            What::Add(_) => EventType::Add,
            What::Update(_) => EventType::Update,
            What::Delete(_) => EventType::Delete,
            What::Synced => EventType::Synced,
            What::Removed => EventType::Removed,
        }
    }

    /// Returns the change if this is an add, update or delete.
    pub fn change(&self) -> Option<&Change> {
        match &self.what {
            What::Add(change) | What::Update(change) | What::Delete(change) => Some(change),
            What::Synced | What::Removed => None,
        }
    }
}

/// Formats the event as it appears in differences, such as `add ns/a 5@7ms`.
impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.kind())?;
        if let Some(change) = self.change() {
            write!(f, " {} {}", change.key, change.resource_version)?;
        }
        write!(f, "@{}ms", self.at_ms)
    }
}

/// The type and data of an [`Event`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum What {
    /// A key that the handler did not have.
    Add(Change),
    /// A new state of a key that the handler has, or the same state in a resync.
    Update(Change),
    /// The deletion of a key that the handler had.
    Delete(Change),
    /// The handler's calls for all initial adds have returned. Occurs at most once.
    Synced,
    /// The handler's removal is complete. No event follows.
    Removed,
}

/// A change to one object, as one handler received it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// `namespace/name`, or the name of a cluster-scoped object.
    pub key: String,
    /// Uid of the delivered object.
    pub uid: String,
    /// Version of the delivered object.
    pub resource_version: String,
    /// Version that this handler last received for the key; `None` for an add.
    pub old_resource_version: Option<String>,
    /// True for adds of the first complete list or of a replay.
    pub initial: bool,
    /// The source of the change.
    pub cause: Cause,
    /// False for a delete that was inferred from a relist or a new uid.
    pub final_state_known: bool,
}

/// The `type` of an [`Event`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum EventType {
    /// [`What::Add`].
    Add,
    /// [`What::Update`].
    Update,
    /// [`What::Delete`].
    Delete,
    /// [`What::Synced`].
    Synced,
    /// [`What::Removed`].
    Removed,
}

impl EventType {
    /// Returns true for add, update and delete, which have a key.
    pub fn is_keyed(self) -> bool {
        match self {
            EventType::Add | EventType::Update | EventType::Delete => true,
            EventType::Synced | EventType::Removed => false,
        }
    }
}

impl fmt::Display for EventType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            EventType::Add => "add",
            EventType::Update => "update",
            EventType::Delete => "delete",
            EventType::Synced => "synced",
            EventType::Removed => "removed",
        })
    }
}

/// The source of a change that a handler received.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum Cause {
    /// The first list, the first streaming list up to its end marker, or the replay to a handler added after sync.
    List,
    /// Any later list.
    Relist,
    /// A watch event.
    Watch,
    /// The handler's periodic resync.
    Resync,
}

/// The file format of an [`Event`]. `synced` and `removed` have only `atMs` and `type`.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct EventForm {
    at_ms: u64,
    #[serde(rename = "type")]
    kind: EventType,
    #[serde(default, deserialize_with = "present")]
    key: Option<String>,
    #[serde(default, deserialize_with = "present")]
    uid: Option<String>,
    #[serde(default, deserialize_with = "present")]
    resource_version: Option<String>,
    #[serde(default)]
    old_resource_version: Option<String>,
    #[serde(default)]
    initial: Option<bool>,
    #[serde(default)]
    cause: Option<Cause>,
    #[serde(default)]
    final_state_known: Option<bool>,
}

impl TryFrom<EventForm> for Event {
    type Error = String;

    fn try_from(form: EventForm) -> Result<Self, String> {
        let kind = form.kind;
        let change = || {
            let missing = |field| format!("field `{field}` of `{kind}` is missing");
            Ok::<_, String>(Change {
                key: form.key.ok_or_else(|| missing("key"))?,
                uid: form.uid.ok_or_else(|| missing("uid"))?,
                resource_version: form.resource_version.ok_or_else(|| missing("resourceVersion"))?,
                old_resource_version: form.old_resource_version,
                initial: form.initial.ok_or_else(|| missing("initial"))?,
                cause: form.cause.ok_or_else(|| missing("cause"))?,
                final_state_known: form.final_state_known.ok_or_else(|| missing("finalStateKnown"))?,
            })
        };
        let what = match kind {
            EventType::Add => What::Add(change()?),
            EventType::Update => What::Update(change()?),
            EventType::Delete => What::Delete(change()?),
            EventType::Synced => What::Synced,
            EventType::Removed => What::Removed,
        };
        Ok(Event { at_ms: form.at_ms, what })
    }
}

impl Serialize for Event {
    fn serialize<S: Serializer>(&self, ser: S) -> Result<S::Ok, S::Error> {
        use serde::ser::SerializeStruct;
        let change = self.change();
        let mut out = ser.serialize_struct("Event", if change.is_some() { 9 } else { 2 })?;
        out.serialize_field("atMs", &self.at_ms)?;
        out.serialize_field("type", &self.kind())?;
        if let Some(change) = change {
            out.serialize_field("key", &change.key)?;
            out.serialize_field("uid", &change.uid)?;
            out.serialize_field("resourceVersion", &change.resource_version)?;
            out.serialize_field("oldResourceVersion", &change.old_resource_version)?;
            out.serialize_field("initial", &change.initial)?;
            out.serialize_field("cause", &change.cause)?;
            out.serialize_field("finalStateKnown", &change.final_state_known)?;
        }
        out.end()
    }
}

/// One error that the informer reported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ErrorEntry {
    /// When it was reported.
    pub at_ms: u64,
    /// The kind of request that failed.
    pub phase: ErrorPhase,
    /// The HTTP or Status code, or 0 if there is none.
    pub code: u16,
    /// The Status's reason, or else the standard reason for the code, or else the name of the failure.
    pub reason: String,
    /// A human-readable description.
    pub message: String,
}

/// The kind of request that an error belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum ErrorPhase {
    /// A paged list.
    List,
    /// A streaming list, up to its end marker.
    Streaming,
    /// A watch.
    Watch,
}

/// The store at the end.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Store {
    /// The version that a new watch would start from; empty before the first list.
    pub resource_version: String,
    /// Version of each key.
    pub objects: BTreeMap<String, String>,
    /// For each index, the keys under each value.
    #[serde(default)]
    pub indexes: BTreeMap<String, BTreeMap<String, Vec<String>>>,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> Outcome {
        let mut outcome = Outcome::new("n", VIRTUAL);
        outcome.phase = Phase::Watching;
        let query = [("limit".to_owned(), "500".to_owned()), ("resourceVersion".to_owned(), "0".to_owned())];
        let headers = [("Accept".to_owned(), "application/json".to_owned()), ("user-agent".to_owned(), "x".to_owned())];
        outcome.requests.push(Request { connection: 1, ..Request::new(0, "/api/v1/pods", &query, &headers) });
        let change = Change {
            key: "ns/a".into(),
            uid: "u".into(),
            resource_version: "5".into(),
            old_resource_version: None,
            initial: true,
            cause: Cause::List,
            final_state_known: true,
        };
        let events = vec![Event { at_ms: 5, what: What::Add(change) }, Event { at_ms: 5, what: What::Synced }];
        outcome.handlers.insert("h".into(), events);
        outcome.errors.push(ErrorEntry {
            at_ms: 10,
            phase: ErrorPhase::Watch,
            code: 410,
            reason: "Expired".into(),
            message: "m".into(),
        });
        outcome.store = Store {
            resource_version: "5".into(),
            objects: [("ns/a".into(), "5".into())].into(),
            indexes: [("namespace".into(), [("ns".into(), vec!["ns/a".into()])].into())].into(),
        };
        outcome
    }

    #[test]
    fn outcome_round_trips_in_documented_format() {
        assert_eq!(
            sample().to_json(),
            concat!(
                r#"{"name":"n","runtime":"virtual","phase":"watching","stoppedAtMs":null,"#,
                r#""requests":[{"atMs":0,"verb":"list","path":"/api/v1/pods","#,
                r#""query":{"limit":"500","resourceVersion":"0"},"headers":{"accept":"application/json"},"connection":1}],"#,
                r#""handlers":{"h":[{"atMs":5,"type":"add","key":"ns/a","uid":"u","resourceVersion":"5","#,
                r#""oldResourceVersion":null,"initial":true,"cause":"list","finalStateKnown":true},"#,
                r#"{"atMs":5,"type":"synced"}]},"#,
                r#""errors":[{"atMs":10,"phase":"watch","code":410,"reason":"Expired","message":"m"}],"#,
                r#""store":{"resourceVersion":"5","objects":{"ns/a":"5"},"#,
                r#""indexes":{"namespace":{"ns":["ns/a"]}}}}"#
            )
        );
        assert_eq!(Outcome::from_str(&sample().to_json()).unwrap(), sample());
    }

    #[test]
    fn unexpected_flag_is_serialised_when_set() {
        let mut outcome = sample();
        outcome.requests[0].unexpected = true;
        assert!(outcome.to_json().contains(r#""connection":1,"unexpected":true}"#));
    }

    #[test]
    fn invalid_outcome_is_rejected_with_its_path() {
        let change = |from: &str, to: &str| {
            let text = sample().to_json();
            assert!(text.contains(from), "{from}");
            Outcome::from_str(&text.replacen(from, to, 1)).unwrap_err()
        };
        for (from, to, place, problem) in [
            (r#""name""#, r#""extra":1,"name""#, "extra", "unknown field"),
            (r#""headers":"#, r#""header":"#, "requests[0].header", "unknown field"),
            (r#""verb":"list""#, r#""verb":"get""#, "requests[0].verb", "unknown variant"),
            (r#""type":"add""#, r#""type":"gone""#, "handlers.h[0].type", "unknown variant"),
            (r#""uid":"u","#, "", "handlers.h[0]", "`uid` of `add` is missing"),
            (r#""cause":"list""#, r#""cause":"push""#, "handlers.h[0].cause", "unknown variant"),
            (r#""code":"#, r#""cod":"#, "errors[0].cod", "unknown field"),
            (r#""objects":"#, r#""keys":"#, "store.keys", "unknown field"),
        ] {
            let error = change(from, to);
            assert_eq!(error.place(), place, "{error}");
            assert!(error.to_string().contains(problem), "{error}");
        }
        let truncated = sample().to_json().split(r#","store""#).next().unwrap().to_owned() + "}";
        assert!(Outcome::from_str(&truncated).unwrap_err().to_string().contains("missing field `store`"));
    }
}
