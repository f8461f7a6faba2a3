//! Without a converter, `crds` refuses two versions exactly if the server prunes in one a field that the other holds.
//!
//! One CRD has a field for each generated pair of schemas. Its objects fill every place that the stored version has,
//! and a read in the other version shows what the server prunes.

use super::*;

const KEEPS_UNKNOWN: &str = "x-kubernetes-preserve-unknown-fields";
const EMBEDDED: &str = "x-kubernetes-embedded-resource";

/// The levels of a schema.
const SCHEMA_DEPTH: u32 = 3;

/// A free-form value goes deeper than every schema.
const VALUE_DEPTH: u32 = SCHEMA_DEPTH + 1;

fn generate(rng: &mut Rng, depth: u32) -> Value {
    let leaves = [
        json!({"type": "string"}),
        json!({"type": "object"}),
        json!({"type": "object", KEEPS_UNKNOWN: true}),
        json!({"type": "object", "additionalProperties": true}),
        json!({"type": "object", "additionalProperties": false}),
        json!({"type": "object", KEEPS_UNKNOWN: true, EMBEDDED: true}),
        json!({KEEPS_UNKNOWN: true}),
    ];
    if depth == 1 || rng.below(5) == 0 {
        return pick(rng, &leaves);
    }
    let inner = generate(rng, depth - 1);
    let mut schema = match rng.below(5) {
        0 => json!({"type": "array", "items": inner}),
        1 => return json!({"type": "object", "additionalProperties": inner}),
        2 => json!({"type": "object", "properties": {"a": inner, "b": generate(rng, depth - 1)}}),
        3 => json!({"type": "object", "properties": {"a": inner}, EMBEDDED: true}),
        _ => json!({"type": "object", "properties": {"a": inner}}),
    };
    if rng.below(4) == 0 {
        schema[KEEPS_UNKNOWN] = true.into();
    }
    schema
}

/// `schema` with one part generated again, as between two versions of a real CRD.
fn vary(schema: &Value, rng: &mut Rng, depth: u32) -> Value {
    let mut varied = schema.clone();
    let inner = ["/items", "/additionalProperties", "/properties/a"];
    let inner = inner.into_iter().find(|pointer| schema.pointer(pointer).is_some_and(Value::is_object));
    match inner.filter(|_| rng.below(3) > 0).and_then(|pointer| varied.pointer_mut(pointer)) {
        Some(inner) => *inner = vary(inner, rng, depth - 1),
        None => varied = generate(rng, depth),
    }
    varied
}

/// A valid value with more members than `schema` may hold. Where any type fits, a bit of `lists` chooses for each
/// level.
fn overfilled(schema: &Value, lists: u32, depth: u32) -> Value {
    let is_list = schema["type"].as_str().map_or(lists & 1 == 1, |name| name == "array");
    if depth == 0 || schema["type"] == "string" {
        return "text".into();
    }
    if is_list {
        return json!([overfilled(&schema["items"], lists >> 1, depth - 1)]);
    }
    let mut value = if schema[EMBEDDED] == true { json!({"apiVersion": "v1", "kind": "Pod"}) } else { json!({}) };
    for name in ["a", "b", "other"].into_iter().filter(|_| schema["additionalProperties"] != false) {
        let inner = schema["properties"].get(name).unwrap_or(&schema["additionalProperties"]);
        value[name] = overfilled(inner, lists >> 1, depth - 1);
    }
    value
}

/// A CRD that stores `v1` and also serves `v2`, with these fields in their specs.
fn crd(sites: &Sites, specs: [Value; 2]) -> Value {
    let mut crd = sites.crd();
    let template = crd["spec"]["versions"][0].take();
    let versions = ["v1", "v2"].into_iter().zip(specs).map(|(name, spec)| {
        let mut version = template.clone();
        version["name"] = name.into();
        version["storage"] = (name == "v1").into();
        *fields(&mut version, "spec") = spec;
        version
    });
    crd["spec"]["versions"] = versions.collect();
    crd
}

#[test]
#[ignore = "needs a real API server"]
fn versions_are_refused_exactly_if_the_server_prunes_a_field() {
    let cluster = Cluster::real().unwrap();
    let _runtime = RUNTIME.enter();
    let client = Client::connect(cluster.config()).unwrap();
    let mut faults = Vec::new();
    for seed in seeds(2) {
        let rng = &mut Rng::new(seed);
        let sites = Sites::new(&format!("seed{seed}"));
        let pairs = [(); 60].map(|()| {
            let schema = generate(rng, SCHEMA_DEPTH);
            [vary(&schema, rng, SCHEMA_DEPTH), schema]
        });
        let mut specs = [json!({}), json!({})];
        for (number, pair) in pairs.iter().enumerate() {
            for (side, spec) in specs.iter_mut().enumerate() {
                spec[format!("forth{number}")] = pair[side].clone();
                spec[format!("back{number}")] = pair[1 - side].clone();
            }
        }
        cluster.apply(&crd(&sites, specs.clone()).to_string()).unwrap();

        let api =
            |version| client.api_of::<DynamicObject>(Resource::dynamic(&sites.group, version, "sites", "Site", true));
        let mut is_pruned = [false; 60];
        for lists in 0..1 << VALUE_DEPTH {
            let name = format!("site{lists}");
            let mut site: Value = serde_json::from_str(&sites.object("default", &name)).unwrap();
            let schemas = specs[0].as_object().unwrap();
            site["spec"] = schemas.iter().map(|(name, it)| (name, overfilled(it, lists, VALUE_DEPTH))).collect();
            let stored: Value = RUNTIME.block_on(api("v1").create("default", &site)).unwrap().parse().unwrap();
            let read: Value = RUNTIME.block_on(api("v2").get(&Key::new("default", &name))).unwrap().parse().unwrap();
            for (number, is_pruned) in is_pruned.iter_mut().enumerate() {
                let names = [format!("forth{number}"), format!("back{number}")];
                *is_pruned |= names.iter().any(|name| stored["spec"][name] != read["spec"][name]);
            }
        }

        for (pair, is_pruned) in pairs.iter().zip(is_pruned) {
            let operator = Operator::new("site-operator", "1");
            let operator = operator.crd(crd(&sites, pair.clone().map(|schema| json!({"field": schema}))));
            let refusal = informer_runtime::__private::crds(&operator).err();
            if refusal.is_some() != is_pruned {
                faults.push(format!("seed {seed}: {} and {}: {refusal:?}", pair[0], pair[1]));
            }
        }
    }
    assert!(faults.is_empty(), "{} faults, such as\n{}", faults.len(), faults[..faults.len().min(5)].join("\n"));
}
