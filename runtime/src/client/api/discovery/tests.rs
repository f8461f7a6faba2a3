use super::{Discovery, DiscoveryRequests};
use crate::base::error::Error;
use crate::client::api::ApiRequest;
use serde_json::{Value, json};

/// Runs a discovery, and also returns the paths that it requested.
fn discover(server: impl Fn(&ApiRequest) -> (u16, Value)) -> Result<(Discovery, Vec<String>), Error> {
    let mut requests = DiscoveryRequests::default();
    let mut paths = Vec::new();
    while let Some(operation) = requests.operation() {
        let (code, body) = server(&operation.request);
        paths.push(operation.request.target.clone());
        requests.record((operation.decode)(&operation.request, code, body.to_string().as_bytes()))?;
    }
    Ok((requests.finish(), paths))
}

fn aggregated() -> Discovery {
    let entry = |plural: &str, kind: &str, short: &str| json!({"resource": plural, "responseKind": {"kind": kind}, "scope": "Namespaced", "shortNames": [short]});
    let group = |name: &str, versions: Value| json!({"metadata": {"name": name}, "versions": versions});
    let v1 = |resources: &[Value]| json!([{"version": "v1", "resources": resources}]);
    let core =
        json!([{"metadata": {}, "versions": v1(&[entry("pods", "Pod", "po"), entry("events", "Event", "site")])}]);
    let site = entry("sites", "Site", "st");
    let named = json!([
        group("apps", v1(&[entry("deployments", "Deployment", "deploy"), json!({"resource": "kindless"})])),
        group("events.k8s.io", v1(&[entry("events", "Event", "ev"), entry("../secrets", "Escape", "esc")])),
        group("metrics.k8s.io", json!([{"version": "v1beta1", "freshness": "Stale"}])),
        group(
            "v2v.example.com",
            json!([
                {"version": "v2", "resources": [site]},
                {"version": "old", "resources": [site, entry("mice", "Mouse", "ms")]},
            ])
        ),
    ]);
    let server = |request: &ApiRequest| (200, json!({"items": if request.target == "/api" { &core } else { &named }}));
    let (discovery, paths) = discover(server).unwrap();
    assert_eq!(paths, ["/api", "/apis"]);
    discovery
}

#[test]
fn resolves_every_form_of_name() {
    let discovery = aggregated();
    for (names, path) in [
        ("pods pod Pod PODS po pods.v1 pods.v1.", "/api/v1/pods"),
        ("deployments deploy Deployment.apps deploy.v1.apps", "/apis/apps/v1/deployments"),
        ("events", "/api/v1/events"),
        ("events.events.k8s.io events.events", "/apis/events.k8s.io/v1/events"),
        ("site sites.v2v.example.com", "/apis/v2v.example.com/v2/sites"),
        ("sites.old.v2v.example.com", "/apis/v2v.example.com/old/sites"),
        ("mouse", "/apis/v2v.example.com/old/mice"),
    ] {
        for name in names.split(' ') {
            assert_eq!(discovery.resolve(name).unwrap().resource.path(None), path, "{name}");
        }
    }
    assert_eq!((discovery.resources().len(), discovery.preferred().count()), (7, 6));
}

#[test]
fn unknown_name_gets_suggestions_and_relevant_failures() {
    let discovery = aggregated();
    for (name, suggested, failures) in [
        ("dpeloyments", "deployments.apps", 1),
        ("deployments.app", "deployments.apps", 0),
        ("sites.v9.v2v.example.com", "sites.v2v.example.com", 0),
        ("pods.metrics.k8s.io", "", 1),
        ("sites.other.org", "", 0),
        ("kindless", "", 1),
        ("Escape", "", 1),
        ("", "", 1),
    ] {
        let error = discovery.resolve(name).unwrap_err();
        assert_eq!((&*error.suggestions().join(" "), error.failures().len()), (suggested, failures), "{name}");
    }
}

#[test]
fn legacy_discovery_survives_broken_groups() {
    let group = |name: &str| json!({"name": name, "versions": [{"version": "v1"}]});
    let (discovery, paths) = discover(|request| match &*request.target {
        "/api" if request.accept != "application/json" => (406, Value::Null),
        "/api" => (200, json!({"versions": ["v1"]})),
        "/api/v1" => (200, json!({"resources": null})),
        "/apis" => (
            200,
            json!({"groups": [group("down"), group("garbled"), group("../x\n"), {
                "name": "ok", "versions": [{"version": "v1"}, {"version": "v2"}], "preferredVersion": {"version": "v2"},
            }]}),
        ),
        "/apis/down/v1" => (503, Value::Null),
        "/apis/garbled/v1" => (200, json!("<html>")),
        _ => (
            200,
            json!({"resources": [
                {"name": "sites/status", "kind": "Site"},
                {"name": "sites", "singularName": "place", "kind": "Site", "namespaced": true, "verbs": ["list"]},
            ]}),
        ),
    })
    .unwrap();
    assert_eq!(paths.join(" "), "/api /api /api/v1 /apis /apis/down/v1 /apis/garbled/v1 /apis/ok/v2 /apis/ok/v1");
    let sites = discovery.resolve("Site").unwrap();
    assert_eq!(sites.resource.path(Some("web")), "/apis/ok/v2/namespaces/web/sites");
    assert_eq!(discovery.resolve("place").unwrap(), sites);
    assert!(sites.supports("list") && !sites.supports("watch"));
    let failed: Vec<_> = discovery.failures().iter().map(|failure| &failure.group).collect();
    assert_eq!(failed, ["../x\n", "down", "garbled"]);
    assert!(!discovery.resolve("a\n").unwrap_err().to_string().contains('\n'));
}

#[test]
fn unreadable_group_list_fails_discovery() {
    for code in [200, 403, 404, 406, 500] {
        assert!(discover(|_| (code, json!("no"))).is_err(), "{code}");
    }
}
