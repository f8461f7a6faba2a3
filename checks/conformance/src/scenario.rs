//! The scenario file format: a scripted API server, one informer, and the expected outcome.
//!
//! Parsing validates everything that can be checked without running the scenario, and fills in all defaults. An error
//! names the offending field (`server[2].reply.boddy: unknown field`). All times are in milliseconds from the start of
//! the informer.
//!
//! ```
//! use informer_conformance::scenario::{Reply, Scenario};
//!
//! let scenario = Scenario::from_str(r#"{
//!     "name": "never-answers", "seed": 1, "runForMs": 1000,
//!     "resource": {"group": "", "version": "v1", "resource": "pods", "kind": "Pod", "namespaced": true},
//!     "server": [{"when": {"verb": "list"}, "reply": {"hang": true}}]
//! }"#).unwrap();
//! assert_eq!(scenario.handlers[0].name, "h");
//! assert_eq!(scenario.informer.page_size, 500);
//! assert!(matches!(scenario.server[0].reply, Reply::Hang));
//! ```

use crate::expect::Expect;
use crate::form::{self, FormError, positive, positive_present, present};
use crate::queue::QueueScenario;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

/// A scenario for an informer or, with `"kind": "queue"`, for a work queue.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum ScenarioFile {
    /// An API server and one informer.
    Informer(Box<Scenario>),
    /// A work queue and its workers.
    Queue(Box<QueueScenario>),
}

impl ScenarioFile {
    /// Reads `file`; its name must be the scenario's name with `.json`.
    ///
    /// # Errors
    /// If the file cannot be read, is not JSON, or is not a valid scenario.
    pub fn from_file(file: impl AsRef<Path>) -> Result<Self, FormError> {
        let file = file.as_ref();
        let scenario = Self::from_str(&form::read(file)?).map_err(|error| error.in_file(file))?;
        check_file_name(file, scenario.name())?;
        Ok(scenario)
    }

    /// Parses a scenario of either kind.
    ///
    /// # Errors
    /// If `text` is not JSON or not a valid scenario.
    #[allow(clippy::should_implement_trait)] // pairs with `from_file`
    pub fn from_str(text: &str) -> Result<Self, FormError> {
        // `kind` selects the type that parses the whole file.
        #[derive(Deserialize)]
        struct Peek {
            #[serde(default)]
            kind: Option<serde_json::Value>,
        }
        match form::parse::<Peek>(text)?.kind {
            Some(kind) if kind == "queue" => {
                QueueScenario::from_str(text).map(|scenario| ScenarioFile::Queue(Box::new(scenario)))
            }
            Some(kind) => Err(FormError::at("kind", format!("is {kind}, but only \"queue\" exists; leave it out"))),
            None => Scenario::from_str(text).map(|scenario| ScenarioFile::Informer(Box::new(scenario))),
        }
    }

    /// The scenario's name.
    pub fn name(&self) -> &str {
        match self {
            ScenarioFile::Informer(scenario) => &scenario.name,
            ScenarioFile::Queue(scenario) => &scenario.name,
        }
    }
}

fn check_file_name(file: &Path, name: &str) -> Result<(), FormError> {
    if file.file_name().and_then(|last| last.to_str()) == Some(&format!("{name}.json")) {
        return Ok(());
    }
    Err(FormError::at("name", format!("{name:?} differs from the file's name; call the file {name}.json"))
        .in_file(file))
}

/// A scenario for one informer and its API server.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[non_exhaustive]
pub struct Scenario {
    /// The scenario's name, which is also the name of its file.
    pub name: String,
    /// The rules that it tests, and a description.
    #[serde(default)]
    pub about: String,
    /// What the informer watches.
    pub resource: ResourceSpec,
    /// The seed of every random choice.
    pub seed: u64,
    /// When the outcome is taken, in ms; at least 1.
    #[serde(deserialize_with = "positive")]
    pub run_for_ms: u64,
    /// The informer's configuration.
    #[serde(default)]
    pub informer: InformerSpec,
    /// The informer's handlers. The default is one handler, named `h`.
    #[serde(default = "one_handler")]
    pub handlers: Vec<HandlerSpec>,
    /// The user's actions during the run.
    #[serde(default)]
    pub commands: Vec<Command>,
    /// The server's responses. The first matching entry applies.
    pub server: Vec<ServerEntry>,
    /// The expected outcome.
    #[serde(default)]
    pub expect: Expect,
}

