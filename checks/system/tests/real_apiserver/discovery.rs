//! Discovery, in its aggregated and its legacy form.

use crate::harness::{PATIENCE, cluster, eventually};
use crate::sync::{Widget, define_widgets};
use informer_blocking::kinds::KindState;
use informer_blocking::monitoring::Verb;
use informer_blocking::requests::Operation;
use informer_blocking::{Client, DynamicObject, Factory, InformerSpec, Object};
use informer_runtime::client::api::adapter::imports::DiscoveryRequests;
use std::collections::{BTreeMap, BTreeSet};

#[test]
#[ignore = "needs a real API server"]
fn every_watchable_name_resolves_and_syncs() {
    let cluster = cluster();
    define_widgets(&cluster);
    let client = Client::connect(cluster.config("admin")).unwrap();
    let discovery = eventually("both forms of discovery agree, and list widgets", || {
        // These requests do not ask for the aggregated form.
        let mut requests = DiscoveryRequests::default();
        while let Some(operation) = requests.operation() {
            requests.record(Ok(cluster.admin().ask("GET", &operation.request().target, "").body.into())).unwrap();
        }
        let legacy = requests.finish();
        let aggregated = client.discover().unwrap();
        aggregated.resolve("widgets.e2e.example.com").map_err(|error| error.to_string())?;
        let [one, other] = [&legacy, &aggregated].map(|discovery| {
            let entries = discovery.preferred().map(|found| {
                (
                    &found.resource,
                    (
                        &found.short_names,
                        &found.categories,
                        BTreeSet::from_iter(&found.subresources),
                        found.supports("watch"),
                    ),
                )
            });
            entries.collect::<BTreeMap<_, _>>()
        });
        if one == other { Ok(aggregated) } else { Err(format!("{one:?}\n{other:?}")) }
    });
    assert_eq!(discovery.resolve("widget.e2e").unwrap().resource, Widget::resource());
    for (name, full) in [
        ("deploy", "deployments.apps"),
        ("Pod", "pods"),
        ("cm", "configmaps"),
        ("events", "events"),
        ("no", "nodes"),
        ("hpa", "horizontalpodautoscalers.v2.autoscaling"),
    ] {
        assert_eq!(discovery.resolve(name).unwrap().resource, full.parse().unwrap(), "{name}");
    }

    let deployments = discovery.resolve("deploy").unwrap();
    assert_eq!(deployments.subresources, ["scale", "status"]);
    assert_eq!(deployments.categories, ["all"]);
    let namespaces = Operation::raw(Verb::Get, "/api/v1/namespaces").unwrap();
    let table = namespaces.accept("application/json;as=Table;v=v1;g=meta.k8s.io").json::<serde_json::Value>();
    assert_eq!(client.execute(table).unwrap()["columnDefinitions"][1]["name"], "Status");

    let factory = Factory::new(client);
    let all = factory.follow_kinds(|found| Some(InformerSpec::<DynamicObject>::of(found.resource.clone())));
    let mut informers = Vec::new();
    for found in discovery.preferred().filter(|found| found.supports("watch")) {
        let resource = &found.resource;
        assert_eq!(discovery.resolve(&resource.to_string()).unwrap(), found);
        for name in [&*resource.kind, &found.singular].into_iter().chain(found.short_names.iter().map(String::as_str)) {
            assert_eq!(discovery.resolve(&format!("{name}.{}", resource.group)).unwrap(), found);
        }
        informers.push(factory.try_informer(InformerSpec::<DynamicObject>::of(resource.clone())).unwrap());
    }
    println!("{} watchable resources", informers.len());
    assert!(informers.len() >= if cluster.minor_version() >= 36 { 59 } else { 50 });
    factory.start();
    factory.synced(PATIENCE).unwrap();
    all.settled(PATIENCE).unwrap();
    // Events are followed once.
    assert_eq!(all.kinds().iter().filter(|it| it.state == KindState::Synced).count(), informers.len() - 1, "{all:?}");
    factory.stop(PATIENCE).unwrap();

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let on_tokio =
        runtime.block_on(async { informer_tokio::Client::connect(cluster.config("admin"))?.discover().await });
    assert_eq!(on_tokio.unwrap().resolve("deploy"), discovery.resolve("deploy"));
}
