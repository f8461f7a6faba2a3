//! The client tests for one runtime. `wait` completes a call, and `ready` wraps the result of a callback.
//! `inline!` is the body of a callback, and `complete!` completes a call inside it.

use super::adapter::caching::ListStrategy;
use super::adapter::connection::HttpVersion;
use super::adapter::monitoring::Verb;
use super::adapter::objects::{controller_reference, set_condition, set_controller_reference};
use super::adapter::requests::{FieldValidation, ObjectList, Operation, PatchType, PropagationPolicy};
use super::adapter::*;
use super::{RUNTIME, in_runtime, ready, wait};
use crate::client::fixtures::*;
use crate::harness::{Cluster, PATIENCE, cluster, eventually};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret, ServiceAccount};
use k8s_openapi::api::{events::v1::Event, policy::v1::PodDisruptionBudget, rbac::v1::ClusterRole};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};
use test_support::listen;

/// A client, an empty namespace, and the key of "a" in it.
fn setup(cluster: &Cluster, test: &str) -> (Client, String, Key) {
    let namespace = cluster.namespace(&format!("client-{RUNTIME}-{test}"));
    let key = Key::new(&namespace, "a");
    (Client::connect(cluster.config("admin")).unwrap().with_field_manager("suite"), namespace, key)
}

#[test]
#[ignore = "needs a real API server"]
fn get_then_update_changes_nothing() {
    let cluster = cluster();
    let (client, namespace, _) = setup(&cluster, "update");
    define_gauges(&cluster);
    let body = r#"{"apiVersion": "client.example.com/v1", "kind": "Gauge", "metadata": {"generateName": "g-"},
        "spec": {"single": [0.1, 3, 1e-7], "double": [0.9420000000000001, 0, 2, 100000000000000000, 1e20, 1e300]}}"#;
    let created = cluster.admin().must("POST", &Gauge::resource().path(Some(&namespace)), body);
    let key = Key::new(&namespace, created["metadata"]["name"].as_str().unwrap());
    let mut gauge: Gauge = wait(client.api().get(&key)).unwrap();
    let before = gauge.metadata.clone();
    assert_eq!(wait(client.api::<Gauge>().update(&key, &gauge)).unwrap().metadata, before);
    gauge.metadata.managed_fields = None;
    assert_eq!(wait(client.api::<Gauge>().update(&key, &gauge)).unwrap().metadata, before);
    let dynamic = client.api_of::<DynamicObject>(Gauge::resource());
    let object = Obj::of(wait(dynamic.get(&key)).unwrap()).unwrap();
    assert_eq!(json!(wait(dynamic.update(&object.key(), &object)).unwrap()), created);

    let error = wait(client.api::<Gauge>().update_status(&key, &gauge)).unwrap_err();
    assert!(error.is_not_found() && error.to_string().ends_with("lacks the subresource \"status\""), "{error}");
    let error = wait(dynamic.create(&namespace, &named(key.name()))).unwrap_err();
    assert!(error.is_already_exists() && !error.is_outcome_unknown(), "{error}");
    let error = wait(client.api::<Gauge>().merge_patch(&key, &json!({"spec": 1}))).unwrap_err();
    assert!(error.is_response_undecodable() && !error.is_outcome_unknown() && !error.is_not_sent(), "{error}");
    assert_eq!(json!(wait(dynamic.get(&key)).unwrap())["spec"], 1);
}

#[test]
#[ignore = "needs a real API server"]
fn dynamic_objects_from_a_paged_list_have_a_kind_and_can_be_written() {
    let cluster = cluster();
    let client = Client::connect(cluster.config("admin")).unwrap();
    let resource = Resource::cluster("flowcontrol.apiserver.k8s.io", "v1", "flowschemas", "");
    let api = client.api_of::<DynamicObject>(resource.clone());
    assert_eq!(wait(api.list("", &ListOptions::default())).unwrap().items[0].kind(), "FlowSchema");
    let factory = Factory::new(client);
    let informer = factory.informer_with(InformerSpec::<DynamicObject>::of(resource).strategy(ListStrategy::Paged));
    in_runtime(|| factory.start());
    wait(factory.synced(PATIENCE)).unwrap();
    let cached: Vec<_> = informer.lister().list().into_iter().collect();
    assert!(cached.iter().all(|schema| schema.kind() == "FlowSchema"));
    let written = wait(api.update(&cached[0].key(), &cached[0])).unwrap();
    assert_eq!(written.metadata().resource_version, cached[0].version().as_str());
    wait(factory.stop(PATIENCE)).unwrap();
}

