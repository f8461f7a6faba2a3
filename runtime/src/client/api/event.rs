//! [`Event`]: the content of one `events.k8s.io/v1` Event, and the requests that write it.

use super::operation::Operation;
use super::options::PatchType;
use super::verbs::Verbs;
#[cfg(feature = "operator")]
use crate::base::clock::{random_seed, system_wall_clock};
use crate::base::error::Error;
use informer_core::__private::wire::rfc3339;
use informer_core::object::Meta;
#[cfg(feature = "operator")]
use informer_core::object::OwnerReference;
use informer_core::{DynamicObject, Key, Object, Resource};
use serde::Serialize;
use serde_json::json;
use std::time::Duration;

const EVENTS: Resource = Resource::namespaced("events.k8s.io", "v1", "events", "Event");

/// The server's limit for the note, in bytes.
const MAX_NOTE: usize = 1024;
/// The server's limit for the reason, the action and the reporting instance, in bytes.
const MAX_WORD: usize = 128;
/// The server's limits for the two parts of the reporting controller, `PREFIX/NAME`.
const MAX_CONTROLLER_PREFIX: usize = 253;
const MAX_CONTROLLER_NAME: usize = 63;
/// Leaves room for the suffix within the 253 bytes of a name.
const MAX_NAME_PREFIX: usize = 200;

/// What happened to which object. Equal events form one series.
#[derive(Clone, PartialEq, Eq, Hash, Serialize)]
pub struct Event {
    #[serde(rename = "type")]
    pub(super) type_: &'static str,
    pub(super) reason: String,
    action: String,
    note: String,
    pub(super) regarding: Regarding,
}

/// The object that an Event is about.
#[derive(Clone, PartialEq, Eq, Hash, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Regarding {
    api_version: String,
    kind: String,
    namespace: String,
    name: String,
    uid: String,
}

/// The occurrences of an event. Times are since the Unix epoch.
#[derive(Clone, Copy)]
pub(super) struct Occurrences {
    /// Makes the name of the Event unique.
    pub(super) id: u64,
    pub(super) count: i32,
    pub(super) first: Duration,
    pub(super) last: Duration,
}

impl Event {
    /// Truncates each text to the server's limit.
    pub fn new(object: &impl Object, type_: &'static str, reason: &str, action: &str, note: &str) -> Self {
        let identity = object.metadata().identity().unwrap_or_default();
        let (api_version, kind) = object.api_version_and_kind();
        let [namespace, name, uid] = [identity.namespace, identity.name, identity.uid].map(String::from);
        let mut note = note.into();
        if let Some(scope) = super::scope::current() {
            scope.redact(&mut note);
        }
        Event::about(Regarding { api_version, kind, namespace, name, uid }, type_, reason, action, &note)
    }

    /// A warning about the object that `owner` names.
    #[cfg(feature = "operator")]
    pub(crate) fn warning(owner: &OwnerReference, namespace: &str, reason: &str, action: &str, note: &str) -> Self {
        let OwnerReference { api_version, kind, name, uid, .. } = owner.clone();
        let regarding = Regarding { api_version, kind, namespace: namespace.into(), name, uid };
        Event::about(regarding, "Warning", reason, action, note)
    }

    fn about(regarding: Regarding, type_: &'static str, reason: &str, action: &str, note: &str) -> Self {
        Event {
            type_,
            reason: truncate(reason, MAX_WORD),
            action: truncate(action, MAX_WORD),
            note: truncate(note, MAX_NOTE),
            regarding,
        }
    }

    fn key(&self, id: u64) -> Key {
        let Regarding { namespace, name, .. } = &self.regarding;
        // An Event's name must be a DNS subdomain, unlike the name of a Role, for example.
        let prefix = name.replace(|character: char| !character.is_ascii_alphanumeric(), "-").to_ascii_lowercase();
        let prefix = truncate(&prefix, MAX_NAME_PREFIX);
        let name = format!("{}.{id:016x}", prefix.trim_matches('-'));
        Key::new(if namespace.is_empty() { "default" } else { namespace }, name.trim_start_matches('.'))
    }
}