impl Scenario {
    /// Reads `file`; its name must be the scenario's name with `.json`.
    ///
    /// # Errors
    /// If the file cannot be read, is not JSON, or is not a valid informer scenario.
    pub fn from_file(file: impl AsRef<Path>) -> Result<Self, FormError> {
        let file = file.as_ref();
        let scenario = Self::from_str(&form::read(file)?).map_err(|error| error.in_file(file))?;
        check_file_name(file, &scenario.name)?;
        Ok(scenario)
    }

    /// Parses an informer scenario.
    ///
    /// # Errors
    /// If `text` is not JSON or not a valid informer scenario.
    #[allow(clippy::should_implement_trait)] // as for ScenarioFile::from_str
    pub fn from_str(text: &str) -> Result<Self, FormError> {
        let scenario: Scenario = form::parse(text)?;
        scenario.check()?;
        Ok(scenario)
    }

    /// Checks constraints that span several fields. Single fields are checked during deserialization.
    fn check(&self) -> Result<(), FormError> {
        for (n, handler) in self.handlers.iter().enumerate() {
            if self.handlers[..n].iter().any(|other| other.name == handler.name) {
                return Err(FormError::at(format!("handlers[{n}].name"), format!("{:?} appears twice", handler.name)));
            }
        }
        for name in self.expect.handlers.keys() {
            if self.handler(name).is_none() {
                return Err(FormError::at(format!("expect.handlers.{name}"), "no such handler"));
            }
        }
        if self.expect.stopped_within_ms.is_some() && self.stop_at_ms().is_none() {
            return Err(FormError::at("expect.stoppedWithinMs", "the scenario has no stop command"));
        }
        Ok(())
    }

    /// The handler called `name`.
    pub fn handler(&self, name: &str) -> Option<&HandlerSpec> {
        self.handlers.iter().find(|handler| handler.name == name)
    }

    /// Returns the resync period of `handler` in ms, which defaults to the informer's. 0 disables resync.
    pub fn resync_ms(&self, handler: &HandlerSpec) -> u64 {
        handler.resync_ms.unwrap_or(self.informer.resync_ms)
    }

    /// When the first `stop` command is due, in ms.
    pub fn stop_at_ms(&self) -> Option<u64> {
        self.commands.iter().filter(|command| command.what == Action::Stop).map(|command| command.at_ms).min()
    }

    /// Returns the initial bearer token: `A` if any command sets a token, and otherwise `None`.
    pub fn first_token(&self) -> Option<&'static str> {
        self.commands.iter().any(|command| matches!(command.what, Action::SetToken(_))).then_some("A")
    }

    /// The path that the informer's lists and watches go to.
    pub fn path(&self) -> String {
        let ResourceSpec { group, version, resource, .. } = &self.resource;
        let api = if group.is_empty() { format!("/api/{version}") } else { format!("/apis/{group}/{version}") };
        match &self.informer.namespace {
            Some(namespace) => format!("{api}/namespaces/{namespace}/{resource}"),
            None => format!("{api}/{resource}"),
        }
    }
}

/// The kind of object that the informer watches.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
#[serde(deny_unknown_fields)]
pub struct ResourceSpec {
    /// API group, empty for the core group.
    pub group: String,
    /// Version within the group.
    pub version: String,
    /// Plural name, as in paths.
    pub resource: String,
    /// Kind of one object.
    pub kind: String,
    /// False for a cluster-scoped kind.
    pub namespaced: bool,
}

