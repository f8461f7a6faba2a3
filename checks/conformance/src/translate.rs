//! Converts scenario settings to the core's types, and the core's results to an outcome.
//!
//! All runners share these conversions, so that every runtime reports the same event in the same way.
//!
//! ```
//! use informer_conformance::scenario::Scenario;
//! use informer_conformance::translate;
//!
//! let scenario = Scenario::from_str(r#"{
//!     "name": "n", "seed": 1, "runForMs": 1000, "server": [], "informer": {"pageSize": 7, "namespace": "web"},
//!     "resource": {"group": "", "version": "v1", "resource": "pods", "kind": "Pod", "namespaced": true}
//! }"#).unwrap();
//! let config = translate::config(&scenario);
//! assert_eq!((config.reflector.page_size, config.reflector.namespace.as_deref()), (7, Some("web")));
//! ```

use crate::outcome::{self, Cause, Change, ErrorEntry, ErrorPhase, Event, Phase, What};
use crate::scenario::{self, HandlerSpec, IndexName, ListStrategy, OverflowPolicy, Scenario};
use informer_core::informer::InformerConfig;
use informer_core::listener::{self, Notification};
use informer_core::reflector;
use informer_core::store::{IndexDef, NAMESPACE, Store};
use informer_core::{Obj, Resource};
use std::time::Duration;

/// The `reason` of the error for a handler that fell behind under the `disconnect` policy.
pub const HANDLER_OVERFLOW: &str = "HandlerOverflow";

/// Returns the resource that the scenario's informer watches.
pub fn resource(scenario: &Scenario) -> Resource {
    let spec = &scenario.resource;
    Resource::dynamic(&spec.group, &spec.version, &spec.resource, &spec.kind, spec.namespaced)
}

/// Returns the informer's configuration. Delays and timeouts keep their production values.
pub fn config(scenario: &Scenario) -> InformerConfig {
    let spec = &scenario.informer;
    let mut config = InformerConfig::new(resource(scenario));
    config.strict_decode = spec.strict_decode;
    let reflector = &mut config.reflector;
    reflector.namespace.clone_from(&spec.namespace);
    reflector.label_selector.clone_from(&spec.label_selector);
    reflector.field_selector.clone_from(&spec.field_selector);
    reflector.allow_stale_first_list = spec.allow_stale_first_list;
    reflector.strategy = match spec.list_strategy {
        ListStrategy::Auto => reflector::ListStrategy::Auto,
        ListStrategy::Streaming => reflector::ListStrategy::Streaming,
        ListStrategy::Paged => reflector::ListStrategy::Paged,
    };
    reflector.page_size = u32::try_from(spec.page_size).unwrap_or(u32::MAX);
    reflector.min_watch_timeout = Duration::from_millis(spec.min_watch_timeout_ms);
    config
}

/// The index that a scenario calls `name`.
pub fn index<T>(name: IndexName) -> IndexDef<T> {
    match name {
        IndexName::Namespace => IndexDef::namespace(),
    }
}

/// Returns the resync period of a handler, or `None` if resync is disabled.
pub fn resync(scenario: &Scenario, handler: &HandlerSpec) -> Option<Duration> {
    Some(scenario.resync_ms(handler)).filter(|period| *period > 0).map(Duration::from_millis)
}

/// Converts a handler's overflow policy.
pub fn overflow(spec: scenario::Overflow) -> listener::Overflow {
    let limit = usize::try_from(spec.limit).unwrap_or(usize::MAX);
    match spec.policy {
        OverflowPolicy::Coalesce => listener::Overflow::Coalesce { limit },
        OverflowPolicy::Unbounded => listener::Overflow::Unbounded,
        OverflowPolicy::Disconnect => listener::Overflow::Disconnect { limit },
    }
}

/// Converts the reflector's phase.
///
/// # Panics
/// If the outcome format has no equivalent of `phase`.
pub fn phase(phase: reflector::Phase) -> Phase {
    match phase {
        reflector::Phase::Idle => Phase::Idle,
        reflector::Phase::Listing => Phase::Listing,
        reflector::Phase::Streaming => Phase::Streaming,
        reflector::Phase::Opening => Phase::Opening,
        reflector::Phase::Watching => Phase::Watching,
        // The outcome format has no phase for polling an optional resource, which also waits between requests.
        reflector::Phase::Backoff | reflector::Phase::Polling => Phase::Backoff,
        reflector::Phase::Stopped => Phase::Stopped,
        other => panic!("unsupported phase {other}: add it to outcome::Phase"),
    }
}

/// Converts a notification whose delivery to a handler began at `at_ms`.
///
/// # Panics
/// If the outcome format has no equivalent of the notification or its cause.
pub fn event<T>(at_ms: u64, notification: &Notification<T>) -> Event {
    let change = |object: &Obj<T>, cause| Change {
        key: object.key().as_str().to_owned(),
        uid: object.uid().to_string(),
        resource_version: object.version().as_str().to_owned(),
        old_resource_version: notification.old().map(|old| old.version().as_str().to_owned()),
        initial: false,
        cause: self::cause(cause),
        final_state_known: true,
    };
    let what = match notification {
        Notification::Added { object, initial, cause, .. } => {
            What::Add(Change { initial: *initial, ..change(object, *cause) })
        }
        Notification::Updated { new, cause, .. } => What::Update(change(new, *cause)),
        Notification::Deleted { object, cause, final_state_known, .. } => {
            What::Delete(Change { final_state_known: *final_state_known, ..change(object, *cause) })
        }
        other => panic!("unsupported notification {other}: add it to outcome::What"),
    };
    Event { at_ms, what }
}

