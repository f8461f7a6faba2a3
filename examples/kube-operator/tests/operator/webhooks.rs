//! kube-apiserver calls the operator's webhooks on loopback.

use crate::cluster::{Cluster, PROGRAM, exit, signal};
use example_kube_operator::demo::{Process, Site, wait_until};
use example_kube_operator::manifests::WithWebhooks;
use example_kube_operator::page::{Page, v1alpha1};
use k8s_openapi::ByteString;
use kube::api::{ApiResource, DynamicObject, Patch, PatchParams, PostParams};
use kube::{Api, Client, CustomResourceExt};
use rcgen::{CertifiedKey, KeyPair};
use serde_json::{Value, from_value, json};
use std::fs;
use std::net::SocketAddr;
use test_support::asynchronous::eventually;

fn certificate() -> CertifiedKey<KeyPair> {
    rcgen::generate_simple_self_signed(["127.0.0.1".to_string()]).unwrap()
}

/// Serves the webhooks with the certificate in the cluster's directory, and logs to `operator.log` there.
fn start_operator(cluster: &Cluster, certificate: &CertifiedKey<KeyPair>) -> (Process, SocketAddr) {
    let directory = cluster.directory.path();
    let address = test_support::free_address();
    fs::write(directory.join("tls.crt"), certificate.cert.pem()).unwrap();
    fs::write(directory.join("tls.key"), certificate.signing_key.serialize_pem()).unwrap();
    let mut command = Process::command(PROGRAM, "informer", &cluster.kubeconfig());
    command.env("WEBHOOK_CERT_DIR", directory).env("WEBHOOK_ADDRESS", address.to_string());
    command.stdout(fs::File::create(directory.join("operator.log")).unwrap());
    (Process::start(command).unwrap(), address)
}

/// Installs a CRD that is newer than the operator: it has the field `spec.addedLater`.
async fn register(client: &Client, address: SocketAddr, trusted: &CertifiedKey<KeyPair>) {
    let bundle = ByteString(trusted.cert.pem().into());
    let manifests = WithWebhooks::new(|path| json!({"url": format!("https://{address}{path}"), "caBundle": bundle}));
    let WithWebhooks { definition, defaulting, validating } = manifests.unwrap();
    let mut definition = json!(definition);
    for version in definition["spec"]["versions"].as_array_mut().unwrap() {
        version["schema"]["openAPIV3Schema"]["properties"]["spec"]["properties"]["addedLater"] =
            json!({"type": "string"});
    }
    apply(client, from_value(definition).unwrap()).await;
    apply(client, from_value(json!(defaulting)).unwrap()).await;
    apply(client, from_value(json!(validating)).unwrap()).await;
}

async fn apply(client: &Client, object: DynamicObject) {
    let resource = ApiResource::from_gvk(&object.types.as_ref().unwrap().try_into().unwrap());
    let api = Api::<DynamicObject>::all_with(client.clone(), &resource);
    api.patch("pages.example.com", &PatchParams::apply("test").force(), &Patch::Apply(object)).await.unwrap();
}

fn pages(client: &Client, resource: &ApiResource) -> Api<DynamicObject> {
    Api::namespaced_with(client.clone(), "default", resource)
}

/// Returns the spec that the server stores, or would store.
async fn create(
    client: &Client,
    resource: &ApiResource,
    name: &str,
    spec: Value,
    dry_run: bool,
) -> kube::Result<Value> {
    let page = DynamicObject::new(name, resource).data(json!({"spec": spec}));
    let created = pages(client, resource).create(&PostParams { dry_run, ..PostParams::default() }, &page).await?;
    Ok(created.data["spec"].clone())
}

/// The server needs a moment to load a webhook configuration.
async fn wait_for_admission(client: &Client) {
    let probe = async |spec| create(client, &Page::api_resource(), "probe", spec, true).await;
    wait_until(async || {
        let defaulted = probe(json!({"content": ""})).await?;
        match probe(json!({"content": "", "contentType": "x"})).await {
            Err(error) if error.to_string().contains("not a media type") && defaulted["contentType"].is_string() => {
                Ok(())
            }
            other => Err(format!("{defaulted}, {other:?}").into()),
        }
    })
    .await
    .unwrap();
}

#[tokio::test]
#[ignore = "needs a real API server"]
async fn conversion_answers_before_the_caches_sync_and_admission_keeps_unknown_fields() {
    let (cluster, certificate) = (Cluster::start(), certificate());
    let (client, old, new) = (cluster.admin().await, v1alpha1::Page::api_resource(), Page::api_resource());
    // Stored as v1alpha1, so that listing v1 needs the webhook. It also predates the validation.
    apply(&client, from_value(json!(v1alpha1::Page::crd())).unwrap()).await;
    let spec = json!({"body": "stored", "contentType": "invalid"});
    wait_until(async || Ok(create(&client, &old, "stored", spec.clone(), false).await?)).await.unwrap();

    let (mut operator, address) = start_operator(&cluster, &certificate);
    register(&client, address, &certificate).await;
    let mut site = Site::new(client.clone());
    site.expected.insert("stored".into(), "stored".into());
    site.converge().await.unwrap();
    wait_for_admission(&client).await;

    let created = create(&client, &new, "new", json!({"content": "<p>", "addedLater": "kept"}), false).await.unwrap();
    assert_eq!(created, json!({"content": "<p>", "contentType": "text/html", "addedLater": "kept"}));
    let created = create(&client, &old, "old", json!({"body": "text", "addedLater": "kept"}), false).await.unwrap();
    assert_eq!(created, json!({"body": "text", "contentType": "text/plain", "addedLater": "kept"}));
    let converted = pages(&client, &new).get("old").await.unwrap().data;
    assert_eq!(converted["spec"], json!({"content": "text", "contentType": "text/plain", "addedLater": "kept"}));
    let denied = create(&client, &old, "denied", json!({"body": "", "contentType": "html"}), false).await.unwrap_err();
    assert!(denied.to_string().contains(r#"spec.contentType "html" is not a media type"#), "{denied}");
    let invalid = create(&client, &new, "invalid", json!("text"), false).await.unwrap_err();
    assert!(matches!(&invalid, kube::Error::Api(status) if status.code == 422), "{invalid}");

    site.expected.extend([("new".into(), "<p>".into()), ("old".into(), "text".into())]);
    site.delete("stored").await.unwrap();
    site.converge().await.unwrap();
    signal(&operator, "TERM");
    assert!(exit(&mut operator).await.success());
}

#[tokio::test]
#[ignore = "needs a real API server"]
async fn rotated_certificate_is_picked_up_once_its_key_matches() {
    let (cluster, old, new) = (Cluster::start(), certificate(), certificate());
    let (client, directory) = (cluster.admin().await, cluster.directory.path());
    let (_operator, address) = start_operator(&cluster, &old);
    register(&client, address, &old).await;
    wait_for_admission(&client).await;

    fs::write(directory.join("tls.crt"), new.cert.pem()).unwrap();
    let log = || fs::read_to_string(directory.join("operator.log")).unwrap();
    eventually("the mismatch is logged", || log().contains("keeping the old webhook certificate")).await;
    // Another bundle makes the server open new connections, on which it still gets the old certificate.
    register(&client, address, &new).await;
    wait_until(async || match create(&client, &Page::api_resource(), "probe", json!({"content": ""}), true).await {
        Err(error) if error.to_string().contains("x509") => Ok(()),
        other => Err(format!("{other:?}").into()),
    })
    .await
    .unwrap();

    fs::write(directory.join("tls.key"), new.signing_key.serialize_pem()).unwrap();
    wait_for_admission(&client).await;
}
