//! `informer watch` on a cluster: writers, Secrets, kubectl's forms of arguments, and denied requests.

use super::{Running, informer};
use informer_blocking::{Client, DynamicObject, Key};
use informer_testkit::Cluster;
use serde_json::json;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use test_support::http::Endpoint;

const SECRETS: &str = "/api/v1/namespaces/default/secrets";

fn watch(kubeconfig: &Path, arguments: &str) -> Command {
    let mut command = informer(&["watch"]);
    command
        .args(arguments.split(' '))
        .env("KUBECONFIG", kubeconfig)
        .env_remove("NO_COLOR")
        .env_remove("CLICOLOR_FORCE");
    command
}

fn start(command: &mut Command) -> Running {
    let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
    Running { lines: BufReader::new(child.stdout.take().unwrap()).lines(), child }
}

/// The output up to the first line that contains `text`.
fn read_until(watch: &mut Running, text: &str) -> String {
    let mut output = String::new();
    while !output.contains(text) {
        output += &(watch.line() + "\n");
    }
    output
}

#[test]
fn changes_on_the_simulator() {
    let folder = tempfile::tempdir().unwrap();
    let kubeconfig = folder.path().join("config");
    let mut served = Running::start(&["serve", "--write-kubeconfig", kubeconfig.to_str().unwrap()]);
    served.line();
    secrets_are_hidden_and_writers_named(&kubeconfig);
    kubectl_forms_sync(&kubeconfig);
    selector_and_hidden_status(&kubeconfig);
}

#[test]
#[ignore = "needs a real API server"]
fn changes_on_a_real_server() {
    let cluster = Cluster::real().unwrap();
    let kubeconfig = cluster.kubeconfig().unwrap();
    secrets_are_hidden_and_writers_named(&kubeconfig);
    kubectl_forms_sync(&kubeconfig);
    selector_and_hidden_status(&kubeconfig);
    denial_is_explained_but_not_among_json_records(&kubeconfig);
    applied_string_data_is_not_blamed_on_an_earlier_patch(&kubeconfig);
}

fn secrets_are_hidden_and_writers_named(kubeconfig: &Path) {
    let server = Endpoint(informer_runtime::Config::from_kubeconfig(kubeconfig, None).unwrap());
    let mut secret = json!({"metadata": {"name": "db"}, "data": {"pin": "b2xk"}});
    server.must("POST", SECRETS, &secret.to_string());
    let view = || watch(kubeconfig, "secret/db -ochanges");
    let mut watches = [
        (start(&mut watch(kubeconfig, "secret/db --diff")), "synced"),
        (start(&mut watch(kubeconfig, "secret db --diff -ojson")), "synced"),
        (start(&mut watch(kubeconfig, "secret/db --diff --show-secrets")), "synced"),
        (start(view().env("CLICOLOR_FORCE", "1").env("NO_COLOR", "1")), "watching secrets/db: 1 object"),
        (start(view().env("CLICOLOR_FORCE", "1").arg("--show-secrets")), "watching"),
    ];
    for (watch, ready) in &mut watches {
        read_until(watch, ready);
    }
    server.must("POST", SECRETS, r#"{"metadata": {"name": "unrelated"}}"#);
    secret["data"]["pin"] = "bmV3".into();
    for team in ["a", "b"] {
        secret["metadata"]["labels"]["team"] = team.into();
        secret["metadata"]["annotations"]["kubectl.kubernetes.io/last-applied-configuration"] =
            format!("hunter2 {team}").into();
        server.must("PUT", &format!("{SECRETS}/db?fieldManager=team-{team}"), &secret.to_string());
    }
    server.must("DELETE", &format!("{SECRETS}/db"), "");

    let outputs = watches.map(|(mut watch, _)| read_until(&mut watch, "delete"));
    for output in &outputs {
        assert!(
            output.contains("labels.team") && !output.contains("hunter2") && !output.contains("unrelated"),
            "{output}"
        );
    }
    let [table, json, with_values, hidden, shown] = outputs;
    for output in [table, json] {
        assert!(output.contains("data.pin") && !output.contains("b2xk") && !output.contains("bmV3"), "{output}");
    }
    assert!(with_values.contains(r#"~ data.pin: "b2xk" -> "bmV3""#), "{with_values}");
    assert!(shown.contains("\u{1b}[32m\"bmV3\""), "{shown}");
    let mut fields: Vec<_> = hidden.lines().filter_map(|line| line.strip_prefix("  ")).collect();
    fields.sort_unstable();
    let expected = [
        r#"+ metadata.labels.team: "a" by team-a"#,
        "~ data.pin: (hidden) by team-a",
        r#"~ metadata.labels.team: "a" -> "b" by team-b"#,
    ];
    assert_eq!(fields, expected);
}

/// Helm 4 sends these applies for a chart's Secret.
fn applied_string_data_is_not_blamed_on_an_earlier_patch(kubeconfig: &Path) {
    let client = Client::connect(informer_runtime::Config::from_kubeconfig(kubeconfig, None).unwrap()).unwrap();
    let secrets = |manager| client.api_of::<DynamicObject>("secrets".parse().unwrap()).field_manager(manager);
    let key = Key::new("default", "chart");
    let secret =
        |pin| json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "chart"}, "stringData": {"pin": pin}});
    secrets("helm").apply(&key, &secret("1")).unwrap();
    let mut watch = start(&mut watch(kubeconfig, "secret/chart -ochanges"));
    read_until(&mut watch, "watching");
    let mut next_field = || read_until(&mut watch, "data.pin").lines().last().unwrap().to_owned();

    secrets("kubectl-patch").merge_patch(&key, &secret("2")).unwrap();
    assert_eq!(next_field(), "  ~ data.pin: (hidden) by kubectl-patch");
    for pin in ["3", "4"] {
        // The time of an entry has whole seconds.
        std::thread::sleep(std::time::Duration::from_secs(1));
        secrets("helm").apply(&key, &secret(pin)).unwrap();
        assert_eq!(next_field(), "  ~ data.pin: (hidden) (owner: kubectl-patch; entry changed: helm)");
    }
}

