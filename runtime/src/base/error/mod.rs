//! [`Error`]: what the runtimes return.

mod api;
mod behind;
mod call;
mod config;
mod feed;
mod kind;

pub use api::{ApiError, StatusCause};
pub use behind::{Behind, Wanted, Why};
pub use config::{ConfigError, ConfigErrorKind};
pub use feed::Refusal;
pub use kind::ErrorKind;

use informer_core::__private::informer::BUFFERING_ADVICE;
use informer_core::informer::Conflict;
use informer_core::lister::TokenError;
use informer_core::object::{KeyError, ParseResourceError};
use informer_core::reflector::Failure;
use informer_core::selector::{LabelError, SelectorError};
use informer_core::store::checkpoint::SavedError;
use informer_core::store::{IndexError, UnknownCause};
use informer_core::wire::QuantityError;
use informer_core::{Escaped, Key};
use std::borrow::Cow;
use std::fmt;

/// Why a call failed. Faults that an informer retries by itself are reported as [`Failure`]s instead. `Debug` prints
/// the same text as `Display`, so `main` can return this error.
///
/// To handle a failed API call, use predicates such as [`is_not_found`](Self::is_not_found), or match on [`kind`](Self::kind).
///
/// ```
/// # use informer_runtime::adapters::exports as informer_tokio;
/// use informer_tokio::Error;
///
/// fn describe(error: &Error) -> &'static str {
///     if error.is_conflict() {
///         "a 409 response: read the object again, and repeat the write"
///     } else if error.is_outcome_unknown() {
///         "the write may or may not have been applied"
///     } else {
///         "another failure"
///     }
/// }
/// ```
///
/// # Values in messages
///
/// Errors end up in logs, Events, conditions and the status page, so values are removed from them.
///
/// | Source | What the message keeps |
/// |---|---|
/// | Decoding or serializing an object of any kind | The field path and what was expected: `data.port: invalid type: string, expected u16`. In a message of your own `Deserialize`, quoted text and the field's value become `<redacted>`. |
/// | A `serde_json::Error` that a reconciler returns with `?` | What was expected, and the position |
/// | The server's response about a Secret | The names and the cause. Rejected values and those in the request's `data` and `stringData` become `<redacted>`, also in `ApiError::status`. |
/// | The server's response about another kind | Everything, including the value of an invalid field, but not the whole object that a failed patch echoes |
/// | A body that is not what the API sends | Its first 200 bytes, up to the first `data`, `stringData`, `binaryData`, `spec` or `annotations` |
///
/// Text that you write yourself, as in `DecodeError::new` or a panic, is not changed. Neither are the errors of kube's client, or a
/// stored value that an admission webhook quotes in its own words. Keys of maps are part of the path.
#[non_exhaustive]
pub enum Error {
    /// The kubeconfig, a certificate or the environment is invalid.
    Config(ConfigError),
    /// The deadline passed before these informers had their first complete list.
    NotSynced(Vec<Lagging>),
    /// A cache did not reach the awaited resource version, or its informer stopped first.
    Behind(Box<Behind>),
    /// A cache cannot know whether an object exists: `lookup` has returned `Lookup::Unknown`.
    LookupUnknown(UnknownCause),
    /// A cached object did not meet the condition of `wait_until`.
    #[non_exhaustive]
    ConditionNotMet {
        /// What the informer reads.
        subject: String,
        /// The object.
        key: Key,
        /// Why the wait ended.
        why: Why,
        /// The last state of the object, and the informer's last failure.
        details: String,
    },
    /// The call would wait for something that cannot happen before it returns.
    ///
    /// A call such as `synced` or `catch_up` returns it in all code that an informer waits for, such as an index
    /// function. Otherwise two informers could wait for each other.
    ///
    /// On tokio, `wait_synced` and `drain` of a `Registration` return it on a thread of the runtime, including its
    /// blocking pool, because the handler may need that thread. Await `synced` or `drain_async` there.
    WouldDeadlock {
        /// The call.
        what: &'static str,
        /// Where it was made.
        place: Cow<'static, str>,
    },
    /// The factory was stopped.
    Stopped,
    /// The stop took longer than allowed; this many threads, tasks or calls of user code still run.
    StillRunning(usize),
    /// Not a 409 response: an informer of this type and scope already exists with other options.
    ///
    /// This is a mistake in the program, so a retry cannot help. To test for a 409, call [`is_conflict`](Self::is_conflict),
    /// which is false for this variant.
    Conflict(Conflict),
    /// An index does not exist, already exists, or could not be built.
    Index(IndexError),
    /// A resource name, selector, key, page token or saved state is invalid, or belongs to another collection.
    Unreadable(Box<dyn std::error::Error + Send + Sync>),
    /// An informer needs a server, but its factory is [offline](crate::Config::offline).
    Offline(String),
    /// A manually populated informer rejected its input.
    NotFed {
        /// The informer's resource, as in `lights.example.com`.
        informer: String,
        /// The reason for the rejection.
        why: Refusal,
    },
    /// The API server returned an error response.
    Api(Box<ApiError>),
    /// The request was not sent, or got no usable response. [`Error::kind`] says which.
    Transport {
        /// The request, as in `GET /api/v1/pods`.
        request: String,
        /// What went wrong.
        reason: String,
        /// The underlying error. `reason` already includes its text.
        source: Option<Box<dyn std::error::Error + Send + Sync>>,
    },
    /// The spec for a custom source of this resource has a namespace or selector, which only an API server can apply.
    ScopedSource(String),
    /// An informer's settings or namespaces are invalid. The message says why.
    InvalidSpec(String),
    /// A reconciler's context refused a child, a status or a tracked read, for this reason.
    Context(String),
    /// A child was not applied, because an object of its name has another owner or was not adopted.
    NameTaken(String),
    /// A call about children came too early or too late: an object has changed or is being deleted.
    TryAgain(String),
    /// A child or tracked read needs this [optional](crate::informers::informer::InformerSpec::optional) resource, which is not installed.
    NotInstalled(String),
    /// `save` or `drain_and_save` has timed out. The previous saved state is still safe to use.
    #[non_exhaustive]
    NotSaved {
        /// What the informer reads.
        subject: String,
        /// The handlers that had not processed their backlog.
        handlers: Vec<String>,
    },
    /// A handler may not have processed every change, so what it has computed may be incomplete.
    #[non_exhaustive]
    NotFlushed {
        /// The handler's name.
        handler: String,
        /// What has happened.
        reason: &'static str,
    },
}