#[test]
#[ignore = "needs a real API server"]
fn warnings_are_reported_once_however_many_there_are() {
    let cluster = cluster();
    let (_, namespace, _) = setup(&cluster, "warnings");
    define_gauges(&cluster);
    let mut gauge = json!({"metadata": {"generateName": "w-"}});
    (0..140).for_each(|index| gauge[format!("x{index}")] = 1.into());
    for version in [HttpVersion::Http1, HttpVersion::Auto] {
        let (sender, warnings) = mpsc::channel();
        let config = cluster.config("admin").with_http_version(version);
        let client =
            Client::connect(config.with_warning_handler(move |text| sender.send(text.to_owned()).unwrap())).unwrap();
        let factory = Factory::new(client.clone());
        let _informer = factory.informer_with(InformerSpec::<DynamicObject>::of(Gauge::resource()));
        in_runtime(|| factory.start());
        wait(factory.synced(PATIENCE)).unwrap();
        wait(factory.stop(PATIENCE)).unwrap();
        assert_eq!(warnings.try_iter().collect::<Vec<_>>(), ["client.example.com/v1 Gauge is deprecated"]);
        for expected in [140, 0] {
            wait(client.api_of::<DynamicObject>(Gauge::resource()).create(&namespace, &gauge)).unwrap();
            assert_eq!(warnings.try_iter().count(), expected);
        }
    }
}

#[test]
#[ignore = "needs a real API server"]
fn apply_tracks_field_ownership() {
    let cluster = cluster();
    let (client, _, key) = setup(&cluster, "apply");
    let maps = client.api::<ConfigMap>();
    let data = json!({"data": {"a": "1", "text": "\u{7f} \u{85} \u{2028} \u{1f600}\n"}});
    let first = wait(maps.apply(&key, &data)).unwrap();
    assert_eq!(json!(first.data), data["data"]);
    assert_eq!(wait(maps.apply(&key, &data)).unwrap(), first);
    let other = maps.field_manager("other");
    let change = json!({"data": {"a": "2"}});
    let conflict = wait(other.apply(&key, &change)).unwrap_err();
    assert!(conflict.is_conflict() && conflict.to_string().contains("\"suite\""), "{conflict}");
    wait(other.force().apply(&key, &change)).unwrap();
    assert_eq!(json!(wait(maps.apply(&key, &ConfigMap::default())).unwrap().data), change["data"]);

    let unnamed = Client::connect(cluster.config("admin").with_user_agent("agent/1")).unwrap().api::<ConfigMap>();
    assert!(wait(unnamed.apply(&key, &change)).unwrap_err().is_not_sent());
    let patched = wait(unnamed.force().merge_patch(&key, &json!({"data": {"b": "1"}}))).unwrap();
    assert!(patched.metadata.managed_fields.unwrap().iter().any(|entry| entry.manager.as_deref() == Some("agent")));
}

