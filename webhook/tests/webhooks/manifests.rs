//! What the commands print.

use crate::queues::{operator, webhooks};
use crate::{Queue, example};
use informer_runtime::__private::{ManifestOptions, manifests};
use informer_webhook::{Review, Webhooks, WithWebhooks};
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};

fn print(program: &str, arguments: &str) -> Result<Vec<Value>, String> {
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
    for program in ["queues", "queues_before"] {
        let objects = print(program, "manifests --namespace ops --image i --watch-namespace shop").unwrap();
        let is_server =
            |object: &&Value| object["metadata"]["labels"]["app.kubernetes.io/component"] == "webhook-server";
        let server = Vec::from_iter(objects.iter().filter(is_server));
        let kinds = Vec::from_iter(server.iter().map(|object| &object["kind"]));
        assert_eq!(kinds, ["ServiceAccount", "Issuer", "Certificate", "Service", "Deployment"]);
        assert!(server.iter().all(|object| object["metadata"]["name"] == "queue-operator-webhooks"));
        let arguments = &server[4]["spec"]["template"]["spec"]["containers"][0]["args"];
        assert_eq!(*arguments, json!(["webhooks", "--watch-namespace=shop", "--listen=:9443"]));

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
            assert_eq!(entries[1]["rules"], json!([]));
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
        print("queues_before", &format!("manifests --namespace ops --image i --webhook-ca {}", key.path().display()));
    assert!(with_key.unwrap_err().contains("no private key"));

    let error = |webhooks| manifests(&operator().webhooks(webhooks), &options()).unwrap_err().to_string();
    let misspelled = Webhooks::new().convert::<Queue>("v1beta2", |_| Ok(()), |_| Ok(()));
    assert_eq!(error(misspelled), "queues.example.com has no converter for v1beta1; add Webhooks::convert");
    assert!(error(Webhooks::new()).starts_with("only some versions of Queue have spec."));
    assert!(error(webhooks().validate(|_: &Secret, _: &Review<Secret>| Ok(()))).contains("none of the CRDs"));
}
