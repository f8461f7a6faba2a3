//! A second apply of the manifests changes nothing, so that a deployer does not report them as out of sync.

use crate::queues::{Queue, crd, reconcile, webhooks};
use crate::{kubectl, pick, run_kubectl, seeds};
use informer_core::rng::Rng;
use informer_runtime::__private::{ManifestOptions, manifests};
use informer_testkit::Cluster;
use informer_tokio::prelude::*;
use informer_webhook::{Webhooks, WithWebhooks, move_field};
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::{Value, json};

/// For the seed 0 every choice is true, and for the seed 1 none is.
struct Choices(u64, Rng);

impl Choices {
    fn next(&mut self) -> bool {
        self.0 == 0 || self.0 > 1 && pick(&mut self.1, &[false, true])
    }
}

/// The example's CRD, with the empty values that generators of CRDs write.
fn definition(choices: &mut Choices) -> Value {
    let empty = json!({
        "description": "", "title": "", "nullable": false, "uniqueItems": false, "required": [], "default": null,
        "example": null, "x-kubernetes-validations": [], "x-kubernetes-embedded-resource": false, "enum": [],
    });
    let mut field = json!({"type": "object", "properties": {}});
    for (keyword, value) in empty.as_object().unwrap().iter().filter(|_| choices.next()) {
        field[keyword] = value.clone();
    }
    let extra = json!({"type": "object", "properties": {
        "description": field, "list": {"type": "array", "items": field, "default": [], "minItems": 0},
        "map": {"type": "object", "additionalProperties": field, "default": {}},
        "flag": {"type": "boolean", "default": false}, "text": {"type": "string", "default": "", "enum": ["", "a"]},
        "rate": {"type": "number", "minimum": 0.0, "exclusiveMinimum": false, "anyOf": [{"maximum": 1.0, "allOf": []}]},
    }, "x-kubernetes-validations": [{"rule": "true", "message": "", "optionalOldSelf": null}]});

    let mut crd = json!(crd());
    crd["metadata"]["creationTimestamp"] = Value::Null;
    crd["status"] = json!({"acceptedNames": {"kind": "", "plural": ""}, "conditions": [], "storedVersions": []});
    crd["spec"]["preserveUnknownFields"] = false.into();
    for version in crd["spec"]["versions"].as_array_mut().unwrap() {
        version["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]["extra"] = extra.clone();
        version["deprecated"] = false.into();
        version["selectableFields"] = json!([]);
        version["additionalPrinterColumns"] =
            json!([{"name": "Size", "type": "integer", "jsonPath": ".spec.size", "priority": 0, "description": ""}]);
        if choices.next() {
            version["subresources"]["scale"] =
                json!({"specReplicasPath": ".spec.size", "statusReplicasPath": ".status.size"});
        }
    }
    crd
}

/// The objects of cert-manager and Prometheus are left out, since their defaults depend on CRDs that no test has.
fn generate(seed: u64, certificate: &str) -> String {
    let choices = &mut Choices(seed, Rng::new(seed));
    let mut operator = Operator::new("queue-operator", "2.0.0")
        .crd(definition(choices))
        .controller(|queues: Controller<Queue>| queues.manages_kind::<ConfigMap>().reconcile(reconcile));
    let has_election = choices.next();
    if !has_election {
        operator = operator.without_leader_election();
    }
    if choices.next() {
        operator = operator.namespaces(["default", "kube-public"]);
    }
    let mut webhooks = match choices.next() {
        true => webhooks().on_label_change("tier").reinvoke_pod_mutators(),
        false => Webhooks::new().convert::<Queue>("v1beta1", |it| move_field(it, "/a", "/b"), |_| Ok(())),
    };
    if choices.next() {
        webhooks = webhooks.select_pods_by_namespace().admit_pods_on_failure();
    }
    let options = ManifestOptions {
        namespace: Some("default".into()),
        image: Some("example.com/queues:2".into()),
        webhook_ca: Some(certificate.into()),
        variables: Vec::from_iter(choices.next().then(|| "TOKEN".into())),
        log_filter: choices.next().then(|| pick(&mut choices.1, &["info", ""]).into()),
        omits_aggregated_roles: !choices.next(),
        omits_user: choices.next(),
        has_edit_role: choices.next(),
        has_webhook_budget: choices.next(),
        scraper_namespace: choices.next().then(|| "monitoring".into()),
        has_flow_schema: has_election && choices.next(),
        ..ManifestOptions::default()
    };
    manifests(&operator.webhooks(webhooks), &options).unwrap()
}

#[test]
#[ignore = "needs a real API server and kubectl"]
fn second_apply_of_the_manifests_changes_nothing() {
    let certificate = rcgen::generate_simple_self_signed(["a".into()]).unwrap().cert.pem();
    let cluster = Cluster::real().unwrap();
    let lines = |command: &str, input: &str| {
        let output = run_kubectl(&cluster, command, input);
        assert!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
        Vec::from_iter(String::from_utf8(output.stdout).unwrap().lines().map(String::from))
    };
    let mut faults = Vec::new();
    for seed in seeds(2) {
        let printed = generate(seed, &certificate);
        // The server's controllers write some statuses, so the resource version can change for other reasons.
        let states = || {
            let list: Value =
                serde_json::from_str(&lines("get -o json --show-managed-fields -f -", &printed).concat()).unwrap();
            let mut objects = list["items"].as_array().unwrap().clone();
            for object in &mut objects {
                object["status"].take();
                object["metadata"]["resourceVersion"].take();
                object["metadata"]["managedFields"].as_array_mut().unwrap().retain(|it| it["subresource"].is_null());
            }
            objects
        };
        let stated = definition(&mut Choices(seed, Rng::new(seed))).to_string();
        let stated = lines("create --dry-run=server --validate=false -o json -f -", &stated).concat();
        let stated: Value = serde_json::from_str(&stated).unwrap();

        for apply in ["apply --server-side -f -", "apply -f -"] {
            lines(apply, &printed);
            let first = states();
            let output = lines(apply, &printed);
            for (old, new) in first.iter().zip(states()).filter(|(old, new)| *old != new) {
                faults.push(format!("seed {seed}: {}: {}", old["kind"], json_patch::diff(old, &new)));
            }
            // kubectl sends the selector of every PodDisruptionBudget again, because its patch strategy is `replace`.
            let is_changed = |line: &&String| line.ends_with(" configured") && !line.starts_with("poddisruptionbudget");
            faults.extend(output.iter().filter(is_changed).map(|line| format!("seed {seed}: {line}")));
        }

        let extra = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/extra";
        assert_eq!(
            states()[0].pointer(extra).unwrap(),
            stated.pointer(extra).unwrap(),
            "a value with a meaning is gone"
        );

        kubectl(&cluster, "annotate crd queues.example.com informer-allow-deletion=true", "").unwrap();
        lines("delete -f -", &printed);
    }
    assert!(faults.is_empty(), "{faults:#?}");
}