fn cause(cause: listener::Cause) -> Cause {
    match cause {
        listener::Cause::List => Cause::List,
        listener::Cause::Relist => Cause::Relist,
        listener::Cause::Watch => Cause::Watch,
        listener::Cause::Resync => Cause::Resync,
        listener::Cause::NamespaceAdded | listener::Cause::NamespaceRemoved | _ => {
            panic!("unsupported cause {cause:?}: add it to outcome::Cause")
        }
    }
}

/// Converts a failure that the informer reported at `at_ms`.
pub fn error(at_ms: u64, failure: &reflector::Failure) -> ErrorEntry {
    let phase = match failure.phase_name() {
        "list" => ErrorPhase::List,
        "streaming" => ErrorPhase::Streaming,
        _ => ErrorPhase::Watch,
    };
    let reason = failure.reason.clone();
    let message = failure.message.clone();
    ErrorEntry { at_ms, phase, code: failure.code, reason, message }
}

/// Returns the error for a handler that was removed because it fell behind. Its phase is `watch`, because only changes
/// are buffered, not the initial state.
pub fn overflow_error(at_ms: u64, handler: &HandlerSpec) -> ErrorEntry {
    let HandlerSpec { name, overflow, .. } = handler;
    ErrorEntry {
        at_ms,
        phase: ErrorPhase::Watch,
        code: 0,
        reason: HANDLER_OVERFLOW.to_owned(),
        message: format!(
            "handler {name:?} is removed: more than {} notifications waited for it; make it faster, raise its limit, \
             or let its notifications be merged",
            overflow.limit
        ),
    }
}

/// Converts the store and the given indexes.
///
/// # Panics
/// If the runner has not added one of `indexes` to `store`.
pub fn store<T>(store: &Store<T>, indexes: &[IndexName]) -> outcome::Store {
    let index = |name: IndexName| {
        let name = match name {
            IndexName::Namespace => NAMESPACE,
        };
        let values = store.index_values(name).expect("a runner adds the scenario's indexes before the start");
        let keys = |value: &str| {
            let objects = store.by_index(name, value).expect("index_values found this index");
            let mut keys: Vec<_> = objects.map(|object| object.key().as_str().to_owned()).collect();
            keys.sort();
            keys
        };
        (name.to_owned(), values.map(|(value, _)| (value.to_owned(), keys(value))).collect())
    };
    outcome::Store {
        resource_version: store.version().as_str().to_owned(),
        objects: store
            .iter()
            .map(|object| (object.key().as_str().to_owned(), object.version().as_str().to_owned()))
            .collect(),
        indexes: indexes.iter().copied().map(index).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;
    use informer_core::{Key, Uid, Version};

    fn scenario(change: &str) -> Scenario {
        fixtures::scenario(&format!(r#"{change} "runForMs": 1000, "server": []"#)).unwrap()
    }

    #[test]
    fn every_field_of_the_informer_reaches_the_core() {
        let scenario = scenario(
            r#""informer": {"namespace": "web", "labelSelector": "a=b", "fieldSelector": "c=d",
                "listStrategy": "streaming", "pageSize": 7, "minWatchTimeoutMs": 1500, "strictDecode": true},"#,
        );
        let InformerConfig { reflector, strict_decode, .. } = config(&scenario);
        assert!(strict_decode);
        assert_eq!(
            (reflector.namespace.as_deref(), reflector.label_selector.as_deref(), reflector.field_selector.as_deref()),
            (Some("web"), Some("a=b"), Some("c=d"))
        );
        assert_eq!(reflector.strategy, reflector::ListStrategy::Streaming);
        assert_eq!((reflector.page_size, reflector.min_watch_timeout), (7, Duration::from_millis(1500)));
        assert_eq!(reflector.resource.path(None), "/api/v1/pods");
    }

    #[test]
    fn zero_resync_period_disables_resync() {
        let scenario =
            scenario(r#""informer": {"resyncMs": 7}, "handlers": [{"name": "a"}, {"name": "b", "resyncMs": 0}],"#);
        let periods: Vec<_> = scenario.handlers.iter().map(|handler| resync(&scenario, handler)).collect();
        assert_eq!(periods, [Some(Duration::from_millis(7)), None]);
    }

    #[test]
    fn delete_event_keeps_last_delivered_version() {
        let at = |version: &str| Obj::new(Key::new("ns", "a"), Uid::new("u"), Version::new(version), ());
        let object = at("9");
        let old = at("8");
        let deleted = Notification::Deleted { object, old, cause: listener::Cause::Watch, final_state_known: true };
        let Event { at_ms: 3, what: What::Delete(change) } = event(3, &deleted) else { panic!("not a deletion") };
        assert_eq!((change.resource_version.as_str(), change.old_resource_version.as_deref()), ("9", Some("8")));
    }

    #[test]
    fn overflow_error_names_handler_and_limit() {
        let scenario = scenario(r#""handlers": [{"name": "slow", "overflow": {"policy": "disconnect", "limit": 4}}],"#);
        let error = overflow_error(7, &scenario.handlers[0]);
        assert!(error.message.contains(r#"handler "slow" is removed: more than 4"#), "{}", error.message);
    }
}