#[test]
#[ignore = "needs a real API server"]
fn patches_and_subresources() {
    let cluster = cluster();
    let (client, namespace, key) = setup(&cluster, "patch");
    let api = client.api::<Deployment>();
    let selector = json!({"matchLabels": {"app": "a"}});
    wait(api.apply(&key, &json!({"spec": {"selector": selector, "template": pod("one")}}))).unwrap();
    let containers = |deployment: Deployment| deployment.spec.unwrap().template.spec.unwrap().containers.len();
    assert_eq!(
        containers(wait(api.strategic_merge_patch(&key, &json!({"spec": {"template": pod("two")}}))).unwrap()),
        2
    );
    let remove = json!([{"op": "remove", "path": "/spec/template/spec/containers/1"}]);
    assert_eq!(containers(wait(api.json_patch(&key, &remove)).unwrap()), 1);
    assert_eq!(status_code(wait(api.json_patch(&key, &remove)).unwrap_err()), 422);

    wait(api.apply_status(&key, &json!({"status": {"replicas": 2}}))).unwrap();
    let scale = wait(api.scale(&key, 0)).unwrap();
    assert_eq!((scale.desired, scale.current, &*scale.selector), (0, 2, "app=a"));
    let mut scale: Value = wait(api.get_subresource(&key, "scale")).unwrap();
    scale["spec"]["replicas"] = 5.into();
    let _: Value = wait(api.update_subresource(&key, "scale", &scale)).unwrap();
    assert_eq!(wait(api.get_scale(&key)).unwrap().desired, 5);
    let accounts = client.api::<ServiceAccount>();
    wait(accounts.create(&namespace, &named("default"))).unwrap();
    let token: Value =
        wait(accounts.create_subresource(&Key::new(&namespace, "default"), "token", &json!({}))).unwrap();
    assert_eq!(token["kind"], "TokenRequest");
    assert_eq!(wait(client.execute(Operation::raw(Verb::Get, "/livez/ping").unwrap())).unwrap(), b"ok");

    let pods = client.api::<Pod>();
    let budgets = client.api::<PodDisruptionBudget>();
    wait(pods.apply(&key, &pod("one"))).unwrap();
    wait(pods.dry_run().evict(&key, PropagationPolicy::Background)).unwrap();
    let running = json!({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}});
    let _: Pod = wait(pods.patch_subresource(&key, "status", PatchType::StrategicMerge, &running)).unwrap();
    wait(budgets.apply(&key, &json!({"spec": {"selector": selector, "minAvailable": 1}}))).unwrap();
    // No controller processes the budget, so the server asks for a delay, which does not fit in this timeout.
    let hurried = client.clone().timeout(Duration::from_secs(10)).api::<Pod>();
    let refused = wait(hurried.evict(&key, DeleteOptions::default())).unwrap_err();
    assert_eq!((refused.retry_after(), status_code(refused)), (Some(Duration::from_secs(10)), 429));
    let mut conditions: Vec<k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition> = Vec::new();
    let condition = Condition::new("Checked", true, "Test", "").observed_generation(1);
    assert!(set_condition(&mut conditions, condition.clone()));
    let status = json!({"status": {"observedGeneration": 1, "disruptionsAllowed": 1, "conditions": conditions}});
    let stored = wait(budgets.merge_patch_status(&key, &status)).unwrap();
    assert!(!set_condition(&mut stored.status.unwrap().conditions.unwrap(), condition));
    wait(pods.evict(&key, DeleteOptions::default())).unwrap();
    assert!(wait(pods.get(&key)).unwrap_err().is_not_found());
}

#[test]
#[ignore = "needs a real API server"]
fn lists_collection_deletes_and_dry_runs() {
    let cluster = cluster();
    let (client, namespace, key) = setup(&cluster, "list");
    let maps = client.api::<ConfigMap>();
    let all = ListOptions::default().page_size(2);
    for (name, tier) in [("a", "x"), ("b", "y"), ("c", "x"), ("d", "x"), ("e", "x")] {
        wait(maps.create(&namespace, &json!({"metadata": {"name": name, "labels": {"tier": tier}}}))).unwrap();
    }
    let names =
        |list: ObjectList<ConfigMap>| list.items.into_iter().flat_map(|map| map.metadata.name).collect::<String>();
    assert_eq!(names(wait(maps.list_page(&namespace, &all, None)).unwrap()), "ab");
    let before = wait(maps.list(&namespace, &all)).unwrap();
    assert_eq!(names(before.clone()), "abcde");

    let dry = maps.dry_run();
    wait(dry.create(&namespace, &named("f"))).unwrap();
    wait(dry.update(&key, &named("a"))).unwrap();
    assert!(wait(dry.apply(&key, &json!({"data": {"a": "1"}}))).unwrap().data.is_some());
    for options in [DeleteOptions::default(), PropagationPolicy::Background.into()] {
        assert!(!wait(dry.delete(&key, &options)).unwrap().is_gone());
        wait(dry.delete_collection(&namespace, &all, &options)).unwrap();
    }
    let misspelled = json!({"metadata": {"name": "f"}, "dta": 1});
    let strict = maps.field_validation(FieldValidation::Strict);
    assert_eq!(status_code(wait(strict.create(&namespace, &misspelled)).unwrap_err()), 400);
    assert_eq!(wait(maps.list(&namespace, &all)).unwrap().items, before.items);

    let some = all.clone().labels("tier in (x, z)".parse().unwrap()).fields("metadata.name!=c".parse().unwrap());
    wait(maps.delete_collection(&namespace, &some, DeleteOptions::default())).unwrap();
    let here = all.fields(FieldSelector::eq("metadata.namespace", &namespace).unwrap());
    assert_eq!(names(wait(maps.list("", &here)).unwrap()), "bc");
}

