//! Checks the rules that apply to every outcome, whatever its scenario expects.
//!
//! - For each key, a handler receives an add, any number of updates, a delete, and so on.
//! - An event's old version is the one that this handler last received for the key. An update keeps the uid, and a
//!   resync keeps the version.
//! - A handler that is neither removed nor busy at the end has received exactly the contents of the store.
//! - A handler receives at most one `synced`, and nothing after `removed`.
//! - The namespace index equals its recomputation.
//! - Every request goes to the collection that the scenario names.
//! - A list does not combine a continue token with `resourceVersion` or `resourceVersionMatch`. No request asks for an
//!   exact version, either explicitly or by combining a version with `limit`.
//! - A watch does not paginate. A streaming list sets `resourceVersionMatch=NotOlderThan` and allows bookmarks; any
//!   other watch starts from a specific version and has no `resourceVersionMatch`.
//! - Each watch has a `timeoutSeconds` within the configured range. It may be shorter after two watches have broken that had
//!   been open for longer, as behind a proxy with an idle timeout.
//!
//! ```
//! use informer_conformance::invariants::invariants;
//! use informer_conformance::outcome::{Outcome, VIRTUAL};
//! use informer_conformance::scenario::Scenario;
//!
//! let scenario = Scenario::from_str(r#"{
//!     "name": "n", "seed": 1, "runForMs": 1000, "server": [],
//!     "resource": {"group": "", "version": "v1", "resource": "pods", "kind": "Pod", "namespaced": true}
//! }"#).unwrap();
//! let mut outcome = Outcome::new("n", VIRTUAL);
//! outcome.handlers.insert("h".into(), vec![]);
//! outcome.store.objects.insert("ns/a".into(), "5".into());
//! assert_eq!(invariants(&outcome, &scenario).len(), 1, "the handler never received ns/a");
//! ```

use crate::expect::{REAL_TIME_GRACE_MS, sorted, truncate};
use crate::outcome::{Cause, Event, Outcome, Request, Store, VIRTUAL, What, json};
use crate::scenario::{HandlerSpec, Scenario, Verb};
use std::collections::BTreeMap;

/// Describes each invariant that `outcome` violates. An empty result means success.
pub fn invariants(outcome: &Outcome, scenario: &Scenario) -> Vec<String> {
    let mut out = Vec::new();
    for (name, events) in &outcome.handlers {
        let view = check_events(name, events, &mut out);
        let may_lag = |handler| is_removed(events) || is_stalled(handler, events, outcome, scenario);
        if scenario.handler(name).is_some_and(|handler| !may_lag(handler)) {
            check_view(name, &view, &outcome.store, &mut out);
        }
    }
    let collection_path = collection(scenario);
    for request in &outcome.requests {
        if request.path != collection_path {
            out.push(format!(
                "invariant: {} at {}ms goes to {:?}, not to {collection_path:?}",
                request.verb, request.at_ms, request.path
            ));
        }
        check_query(request, &mut out);
        if request.verb == Verb::Watch && !avoids_idle_timeout(request, outcome) {
            check_watch_timeout(request, scenario.informer.min_watch_timeout_ms, &mut out);
        }
    }
    check_namespace_index(&outcome.store, &mut out);
    out
}

/// The object that a handler last received for one key.
#[derive(Clone, Copy)]
struct Received<'a> {
    version: &'a str,
    uid: &'a str,
}

/// A handler's view of the store, by key.
type View<'a> = BTreeMap<&'a str, Received<'a>>;

/// Checks the order and the old versions of one handler's events, and returns its final view.
fn check_events<'a>(name: &str, events: &'a [Event], out: &mut Vec<String>) -> View<'a> {
    let mut view = View::new();
    let mut removed = false;
    let mut synced = 0;
    for event in events {
        let mut violation = |what: String| out.push(format!("invariant: handler {name}, {event}: {what}"));
        if removed {
            violation("event after removal".into());
        }
        let (kind, change) = match &event.what {
            What::Synced => {
                synced += 1;
                continue;
            }
            What::Removed => {
                removed = true;
                continue;
            }
            What::Add(change) | What::Update(change) | What::Delete(change) => (event.kind(), change),
        };
        let previous = view.get(change.key.as_str()).copied();
        let is_add = matches!(event.what, What::Add(_));
        match previous {
            Some(_) if is_add => violation("add of a key that this handler already has".into()),
            None if !is_add => violation(format!("{kind} of a key that this handler does not have")),
            Some(Received { version, uid }) => {
                if let Some(old) = change.old_resource_version.as_deref().filter(|old| *old != version) {
                    violation(format!("oldResourceVersion {old:?}, last seen {version:?}"));
                }
                if matches!(event.what, What::Update(_)) {
                    if change.uid != uid {
                        violation(format!("update across a uid change {uid:?} -> {:?}", change.uid));
                    }
                    if change.cause == Cause::Resync && change.resource_version != version {
                        violation("resync brought another version".into());
                    }
                }
            }
            None => {}
        }
        if matches!(event.what, What::Delete(_)) {
            view.remove(change.key.as_str());
        } else {
            view.insert(&change.key, Received { version: &change.resource_version, uid: &change.uid });
        }
    }
    if synced > 1 {
        out.push(format!("invariant: handler {name}: synced twice"));
    }
    view
}

