//! An update changes only what the program has changed. The adapters share that code, so one runtime is enough.

use super::fixtures::{Gauge, PartialDeployment, define_gauges, pod};
use crate::harness::{Cluster, PATIENCE, cluster, eventually};
use informer_blocking::prelude::*;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::autoscaling::v1::Scale;
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};
use test_support::edits::{Case, Edited};

fn setup(cluster: &Cluster, test: &str) -> (Client, Key) {
    let key = Key::new(&cluster.namespace(&format!("updates-{test}")), "a");
    (Client::connect(cluster.config("admin")).unwrap().with_field_manager("updates"), key)
}

fn apply_deployment(client: &Client, key: &Key) -> Deployment {
    let mut template = pod("one");
    template["spec"]["serviceAccountName"] = "privileged".into();
    let spec = json!({"selector": {"matchLabels": {"app": "a"}}, "template": template});
    client.api().apply(key, &json!({"spec": spec})).unwrap()
}

#[test]
#[ignore = "needs a real API server"]
fn update_differs_from_the_stored_object_only_by_the_edits() {
    let cluster = cluster();
    let (client, home) = setup(&cluster, "generated");
    define_gauges(&cluster);
    let whole = client.api_of::<DynamicObject>(Gauge::resource());
    for seed in test_support::seeds(60) {
        let mut case = Case::new(seed);
        let created = whole.create(home.namespace(), &case.object()).unwrap();
        let key = Key::new(home.namespace(), &created.metadata().name);
        let mut read: Edited = created.parse().unwrap();
        case.edit(&mut read);
        let refusal = whole.update(&key, &read).err();
        assert!(refusal.as_ref().is_none_or(Error::is_not_sent), "seed {seed}: {refusal:?}");
        case.check(refusal.map(|error| error.to_string()), &json!(whole.get(&key).unwrap())["spec"]);
    }
}

#[test]
#[ignore = "needs a real API server"]
fn cleared_service_account_does_not_return_through_its_alias() {
    let cluster = cluster();
    let (client, key) = setup(&cluster, "alias");
    let mut deployment = apply_deployment(&client, &key);
    deployment.spec.as_mut().unwrap().template.spec.as_mut().unwrap().service_account_name = None;
    let stored = json!(client.api::<Deployment>().update(&key, &deployment).unwrap());
    assert!(!stored["spec"].to_string().contains("privileged"), "{stored}");
}

#[test]
#[ignore = "needs a real API server"]
fn object_and_scale_are_updated_without_a_version() {
    let cluster = cluster();
    let (client, key) = setup(&cluster, "versionless");
    let api = client.api::<Deployment>();
    let mut deployment = apply_deployment(&client, &key);
    deployment.metadata.resource_version = None;
    deployment.spec.as_mut().unwrap().replicas = Some(2);
    assert_eq!(api.update(&key, &deployment).unwrap().spec, deployment.spec);

    let scale: Scale = serde_json::from_value(json!({"metadata": {"name": "a"}, "spec": {"replicas": 3}})).unwrap();
    let scaled: Value = api.update_subresource(&key, "scale", &scale).unwrap();
    assert_eq!(scaled["spec"]["replicas"], 3);
}

#[test]
#[ignore = "needs a real API server"]
fn update_of_the_status_leaves_the_spec_to_its_manager() {
    let cluster = cluster();
    let (client, key) = setup(&cluster, "status");
    let before = apply_deployment(&client, &key);
    let whole = client.api::<Deployment>();
    whole.merge_patch_status(&key, &json!({"status": {"replicas": 1}})).unwrap();
    let mut partial = client.api::<PartialDeployment>().get(&key).unwrap();
    partial.status.replicas = 2;
    partial.spec.template.spec.containers.clear();
    let after = whole.update_status(&key, &partial).unwrap();
    assert_eq!(after.spec, before.spec);
    assert!(after.metadata.managed_fields.unwrap().contains(&before.metadata.managed_fields.unwrap()[0]));
}

#[test]
#[ignore = "needs a real API server"]
fn secret_that_a_transform_has_emptied_is_not_written_back() {
    let cluster = cluster();
    let (client, key) = setup(&cluster, "transform");
    let api = client.api::<Secret>();
    let before = api.apply(&key, &json!({"stringData": {"password": "example"}})).unwrap();
    let factory = Factory::new(client.clone());
    let spec = InformerSpec::<Secret>::new().namespace(key.namespace());
    let secrets = factory.informer_with(spec.transform(|secret| Ok(Secret { data: None, ..secret })));
    factory.start();
    let cached = eventually("the cached Secret", || secrets.lister().get(&key).ok_or_else(String::new));

    let labelled = |mut secret: Secret| {
        secret.metadata.labels = Some([("seen".into(), "true".into())].into());
        secret
    };
    let mut without_version = Secret::clone(&cached);
    without_version.metadata.resource_version = None;
    for secret in [Secret::clone(&cached), without_version] {
        let error = api.update(&key, &labelled(secret)).unwrap_err();
        assert!(error.is_not_sent() && error.to_string().contains("would erase data"), "{error}");
    }
    assert_eq!(api.update(&key, &labelled(api.get(&key).unwrap())).unwrap().data, before.data);
    factory.stop(PATIENCE).unwrap();
}