#[test]
#[ignore = "needs a real API server"]
fn finalizer_is_removed_only_after_cleanup_and_keeps_the_others() {
    const OURS: &str = "example.com/ours";
    let cluster = cluster();
    let (client, namespace, key) = setup(&cluster, "finalizer");
    let maps = client.api::<ConfigMap>();
    let read = || Obj::of(wait(maps.get(&key)).unwrap()).unwrap();
    let failing = || ready(Err(ReconcileError::retry("the cleanup has failed")));
    let stale = Obj::of(wait(maps.create(&namespace, &named("a"))).unwrap()).unwrap();
    let current = wait(maps.add_finalizer(&stale, "example.com/theirs")).unwrap();
    assert!(wait(maps.reconcile_finalizer(&stale, OURS, failing)).unwrap_err().message().contains("409 Conflict"));
    let live = wait(maps.reconcile_finalizer(&current, OURS, failing)).unwrap().unwrap();
    assert!(Obj::ptr_eq(&live, &wait(maps.reconcile_finalizer(&live, OURS, failing)).unwrap().unwrap()));
    for (conflicts, succeeds) in [(4, true), (5, false)] {
        let mut versions = std::iter::repeat_n(&stale, conflicts);
        let result = wait(maps.retry_on_conflict(|| maps.update(&key, versions.next().unwrap_or(&live))));
        assert_eq!(result.is_ok(), succeeds, "{result:?}");
    }

    let mut child = ConfigMap::default();
    child.metadata.namespace = Some(namespace.clone());
    set_controller_reference(&live, &mut child.metadata).unwrap();
    let child = wait(maps.apply(&Key::new(&namespace, "child"), &child)).unwrap();
    assert_eq!(child.metadata.owner_references.unwrap(), [controller_reference(&*live).unwrap().into()]);

    assert_eq!(wait(maps.delete(&key, DeleteOptions::default())).unwrap().finalizers(), ["example.com/theirs", OURS]);
    assert_eq!(wait(maps.reconcile_finalizer(&read(), OURS, failing)).unwrap_err().message(), "the cleanup has failed");
    let terminating = read();
    assert_eq!(terminating.metadata.finalizers().count(), 2);
    assert!(wait(maps.reconcile_finalizer(&terminating, OURS, || ready(Ok(())))).unwrap().is_none());
    assert!(wait(maps.reconcile_finalizer(&read(), OURS, failing)).unwrap().is_none());
    wait(maps.remove_finalizer(&read(), "example.com/theirs")).unwrap();
    assert!(wait(maps.get(&key)).unwrap_err().is_not_found());
    wait(maps.remove_finalizer(&terminating, OURS)).unwrap();
    assert!(wait(maps.reconcile_finalizer(&stale, OURS, failing)).unwrap().is_none());
}

#[test]
#[ignore = "needs a real API server"]
fn finalizer_cleanup_that_writes_to_its_object_runs_once() {
    let cluster = cluster();
    let (client, namespace, key) = setup(&cluster, "cleanup");
    let pods = client.api::<Pod>();
    let mut body = pod("one");
    body["metadata"] = json!({"name": "a", "finalizers": ["a.io/theirs", "a.io/ours", "a.io/ours"]});
    wait(pods.create(&namespace, &body)).unwrap();
    let stale = Obj::of(wait(pods.delete(&key, DeleteOptions::default())).unwrap().into_object().unwrap()).unwrap();
    let cleanups = AtomicUsize::new(0);
    let reconcile = || {
        let cleanup = || {
            inline!({
                cleanups.fetch_add(1, Ordering::SeqCst);
                for phase in ["Running", "Failed"] {
                    complete!(pods.merge_patch_status(&key, &json!({"status": {"phase": phase}})))?;
                }
                // Moves our entries to other indexes.
                complete!(pods.remove_finalizer(&stale, "a.io/theirs"))?;
                Ok(())
            })
        };
        assert!(wait(pods.reconcile_finalizer(&stale, "a.io/ours", cleanup)).unwrap().is_none());
    };
    reconcile();
    assert_eq!(wait(pods.get_opt(&key)).unwrap(), None);
    reconcile();
    let successor = wait(pods.create(&namespace, &body)).unwrap();
    reconcile();
    wait(pods.remove_finalizer(&stale, "a.io/ours")).unwrap();
    assert_eq!((wait(pods.get_opt(&key)).unwrap(), cleanups.into_inner()), (Some(successor), 1));
}

