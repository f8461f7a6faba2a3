//! Requests that operators send: apply and the other patch formats, dry runs, CRD schemas, and common built-in kinds.

use super::{Row, row};

const EVICTION: &str = r#"{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "op"}}"#;

pub(super) fn rows() -> Vec<Row> {
    [schemas(), apply(), patches(), deployments(), kinds(), dry_runs()].into_iter().flatten().collect()
}

const DEFINITION: &str = r#"{
    "metadata": {"name": "gizmos.operator.example.com"},
    "spec": {
        "group": "operator.example.com", "scope": "Namespaced",
        "names": {"plural": "gizmos", "kind": "Gizmo", "shortNames": ["gz"]},
        "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {
            "type": "object",
            "properties": {
                "spec": {"type": "object", "required": ["size"], "properties": {
                    "size": {"type": "integer", "minimum": 0},
                    "mode": {"type": "string", "enum": ["fast", "safe"], "default": "safe"},
                    "host": {"type": "string", "pattern": "^[a-z]+$"},
                    "args": {"type": "array", "items": {"type": "string"}, "maxItems": 2},
                    "free": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}
                }},
                "status": {"type": "object", "properties": {
                    "ready": {"type": "integer"},
                    "conditions": {
                        "type": "array", "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["type"],
                        "items": {"type": "object", "required": ["type"], "properties": {
                            "type": {"type": "string"}, "status": {"type": "string"}
                        }}
                    }
                }}
            }
        }}}]
    }
}"#;

/// A request with a body, of which field ownership and warnings are compared too.
fn send(name: &'static str, request: &'static str, body: impl AsRef<str>) -> Row {
    row(name, request).body(body.as_ref()).with_owners()
}

