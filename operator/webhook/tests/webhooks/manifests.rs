//! What the commands print.

use crate::queues::{operator, webhooks};
use crate::{FIRST_RELEASE, Queue, example};
use informer_runtime::__private::{ManifestOptions, crds, manifests};
use informer_webhook::{Review, Webhooks, WithWebhooks};
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};
use std::process::Command;

pub(crate) fn print(program: &str, arguments: &str) -> Result<Vec<Value>, String> {
    let output = example(program).args(arguments.split(' ')).output().unwrap();
    match output.status.success() {
        true => Ok(serde_saphyr::from_multiple(str::from_utf8(&output.stdout).unwrap()).unwrap()),
        false => Err(String::from_utf8(output.stderr).unwrap()),
    }
}

fn options() -> ManifestOptions {
    ManifestOptions { namespace: Some("ops".into()), image: Some("i".into()), ..ManifestOptions::default() }
}

#[test]
fn server_is_labelled_and_the_three_entries_follow_the_watched_namespaces() {
    for program in ["queues", FIRST_RELEASE] {
        let objects = print(program, "manifests --namespace ops --image i --watch-namespace shop").unwrap();
        let is_server =
            |object: &&Value| object["metadata"]["labels"]["app.kubernetes.io/component"] == "webhook-server";
        let server = Vec::from_iter(objects.iter().filter(is_server));
        let kinds = Vec::from_iter(server.iter().map(|object| &object["kind"]));
        assert_eq!(
            kinds,
            ["ServiceAccount", "ClusterRole", "ClusterRoleBinding", "Issuer", "Certificate", "Service", "Deployment"]
        );
        let rule = json!({
            "apiGroups": ["apiextensions.k8s.io"], "resources": ["customresourcedefinitions"],
            "resourceNames": ["queues.example.com"], "verbs": ["get"],
        });
        assert_eq!(server[1]["rules"], json!([rule]));
        assert!(server[3..].iter().all(|object| object["metadata"]["name"] == "queue-operator-webhooks"));
        let arguments = &server[6]["spec"]["template"]["spec"]["containers"][0]["args"];
        assert!(
            arguments
                .as_array()
                .unwrap()
                .ends_with(&["webhooks", "--watch-namespace=shop", "--listen=:9443"].map(Value::from))
        );

        let entries = Vec::from_iter(objects.iter().filter_map(|object| object["webhooks"].as_array()).flatten());
        let names =
            ["mutate", "mutate-pods", "validate"].map(|name| json!(format!("{name}.queue-operator-webhooks.ops")));
        assert!(entries.iter().map(|entry| &entry["name"]).eq(&names));
        assert!(
            entries.iter().all(|entry| entry["namespaceSelector"]["matchExpressions"][0]["values"] == json!(["shop"]))
        );
        if program == "queues" {
            assert_eq!(entries[1]["namespaceSelector"]["matchExpressions"][1]["values"], json!(["ops", "kube-system"]));
            assert_eq!(print(program, "crds --namespace ops").unwrap(), objects[..1]);
        } else {
            assert_eq!(entries[1]["rules"][0]["apiGroups"], json!(["none.invalid"]));
        }
    }
}

#[test]
fn rollback_prints_the_same_as_without_webhooks() {
    let options = ManifestOptions { omits_definitions: true, ..options() };
    assert_eq!(
        manifests(&operator().webhooks(webhooks()), &options).unwrap(),
        manifests(&operator(), &options).unwrap()
    );
}

#[test]
fn mistakes_name_their_fix() {
    assert!(print("queues", "crds").unwrap_err().contains("pass --namespace"));
    let key = tempfile::NamedTempFile::new().unwrap();
    let generated = rcgen::generate_simple_self_signed(["a".into()]).unwrap();
    std::fs::write(&key, generated.cert.pem() + &generated.signing_key.serialize_pem()).unwrap();
    let with_key =
        print(FIRST_RELEASE, &format!("manifests --namespace ops --image i --webhook-ca {}", key.path().display()));
    assert!(with_key.unwrap_err().contains("no private key"));

    let error = |webhooks| manifests(&operator().webhooks(webhooks), &options()).unwrap_err().to_string();
    let misspelled = Webhooks::new().convert::<Queue>("v1beta2", |_| Ok(()), |_| Ok(()));
    assert_eq!(error(misspelled), "queues.example.com has no converter for v1beta1; add Webhooks::convert");
    assert!(error(Webhooks::new()).starts_with("only some versions of Queue have spec."));
    assert!(error(webhooks().validate(|_: &Secret, _: &Review<Secret>| Ok(()))).contains("none of the CRDs"));
}

#[test]
fn versions_with_different_fields_are_refused_without_webhooks_too() {
    for printed in [manifests(&operator(), &options()), crds(&operator())] {
        assert!(printed.unwrap_err().to_string().starts_with("only some versions of Queue have spec."));
    }
}

#[test]
fn missing_flag_of_the_program_is_named_beside_those_of_the_webhooks() {
    for arguments in ["manifests --webhook-ca ca.crt", "manifests --webhook-pdb", "crds --namespace ops", "webhooks"] {
        let error = print("queues_releases", arguments).unwrap_err();
        assert!(error.contains("not provided:\n  --release"), "{error}");
    }
    let error = print(FIRST_RELEASE, "manifests --webhook-ca ca.crt --typo").unwrap_err();
    assert!(error.contains("unexpected argument '--typo'"), "{error}");
}

#[test]
fn disruption_budget_is_the_only_effect_of_its_flag() {
    let mut objects = print("queues", "manifests --namespace ops --image i --webhook-pdb").unwrap();
    let budget = objects.remove(objects.iter().position(|it| it["kind"] == "PodDisruptionBudget").unwrap());
    let selector = json!({"matchLabels": {"app.kubernetes.io/name": "queue-operator-webhooks"}});
    let spec = json!({"selector": selector, "maxUnavailable": 1, "unhealthyPodEvictionPolicy": "AlwaysAllow"});
    assert_eq!(budget["spec"], spec);
    assert_eq!(budget["metadata"]["labels"]["app.kubernetes.io/component"], "webhook-server");
    assert_eq!(objects, print("queues", "manifests --namespace ops --image i").unwrap());
}

fn notes(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn notes_name_a_pod_mutator_without_namespaces_and_omitted_roles() {
    let with = |flags| notes(&mut example(&format!("queues manifests --namespace ops {flags}")));
    assert!(with("--image i --watch-namespace ops").contains("can match no Pod"));
    assert!(with("--rules").contains("leaves out the webhook server's roles"));
    let usual = with("--image i --watch-namespace ops,shop --edit-role");
    assert_eq!(usual, "note: without --webhook-ca, reading a Queue needs cert-manager\n");
}