#[test]
#[ignore = "needs a real API server"]
fn finalizers_that_a_transform_dropped_are_kept_and_finalized() {
    let cluster = cluster();
    let (client, namespace, key) = setup(&cluster, "hidden");
    define_gauges(&cluster);
    for resource in [ConfigMap::resource(), Gauge::resource()] {
        let (sender, codes) = mpsc::channel();
        let client = client.with_request_hook(Arc::new(move |report| sender.send(report.code.unwrap()).unwrap()));
        let api = client.api_of::<DynamicObject>(resource);
        let cached = || Obj::of(wait(api.get(&key)).unwrap().without(&["metadata", "finalizers"])).unwrap();
        wait(api.create(&namespace, &named("a"))).unwrap();
        wait(api.add_finalizer(&cached(), "a.io/theirs")).unwrap();
        assert_eq!(codes.try_iter().collect::<Vec<_>>(), [201, 200, 200], "the usual case takes one patch");
        for _ in 0..2 {
            let added = wait(api.add_finalizer(&cached(), "a.io/ours")).unwrap();
            assert_eq!(added.metadata().finalizers, ["a.io/theirs", "a.io/ours"]);
        }
        assert_eq!(status_code(wait(api.add_finalizer(&cached(), "not a name")).unwrap_err()), 422);
        assert!(!wait(api.delete(&key, DeleteOptions::default())).unwrap().is_gone());
        wait(api.reconcile_finalizer(&cached(), "a.io/ours", || ready(Ok(())))).unwrap();
        assert_eq!(wait(api.get(&key)).unwrap().metadata().finalizers, ["a.io/theirs"]);
        wait(api.remove_finalizer(&cached(), "a.io/theirs")).unwrap();
        assert!(wait(api.get_opt(&key)).unwrap().is_none());
    }
}

#[test]
#[ignore = "needs a real API server"]
fn metadata_only_objects_keep_their_kind_and_never_replace_the_data() {
    let cluster = cluster();
    let (client, namespace, key) = setup(&cluster, "metadata");
    let secrets = client.api::<Secret>();
    let partials = client.api::<MetadataOnly<Secret>>();
    let whole = wait(secrets.apply(&key, &json!({"data": {"k": "dg=="}}))).unwrap();
    wait(partials.update(&key, &whole)).unwrap();

    let factory = Factory::new(client.clone());
    let spec = InformerSpec::<MetadataOnly<DynamicObject>>::of(Secret::resource()).namespace(&namespace);
    let cache = factory.informer_with(spec).lister();
    in_runtime(|| factory.start());
    wait(factory.synced(PATIENCE)).unwrap();
    let cached = cache.get(&key).unwrap();
    wait(factory.stop(PATIENCE)).unwrap();
    assert_eq!(json!(cached)["metadataOf"], "v1/Secret");
    let mut restored: MetadataOnly<DynamicObject> = serde_json::from_value(json!(cached)).unwrap();
    let read = wait(client.api_of(Secret::resource()).get(&key)).unwrap();
    for owner in [&*cached, &restored, &read] {
        assert_eq!(controller_reference(owner), controller_reference(&whole));
    }

    restored.metadata.finalizers.push("a.io/added".into());
    assert!(wait(partials.update(&key, &wait(partials.get(&key)).unwrap())).unwrap_err().is_not_sent());
    assert!(wait(secrets.update(&key, &json!(restored))).unwrap_err().is_not_sent());
    let patched = wait(secrets.field_validation(FieldValidation::Strict).merge_patch(&key, &restored)).unwrap();
    assert_eq!(patched.data, whole.data);
    assert_eq!(wait(partials.delete(&key, DeleteOptions::default())).unwrap().finalizers(), ["a.io/added"]);

    let pods = client.api::<MetadataOnly<Pod>>();
    wait(pods.apply(&key, &pod("one"))).unwrap();
    assert_eq!(wait(pods.get_subresource::<Value>(&key, "status")).unwrap()["status"]["phase"], "Pending");
}

#[test]
#[ignore = "needs a real API server"]
fn collection_larger_than_one_response_is_listed_and_deleted() {
    let cluster = cluster();
    let (client, namespace, _) = setup(&cluster, "large");
    let (sender, requests) = mpsc::channel();
    let client = client.timeout(10 * PATIENCE).with_request_hook(Arc::new(move |_| sender.send(()).unwrap()));
    let secrets = client.api_of::<DynamicObject>(Secret::resource());
    let partials = client.api::<MetadataOnly<Secret>>();
    let body = json!({"metadata": {"generateName": "s-"}, "data": {"k": "AAAA".repeat(300_000)}}).to_string();
    for _ in 0..60 {
        cluster.admin().must("POST", &Secret::resource().path(Some(&namespace)), &body);
    }
    let all = ListOptions::default();
    assert_eq!((wait(partials.list(&namespace, &all)).unwrap().items.len(), requests.try_iter().count()), (60, 1));
    assert_eq!((wait(secrets.list(&namespace, &all)).unwrap().items.len(), requests.try_iter().count()), (60, 3));
    wait(secrets.delete_collection(&namespace, &all, DeleteOptions::default())).unwrap();
    assert!(wait(secrets.list(&namespace, &all)).unwrap().items.is_empty());
}