/// The informer's configuration.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
pub struct InformerSpec {
    /// The namespace to watch, or `None` for all.
    pub namespace: Option<String>,
    /// Label selector of its requests.
    pub label_selector: Option<String>,
    /// Field selector of its requests.
    pub field_selector: Option<String>,
    /// How it lists.
    pub list_strategy: ListStrategy,
    /// `limit` of a paged list.
    pub page_size: u64,
    /// Default resync period of its handlers, in ms. 0 disables resync.
    pub resync_ms: u64,
    /// The informer's indexes.
    pub indexes: Vec<IndexName>,
    /// Minimum `timeoutSeconds` of a watch, in ms. The maximum is twice that.
    pub min_watch_timeout_ms: u64,
    /// If true, one object that fails to decode fails the whole list or watch.
    pub strict_decode: bool,
    /// If true, a first list in pages accepts any version, as client-go's always does.
    pub allow_stale_first_list: bool,
}

impl Default for InformerSpec {
    fn default() -> Self {
        InformerSpec {
            namespace: None,
            label_selector: None,
            field_selector: None,
            list_strategy: ListStrategy::Auto,
            page_size: 500,
            resync_ms: 0,
            indexes: vec![IndexName::Namespace],
            min_watch_timeout_ms: 300_000,
            strict_decode: false,
            allow_stale_first_list: false,
        }
    }
}

/// How an informer fetches its initial state.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum ListStrategy {
    /// A streaming list first, paged lists as the fallback.
    Auto,
    /// Streaming lists only.
    Streaming,
    /// Paged lists only.
    Paged,
}

/// An index of the store.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum IndexName {
    /// By namespace; the value of a cluster-scoped object is empty.
    Namespace,
}

/// One event handler.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct HandlerSpec {
    /// The handler's name in the outcome.
    pub name: String,
    /// When it is added, in ms.
    #[serde(default)]
    pub add_at_ms: u64,
    /// When its removal is requested, in ms.
    #[serde(default)]
    pub remove_at_ms: Option<u64>,
    /// The handler's resync period in ms; 0 disables resync. The default is the informer's ([`Scenario::resync_ms`]).
    #[serde(default, deserialize_with = "present")]
    pub resync_ms: Option<u64>,
    /// How long each of its calls takes, in ms.
    #[serde(default)]
    pub stall_ms: u64,
    /// What happens when it falls behind.
    #[serde(default)]
    pub overflow: Overflow,
}

fn one_handler() -> Vec<HandlerSpec> {
    vec![HandlerSpec {
        name: "h".into(),
        add_at_ms: 0,
        remove_at_ms: None,
        resync_ms: None,
        stall_ms: 0,
        overflow: Overflow::default(),
    }]
}

/// What happens when a handler falls behind.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(deny_unknown_fields)]
pub struct Overflow {
    /// The policy.
    pub policy: OverflowPolicy,
    /// Maximum number of buffered notifications, excluding the running call; at least 1.
    #[serde(deserialize_with = "positive")]
    pub limit: u64,
}

impl Default for Overflow {
    fn default() -> Self {
        Overflow { policy: OverflowPolicy::Coalesce, limit: 1024 }
    }
}

/// The policy for a handler whose buffer is full.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum OverflowPolicy {
    /// Notifications for the same key are coalesced.
    Coalesce,
    /// The buffer grows.
    Unbounded,
    /// The handler is removed, with an error that names it.
    Disconnect,
}

/// A user action during the run.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
#[serde(try_from = "CommandForm")]
pub struct Command {
    /// When, in ms.
    pub at_ms: u64,
    /// The action.
    pub what: Action,
}

/// What a [`Command`] does.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Action {
    /// Stops the informer.
    Stop,
    /// Suspends the driver until the next [`Action::Resume`].
    Pause,
    /// Fires the timers that are due, then delivers the input that arrived during the pause, in order.
    Resume,
    /// Changes the bearer token for later requests.
    SetToken(String),
}

/// The JSON form of a command, before validation.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct CommandForm {
    at_ms: u64,
    #[serde(rename = "do")]
    what: ActionForm,
    #[serde(default, deserialize_with = "present")]
    token: Option<String>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "camelCase")]
