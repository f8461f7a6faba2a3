//! Both servers refuse the same Pod templates, with the same cause.

use super::raw::{send, verdict};
use super::validation::object;
use informer_blocking::prelude::*;
use informer_testkit::Cluster;
use serde_json::{Value, json};

on_both_servers!(invalid_templates_are_refused);

/// Each line has a kind, the verdict on a create, and fields with their values. `pod` and `container` stand for their paths.
const CASES: &str = include_str!("templates.txt");

fn workload(kind: &str) -> (Value, &'static str) {
    match kind {
        "CronJob" => {
            let spec = json!({"schedule": "0 0 1 1 *", "jobTemplate": {"spec": object("Job")["spec"]}});
            (json!({"apiVersion": "batch/v1", "kind": kind, "spec": spec}), "spec.jobTemplate.spec.template.spec")
        }
        "Pod" => (object(kind), "spec"),
        _ => (object(kind), "spec.template.spec"),
    }
}

fn invalid_templates_are_refused(cluster: Cluster) {
    let mut wrong = Vec::new();
    for (number, line) in CASES.lines().enumerate().filter(|(_, line)| !line.is_empty()) {
        let [kind, expected, edits @ ..] = &line.split(" | ").collect::<Vec<_>>()[..] else { panic!("{line}") };
        let (mut object, pod) = workload(kind);
        let expand = |text: &str| text.replace("container.", "pod.containers[0].").replace("pod.", &format!("{pod}."));
        object["metadata"]["name"] = format!("case-{number}").into();
        for edit in edits {
            let (path, value) = edit.split_once(' ').unwrap();
            let field = expand(path).replace("[0]", ".0").split('.').fold(&mut object, |parent, step| match step {
                "0" => &mut parent[0],
                name => &mut parent[name],
            });
            *field = serde_json::from_str(value).expect(line);
        }
        let version = object["apiVersion"].as_str().unwrap();
        let api = if version == "v1" { "api" } else { "apis" };
        let path = format!("/{api}/{version}/namespaces/default/{}s?dryRun=All", kind.to_lowercase());
        let response = send(&cluster, "POST", &path, &object);
        if verdict(&response) != expand(expected) {
            wrong.push(format!("{line}\n    {}: {}", verdict(&response), response["message"]));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));

    let mut deployment = object("Deployment");
    deployment["spec"]["template"]["spec"]["containers"][0]["resources"] = json!({"limits": {"memory": "1GB"}});
    let response = send(&cluster, "APPLY", "/apis/apps/v1/namespaces/default/deployments/a", &deployment);
    assert_eq!(verdict(&response), "500");
    assert!(response["message"].as_str().unwrap().contains("quantities must match"), "{response}");
}

#[test]
fn invalid_child_is_a_problem_of_the_reconcile() {
    let cluster = Cluster::simulated().unwrap();
    cluster.apply(super::MAP).unwrap();
    let factory: Factory = cluster.factory().unwrap();
    let [maps, deployments] = ["configmaps", "deployments.apps"]
        .map(|name| factory.informer_with(InformerSpec::<DynamicObject>::of(name.parse().unwrap())));
    let reconciler = Controller::new(maps).field_manager("test").manages(&deployments).reconcile(|parent, cx| {
        let mut child = object("Deployment");
        child["metadata"]["name"] = "a".into();
        child["spec"]["template"]["metadata"]["labels"]["version"] = "app:1".into();
        cx.apply_child(&parent, child)?;
        Ok(End::complete())
    });
    reconciler.start();
    let problems = cluster.wait_idle(&factory).unwrap().problems;
    assert!(
        problems.len() == 1 && problems[0].contains(r#"spec.template.labels: Invalid value: "app:1""#),
        "{problems:?}"
    );
    assert_eq!(cluster.get("deployments", "a").unwrap(), None);
}