#[test]
#[ignore = "needs a real API server"]
fn recorder_of_a_standby_limits_a_flood_and_is_flushed_at_shutdown() {
    let cluster = cluster();
    let (client, namespace, _) = setup(&cluster, "flood");
    let [noisy, quiet] =
        ["a", "b"].map(|name| wait(client.api::<ConfigMap>().create(&namespace, &named(name))).unwrap());
    let options = ManagerOptions::new().leader_election(LeaderElection::new("never-acquired")).handle_signals(false);
    let manager = Manager::new(client.clone(), options).unwrap();
    let recorder = manager.factory().client().event_recorder("example.com/suite");
    recorder.warning(&quiet, "Failed", "Sync", "first");
    assert!(wait(recorder.flush(PATIENCE)));
    (0..300).for_each(|id| recorder.warning(&noisy, "Failed", "Sync", format_args!("request id {id}")));
    assert!(wait(recorder.flush(PATIENCE)));
    let written = || wait(client.api::<Event>().list(&namespace, &ListOptions::default())).unwrap().items.len();
    assert_eq!((written(), recorder.dropped()), (26, 275));

    recorder.warning(&quiet, "Failed", "Sync", "last");
    manager.handle().stop();
    wait(manager.run()).unwrap();
    assert!(wait(recorder.flush(Duration::ZERO)), "nothing is left");
    assert!(written() == 27 || recorder.dropped() == 276);
}

#[test]
#[ignore = "needs a real API server"]
fn recorder_writes_series_and_counts_rejected_events() {
    let cluster = cluster();
    let (client, namespace, _) = setup(&cluster, "events");
    let map = wait(client.api::<ConfigMap>().create(&namespace, &named("a"))).unwrap();
    let role: ClusterRole = wait(client.api().get(&"system:basic-user".parse().unwrap())).unwrap();
    let recorder = client.event_recorder("example.com/suite");
    for repeats in [1, 1, 48] {
        in_runtime(|| (0..repeats).for_each(|_| recorder.normal(&map, "Synced", "Sync", "€".repeat(1000))));
        assert!(wait(recorder.flush(PATIENCE)));
    }
    (0..3).for_each(|_| recorder.warning(&role, RUNTIME, "Check", "cluster-scoped"));
    recorder.warning(&map, "", "", "the server requires a reason");
    assert!(wait(recorder.flush(PATIENCE)));
    assert_eq!(recorder.dropped(), 1);
    for (namespace, reason, uid, count) in
        [(&*namespace, "Synced", map.metadata.uid, 50), ("default", RUNTIME, role.metadata.uid, 3)]
    {
        let select = ListOptions::default().fields(FieldSelector::eq("reason", reason).unwrap());
        let events = wait(client.api::<Event>().list(namespace, &select)).unwrap().items.into_iter();
        let events: Vec<_> = events.map(|event| (event.regarding.unwrap().uid, event.series.unwrap().count)).collect();
        assert_eq!(events, [(uid, count)]);
    }
}

#[test]
#[ignore = "needs a real API server"]
fn hooks_report_writes_and_fences_stop_them() {
    let cluster = cluster();
    let (client, namespace, key) = setup(&cluster, "hooks");
    // Closes between the check at the start of the call and the check on the connection.
    let open = AtomicBool::new(true);
    let fenced = client.with_write_fence(Arc::new(move || open.swap(false, Ordering::SeqCst))).api::<ConfigMap>();
    assert!(wait(fenced.create(&namespace, &named("a"))).unwrap_err().is_not_sent());
    assert!(wait(fenced.get(&key)).unwrap_err().is_not_found());

    let (sender, reports) = mpsc::channel();
    let maps =
        client.with_request_hook(Arc::new(move |report| sender.send(report.clone()).unwrap())).api::<ConfigMap>();
    let written = || reports.try_iter().last().unwrap().written;
    for finalizers in [&[][..], &["example.com/f"]] {
        let body = json!({"metadata": {"generateName": "h-", "finalizers": finalizers}});
        wait(maps.dry_run().create(&namespace, &body)).unwrap();
        assert!(written().is_none());
        let map = Obj::of(wait(maps.create(&namespace, &body)).unwrap()).unwrap();
        let create = written().unwrap();
        assert!(create.key == map.key() && create.version.unwrap() == map.version() && !create.is_delete);
        let deletion = wait(maps.delete(&map.key(), DeleteOptions::default())).unwrap();
        assert!(written().is_some_and(|delete| delete.is_delete && delete.uid.unwrap() == map.uid()));
        if let Some(terminating) = deletion.into_object().and_then(Obj::of) {
            wait(maps.remove_finalizer(&terminating, finalizers[0])).unwrap();
            assert!(written().unwrap().is_delete);
        }
    }

    let limited = client.with_rate_limit(0.0001, 1);
    let sent = |client: &Client| !wait(client.api::<ConfigMap>().get(&key)).unwrap_err().is_not_sent();
    assert_eq!([&limited, &limited.clone(), &limited.without_rate_limit()].map(sent), [true, false, true]);
}