enum ActionForm {
    Stop,
    Pause,
    Resume,
    SetToken,
}

impl TryFrom<CommandForm> for Command {
    type Error = &'static str;

    fn try_from(form: CommandForm) -> Result<Self, Self::Error> {
        let what = match (form.what, form.token) {
            (ActionForm::Stop, None) => Action::Stop,
            (ActionForm::Pause, None) => Action::Pause,
            (ActionForm::Resume, None) => Action::Resume,
            (ActionForm::SetToken, Some(token)) => Action::SetToken(token),
            (ActionForm::Stop | ActionForm::Pause | ActionForm::Resume, Some(_)) | (ActionForm::SetToken, None) => {
                return Err("setToken requires a token, and other commands take none");
            }
        };
        Ok(Command { at_ms: form.at_ms, what })
    }
}

/// A list or a watch; a streaming list is a watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Verb {
    /// A request without the `watch` parameter.
    List,
    /// With `watch=1` or `watch=true`.
    Watch,
}

impl Verb {
    /// The verb of a request with this query.
    ///
    /// ```
    /// use informer_conformance::scenario::Verb;
    ///
    /// assert_eq!(Verb::of(&[("watch".into(), "1".into())]), Verb::Watch);
    /// assert_eq!(Verb::of(&[("limit".into(), "500".into())]), Verb::List);
    /// ```
    pub fn of(query: &[(String, String)]) -> Self {
        let watch = query.iter().any(|(name, value)| name == "watch" && matches!(value.as_str(), "1" | "true"));
        if watch { Verb::Watch } else { Verb::List }
    }
}

impl fmt::Display for Verb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Verb::List => "list",
            Verb::Watch => "watch",
        })
    }
}

/// A scripted response, and the requests that it applies to.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ServerEntry {
    /// The requests that this entry matches.
    pub when: When,
    /// How many requests it applies to; at least 1. `None` means no limit.
    #[serde(default, deserialize_with = "positive_present")]
    pub times: Option<u64>,
    /// The response.
    pub reply: Reply,
}

/// Matches requests for a [`ServerEntry`]. Named values must be equal, and `None` matches an absent or empty value.
/// Other parameters and headers are ignored.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
#[serde(deny_unknown_fields)]
pub struct When {
    /// List or watch.
    pub verb: Verb,
    /// Query parameters.
    #[serde(default)]
    pub query: BTreeMap<String, Option<String>>,
    /// Headers, names in lower case.
    #[serde(default)]
    pub headers: BTreeMap<String, Option<String>>,
}

/// How the server reacts to a request.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
#[serde(try_from = "ReplyForm")]
#[non_exhaustive]
pub enum Reply {
    /// The connection is refused.
    Refuse,
    /// The connection is accepted, but no response is sent.
    Hang,
    /// A response is sent.
    Answer(AnswerSpec),
}

/// A scripted response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AnswerSpec {
    /// Delay from the request to the response head, in ms.
    pub after_ms: u64,
    /// Status code.
    pub status: u16,
    /// Headers, with the order and case of the file.
    pub headers: Vec<(String, String)>,
    /// The body.
    pub body: Vec<Part>,
    /// What happens after the last chunk.
    pub end: EndKind,
}

/// One chunk of a body, which the server sends in a single write.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq)]
#[serde(try_from = "PartForm")]
pub struct Part {
    /// Delay after the previous chunk (after the head for the first), in ms.
    pub after_ms: u64,
    /// The bytes to send.
    pub bytes: Vec<u8>,
    /// How many times to send the chunk. The delay precedes each repetition.
    pub repeat: u64,
}

/// What happens after the last chunk of a body.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[non_exhaustive]
pub enum EndKind {
    /// The body ends cleanly.
    #[default]
    Close,
    /// The connection is reset.
    Reset,
    /// The connection stays open, and nothing more is sent.
    Hang,
}