fn gizmo(metadata: &str, rest: &str) -> String {
    format!(r#"{{"apiVersion": "operator.example.com/v1", "kind": "Gizmo", "metadata": {{{metadata}}}, {rest}}}"#)
}

fn schemas() -> Vec<Row> {
    let spec = |name: &str, spec: &str| gizmo(&format!(r#""name": "{name}""#), &format!(r#""spec": {{{spec}}}"#));
    let add_status = r#"[{"op": "add", "path": "/spec/versions/0/subresources", "value": {"status": {}}}]"#;
    vec![
        row("schema, define", "POST {crd}").body(DEFINITION).only_names(),
        row("schema, served", "ESTABLISHED {g}"),
        row("schema, discovered", "ESTABLISHED /apis/operator.example.com/v1"),
        row("discovery, group", "GET /apis/operator.example.com"),
        row("discovery, resources", "GET /apis/operator.example.com/v1"),
        send(
            "schema, prune and default",
            "POST {g}",
            spec("a", r#""size": 1, "x": 1, "host": null, "free": {"y": 2}"#),
        ),
        send("schema, strict", "POST {g}?fieldValidation=Strict", spec("x", r#""size": 1, "x": 1"#)),
        send("schema, wrong type", "POST {g}", spec("x", r#""size": "big""#)),
        send("schema, required", "POST {g}", spec("x", "")),
        send("schema, minimum", "POST {g}", spec("x", r#""size": -1"#)),
        send("schema, enum", "PATCH {g}/a", r#"{"spec": {"mode": "odd"}}"#),
        send("schema, pattern", "PATCH {g}/a", r#"{"spec": {"host": "A"}}"#),
        send("schema, max items", "PATCH {g}/a", r#"{"spec": {"args": ["a", "b", "c"]}}"#),
        send("no subresource, status raises generation", "PATCH {g}/a", r#"{"status": {"ready": 1}}"#),
        send("no subresource, status path", "PATCH {g}/a/status", r#"{"status": {"ready": 2}}"#),
        row("schema, add subresource", "JSON-PATCH {crd}/gizmos.operator.example.com").body(add_status).only_names(),
        row("schema, subresource served", "ESTABLISHED {g}/a/status"),
        send("subresource, status keeps generation", "PATCH {g}/a/status", r#"{"status": {"ready": 2}}"#),
    ]
}

fn apply() -> Vec<Row> {
    let b = |rest: &str| gizmo(r#""name": "b""#, rest);
    let owned = |id: &str, spec: &str| {
        let owner = format!(r#"{{"apiVersion": "v1", "kind": "Node", "name": "n", "uid": "{id}"}}"#);
        let metadata = format!(r#""name": "b", "finalizers": ["example.com/{id}"], "ownerReferences": [{owner}]"#);
        gizmo(&metadata, &format!(r#""spec": {{{spec}}}"#))
    };
    let condition = |kind: &str| b(&format!(r#""status": {{"conditions": [{{"type": "{kind}", "status": "True"}}]}}"#));
    let first = owned("one", r#""size": 1, "host": "h", "args": ["a"], "free": {"a": {"b": 1}}"#);
    let (one, two) = ("APPLY {g}/b?fieldManager=one", "APPLY {g}/b?fieldManager=two");
    let at_version = gizmo(r#""name": "b", "resourceVersion": "{b1}""#, r#""spec": {"size": 1}"#);
    vec![
        send("apply, no manager", "APPLY {g}/b", &first),
        send("apply, no kind", one, r#"{"metadata": {"name": "b"}}"#),
        send("apply, other name", "APPLY {g}/c?fieldManager=one", &first),
        send("apply, uid of nothing", one, gizmo(r#""name": "b", "uid": "u""#, r#""spec": {"size": 1}"#)),
        send("apply, status of nothing", "APPLY {g}/b/status?fieldManager=one", condition("A")),
        send("apply, unknown field", one, b(r#""spec": {"x": 1}"#)),
        send("apply, create", one, &first).version("b1"),
        send("apply, again", one, &first),
        send("apply, version did not move", two, &at_version),
        send("apply, old version", two, &at_version),
        send("apply, keyed metadata", two, owned("two", r#""size": 1"#)),
        send("apply, conflict", two, owned("two", r#""size": 2"#)),
        send("apply, two conflicts", two, owned("two", r#""size": 2, "args": ["b"]"#)),
        send("apply, force", "APPLY {g}/b?fieldManager=two&force=true", owned("two", r#""size": 2"#)),
        send("apply, omitted fields go", one, b(r#""spec": {"host": "h"}, "status": {"ready": 9}"#)),
        send("apply, a patch takes over", "PATCH {g}/b", r#"{"spec": {"host": "other"}}"#),
        send("apply, conflict with a patch", one, b(r#""spec": {"host": "h"}"#)),
        send("apply, status", "APPLY {g}/b/status?fieldManager=one", condition("A")),
        send("apply, second condition", "APPLY {g}/b/status?fieldManager=two", condition("B")),
        send("apply, replace a condition", "APPLY {g}/b/status?fieldManager=one", condition("C")),
        send("apply, reset managers", "PATCH {g}/a", r#"{"metadata": {"managedFields": [{}]}}"#),
        send(
            "apply, untracked object",
            "APPLY {g}/a?fieldManager=one",
            gizmo(r#""name": "a""#, r#""spec": {"size": 7}"#),
        ),
        send("apply, delete", "DELETE {g}/b", ""),
        row("apply, release the finalizer", two).body(&b(r#""spec": {"size": 2}"#)).only_names(),
        row("apply, finalized", "GET {g}/b"),
    ]
}

fn patches() -> Vec<Row> {
    let json = "JSON-PATCH {g}/a";
    let add = r#"[{"op": "test", "path": "/metadata/finalizers", "value": null},
        {"op": "add", "path": "/metadata/finalizers", "value": ["example.com/a"]}]"#;
    vec![
        send("JSON patch, test for absence", json, add),
        send("JSON patch, failed test", json, add),
        send("JSON patch, remove", json, r#"[{"op": "remove", "path": "/metadata/finalizers/0"}]"#),
        send("JSON patch, remove nothing", json, r#"[{"op": "remove", "path": "/spec/host"}]"#),
        send("JSON patch, replace nothing", json, r#"[{"op": "replace", "path": "/spec/host", "value": "h"}]"#),
        send("strategic patch of a custom resource", "STRATEGIC {g}/a", "{}"),
        send("forced merge patch", "PATCH {g}/a?force=true", "{}"),
    ]
}

fn deployments() -> Vec<Row> {
    let with = |container: &str| {
        format!(
            r#"{{"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {{"name": "web"}}, "spec": {{
                "selector": {{"matchLabels": {{"a": "b"}}}},
                "template": {{"metadata": {{"labels": {{"a": "b"}}}}, "spec": {{"containers": [{container}]}}}}}}}}"#
        )
    };
    let pod = |spec: &str| format!(r#"{{"spec": {{"template": {{"spec": {{{spec}}}}}}}}}"#);
    let main = with(r#"{"name": "main", "image": "i:1", "env": [], "ports": [{"containerPort": 80}]}"#);
    let (one, two) = ("APPLY {deployments}/web?fieldManager=one", "APPLY {deployments}/web?fieldManager=two");
    let (merge, strategic) = ("PATCH {deployments}/web", "STRATEGIC {deployments}/web");
    vec![
        send("deployment, create", "POST {deployments}?dryRun=All", &main),
        send("deployment, apply", one, &main),
        send("deployment, apply again", one, &main),
        send("deployment, sidecar", two, with(r#"{"name": "side", "image": "s"}"#)),
        send("deployment, conflict", two, with(r#"{"name": "main", "image": "i:2"}"#)),
        send("deployment, other port", one, main.replace("80", "81")),
        send("deployment, annotation", merge, r#"{"metadata": {"annotations": {"a": "b"}}}"#),
        send("deployment, label", merge, r#"{"metadata": {"labels": {"a": "b"}}}"#),
        send("deployment, status", "PATCH {deployments}/web/status", r#"{"status": {"replicas": 1}}"#),
        send("strategic, merge", strategic, pod(r#""containers": [{"name": "side", "image": "t"}]"#)),
        send("strategic, add", strategic, pod(r#""containers": [{"name": "new", "image": "n"}]"#)),
        send("strategic, delete", strategic, pod(r#""containers": [{"name": "side", "$patch": "delete"}]"#)),
        send(
            "strategic, order",
            strategic,
            pod(r#""$setElementOrder/containers": [{"name": "main"}, {"name": "new"}]"#),
        ),
        send(
            "strategic, retain",
            strategic,
            r#"{"spec": {"strategy": {"$retainKeys": ["type"], "type": "Recreate"}}}"#,
        ),
        row("scale, get", "GET {deployments}/web/scale"),
        row("scale, patch", "PATCH {deployments}/web/scale").body(r#"{"spec": {"replicas": 3}}"#),
        send("scale, result", "GET {deployments}/web", ""),
    ]
}

fn kinds() -> Vec<Row> {
    let service = r#"{"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"},
        "spec": {"selector": {"a": "b"}, "ports": [{"port": 80}]}}"#;
    let lease =
        r#"{"metadata": {"name": "op"}, "spec": {"holderIdentity": "a", "renewTime": "2026-01-01T00:00:00.000000Z"}}"#;
    let event = r#"{"metadata": {"name": "op"}, "eventTime": "2026-01-01T00:00:00.000000Z", "type": "Normal",
        "reportingController": "example.com/op", "reportingInstance": "i", "action": "Act", "reason": "Why", "note": "n",
        "regarding": {"kind": "Gizmo", "namespace": "compare", "name": "a"}}"#;
    let series = r#"{"series": {"count": 2, "lastObservedTime": "2026-01-01T00:00:01.000000Z"}}"#;
    let secret =
        r#"{"metadata": {"name": "op", "generateName": "o"}, "stringData": {"a": "b"}, "data": {"c": "ZA=="}}"#;
    vec![
        send("service, apply", "APPLY {services}/web?fieldManager=one", service),
        send("service, update", "PUT {services}/web", service),
        send("secret, stringData", "POST {secrets}", secret),
        send("secret, update without generateName", "PUT {secrets}/op", r#"{"metadata": {"name": "op"}}"#),
        send("secret, immutable type", "PATCH {secrets}/op", r#"{"type": "other"}"#),
        row("secret, by type", "GET {secrets}?fieldSelector=type%3DOpaque,metadata.name%3Dop"),
        row("secret, by another type", "GET {secrets}?fieldSelector=type%3Dother"),
        send("lease, created by update", "PUT {leases}/op", lease),
        send("lease, no generation", "PATCH {leases}/op", r#"{"spec": {"holderIdentity": "b"}}"#),
        send("lease, no duration", "PATCH {leases}/op", r#"{"spec": {"leaseDurationSeconds": 0}}"#),
        send("lease, time in seconds", "POST {leases}", lease.replace(".000000", "")),
        send("event, no action", "POST {events}", event.replace("Act", "")),
        row("event, create", "POST {events}").body(event).only_metadata(),
        row("event, series", "STRATEGIC {events}/op").body(series).only_metadata(),
        send("event, immutable note", "PATCH {events}/op", r#"{"note": "other"}"#),
        row("event, in the core API", "GET /api/v1/events?fieldSelector=involvedObject.kind%3DGizmo").only_metadata(),
        row("node, create", "POST /api/v1/nodes").body(r#"{"metadata": {"name": "op"}}"#).only_names(),
        row("node, schedulable", "GET /api/v1/nodes?fieldSelector=spec.unschedulable%3Dfalse,metadata.name%3Dop")
            .only_names(),
        row("node, unschedulable", "GET /api/v1/nodes?fieldSelector=spec.unschedulable%3Dtrue").only_names(),
        row("node, delete", "DELETE /api/v1/nodes/op"),
        row("eviction, pod", "POST {pods}")
            .body(r#"{"metadata": {"name": "op"}, "spec": {"containers": [{"name": "c", "image": "i"}]}}"#)
            .only_names(),
        row("eviction", "POST {pods}/op/eviction").body(EVICTION),
        row("eviction, result", "GET {pods}/op"),
        row("binding, pod", "POST {pods}")
            .body(r#"{"metadata": {"name": "op", "labels": {"op": "1"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}}"#)
            .only_names(),
        row("binding, other name", "POST {pods}/op/binding").body(r#"{"metadata": {"name": "x"}, "target": {"name": "n"}}"#),
        row("binding, no target", "POST {pods}/op/binding").body(r#"{"metadata": {"name": "op"}, "target": {}}"#),
        row("binding, no pod", "POST {pods}/x/binding").body(r#"{"metadata": {"name": "x"}, "target": {"name": "n"}}"#),
        row("binding, old version", "POST {pods}/op/binding")
            .body(r#"{"metadata": {"name": "op", "resourceVersion": "1"}, "target": {"name": "n"}}"#),
        row("binding", "POST {pods}/op/binding").body(r#"{"metadata": {"name": "op"}, "target": {"name": "n"}}"#),
        row("binding, again", "POST {pods}/op/binding").body(r#"{"metadata": {"name": "op"}, "target": {"name": "m"}}"#),
        row("binding, result", "GET {pods}?fieldSelector=spec.nodeName%3Dn").only_names(),
        row("budget, running pod", "PATCH {pods}/op/status")
            .body(r#"{"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}"#)
            .only_names(),
        row("budget, create", "POST {budgets}")
            .body(r#"{"metadata": {"name": "op"}, "spec": {"minAvailable": 1, "selector": {"matchLabels": {"op": "1"}}}}"#)
            .only_names(),
        row("budget, outdated", "POST {pods}/op/eviction").body(EVICTION),
        row("budget, used up", "PATCH {budgets}/op/status")
            .body(r#"{"status": {"observedGeneration": 1, "currentHealthy": 1, "desiredHealthy": 1, "expectedPods": 1}}"#)
            .only_names(),
        row("budget, refusal", "POST {pods}/op/eviction").body(EVICTION),
        row("budget, one allowed", "PATCH {budgets}/op/status").body(r#"{"status": {"disruptionsAllowed": 1}}"#).only_names(),
        row("budget, eviction", "POST {pods}/op/eviction").body(EVICTION),
        row("budget, delete", "DELETE {budgets}/op").only_names(),
        row("budget, delete the pod", "DELETE {pods}/op?gracePeriodSeconds=0").only_names(),
    ]
}

fn dry_runs() -> Vec<Row> {
    let new = gizmo(r#""name": "dry""#, r#""spec": {"size": 1}"#);
    vec![
        send("dry run, create", "POST {g}?dryRun=All", &new),
        send("dry run, unknown value", "POST {g}?dryRun=Some", &new),
        send("dry run, apply", "APPLY {g}/dry?dryRun=All&fieldManager=one", &new),
        send("dry run, patch", "PATCH {g}/a?dryRun=All", r#"{"spec": {"size": 9}}"#),
        row("dry run, delete", "DELETE {g}/a?dryRun=All"),
        row("dry run, delete collection", "DELETE {g}?dryRun=All"),
        row("dry run, nothing changed", "GET {g}"),
        row("delete collection", "DELETE {g}"),
        row("delete collection, result", "GET {g}"),
    ]
}