/// One informer that is not synced, and why.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Lagging {
    /// The resource and scope that the informer reads.
    pub subject: String,
    /// True if it reads no server, but is [fed](crate::informers::informer::manual).
    pub fed: bool,
    /// Whether the factory has been started since the informer was requested.
    pub started: bool,
    /// True if its driver panicked or its async runtime shut down. Its cache is no longer updated.
    pub dead: bool,
    /// The last failure.
    pub failure: Option<Failure>,
    /// The handlers that apply backpressure.
    pub(crate) blocked_by: Vec<String>,
    /// A streaming list was sent, and not even its headers have arrived.
    pub(crate) may_be_buffered: bool,
}

impl Lagging {
    /// For something other than an informer.
    pub(crate) fn of(subject: String, started: bool) -> Self {
        Lagging {
            subject,
            fed: false,
            started,
            dead: false,
            failure: None,
            blocked_by: Vec::new(),
            may_be_buffered: false,
        }
    }
}

impl fmt::Display for Lagging {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.failure, self.started) {
            _ if self.dead => write!(
                f,
                "{}: its driver panicked or its async runtime shut down; after a panic, request the informer again and \
                 call start(); after a shutdown, create a new factory, and start it on a runtime that keeps running",
                self.subject
            ),
            // A manually populated informer syncs without a start.
            _ if self.fed => write!(f, "{}: nothing was fed yet: call Feeder::list", self.subject),
            (_, false) => write!(f, "{}: not started; call start() after requesting an informer", self.subject),
            _ if !self.blocked_by.is_empty() => {
                write!(f, "{}: blocked by {}", self.subject, self.blocked_by.join(", "))
            }
            (Some(failure), true) => write!(f, "{failure}"),
            (None, true) if self.may_be_buffered => write!(f, "{}: no response yet; {BUFFERING_ADVICE}", self.subject),
            (None, true) => write!(f, "{}: no response yet", self.subject),
        }
    }
}

impl Error {
    /// True if the server reports that the named object does not exist. False for any other 404, such as a resource
    /// that is not installed: see [`ApiError::is_not_found`].
    #[doc(alias = "IsNotFound", alias = "404")]
    pub fn is_not_found(&self) -> bool {
        matches!(self, Error::Api(refused) if refused.is_not_found())
    }