/// The JSON form of a reply, before validation.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct ReplyForm {
    #[serde(default, deserialize_with = "present")]
    after_ms: Option<u64>,
    #[serde(default, deserialize_with = "status")]
    status: Option<u16>,
    #[serde(default, deserialize_with = "headers")]
    headers: Option<Vec<(String, String)>>,
    #[serde(default, deserialize_with = "present")]
    body: Option<Vec<Part>>,
    #[serde(default, deserialize_with = "present")]
    end: Option<EndKind>,
    #[serde(default, deserialize_with = "present")]
    refuse: Option<bool>,
    #[serde(default, deserialize_with = "present")]
    hang: Option<bool>,
}

impl TryFrom<ReplyForm> for Reply {
    type Error = &'static str;

    fn try_from(form: ReplyForm) -> Result<Self, Self::Error> {
        let has_response_fields = form.after_ms.is_some()
            || form.status.is_some()
            || form.headers.is_some()
            || form.body.is_some()
            || form.end.is_some();
        match (form.refuse, form.hang) {
            (Some(true), None) if !has_response_fields => Ok(Reply::Refuse),
            (None, Some(true)) if !has_response_fields => Ok(Reply::Hang),
            (Some(true), _) | (_, Some(true)) => Err("refuse and hang cannot be combined with other fields"),
            (None | Some(false), None | Some(false)) => Ok(Reply::Answer(AnswerSpec {
                after_ms: form.after_ms.unwrap_or(0),
                status: form.status.unwrap_or(200),
                headers: form
                    .headers
                    .unwrap_or_else(|| vec![("Content-Type".to_owned(), "application/json".to_owned())]),
                body: form.body.unwrap_or_default(),
                end: form.end.unwrap_or_default(),
            })),
        }
    }
}

/// Accepts only a final status. An interim (1xx) response needs a second head, which a script cannot express.
fn status<'de, D: serde::Deserializer<'de>>(de: D) -> Result<Option<u16>, D::Error> {
    match u16::deserialize(de)? {
        code @ 200..=599 => Ok(Some(code)),
        code => Err(serde::de::Error::custom(format!("must be a final HTTP status (200 to 599), is {code}"))),
    }
}

/// Deserializes headers in file order, and rejects any that would break the response's framing.
fn headers<'de, D: serde::Deserializer<'de>>(de: D) -> Result<Option<Vec<(String, String)>>, D::Error> {
    struct Visitor;
    impl<'de> serde::de::Visitor<'de> for Visitor {
        type Value = Vec<(String, String)>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("an object of strings")
        }

        fn visit_map<A: serde::de::MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
            let mut all = Vec::new();
            while let Some((name, value)) = map.next_entry::<String, String>()? {
                let token = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_graphic() && byte != b':');
                if !token || value.bytes().any(|byte| byte.is_ascii_control()) {
                    return Err(serde::de::Error::custom(format!("{name:?}: {value:?} is not a valid header")));
                }
                all.push((name, value));
            }
            Ok(all)
        }
    }
    de.deserialize_map(Visitor).map(Some)
}

/// The JSON form of a body chunk, before validation.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct PartForm {
    #[serde(default)]
    after_ms: u64,
    #[serde(default, deserialize_with = "present")]
    json: Option<Box<RawValue>>,
    #[serde(default, deserialize_with = "present")]
    text: Option<String>,
    #[serde(default, deserialize_with = "decode_base64")]
    base64: Option<Vec<u8>>,
    #[serde(default, deserialize_with = "present")]
    newline: Option<bool>,
    #[serde(default, deserialize_with = "positive_present")]
    repeat: Option<u64>,
}

impl TryFrom<PartForm> for Part {
    type Error = &'static str;