fn is_removed(events: &[Event]) -> bool {
    events.iter().any(|event| event.what == What::Removed)
}

/// Returns true if `handler` may lag behind the store at the end: a call is still running, its removal has been
/// requested, or it has not been added yet. A stop discards buffered notifications, so it counts as the end.
fn is_stalled(handler: &HandlerSpec, events: &[Event], outcome: &Outcome, scenario: &Scenario) -> bool {
    let end = scenario.stop_at_ms().unwrap_or(u64::MAX).min(scenario.run_for_ms);
    // On a real clock, a call may start slightly late and finish after the end.
    let grace = if outcome.runtime == VIRTUAL { 0 } else { REAL_TIME_GRACE_MS };
    let busy_until = events.iter().rfind(|event| event.change().is_some()).map_or(0, |last| {
        if handler.stall_ms == 0 { 0 } else { last.at_ms.saturating_add(handler.stall_ms).saturating_add(grace) }
    });
    handler.add_at_ms > end || handler.remove_at_ms.is_some_and(|at| at <= end) || busy_until > end
}

fn check_view(name: &str, view: &View<'_>, store: &Store, out: &mut Vec<String>) {
    let seen: BTreeMap<&str, &str> = view.iter().map(|(key, received)| (*key, received.version)).collect();
    let stored: BTreeMap<&str, &str> =
        store.objects.iter().map(|(key, version)| (key.as_str(), version.as_str())).collect();
    if seen != stored {
        let seen = truncate(json(&seen));
        let stored = truncate(json(&stored));
        out.push(format!("invariant: handler {name}: its view {seen} differs from the store {stored}"));
    }
}

/// Builds the collection's path independently of the code under test.
fn collection(scenario: &Scenario) -> String {
    let resource = &scenario.resource;
    let base = match resource.group.as_str() {
        "" => format!("/api/{}", resource.version),
        group => format!("/apis/{group}/{}", resource.version),
    };
    match &scenario.informer.namespace {
        Some(namespace) => format!("{base}/namespaces/{namespace}/{}", resource.resource),
        None => format!("{base}/{}", resource.resource),
    }
}

/// Adds a violation to `out` for each invalid combination of query parameters.
fn check_query(request: &Request, out: &mut Vec<String>) {
    let value = |name: &str| request.query.get(name).map_or("", String::as_str);
    let has = |name: &str| !value(name).is_empty();
    // Version "0" means any version, not a specific one.
    let names_version = !matches!(value("resourceVersion"), "" | "0");
    let is_streaming_list = has("sendInitialEvents");
    let mut violation = |what: &str| out.push(format!("invariant: {} at {}ms {what}", request.verb, request.at_ms));
    if value("resourceVersionMatch") == "Exact" {
        violation("asks for an exact version");
    }
    match request.verb {
        Verb::List => {
            if has("continue") && (has("resourceVersion") || has("resourceVersionMatch")) {
                violation("carries continue and resourceVersion");
            }
            if has("limit") && names_version && !has("resourceVersionMatch") {
                violation("pairs a version with a limit, which means exactly that version");
            }
        }
        Verb::Watch => {
            if has("limit") || has("continue") {
                violation("pages, which only a list can");
            }
            if !is_streaming_list && !names_version {
                violation("starts from no version");
            }
            if !is_streaming_list && has("resourceVersionMatch") {
                violation("carries resourceVersionMatch without initial events");
            }
            if is_streaming_list
                && (value("sendInitialEvents"), value("resourceVersionMatch"), value("allowWatchBookmarks"))
                    != ("true", "NotOlderThan", "true")
            {
                violation("asks for initial events without their match and bookmarks");
            }
        }
    }
}

/// True if two earlier watches broke after more than the `timeoutSeconds` of `watch`.
fn avoids_idle_timeout(watch: &Request, outcome: &Outcome) -> bool {
    let timeout = watch.query.get("timeoutSeconds").and_then(|timeout| timeout.parse::<u64>().ok());
    let Some(timeout) = timeout.filter(|timeout| *timeout > 0) else { return false };
    let breaks = outcome.errors.iter().filter(|error| error.reason == "ConnectionReset" && error.at_ms <= watch.at_ms);
    let late_breaks = breaks.filter(|error| {
        let broken = outcome.requests.iter().rfind(|request| request.at_ms < error.at_ms);
        broken.is_some_and(|broken| broken.verb == Verb::Watch && (error.at_ms - broken.at_ms) / 1_000 > timeout)
    });
    late_breaks.count() >= 2
}