    /// True if `apply_child` or a tracked read failed because its [optional](crate::informers::informer::InformerSpec::optional) resource is
    /// not installed. The reconciler can continue without it, and runs again when the resource appears.
    #[doc(alias = "IsNoMatchError")]
    pub fn is_not_installed(&self) -> bool {
        matches!(self, Error::NotInstalled(_))
    }

    /// True for a 409 response: for example, the object has changed since it was read, or already exists. False
    /// for [`Error::Conflict`], which is about the options of an informer.
    #[doc(alias = "IsConflict", alias = "409")]
    pub fn is_conflict(&self) -> bool {
        matches!(self, Error::Api(refused) if refused.is_conflict())
    }

    /// True if a PodDisruptionBudget has refused an eviction. Other responses with status 429 mean that the server is busy.
    #[doc(alias = "DisruptionBudgetCause")]
    pub fn is_disruption_budget(&self) -> bool {
        matches!(self, Error::Api(refused) if refused.is_disruption_budget())
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Config(error) => error.fmt(f),
            Error::NotSynced(lagging) => {
                write!(
                    f,
                    "{} not synced in time: ",
                    if lagging.len() == 1 { "an informer is" } else { "informers are" }
                )?;
                for (at, one) in lagging.iter().enumerate() {
                    write!(f, "{}{one}", if at > 0 { " | " } else { "" })?;
                }
                Ok(())
            }
            Error::Behind(behind) => behind.fmt(f),
            Error::LookupUnknown(cause) => cause.fmt(f),
            Error::NotFlushed { handler, reason } => write!(f, "handler {} is not flushed: {reason}", Escaped(handler)),
            Error::NotSaved { subject, handlers } => Escaped::write(f, |f| match handlers.as_slice() {
                [] => write!(f, "{subject} was not saved in time: the informer is busy or not started"),
                _ => write!(f, "{subject} was not saved in time: waiting for handler {}", handlers.join(", ")),
            }),
            Error::ConditionNotMet { subject, key, why, details } => Escaped::write(f, |f| {
                let why = match why {
                    Why::Late => "timed out",
                    Why::NotStarted => "the informer is not started",
                    Why::Stopped | Why::Unreachable(_) => "the informer was stopped",
                };
                write!(f, "{key} in {subject} has not met the condition: {why}; {details}")
            }),
            Error::WouldDeadlock { what, place } => {
                write!(f, "{what} was called inside {place}, and would wait for itself: call it from elsewhere")
            }
            Error::Stopped => f.write_str("the factory was stopped: build a new one"),
            Error::StillRunning(count) => {
                write!(f, "the stop took too long: {count} threads, tasks or calls of user code still run")
            }
            Error::Conflict(conflict) => conflict.fmt(f),
            Error::Context(message) | Error::NameTaken(message) | Error::TryAgain(message) => Escaped(message).fmt(f),
            Error::NotInstalled(resource) => write!(f, "the resource {resource} is not installed"),
            Error::InvalidSpec(message) => f.write_str(message),
            Error::Index(error) => error.fmt(f),
            Error::Unreadable(error) => error.fmt(f),
            Error::Offline(subject) => write!(
                f,
                "{subject}: the factory has no server to read from: make it with a client, or feed the informer (Factory::fed)"
            ),
            Error::ScopedSource(resource) => {
                write!(f, "{resource}: namespaces and selectors do not apply to a custom source; filter in the source")
            }
            Error::NotFed { informer, why } => write!(f, "{informer}: {why}"),
            Error::Api(refused) => refused.fmt(f),
            Error::Transport { request, reason, .. } => write!(f, "{request}: {}", Escaped(reason)),
        }
    }
}

informer_core::debug_is_display!(Error);

/// `Display` already includes the wrapped error's message, so `source` skips to that error's own source.
impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Error::Config(error) => error.source(),
            Error::Index(error) => error.source(),
            Error::Conflict(conflict) => conflict.source(),
            Error::Unreadable(error) => error.source(),
            Error::Api(refused) => refused.source(),
            Error::Behind(behind) => behind.source(),
            // The reason is the text of the source.
            Error::Transport { .. }
            | Error::NotSynced(_)
            | Error::LookupUnknown(_)
            | Error::NotSaved { .. }
            | Error::NotFlushed { .. }
            | Error::ConditionNotMet { .. }
            | Error::WouldDeadlock { .. }
            | Error::Stopped
            | Error::StillRunning(_)
            | Error::Offline(_)
            | Error::InvalidSpec(_)
            | Error::Context(_)
            | Error::NameTaken(_)
            | Error::TryAgain(_)
            | Error::NotInstalled(_)
            | Error::ScopedSource(_)
            | Error::NotFed { .. } => None,
        }
    }
}

