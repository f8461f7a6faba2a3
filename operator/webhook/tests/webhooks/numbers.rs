//! The spelling of a number changes nothing. `checks/arbitrary-precision` runs these tests again with that
//! feature of serde_json, under which a `Value` keeps the spelling.

use informer_tokio::prelude::*;
use informer_webhook::Webhooks;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(Deserialize, Serialize)]
struct Sampler {
    metadata: Metadata,
    #[serde(deserialize_with = "sorted")]
    rules: Vec<Rule>,
}

#[derive(Deserialize, Serialize)]
struct Rule {
    rate: f64,
}

impl_object!(Sampler, Resource::namespaced("example.com", "v1", "samplers", "Sampler"));

fn sorted<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<Rule>, D::Error> {
    let mut rules = Vec::<Rule>::deserialize(deserializer)?;
    rules.sort_by(|one, other| one.rate.total_cmp(&other.rate));
    Ok(rules)
}

fn sampler(rules: &str) -> Value {
    let rules: Value = serde_json::from_str(rules).unwrap();
    json!({"apiVersion": "example.com/v1", "kind": "Sampler", "metadata": {"name": "a"}, "rules": rules})
}

#[test]
fn unknown_field_stays_with_the_item_that_has_its_float() {
    let webhooks = Webhooks::new().mutate(|sampler: &mut Sampler, _| {
        sampler.rules.truncate(1);
        Ok(())
    });
    let sent = sampler(r#"[{"rate": 0.000007, "note": "high"}, {"rate": 0.000005, "note": "low"}]"#);
    assert_eq!(webhooks.admit(&sent, None).unwrap().object["rules"], json!([{"rate": 5e-6, "note": "low"}]));
}

#[test]
fn round_trip_may_respell_a_float() {
    let through_f64 = |object: &mut Value| {
        if let Some(rate) = object.pointer_mut("/rules/0/rate") {
            *rate = rate.as_f64().into();
        }
        Ok(())
    };
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let versions = ["v1", "v2"].map(|name| json!({"name": name, "served": true, "schema": schema}));
    let crd = json!({"spec": {"group": "example.com", "names": {"kind": "Sampler"}, "versions": versions}});
    let webhooks = Webhooks::new().convert::<Sampler>("v2", through_f64, through_f64);
    webhooks.check_round_trips(&crd, &[sampler(r#"[{"rate": 0.000005}]"#)]).unwrap();
}