fn selector_and_hidden_status(kubeconfig: &Path) {
    let server = Endpoint(informer_runtime::Config::from_kubeconfig(kubeconfig, None).unwrap());
    let mut node = json!({"metadata": {"name": "n", "labels": {"app": "web"}}, "status": {"phase": "Pending"}});
    // A real server adds this taint, and a PUT without it would remove it.
    node["spec"]["taints"] = json!([{"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}]);
    server.must("POST", "/api/v1/nodes?fieldManager=a", &node.to_string());
    let mut watches = ["nodes -l app=web", "node/n --hide-status"].map(|arguments| {
        let mut watch = start(watch(kubeconfig, arguments).arg("-ochanges"));
        read_until(&mut watch, "watching");
        watch
    });
    node["status"]["phase"] = "Running".into();
    server.must("PUT", "/api/v1/nodes/n/status?fieldManager=a", &node.to_string());
    for app in ["db", "web"] {
        node["metadata"]["labels"]["app"] = app.into();
        server.must("PUT", "/api/v1/nodes/n?fieldManager=a", &node.to_string());
    }
    server.must("DELETE", "/api/v1/nodes/n", "");

    let selected = [
        "Node n updated",
        r#"~ status.phase: "Pending" -> "Running" by a"#,
        "Node n deleted, or left the selection",
        "Node n added, or entered the selection (owner: a)",
        "Node n deleted, or left the selection",
    ];
    let without_status = [
        "Node n updated",
        r#"~ metadata.labels.app: "web" -> "db" by a"#,
        "Node n updated",
        r#"~ metadata.labels.app: "db" -> "web" by a"#,
        "Node n deleted",
    ];
    for (watch, lines) in watches.iter_mut().zip([selected, without_status]) {
        for expected in lines {
            let line = watch.line();
            assert!(line.ends_with(expected), "{line:?} should end with {expected:?}");
        }
    }
}

fn kubectl_forms_sync(kubeconfig: &Path) {
    for (arguments, expected) in [
        ("deployment.v1.apps,rs.v1.apps", ["deployments.apps", "replicasets.apps"]),
        ("po,pods,node.v1 -n default --runtime smol", ["nodes", "pods"]),
        ("deploy.v1.apps/a svc/b --runtime blocking", ["deployments.apps/a", "services/b"]),
    ] {
        let mut watch = start(watch(kubeconfig, arguments).arg("-ojson"));
        let records = std::iter::repeat_with(|| watch.json()).filter(|record| record["type"] == "synced");
        let mut synced: Vec<_> =
            records.take(2).map(|record| record["resource"].as_str().unwrap().to_owned()).collect();
        synced.sort_unstable();
        assert_eq!(synced, expected);
    }
}

fn denial_is_explained_but_not_among_json_records(kubeconfig: &Path) {
    let command = || watch(kubeconfig, "deployment.v1.apps -ojson --as ann");
    let mut denied = start(command().stderr(Stdio::piped()));
    let message = BufReader::new(denied.child.stderr.take().unwrap()).lines().next().unwrap().unwrap();
    assert!(message.contains(r#"User "ann" cannot watch resource "deployments""#), "{message}");
    assert!(message.ends_with("pass -n default"), "{message}");
    read_until(&mut start(command().args(["--as-group", "system:masters"])), "synced");

    // Only Unix can tell that both outputs are one pipe.
    #[cfg(unix)]
    {
        let (reader, writer) = std::io::pipe().unwrap();
        let child = command().stdout(writer.try_clone().unwrap()).stderr(writer).spawn().unwrap();
        let mut merged = Running { child, lines: BufReader::new(std::os::fd::OwnedFd::from(reader).into()).lines() };
        // `json` fails on any other line.
        while merged.json()["repeats"] != 1 {}
    }
}

#[test]
#[ignore = "needs a real API server"]
fn slow_deletion_during_a_403_is_printed_for_a_cluster_scoped_kind() {
    let cluster = Cluster::real().unwrap();
    let definition =
        "{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: zones.example.com},
        spec: {group: example.com, scope: Cluster, names: {kind: Zone, plural: zones},
        versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object}}}]}}";
    let binding = "{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: ann},
        roleRef: {kind: ClusterRole, name: cluster-admin}, subjects: [{kind: User, name: ann}]}";
    for object in [binding, definition, "{apiVersion: example.com/v1, kind: Zone, metadata: {name: a}}"] {
        cluster.apply(object).unwrap();
    }
    let mut zones = start(&mut watch(&cluster.kubeconfig().unwrap(), "zones.v1.example.com -ojson --as ann"));
    read_until(&mut zones, "synced");
    cluster.delete("clusterrolebindings", "ann").unwrap();
    // A change of the CRD ends its watches.
    cluster.apply(&definition.replace("type: object", "type: object, description: changed")).unwrap();
    while zones.json()["code"] != 403 {}
    cluster.delete("zones", "a").unwrap();
    cluster.apply(binding).unwrap();
    let mut lines = std::iter::repeat_with(|| zones.line());
    let next = lines.find(|line| line.contains("delete") || line.contains("synced")).unwrap();
    assert!(next.contains("delete"), "{next}");
}