impl From<ApiError> for Error {
    fn from(error: ApiError) -> Self {
        Error::Api(Box::new(error))
    }
}

impl From<ConfigError> for Error {
    fn from(error: ConfigError) -> Self {
        Error::Config(error)
    }
}

impl From<Conflict> for Error {
    fn from(error: Conflict) -> Self {
        Error::Conflict(error)
    }
}

impl From<IndexError> for Error {
    fn from(error: IndexError) -> Self {
        Error::Index(error)
    }
}

impl From<UnknownCause> for Error {
    fn from(cause: UnknownCause) -> Self {
        Error::LookupUnknown(cause)
    }
}

impl From<ParseResourceError> for Error {
    fn from(error: ParseResourceError) -> Self {
        Error::Unreadable(error.into())
    }
}

impl From<SelectorError> for Error {
    fn from(error: SelectorError) -> Self {
        Error::Unreadable(error.into())
    }
}

impl From<LabelError> for Error {
    fn from(error: LabelError) -> Self {
        Error::Unreadable(error.into())
    }
}

impl From<QuantityError> for Error {
    fn from(error: QuantityError) -> Self {
        Error::Unreadable(error.into())
    }
}

impl From<TokenError> for Error {
    fn from(error: TokenError) -> Self {
        Error::Unreadable(error.into())
    }
}

impl From<SavedError> for Error {
    fn from(error: SavedError) -> Self {
        Error::Unreadable(error.into())
    }
}