    fn try_from(form: PartForm) -> Result<Self, Self::Error> {
        if form.newline.is_some() && form.json.is_none() {
            return Err("newline is only valid with json");
        }
        let bytes = match (form.json, form.text, form.base64) {
            (Some(json), None, None) => {
                let mut bytes = compact(json.get());
                if form.newline.unwrap_or(true) {
                    bytes.push(b'\n');
                }
                bytes
            }
            (None, Some(text), None) => text.into_bytes(),
            (None, None, Some(bytes)) => bytes,
            (None, None, None) | (Some(_), Some(_), _) | (Some(_), _, Some(_)) | (_, Some(_), Some(_)) => {
                return Err("needs exactly one of json, text, base64");
            }
        };
        Ok(Part { after_ms: form.after_ms, bytes, repeat: form.repeat.unwrap_or(1) })
    }
}

fn decode_base64<'de, D: serde::Deserializer<'de>>(de: D) -> Result<Option<Vec<u8>>, D::Error> {
    BASE64.decode(String::deserialize(de)?).map(Some).map_err(serde::de::Error::custom)
}

/// Removes whitespace between the tokens of `json`. Unlike parsing and printing, this preserves the exact bytes of
/// numbers and strings (`1.0`, 40 digits, `\u00e9`) and keeps duplicate keys.
fn compact(json: &str) -> Vec<u8> {
    let mut out = Vec::with_capacity(json.len());
    let mut in_string = false;
    let mut escaped = false;
    for byte in json.bytes() {
        if in_string {
            in_string = escaped || byte != b'"';
            escaped = !escaped && byte == b'\\';
        } else if byte.is_ascii_whitespace() {
            continue;
        } else {
            in_string = byte == b'"';
        }
        out.push(byte);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a valid scenario whose top-level fields are overridden by those in `change`.
    fn with(change: &str) -> String {
        let good = serde_json::json!({
            "name": "n", "seed": 1, "runForMs": 10,
            "resource": {"group": "", "version": "v1", "resource": "pods", "kind": "Pod", "namespaced": true},
            "server": []
        });
        let mut all = good.as_object().unwrap().clone();
        let change: serde_json::Map<String, serde_json::Value> = serde_json::from_str(change).unwrap();
        all.extend(change);
        serde_json::to_string(&all).unwrap()
    }

    fn body(part: &str) -> Result<Vec<u8>, FormError> {
        let text = format!(r#"{{"server": [{{"when": {{"verb": "list"}}, "reply": {{"body": [{part}]}}}}]}}"#);
        // `with` would reserialise the JSON and so change the bytes under test.
        let head = r#"{"name": "n", "seed": 1, "runForMs": 10, "resource":
            {"group": "", "version": "v1", "resource": "pods", "kind": "Pod", "namespaced": true},"#;
        let scenario = Scenario::from_str(&format!("{head}{}", &text[1..]))?;
        let Reply::Answer(answer) = &scenario.server[0].reply else { panic!("not a response") };
        Ok(answer.body[0].bytes.clone())
    }

    #[test]
    fn omitted_fields_have_documented_defaults() {
        let scenario = Scenario::from_str(&with(r#"{"server": [{"when": {"verb": "list"}, "reply": {}}]}"#)).unwrap();
        assert_eq!(scenario.informer, InformerSpec::default());
        assert_eq!(scenario.handlers, one_handler());
        assert_eq!(scenario.handlers[0].overflow, Overflow { policy: OverflowPolicy::Coalesce, limit: 1024 });
        assert_eq!(scenario.server[0].times, None);
        assert_eq!(
            scenario.server[0].reply,
            Reply::Answer(AnswerSpec {
                after_ms: 0,
                status: 200,
                headers: vec![("Content-Type".into(), "application/json".into())],
                body: vec![],
                end: EndKind::Close,
            })
        );
        assert_eq!((scenario.first_token(), scenario.stop_at_ms()), (None, None));
    }

    #[test]
    fn handler_resync_defaults_to_the_informers() {
        let text = with(r#"{"informer": {"resyncMs": 7}, "handlers": [{"name": "a"}, {"name": "b", "resyncMs": 0}]}"#);
        let scenario = Scenario::from_str(&text).unwrap();
        let periods: Vec<_> = scenario.handlers.iter().map(|handler| scenario.resync_ms(handler)).collect();
        assert_eq!(periods, [7, 0]);
    }

    #[test]
    fn json_chunk_is_compacted_but_otherwise_unchanged() {
        let sent = body(r#"{"json": {"a" : 1.0, "b": [ 12345678901234567890123 ], "c": "x \" \\", "d": "\u00e9"}}"#);
        let compact = r#"{"a":1.0,"b":[12345678901234567890123],"c":"x \" \\","d":"\u00e9"}"#;
        assert_eq!(String::from_utf8(sent.unwrap()).unwrap(), format!("{compact}\n"));
        assert_eq!(body(r#"{"json": [], "newline": false}"#).unwrap(), b"[]");
        assert_eq!(body(r#"{"text": "a b"}"#).unwrap(), b"a b");
        assert_eq!(body(r#"{"base64": "AP8="}"#).unwrap(), [0, 255]);
    }

    #[test]
    fn the_path_follows_group_and_namespace() {
        assert_eq!(Scenario::from_str(&with("{}")).unwrap().path(), "/api/v1/pods");
        let text = with(
            r#"{"informer": {"namespace": "web"}, "resource":
            {"group": "apps", "version": "v1", "resource": "deployments", "kind": "Deployment", "namespaced": true}}"#,
        );
        assert_eq!(Scenario::from_str(&text).unwrap().path(), "/apis/apps/v1/namespaces/web/deployments");
    }

    #[test]
    fn invalid_scenario_is_rejected_with_its_path() {
        let entry = |reply: &str| format!(r#"{{"server": [{{"when": {{"verb": "list"}}, "reply": {reply}}}]}}"#);
        let part = |part: &str| entry(&format!(r#"{{"body": [{{"text": "x"}}, {part}]}}"#));
        for (change, place, problem) in [
            (r#"{"sever": 1}"#.to_owned(), "sever", "unknown field"),
            (r#"{"seed": -1}"#.into(), "seed", "invalid value"),
            (r#"{"seed": "1"}"#.into(), "seed", "invalid type"),
            (r#"{"runForMs": 0}"#.into(), "runForMs", ">= 1"),
            (r#"{"runForMs": true}"#.into(), "runForMs", "invalid type"),
            (r#"{"resource": {"group": ""}}"#.into(), "resource", "missing field `version`"),
            (r#"{"resource": {"groop": ""}}"#.into(), "resource.groop", "unknown field"),
            (r#"{"informer": {"namespace": 1}}"#.into(), "informer.namespace", "invalid type"),
            (r#"{"informer": {"listStrategy": "fast"}}"#.into(), "informer.listStrategy", "unknown variant"),
            (r#"{"informer": {"pageSize": null}}"#.into(), "informer.pageSize", "invalid type"),
            (r#"{"informer": {"strictDecode": 1}}"#.into(), "informer.strictDecode", "invalid type"),
            (r#"{"informer": {"indexes": ["node"]}}"#.into(), "informer.indexes[0]", "unknown variant"),
            (r#"{"handlers": [{"nam": "a"}]}"#.into(), "handlers[0].nam", "unknown field"),
            (r#"{"handlers": [{}]}"#.into(), "handlers[0]", "missing field `name`"),
            (r#"{"handlers": [{"name": "a"}, {"name": "a"}]}"#.into(), "handlers[1].name", "twice"),
            (r#"{"handlers": [{"name": "a", "resyncMs": null}]}"#.into(), "handlers[0].resyncMs", "invalid type"),
            (r#"{"handlers": [{"name": "a", "stallMs": -1}]}"#.into(), "handlers[0].stallMs", "invalid value"),
            (r#"{"handlers": [{"name": "a", "removeAtMs": "1"}]}"#.into(), "handlers[0].removeAtMs", "invalid type"),
            (
                r#"{"handlers": [{"name": "a", "overflow": {"policy": "coalesce"}}]}"#.into(),
                "handlers[0].overflow",
                "limit",
            ),
            (
                r#"{"handlers": [{"name": "a", "overflow": {"policy": "coalesce", "limit": 0}}]}"#.into(),
                "handlers[0].overflow.limit",
                ">= 1",
            ),
            (r#"{"commands": [{"atMs": 1, "do": "halt"}]}"#.into(), "commands[0].do", "unknown variant"),
            (r#"{"commands": [{"do": "stop"}]}"#.into(), "commands[0]", "missing field `atMs`"),
            (r#"{"commands": [{"atMs": 1, "do": "setToken"}]}"#.into(), "commands[0]", "setToken requires a token"),
            (
                r#"{"commands": [{"atMs": 1, "do": "stop", "token": "B"}]}"#.into(),
                "commands[0]",
                "other commands take none",
            ),
            (r#"{"server": [{"reply": {}}]}"#.into(), "server[0]", "missing field `when`"),
            (
                r#"{"server": [{"when": {"verb": "get"}, "reply": {}}]}"#.into(),
                "server[0].when.verb",
                "unknown variant",
            ),
            (
                r#"{"server": [{"when": {"verb": "list", "query": {"limit": 1}}, "reply": {}}]}"#.into(),
                "server[0].when.query.limit",
                "invalid type",
            ),
            (r#"{"server": [{"when": {"verb": "list"}, "times": 0, "reply": {}}]}"#.into(), "server[0].times", ">= 1"),
            (entry(r#"{"boddy": []}"#), "server[0].reply.boddy", "unknown field"),
            (entry(r#"{"refuse": true, "status": 200}"#), "server[0].reply", "cannot be combined"),
            (entry(r#"{"refuse": true, "hang": true}"#), "server[0].reply", "cannot be combined"),
            (entry(r#"{"end": "stop"}"#), "server[0].reply.end", "unknown variant"),
            (entry(r#"{"status": 101}"#), "server[0].reply.status", "final HTTP status"),
            (entry(r#"{"headers": {"A": 1}}"#), "server[0].reply.headers.A", "invalid type"),
            (entry(r#"{"headers": {"A": "b\r\nC: d"}}"#), "server[0].reply.headers", "is not a valid header"),
            (part(r#"{"json": 1, "text": "a"}"#), "server[0].reply.body[1]", "exactly one of"),
            (part("{}"), "server[0].reply.body[1]", "exactly one of"),
            (part(r#"{"text": "a", "newline": true}"#), "server[0].reply.body[1]", "newline is only valid with json"),
            (part(r#"{"text": "a", "repeat": 0}"#), "server[0].reply.body[1].repeat", ">= 1"),
            (part(r#"{"text": "a", "afterMs": -1}"#), "server[0].reply.body[1].afterMs", "invalid value"),
            (part(r#"{"base64": "?"}"#), "server[0].reply.body[1].base64", "Invalid"),
            (r#"{"expect": {"handlers": {"g": {"inOrder": []}}}}"#.into(), "expect.handlers.g", "no such handler"),
            (r#"{"expect": {"stoppedWithinMs": 1}}"#.into(), "expect.stoppedWithinMs", "no stop command"),
            (r#"{"kind": "quue"}"#.into(), "kind", "only \"queue\" exists"),
        ] {
            let error = ScenarioFile::from_str(&with(&change)).expect_err(&change);
            assert_eq!(error.place(), place, "{error}");
            assert!(error.to_string().contains(problem), "{error}");
        }
    }

    #[test]
    fn invalid_json_is_rejected_with_line_and_column() {
        assert!(Scenario::from_str("{").unwrap_err().to_string().contains("line 1 column 1"));
    }

    #[test]
    fn set_token_command_implies_an_initial_token() {
        let text = with(r#"{"commands": [{"atMs": 9, "do": "stop"}, {"atMs": 1, "do": "setToken", "token": "B"}]}"#);
        let scenario = Scenario::from_str(&text).unwrap();
        assert_eq!((scenario.first_token(), scenario.stop_at_ms()), (Some("A"), Some(9)));
    }
}
