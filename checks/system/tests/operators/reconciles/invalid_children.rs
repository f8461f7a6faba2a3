//! Children that are refused because they would not do what they state, and the healthy ones that look the same.

use super::*;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::networking::v1::NetworkPolicy;

/// Applies each child, and fails unless its error contains the text beside it. A healthy child has no text.
#[track_caller]
fn assert_outcomes(cases: Vec<(Child, &'static str)>) {
    let site = Site::simulated();
    let children = Arc::new(Vec::from_iter(cases.iter().map(|(child, _)| child.clone())));
    let running = site.run(&site.operator().controller(move |dbs| {
        let children = Arc::clone(&children);
        let dbs = declare(dbs).manages_kind::<NetworkPolicy>().manages_kind::<Deployment>().manages_kind::<Secret>();
        let reconciler = dbs.manages_kind::<Db>().reconcile(move |db, cx| {
            let child = db.spec["case"].as_u64().map(|index| children[index as usize].clone());
            async move {
                if let Some(child) = child {
                    cx.apply_child(&db, child).await?;
                }
                Ok(End::paused())
            }
        });
        reconciler.may_prune::<Db>()
    }));
    for index in 0..cases.len() {
        site.create(&format!("case-{index}"), json!({"case": index}));
    }
    site.cluster.wait_idle(running.factory()).unwrap();
    let wrong = cases.iter().enumerate().filter_map(|(index, (_, error))| {
        let ready = site.ready(&format!("case-{index}"));
        let expected = if error.is_empty() { "Unknown Paused" } else { error };
        (!ready.contains(expected)).then(|| format!("case {index} lacks {expected:?}: {ready}"))
    });
    assert_eq!(Vec::from_iter(wrong), [""; 0]);
}

/// Each has a name of its own.
fn object(resource: Resource, mut contents: Value) -> Child {
    static COUNT: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(0);
    contents["apiVersion"] = resource.api_version().into();
    contents["kind"] = json!(resource.kind);
    contents["metadata"]["name"] = format!("child-{}", COUNT.fetch_add(1, std::sync::atomic::Ordering::Relaxed)).into();
    Child::new(contents)
}

fn admitting(selector: Value) -> Child {
    object(NetworkPolicy::resource(), json!({"spec": {"ingress": [{"from": [{"namespaceSelector": selector}]}]}}))
}

fn deployment(pod: Value) -> Child {
    let mut spec = stateful_set("web", "web", "config")["spec"].take();
    spec["template"]["spec"].as_object_mut().unwrap().extend(pod.as_object().unwrap().clone());
    object(Deployment::resource(), json!({"spec": spec}))
}

#[test]
fn selector_with_a_label_that_has_no_value_is_refused() {
    let unset = json!({"matchLabels": {"team": null}});
    let service = |selector| object(Service::resource(), json!({"spec": {"clusterIP": "None", "selector": selector}}));
    let custom = |spec| object(Db::resource(), json!({"spec": spec}));
    let expression =
        |operator, values| json!({"matchExpressions": [{"key": "a", "operator": operator, "values": values}]});
    let term = json!({"labelSelector": unset, "topologyKey": "zone"});
    let affinity = json!({"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}});
    assert_outcomes(vec![
        (admitting(unset.clone()), "/spec/ingress/0/from/0/namespaceSelector/matchLabels/team is null"),
        (admitting(json!({"matchLabels": {"a": "b", "team": null}})), "matchLabels/team is null"),
        (admitting(unset.clone()).keep_nulls(), "matchLabels/team is null"),
        (admitting(unset.clone()).create_only(), "matchLabels/team is null"),
        (admitting(unset.clone()).shared().keep(), "matchLabels/team is null"),
        (admitting(expression("NotIn", json!([null]))), "matchExpressions/0/values/0 is null"),
        (service(json!({"app": "a", "tier": null})), "/spec/selector/tier is null"),
        (deployment(json!({"affinity": affinity})), "labelSelector/matchLabels/team is null"),
        (custom(json!({"endpoints": unset})), "/spec/endpoints/matchLabels/team is null"),
        // A struct writes these for a selector that is meant to match everything.
        (admitting(json!({"matchLabels": null, "matchExpressions": null})), ""),
        (admitting(expression("Exists", json!(null))), ""),
        (admitting(json!({"matchLabels": {"team": ""}})), ""),
        (service(json!(null)), ""),
        (custom(json!({"selector": {"matchLabels": null}})), ""),
        (custom(json!({"values": unset})).keep_nulls(), ""),
        (object(ConfigMap::resource(), json!({"metadata": {"labels": {"team": null}}, "data": {"a": null}})), ""),
    ]);
}

#[test]
fn pointer_to_a_field_that_the_kind_lacks_is_refused() {
    let map = || object(ConfigMap::resource(), json!({"data": {"a": "1"}}));
    let web = || deployment(json!({}));
    let policy = || admitting(json!({}));
    assert_outcomes(vec![
        (map().exact("/date"), r#"cannot make "/date" exact: ConfigMap has no field "date""#),
        (map().exact("/data").release("/date/notes"), r#"cannot release "/date/notes""#),
        (map().recreate().immutable("/Data"), r#"cannot name "/Data" as immutable"#),
        (map().release("/metadata/annotations/example.com/note"), "~1"),
        (policy().release("/spec/egres"), r#"has no field "egres" in /spec"#),
        (policy().release("/spec/egress/0"), "no name"),
        (web().release("/spec/template/spec/containers/*/resource"), r#"no field "resource""#),
        (web().exact("/spec/template/containers"), r#"no field "containers""#),
        (web().exact("/spec/template/spec/initContainers/setup/environment"), r#"no field "environment""#),
        (map().exact("/binaryData").exact("/metadata/labels").release("/data/any.key"), ""),
        (map().release("/metadata/annotations/example.com~1note").recreate().immutable("/data/*"), ""),
        (policy().release("/spec/egress").release("/spec/podSelector/matchLabels/app"), ""),
        (web().release("/spec/template/spec/initContainers/*/resources/limits/cpu").release("/spec/replicas"), ""),
        (web().exact("/spec/template/spec/volumes/data/emptyDir").exact("/spec/template/spec/containers/db"), ""),
        (object(Secret::resource(), json!({})).exact("/stringData").release("/stringData/token"), ""),
        // A field that the child states may be newer than the library, and the server checks it.
        (deployment(json!({"newerField": {"a": 1}})).release("/spec/template/spec/newerField/b"), "not declared"),
        (object(Db::resource(), json!({"spec": {}})).exact("/spec/anything").release("/spec/other"), ""),
    ]);
}