#[test]
#[ignore = "needs a real API server, and is slow"]
fn slow_default_timeout_outlasts_a_fail_open_webhook() {
    let cluster = cluster();
    let (client, namespace, _) = setup(&cluster, "webhook");
    let (silent, address) = listen();
    silent.set_nonblocking(true).unwrap();
    // The server gives each TLS handshake 10 s, and calls mutating webhooks one after another.
    let webhooks = ["a", "b", "c"].map(|name| {
        json!({
            "name": format!("{name}.example.com"), "failurePolicy": "Ignore", "timeoutSeconds": 10, "sideEffects": "None",
            "admissionReviewVersions": ["v1"], "clientConfig": {"url": format!("https://{address}")},
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
            "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["configmaps"]}],
        })
    });
    let body = json!({"metadata": {"name": namespace}, "webhooks": webhooks}).to_string();
    cluster.admin().must("POST", "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations", &body);
    eventually("a create passes through the webhooks", || {
        wait(client.api::<ConfigMap>().create(&namespace, &json!({"metadata": {"generateName": "w-"}}))).unwrap();
        silent.accept().map_err(|error| error.to_string())
    });
}

/// Needs no cluster.
#[test]
fn retry_after_is_awaited_and_a_lost_response_is_not_retried() {
    let (listener, address) = listen();
    let client = Client::connect(Config::from_url(&format!("http://{address}")).unwrap()).unwrap();
    let server = std::thread::spawn(move || {
        ["HTTP/1.1 429 Too Many Requests\r\nRetry-After: 1\r\n\r\ntry later", ""].map(|response| {
            let mut socket = listener.accept().unwrap().0;
            BufReader::new(&socket).lines().find(|line| line.as_ref().unwrap().is_empty());
            let received = Instant::now();
            socket.write_all(response.as_bytes()).unwrap();
            received
        })
    });
    let error = wait(client.api::<Pod>().delete(&Key::new("web", "a"), DeleteOptions::default())).unwrap_err();
    assert!(error.is_outcome_unknown() && !error.is_not_sent(), "{error}");
    let [first, second] = server.join().unwrap();
    assert!(second - first >= Duration::from_secs(1));
}

/// Needs no cluster.
#[test]
fn read_is_retried_after_a_reset_or_eof_at_any_point() {
    const RESPONSE: &str = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";
    for linger in [None, Some(Duration::ZERO)] {
        let (listener, address) = listen();
        let config = Config::from_url(&format!("http://{address}")).unwrap();
        let server = std::thread::spawn(move || {
            [0, 10, RESPONSE.len() - 1, RESPONSE.len()].map(|length| {
                let mut socket = listener.accept().unwrap().0;
                let lines = BufReader::new(&socket).lines().map(Result::unwrap).take_while(|line| !line.is_empty());
                let accepts_gzip = lines.filter(|line| line == "accept-encoding: gzip").count() == 1;
                socket.write_all(&RESPONSE.as_bytes()[..length]).unwrap();
                socket2::SockRef::from(&socket).set_linger(linger.filter(|_| length < RESPONSE.len())).unwrap();
                accepts_gzip
            })
        });
        let body = wait(Client::connect(config).unwrap().execute(Operation::raw(Verb::Get, "/x").unwrap()));
        assert_eq!(body.unwrap(), b"ok");
        assert_eq!(server.join().unwrap(), [true; 4]);
    }
}