/// The program that reports events.
pub(crate) struct Reporter {
    controller: String,
    instance: String,
    verbs: Verbs,
}

impl Reporter {
    pub(crate) fn new(controller: &str, field_manager: &str) -> Self {
        // In a Pod, HOSTNAME is the Pod's name.
        let host = std::env::var("HOSTNAME").unwrap_or_else(|_| std::process::id().to_string());
        let instance = truncate(&format!("{controller}-{host}"), MAX_WORD);
        Reporter { controller: qualified_name(controller), instance, verbs: Verbs::new(EVENTS, field_manager) }
    }

    /// Creates the Event, or updates its series if it `exists`.
    pub(super) fn write(
        &self,
        event: &Event,
        seen: Occurrences,
        exists: bool,
    ) -> Result<Operation<DynamicObject>, Error> {
        self.write_as(&event.key(seen.id), event, seen, exists)
    }

    /// Creates an Event that has happened once, just now. `namespace` replaces that of its object.
    #[cfg(feature = "operator")]
    pub(crate) fn create(&self, event: &Event, namespace: Option<&str>) -> Result<Operation<DynamicObject>, Error> {
        let now = system_wall_clock();
        let seen = Occurrences { id: random_seed(), count: 1, first: now, last: now };
        let key = event.key(seen.id);
        self.write_as(&Key::new(namespace.unwrap_or(key.namespace()), key.name()), event, seen, false)
    }

    fn write_as(
        &self,
        key: &Key,
        event: &Event,
        seen: Occurrences,
        exists: bool,
    ) -> Result<Operation<DynamicObject>, Error> {
        let series = (seen.count > 1).then(|| json!({"count": seen.count, "lastObservedTime": micro_time(seen.last)}));
        if exists {
            return self.verbs.patch(key.borrowed(), None, PatchType::Merge, &json!({"series": series}));
        }
        let mut body = json!(event);
        body["metadata"] = json!({"name": key.name()});
        body["eventTime"] = json!(micro_time(seen.first));
        body["reportingController"] = json!(self.controller);
        body["reportingInstance"] = json!(self.instance);
        if let Some(series) = series {
            body["series"] = series;
        }
        self.verbs.create(key.namespace(), &body)
    }
}

/// The server requires the reporting controller to be spelt like a label's key, which a field manager need not be.
/// `example.com/site` stays as it is, and `acme:site` becomes `acme-site`.
fn qualified_name(controller: &str) -> String {
    match controller.split_once('/') {
        Some((prefix, name)) if is_dns_subdomain(prefix) => format!("{prefix}/{}", name_part(name)),
        Some(_) | None => name_part(controller),
    }
}

fn is_dns_subdomain(text: &str) -> bool {
    let is_label = |label: &str| {
        let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
        !label.is_empty() && label.trim_matches('-') == label && label.bytes().all(is_allowed)
    };
    text.len() <= MAX_CONTROLLER_PREFIX && text.split('.').all(is_label)
}

fn name_part(text: &str) -> String {
    let is_symbol = |character: char| !character.is_ascii_alphanumeric();
    let name = text.replace(|character| is_symbol(character) && !"_.".contains(character), "-");
    match truncate(name.trim_start_matches(is_symbol), MAX_CONTROLLER_NAME).trim_end_matches(is_symbol) {
        "" => "controller".into(),
        name => name.into(),
    }
}

pub(crate) fn micro_time(unix: Duration) -> String {
    format!("{}.{:06}Z", rfc3339(unix.as_secs()).trim_end_matches('Z'), unix.subsec_micros())
}

fn truncate(text: &str, bytes: usize) -> String {
    (0..=bytes.min(text.len())).rev().find_map(|end| text.get(..end)).unwrap_or_default().into()
}
