//! A field is admitted exactly if it survives a write in every served version.
//!
//! Each field of a generated CRD has its own place in each version. The test records what admission says to a dry run,
//! turns admission off, and lets the API server show which fields survive.

use crate::{Queue, kubectl, pick, queue, seeds};
use informer_core::rng::Rng;
use informer_testkit::Cluster;
use informer_tokio::prelude::*;
use informer_webhook::{Webhooks, WithWebhooks, install, move_field, move_from_annotation, move_to_annotation};
use serde_json::{Value, json};
use test_support::eventually;

/// The first is that of the converters' type.
const VERSIONS: [&str; 3] = ["v1", "v1beta1", "v1alpha1"];

#[derive(Clone, Debug)]
struct Field {
    name: String,
    schema: Value,
    value: Value,
    /// For each of [`VERSIONS`].
    places: [Place; 3],
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Place {
    Same,
    Renamed,
    Annotation,
    /// The schema lacks it, and the converter leaves it for the server to prune.
    Pruned,
    /// The schema has it, and the converter to that version removes it.
    Removed,
}

impl Field {
    fn generate(rng: &mut Rng, number: u32) -> Self {
        let string = json!({"type": "string"});
        let port = json!({"type": "object", "properties": {"port": {"type": "integer", "default": 80}}});
        let (schema, value) = pick(
            rng,
            &[
                (string.clone(), json!("text")),
                (json!({"type": "integer", "default": 1}), json!(3)),
                (json!({"type": "boolean", "default": true}), json!(false)),
                (json!({"type": "array", "items": port}), json!([{"port": 80}, {"port": 443}])),
                (json!({"type": "object", "additionalProperties": string}), json!({"a": "b"})),
                (json!({"type": "array", "items": string, "default": ["a", "b"]}), json!(["a"])),
                (json!({"type": "array", "items": string, "default": ["a"]}), json!([])),
                (
                    json!({"type": "object", "additionalProperties": string, "default": {"a": "1", "b": "2"}}),
                    json!({"a": "1"}),
                ),
            ],
        );
        let kept = [Place::Same, Place::Renamed, Place::Annotation];
        let places = [kept.as_slice(), &kept, &[Place::Pruned, Place::Removed]].concat();
        Field {
            name: format!("f{number}"),
            schema,
            value,
            places: [Place::Same, pick(rng, &places), pick(rng, &places)],
        }
    }

    fn annotation(&self) -> String {
        format!("example.com/{}", self.name)
    }

    /// An object with only this field, unless the version has no place for it.
    fn object(&self, version: usize) -> Option<Value> {
        let mut object = queue(VERSIONS[version], json!({}));
        object["metadata"]["name"] = format!("{}-{}", self.name, VERSIONS[version]).into();
        match self.places[version] {
            Place::Same | Place::Removed => object["spec"][&self.name] = self.value.clone(),
            Place::Renamed => object["spec"][format!("old{}", self.name)] = self.value.clone(),
            Place::Annotation => object["metadata"]["annotations"][self.annotation()] = self.value.to_string().into(),
            Place::Pruned => return None,
        }
        Some(object)
    }
}

fn crd(fields: &[Field], storage: &str) -> Value {
    let version = |(at, name): (usize, &str)| {
        let mut properties = json!({});
        for field in fields {
            match field.places[at] {
                Place::Same | Place::Removed => properties[&field.name] = field.schema.clone(),
                Place::Renamed => properties[format!("old{}", field.name)] = field.schema.clone(),
                Place::Annotation | Place::Pruned => {}
            }
        }
        let schema = json!({"type": "object", "properties": {"spec": {"type": "object", "properties": properties}}});
        json!({"name": name, "served": true, "storage": name == storage, "schema": {"openAPIV3Schema": schema}})
    };
    let mut crd = json!(crate::queues::crd());
    crd["spec"]["versions"] = VERSIONS.into_iter().enumerate().map(version).collect();
    crd
}

fn with_converter(webhooks: Webhooks, fields: &[Field], version: usize) -> Webhooks {
    let converter = |is_up: bool| {
        let fields = fields.to_vec();
        move |object: &mut Value| {
            for field in &fields {
                let own = format!("/spec/{}", field.name);
                let renamed = format!("/spec/old{}", field.name);
                match (field.places[version], is_up) {
                    (Place::Renamed, true) => move_field(object, &renamed, &own)?,
                    (Place::Renamed, false) => move_field(object, &own, &renamed)?,
                    (Place::Annotation, true) => move_from_annotation(object, &field.annotation(), &own)?,
                    (Place::Annotation, false) => move_to_annotation(object, &own, &field.annotation())?,
                    (Place::Removed, false) => move_field(object, &own, "/spec/inNoSchema")?,
                    (Place::Same | Place::Pruned, _) | (Place::Removed, true) => {}
                }
            }
            Ok(())
        }
    };
    webhooks.convert::<Queue>(VERSIONS[version], converter(true), converter(false))
}

/// Returns the objects for which admission and the API server disagree.
fn faults(seed: u64) -> Vec<String> {
    let rng = &mut Rng::new(seed);
    let fields = Vec::from_iter((0..12).map(|number| Field::generate(rng, number)));
    let storage = VERSIONS[seed as usize % VERSIONS.len()];
    let webhooks = with_converter(with_converter(Webhooks::new(), &fields, 1), &fields, 2);
    let cluster = Cluster::real().unwrap();
    let _server =
        install(&cluster, &Operator::new("queues", "1").crd(crd(&fields, storage)).webhooks(webhooks)).unwrap();

    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let client = Client::connect(cluster.config()).unwrap();
    let api = |version| client.api_of::<DynamicObject>(Resource::namespaced("example.com", version, "queues", "Queue"));
    let mut verdicts = Vec::new();
    for field in &fields {
        for (at, version) in VERSIONS.into_iter().enumerate() {
            let Some(object) = field.object(at) else { continue };
            let refusal = runtime.block_on(api(version).dry_run().create("default", &object)).err();
            verdicts.push((field, version, object, refusal));
        }
    }

    kubectl(&cluster, "delete validatingwebhookconfigurations --all", "").unwrap();
    let mut faults = Vec::new();
    for (field, version, object, refusal) in verdicts {
        eventually("admission to be off", || {
            runtime.block_on(api(version).create("default", &object)).map_err(|error| error.to_string())
        });
        let key = Key::new("default", object["metadata"]["name"].as_str().unwrap());
        for other in VERSIONS {
            runtime.block_on(api(other).merge_patch(&key, &json!({"metadata": {"labels": {other: ""}}}))).unwrap();
        }
        let left: Value = runtime.block_on(api("v1").get(&key)).unwrap().parse().unwrap();
        if refusal.is_none() != (left["spec"][&field.name] == field.value) {
            faults.push(format!("seed {seed}, stored as {storage}, sent as {version}: {field:?}: {refusal:?}"));
        }
    }
    faults
}

#[test]
#[ignore = "needs a real API server and kubectl"]
fn slow_field_is_admitted_exactly_if_it_survives_every_served_version() {
    let faults = Vec::from_iter(seeds(3).flat_map(faults));
    assert!(faults.is_empty(), "{} faults, such as\n{}", faults.len(), faults[..faults.len().min(5)].join("\n"));
}