#[test]
#[ignore = "needs a real API server"]
fn raw_value_is_applied_as_written() {
    let cluster = cluster();
    let (client, _, key) = setup(&cluster, "raw-value");
    let maps = client.api::<ConfigMap>();
    for data in
        ["{\"v\": \"a\u{85}b\u{2028}c\u{7f}\"}", r#"{"v": "\ud83d\ude00"}"#, r#"{"v": "a\/b"}"#, "{\"v\"\n:\t\"a\"}"]
    {
        let raw = serde_json::value::RawValue::from_string(format!(r#"{{"data": {data}}}"#)).unwrap();
        let stored = wait(maps.apply(&key, &raw)).unwrap();
        assert_eq!(json!(stored.data), serde_json::from_str::<Value>(data).unwrap());
    }
}

#[test]
#[ignore = "needs a real API server"]
fn update_from_a_partial_type_erases_nothing() {
    let cluster = cluster();
    let (client, _, key) = setup(&cluster, "partial");
    let whole = client.api::<Deployment>();
    let spec = json!({"minReadySeconds": 5, "selector": {"matchLabels": {"app": "a"}}, "template": pod("one")});
    wait(whole.apply(&key, &json!({"metadata": {"labels": {"a": "b"}}, "spec": spec}))).unwrap();
    let before =
        wait(whole.merge_patch_status(&key, &json!({"status": {"replicas": 1, "collisionCount": 3}}))).unwrap();
    let api = client.api::<PartialDeployment>();

    let mut partial = wait(api.get(&key)).unwrap();
    assert_eq!(json!(wait(whole.update(&key, &partial)).unwrap()), json!(before), "not even the version changes");

    partial.metadata.labels = Default::default();
    partial.spec.min_ready_seconds = None;
    partial.spec.template.spec.containers.push(PartialContainer { name: "two".into(), image: "i".into() });
    partial.status.replicas = 9;
    let preview = wait(whole.dry_run().update(&key, &partial)).unwrap();
    let stale = partial;
    let mut partial = wait(api.update(&key, &stale)).unwrap();
    let after = json!(wait(whole.get(&key)).unwrap());
    let mut expected = json!(before.spec);
    expected.as_object_mut().unwrap().remove("minReadySeconds");
    let containers = expected["template"]["spec"]["containers"].as_array_mut().unwrap();
    containers.push(containers[0].clone());
    containers[1]["name"] = "two".into();
    assert_eq!((&after["spec"], &json!(preview.spec)), (&expected, &expected));
    assert_eq!((&after["metadata"]["labels"], &after["status"]), (&Value::Null, &json!(before.status)));
    assert!(wait(api.update(&key, &stale)).unwrap_err().is_conflict());

    partial.status.replicas = 2;
    let status = wait(whole.update_status(&key, &partial)).unwrap().status;
    assert_eq!(json!(status), json!({"replicas": 2, "collisionCount": 3}));

    let mut scale: PartialScale = wait(api.get_subresource(&key, "scale")).unwrap();
    scale.spec.insert("replicas".into(), 4);
    let scaled: Value = wait(api.update_subresource(&key, "scale", &scale)).unwrap();
    assert_eq!(scaled["spec"]["replicas"], 4);

    let mut partial = wait(api.get(&key)).unwrap();
    partial.spec.template.spec.containers[0].image = "other".into();
    let mut expected = json!(wait(whole.get(&key)).unwrap().spec);
    expected["template"]["spec"]["containers"][0]["image"] = "other".into();
    assert_eq!(json!(wait(whole.update(&key, &partial)).unwrap().spec), expected);
    assert!(
        wait(api.update(&key, &PartialDeployment { metadata: stale.metadata, ..partial })).unwrap_err().is_conflict()
    );
}

#[test]
#[ignore = "needs a real API server"]
fn update_from_a_complete_type_is_not_refused_for_the_defaults_of_the_server() {
    let cluster = cluster();
    let (client, namespace, key) = setup(&cluster, "complete");
    define_routes(&cluster);
    let api = client.api::<Route>();
    let spec = json!({"note": "n", "rules": [{"host": "a"}, {"host": "b", "weight": 5}]});
    let mut route = wait(api.create(&namespace, &json!({"metadata": {"name": "a"}, "spec": spec}))).unwrap();
    route.spec.note = None;
    route.spec.rules.reverse();
    route.spec.rules[0].weight = None;
    route.spec.rules[1].host = "c".into();
    wait(api.update(&key, &route)).unwrap();
    let stored = json!(wait(client.api_of::<DynamicObject>(Route::resource()).get(&key)).unwrap());
    let rules = ["b", "c"].map(|host| json!({"host": host, "weight": 1, "optional": false}));
    assert_eq!(stored["spec"], json!({"rules": rules}));
}