/// Checks that `timeoutSeconds` is in [min, 2·min]. The jitter keeps many clients from reconnecting at once.
fn check_watch_timeout(watch: &Request, min_ms: u64, out: &mut Vec<String>) {
    let least = min_ms.div_ceil(1_000);
    let most = (min_ms / 500).max(least).max(1);
    let timeout = watch.query.get("timeoutSeconds");
    if !timeout.and_then(|timeout| timeout.parse().ok()).is_some_and(|timeout: u64| (least..=most).contains(&timeout)) {
        out.push(format!(
            "invariant: watch at {}ms has timeoutSeconds {timeout:?}, which is not in [{least}, {most}]",
            watch.at_ms
        ));
    }
}

fn check_namespace_index(store: &Store, out: &mut Vec<String>) {
    let Some(index) = store.indexes.get("namespace") else { return };
    let mut fresh = BTreeMap::<String, Vec<String>>::new();
    for key in store.objects.keys() {
        let namespace = key.split_once('/').map_or("", |(namespace, _)| namespace);
        fresh.entry(namespace.to_owned()).or_default().push(key.clone());
    }
    if sorted(index) != sorted(&fresh) {
        out.push(format!("invariant: index namespace differs from a fresh computation: {}", truncate(json(index))));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{self, change};

    fn scenario(handler: &str, commands: &str) -> Scenario {
        let members = format!(r#""runForMs": 1000, "server": [], "handlers": [{handler}], "commands": {commands}"#);
        fixtures::scenario(&members).unwrap()
    }

    const PODS: &str = "/api/v1/pods";

    fn good() -> Outcome {
        let mut outcome = Outcome::new("n", VIRTUAL);
        let events = vec![
            Event { at_ms: 1, what: What::Add(change("ns/a", "5", None)) },
            Event { at_ms: 1, what: What::Synced },
            Event { at_ms: 1, what: What::Update(change("ns/a", "6", Some("5"))) },
        ];
        outcome.handlers.insert("h".into(), events);
        outcome.store = Store {
            resource_version: "6".into(),
            objects: [("ns/a".into(), "6".into())].into(),
            indexes: [("namespace".into(), [("ns".into(), vec!["ns/a".into()])].into())].into(),
        };
        let query = [("continue".to_owned(), "t".to_owned())];
        outcome.requests.push(Request { connection: 1, ..Request::new(0, PODS, &query, &[]) });
        outcome
    }

    #[test]
    fn valid_outcome_has_no_violations() {
        assert_eq!(invariants(&good(), &scenario(r#"{"name": "h"}"#, "[]")), [""; 0]);
    }

    #[test]
    fn update_without_old_version_is_accepted() {
        let mut outcome = good();
        outcome.handlers.get_mut("h").unwrap()[2].what = What::Update(change("ns/a", "6", None));
        assert_eq!(invariants(&outcome, &scenario(r#"{"name": "h"}"#, "[]")), [""; 0]);
    }

    #[test]
    fn each_violation_is_reported() {
        type Violation = fn(&mut Outcome);
        fn request(watch: &str, query: &str) -> Request {
            let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
            let pairs = pairs.chain((!watch.is_empty()).then_some(("watch", watch)));
            let query: Vec<_> = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
            Request { connection: 1, ..Request::new(0, PODS, &query, &[]) }
        }
        fn list(query: &str) -> Request {
            request("", query)
        }
        fn watch(query: &str) -> Request {
            request("true", query)
        }
        fn h(outcome: &mut Outcome) -> &mut Vec<Event> {
            outcome.handlers.get_mut("h").unwrap()
        }
        let violations: [(Violation, &str); 23] = [
            (|o| h(o).push(Event { at_ms: 2, what: What::Add(change("ns/a", "9", None)) }), "already has"),
            (|o| h(o).push(Event { at_ms: 2, what: What::Delete(change("z", "1", None)) }), "delete of a key that"),
            (|o| h(o).push(Event { at_ms: 2, what: What::Update(change("z", "1", None)) }), "update of a key that"),
            (
                |o| {
                    let mut other = change("ns/a", "6", Some("5"));
                    other.uid = "other".into();
                    h(o)[2].what = What::Update(other);
                },
                "across a uid change",
            ),
            (|o| h(o)[2].what = What::Update(change("ns/a", "6", Some("1"))), "last seen \"5\""),
            (
                |o| {
                    let mut resync = change("ns/a", "6", Some("5"));
                    resync.cause = Cause::Resync;
                    h(o)[2].what = What::Update(resync);
                },
                "resync brought another version",
            ),
            (|o| h(o).insert(0, Event { at_ms: 0, what: What::Removed }), "event after removal"),
            (|o| h(o).push(Event { at_ms: 2, what: What::Synced }), "synced twice"),
            (
                |o| drop(o.requests[0].query.insert("resourceVersion".into(), "5".into())),
                "continue and resourceVersion",
            ),
            (
                |o| drop(o.requests[0].query.insert("resourceVersionMatch".into(), "Exact".into())),
                "asks for an exact version",
            ),
            (
                |o| drop(o.requests[0].query.insert("resourceVersionMatch".into(), "NotOlderThan".into())),
                "continue and resourceVersion",
            ),
            (|o| o.requests[0].path = "/api/v1/namespaces/ns/pods".into(), "not to \"/api/v1/pods\""),
            (|o| o.requests[0] = list("limit=5&resourceVersion=5"), "exactly that version"),
            (|o| o.requests[0] = watch("resourceVersion=5&limit=5"), "only a list can"),
            (|o| o.requests[0] = watch("resourceVersion=5&timeoutSeconds=601"), "not in [300, 600]"),
            (|o| o.requests[0] = watch(""), "starts from no version"),
            (|o| o.requests[0] = watch("resourceVersion=0"), "starts from no version"),
            (
                |o| o.requests[0] = watch("resourceVersion=5&resourceVersionMatch=NotOlderThan"),
                "without initial events",
            ),
            (
                |o| o.requests[0] = watch("sendInitialEvents=true&resourceVersionMatch=NotOlderThan"),
                "match and bookmarks",
            ),
            (|o| drop(o.store.objects.insert("q/b".into(), "1".into())), "index namespace differs"),
            (|o| drop(o.store.objects.insert("ns/a".into(), "7".into())), "differs from the store"),
            (|o| drop(h(o).pop()), "differs from the store"),
            (|o| o.store.objects.clear(), "differs from the store"),
        ];
        for (violation, expected) in violations {
            let mut outcome = good();
            violation(&mut outcome);
            let found = invariants(&outcome, &scenario(r#"{"name": "h"}"#, "[]")).join("\n");
            assert!(found.contains(expected), "{expected}: {found}");
        }
    }

    /// Returns true if it is a violation for this handler to have missed the last update.
    fn lag_is_violation(handler: &str, commands: &str, runtime: &str) -> bool {
        let mut outcome = good();
        outcome.runtime = runtime.into();
        outcome.handlers.get_mut("h").unwrap().pop();
        outcome.handlers.get_mut("h").unwrap()[0].at_ms = 400;
        !invariants(&outcome, &scenario(handler, commands)).is_empty()
    }

    #[test]
    fn only_busy_or_removed_handler_may_lag() {
        assert!(lag_is_violation(r#"{"name": "h"}"#, "[]", VIRTUAL));
        assert!(!lag_is_violation(r#"{"name": "h", "stallMs": 601}"#, "[]", VIRTUAL));
        assert!(lag_is_violation(r#"{"name": "h", "stallMs": 600}"#, "[]", VIRTUAL));
        assert!(!lag_is_violation(r#"{"name": "h", "stallMs": 600}"#, "[]", "tokio"));
        assert!(!lag_is_violation(r#"{"name": "h", "stallMs": 50}"#, r#"[{"atMs": 420, "do": "stop"}]"#, VIRTUAL));
        assert!(!lag_is_violation(r#"{"name": "h", "removeAtMs": 900}"#, "[]", VIRTUAL));
        assert!(lag_is_violation(r#"{"name": "h", "removeAtMs": 1001}"#, "[]", VIRTUAL));
    }

    #[test]
    fn collection_path_follows_group_and_namespace() {
        let path = |resource: &str, informer: &str| {
            let text = format!(
                r#"{{"name": "n", "seed": 1, "runForMs": 1000, "server": [], "resource": {{{resource}}}, "informer": {{{informer}}}}}"#
            );
            collection(&Scenario::from_str(&text).unwrap())
        };
        let nodes = r#""group": "", "version": "v1", "resource": "nodes", "kind": "Node", "namespaced": false"#;
        let widgets = r#""group": "example.com", "version": "v1beta1", "resource": "widgets", "kind": "Widget", "namespaced": true"#;
        assert_eq!(path(nodes, ""), "/api/v1/nodes");
        assert_eq!(path(widgets, ""), "/apis/example.com/v1beta1/widgets");
        assert_eq!(path(widgets, r#""namespace": "lab""#), "/apis/example.com/v1beta1/namespaces/lab/widgets");
    }
}