impl From<KeyError> for Error {
    fn from(error: KeyError) -> Self {
        Error::Unreadable(error.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Config;
    use crate::base::error::{Wanted, Why};
    use crate::client::api::ApiRequest;
    use crate::client::transport::error::Fault;
    use informer_core::__private::registry::{Fingerprint, Registry, Scope};
    use informer_core::controller::ReconcileError;
    use informer_core::lister::PageToken;
    use informer_core::reflector::ReflectorConfig;
    use informer_core::selector::LabelSelector;
    use informer_core::store::Unreachable;
    use informer_core::{DynamicObject, Key, Resource, Version};
    use std::collections::BTreeSet;
    use std::error::Error as _;

    #[test]
    fn parse_errors_convert_to_unreadable() {
        let resource = || -> Result<Resource, Error> { Ok("podz".parse()?) };
        let selector = || -> Result<LabelSelector, Error> { Ok("a in".parse()?) };
        let key = || -> Result<Key, Error> { Ok("a/b/c".parse()?) };
        let token = || -> Result<PageToken, Error> { Ok("?".parse()?) };
        for (error, start) in [
            (resource().unwrap_err(), "\"podz\" is not a known resource: "),
            (selector().unwrap_err(), "label selector \"a in\": "),
            (key().unwrap_err(), "\"a/b/c\" "),
            (token().unwrap_err(), "invalid page token \"?\": "),
        ] {
            assert!(error.to_string().starts_with(start), "{error}");
            assert!(matches!(error, Error::Unreadable(_)) && error.source().is_none());
        }
    }

    #[test]
    fn debug_of_not_synced_is_a_readable_message() {
        let pods = Lagging {
            subject: "pods".into(),
            fed: false,
            started: true,
            dead: false,
            failure: None,
            blocked_by: Vec::new(),
            may_be_buffered: false,
        };
        let error = Error::NotSynced(vec![pods]);
        assert_eq!(format!("{error:?}"), "an informer is not synced in time: pods: no response yet");
    }

    /// At least one error of each variant. The exhaustive match below ensures that none is missing.
    fn all() -> Vec<Error> {
        let get = ApiRequest::get(&Resource::cluster("", "v1", "nodes", "Node"), &Key::new("", "n")).unwrap();
        let no_root = Config::from_url("https://a")
            .unwrap()
            .with_ca("-----BEGIN CERTIFICATE-----\nQ0E=\n-----END CERTIFICATE-----\n");
        let behind = Behind {
            subject: "pods".into(),
            wanted: Wanted { key: None, version: Version::new("x") },
            stands_for: Version::default(),
            populated: false,
            why: Why::Unreachable(Unreachable::Incomparable {
                asked: Version::new("x"),
                stands_for: Version::default(),
            }),
            held_up_by: Vec::new(),
            failure: None,
        };
        let scope = || Scope::of(&ReflectorConfig::new(Resource::cluster("", "v1", "nodes", "Node")));
        let mut registry = Registry::new();
        registry.get_or_insert::<u8>(scope(), Fingerprint::default(), || ()).unwrap();
        let other = Fingerprint::default().with("limits", 2);
        let conflict = registry.get_or_insert::<u8>(scope(), other, || ()).unwrap_err();
        let all = vec![
            Error::Config(Config::from_kubeconfig("/nonexistent/config", None).unwrap_err()),
            Error::Config(no_root.tls_config().unwrap_err()),
            Error::NotSynced(Vec::new()),
            Error::Behind(Box::new(behind)),
            informer_core::__private::informer::unknown_cause("pods has not synced".into()).into(),
            Error::WouldDeadlock { what: "stop", place: "a handler".into() },
            Error::ConditionNotMet {
                subject: "pods".into(),
                key: Key::new("a", "b"),
                why: Why::Late,
                details: "".into(),
            },
            Error::Stopped,
            Error::StillRunning(1),
            Error::Conflict(conflict),
            Error::Index(IndexError::Unknown { index: "i".into(), existing: Vec::new() }),
            "a in (b".parse::<LabelSelector>().unwrap_err().into(),
            "a=-".parse::<LabelSelector>().unwrap_err().into(),
            "a/b/c".parse::<Key>().unwrap_err().into(),
            Error::Offline("pods".into()),
            Error::NotSaved { subject: "pods".into(), handlers: vec!["audit".into()] },
            Error::NotFlushed { handler: "sums".into(), reason: "it has panicked" },
            Error::ScopedSource("pods".into()),
            Error::InvalidSpec("cannot watch nodes in several namespaces: the resource is cluster-scoped".into()),
            Error::Context("invalid child: a Secret needs a metadata.name".into()),
            Error::NameTaken("cannot apply Secret web/a: it exists without an owner".into()),
            Error::TryAgain("cannot apply Secret web/a: its parent is being deleted".into()),
            Error::NotInstalled("widgets.example.com".into()),
            Error::NotFed { informer: "pods".into(), why: Refusal::NoList },
            ApiError::from_response(&get, 404, b"404 page not found").into(),
            get.read_object::<DynamicObject>(200, b"7").unwrap_err(),
            Fault::from(std::io::Error::other("cut off")).into_error(get.describe()),
        ];
        let variant = |error: &Error| match error {
            Error::Config(_) => 0,
            Error::NotSynced(_) => 1,
            Error::Behind(_) => 2,
            Error::ConditionNotMet { .. } => 16,
            Error::WouldDeadlock { .. } => 3,
            Error::Stopped => 4,
            Error::StillRunning(_) => 5,
            Error::Conflict(_) => 6,
            Error::Index(_) => 7,
            Error::Unreadable(_) => 8,
            Error::Offline(_) => 9,
            Error::NotFed { .. } => 10,
            Error::Api(_) => 11,
            Error::Transport { .. } => 12,
            Error::ScopedSource(_) => 13,
            Error::InvalidSpec(_) => 14,
            Error::Context(_) => 15,
            Error::NotInstalled(_) => 17,
            Error::NameTaken(_) => 18,
            Error::TryAgain(_) => 19,
            Error::NotSaved { .. } => 20,
            Error::LookupUnknown(_) => 21,
            Error::NotFlushed { .. } => 22,
        };
        let seen: BTreeSet<i32> = all.iter().map(variant).collect();
        assert_eq!(seen, (0..=22).collect());
        all
    }

    #[test]
    fn display_does_not_repeat_the_source() {
        let mut sources = 0;
        for error in all() {
            let mut chain = error.to_string();
            let mut link = error.source();
            while let Some(source) = link {
                let text = source.to_string();
                assert!(!chain.contains(&text), "{chain:?} has {text:?} already");
                chain += &format!(": {text}");
                link = source.source();
                sources += 1;
            }
            assert_eq!(ReconcileError::from(error).message(), chain);
        }
        assert_eq!(sources, 1, "only the invalid root certificate has a source, from rustls");
    }

    #[test]
    fn debug_equals_display() {
        for error in all() {
            assert_eq!(format!("{error:?}"), error.to_string());
        }
    }
}
