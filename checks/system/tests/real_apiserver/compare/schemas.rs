//! Nulls, large integers, scale paths, maps without a schema, and a field that leaves its CRD.

use super::{Row, row};
use serde_json::{Value, json};

const APPLY: &str = "APPLY {k}/a?fieldManager=one&fieldValidation=Strict";
const APPLY_STATUS: &str = "APPLY {k}/a/status?fieldManager=one";
const CREATE: &str = "POST {k}?dryRun=All";

pub(super) fn rows() -> Vec<Row> {
    let definition = json!({"metadata": {"name": "knobs.schemas.example.com"}, "spec": {
        "group": "schemas.example.com", "scope": "Namespaced", "names": {"plural": "knobs", "kind": "Knob"},
        "versions": [version()],
    }});
    let start = vec![
        row("knobs, define", "POST {crd}").body(&definition.to_string()).only_names(),
        row("knobs, served", "ESTABLISHED {k}"),
    ];
    [start, nulls(), integers(), scale(), maps(), removed_field(), cluster_scope()].into_iter().flatten().collect()
}

/// The spec and the status have the same schema.
fn version() -> Value {
    let text = json!({"type": "string"});
    let any = json!({"x-kubernetes-preserve-unknown-fields": true});
    let inner = json!({"type": "object", "required": ["text"], "properties": {"text": text}});
    let part = json!({"type": "object", "properties": {
        "text": text, "inner": inner, "any": any, "selector": any,
        "list": {"type": "array", "items": inner},
        "labels": {"type": "object", "additionalProperties": text},
        "port": {"x-kubernetes-int-or-string": true},
        "defaulted": {"type": "string", "default": "d"},
        "replicas": {"type": "integer", "nullable": true},
        "nullable": {"type": "string", "nullable": true},
        "hash": {"type": "integer", "format": "uint64"},
        "map": {"type": "object", "additionalProperties": true},
        "preserving": {"type": "object", "additionalProperties": true, "x-kubernetes-preserve-unknown-fields": true},
    }});
    let scale = json!({
        "specReplicasPath": ".spec.replicas", "statusReplicasPath": ".status.replicas",
        "labelSelectorPath": ".spec.selector",
    });
    json!({
        "name": "v1", "served": true, "storage": true, "subresources": {"status": {}, "scale": scale},
        "schema": {"openAPIV3Schema": {"type": "object", "properties": {"spec": part, "status": part}}},
    })
}

/// A request with the Knob `a`, or with `new` if it is a create. `fields` are its status if that is written, or else its spec.
fn send(name: &'static str, request: &'static str, fields: Value) -> Row {
    let metadata = json!({"name": if request == CREATE { "new" } else { "a" }, "creationTimestamp": null});
    let part = if request == APPLY_STATUS { "status" } else { "spec" };
    let knob = json!({"apiVersion": "schemas.example.com/v1", "kind": "Knob", "metadata": metadata, part: fields});
    row(name, request).body(&knob.to_string())
}

fn nulls() -> Vec<Row> {
    let allowed = json!({"text": "t", "inner": {"text": "t"}, "nullable": null, "defaulted": null, "any": null});
    vec![
        send("null, in a create", CREATE, json!({"text": null})),
        send("null, in a new object", APPLY, json!({"text": null})),
        send("null, for an object", APPLY, json!({"inner": null})),
        send("null, for the spec", APPLY, json!(null)),
        send("null, for a required field", APPLY, json!({"list": [{"text": null}]})),
        send("null, in a map", APPLY, json!({"labels": {"a": null}})),
        send("null, for an integer or string", APPLY, json!({"port": null})),
        send("null, where it is allowed", APPLY, allowed),
        send("null, for a stored value", APPLY, json!({"text": null})),
        send("null, for a stored object", APPLY, json!({"inner": null})).only_cause(),
        send("null, in the status", APPLY_STATUS, json!({"text": null})).only_cause(),
        send("null, left out", APPLY, json!({"text": "t"})),
    ]
}

fn integers() -> Vec<Row> {
    vec![
        send("integer, largest", CREATE, json!({"hash": i64::MAX})),
        send("integer, too large", CREATE, json!({"hash": 1_u64 << 63})).only_cause(),
        send("integer, too large in an apply", APPLY_STATUS, json!({"hash": u64::MAX})).only_cause(),
    ]
}

fn scale() -> Vec<Row> {
    vec![
        row("scale paths, no count", "GET {k}/a/scale"),
        send("scale paths, negative", CREATE, json!({"replicas": -1})),
        send("scale paths, too large", CREATE, json!({"replicas": 1_u32 << 31})),
        send("scale paths, null", CREATE, json!({"replicas": null})).only_cause(),
        send("scale paths, selector object", CREATE, json!({"selector": {"matchLabels": {"a": "b"}}})).only_cause(),
        send("scale paths, negative status", APPLY_STATUS, json!({"replicas": -1})),
        send("scale paths, valid", APPLY, json!({"replicas": 0, "selector": "a=b"})),
        row("scale paths, get", "GET {k}/a/scale"),
    ]
}

fn maps() -> Vec<Row> {
    let value = json!({"a": 1, "b": {"c": 2}, "list": [{"c": 2}, 3]});
    vec![
        send("map without a schema, create", CREATE, json!({"map": value})).with_owners(),
        send("map without a schema, apply", APPLY, json!({"map": value, "preserving": value, "any": value})),
    ]
}

fn removed_field() -> Vec<Row> {
    let redefine = |name, version: Value| {
        let patch = json!({"spec": {"versions": [version]}});
        row(name, "PATCH {crd}/knobs.schemas.example.com").body(&patch.to_string()).only_names()
    };
    // The status subresource goes too, which shows when the real server has noticed.
    let mut reduced = version();
    reduced["subresources"] = json!({});
    let properties = &mut reduced["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"];
    properties.as_object_mut().expect("the spec has properties").retain(|name, _| name != "text");
    vec![
        send("removed field, set", APPLY, json!({"text": "t"})),
        redefine("removed field, remove", reduced),
        row("removed field, noticed", "GONE {k}/a/status"),
        row("removed field, get", "GET {k}/a"),
        row("removed field, warning", "PATCH {k}/a?dryRun=All").body(r#"{"spec": {"text": "t"}}"#).with_owners(),
        redefine("removed field, declare again", version()),
        row("removed field, noticed again", "ESTABLISHED {k}/a/status"),
        row("removed field, back", "GET {k}/a"),
    ]
}

fn cluster_scope() -> Vec<Row> {
    let node = r#"{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "placed", "namespace": "compare"}}"#;
    let rows = vec![
        row("namespace of a node, create", "POST /api/v1/nodes?dryRun=All").body(node),
        row("namespace of a node, apply", "APPLY /api/v1/nodes/placed?fieldManager=one").body(node),
        row("namespace of a node, update", "PUT /api/v1/nodes/placed").body(node),
        row("namespace of a node, patch", "PATCH /api/v1/nodes/placed").body(node),
        row("namespace of a node, delete", "DELETE /api/v1/nodes/placed"),
    ];
    rows.into_iter().map(Row::only_metadata).collect()
}
