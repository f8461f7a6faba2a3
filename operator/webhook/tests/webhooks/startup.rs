//! What the commands `webhooks` and `check` make of an installation.

use crate::manifests::print;
use crate::process::Served;
use crate::{FIRST_RELEASE, example};
use informer_testkit::Cluster;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use test_support::{Network, Proxy, eventually};

const SERVER: &str = "queue-operator-webhooks";
const LAST_RELEASE: &str = "queues_releases --release 5";

fn start(program: &str, kubeconfig: &Path) -> Served {
    Served::start_with(program, kubeconfig, |_| {})
}

fn is_ready(server: &Served) -> bool {
    let response = server.send("GET /readyz HTTP/1.0\r\n\r\n");
    let is_ready = response.contains("200 OK");
    assert!(is_ready || response.contains("cannot convert queues.example.com between"), "{response}");
    is_ready
}

fn await_warning(server: &Served, part: &str) {
    eventually(part, || {
        let log = server.process.log();
        log.lines().any(|line| line.contains("WARN") && line.contains(part)).then_some(()).ok_or(log)
    });
}

fn kubeconfig_of(cluster: &Cluster, account: &str) -> PathBuf {
    let administrators = cluster.kubeconfig().unwrap();
    let mut config: Value = serde_saphyr::from_str(&std::fs::read_to_string(&administrators).unwrap()).unwrap();
    config["users"][0]["user"]["as"] = format!("system:serviceaccount:default:{account}").into();
    let file = administrators.with_file_name(account);
    std::fs::write(&file, config.to_string()).unwrap();
    file
}

fn apply_manifests(cluster: &Cluster, program: &str) {
    for object in print(program, "manifests --namespace default --image i").unwrap() {
        // Without its binding, the CRD's policy lets a test delete the CRD, or apply a lower release.
        let is_unwanted = object["kind"] == "Deployment" || object["kind"] == "ValidatingAdmissionPolicyBinding";
        if object["apiVersion"] != "cert-manager.io/v1" && !is_unwanted {
            cluster.apply(&object.to_string()).unwrap();
        }
    }
}

#[test]
#[ignore = "needs a real API server"]
fn slow_starting_server_is_unready_only_while_its_crd_needs_a_converter_that_it_lacks() {
    let cluster = Cluster::real().unwrap();
    apply_manifests(&cluster, FIRST_RELEASE);
    let kubeconfig = kubeconfig_of(&cluster, SERVER);
    let running = start(FIRST_RELEASE, &kubeconfig);
    assert!(is_ready(&running));
    apply_manifests(&cluster, "queues");
    let rolled_back = start(FIRST_RELEASE, &kubeconfig);
    assert!(!is_ready(&rolled_back) && is_ready(&start("queues", &kubeconfig)));
    assert!(is_ready(&start(LAST_RELEASE, &kubeconfig)), "it has opted out");
    assert!(is_ready(&start(FIRST_RELEASE, &kubeconfig_of(&cluster, "without-a-role"))));

    let edit =
        |spec: Value| cluster.patch("customresourcedefinitions", "queues.example.com", &json!({"spec": spec})).unwrap();
    let convert_in = |namespace| {
        edit(json!({"conversion": {"webhook": {"clientConfig": {"service": {"namespace": namespace}}}}}));
    };
    convert_in("other");
    eventually("readiness beside another installation", || is_ready(&rolled_back));
    convert_in("default");

    let serve_only = |name: &str| {
        let mut versions = crate::queues::crd().spec.versions;
        for version in &mut versions {
            version.served = version.name == name;
            version.storage = version.served;
        }
        edit(json!({"versions": versions}));
    };
    serve_only("v1beta1");
    assert!(is_ready(&start(FIRST_RELEASE, &kubeconfig)));
    serve_only("v1");
    serve_only("v1beta1");
    let retiring = start(FIRST_RELEASE, &kubeconfig);
    assert!(!is_ready(&retiring), "v1 is still stored");
    assert!(is_ready(&running) && is_ready(&rolled_back));
    edit(json!({"conversion": null}));
    eventually("readiness without a conversion", || is_ready(&retiring));
}

#[test]
#[ignore = "needs a real API server"]
fn server_with_a_validator_but_no_converter_is_unready_once_its_crd_has_a_conversion() {
    const WITHOUT_CONVERTER: &str = "queues_releases --release 6";
    let cluster = Cluster::real().unwrap();
    apply_manifests(&cluster, WITHOUT_CONVERTER);
    let kubeconfig = kubeconfig_of(&cluster, SERVER);
    assert!(is_ready(&start(WITHOUT_CONVERTER, &kubeconfig)));
    apply_manifests(&cluster, "queues");
    assert!(!is_ready(&start(WITHOUT_CONVERTER, &kubeconfig)));
}

#[test]
#[ignore = "needs a real API server"]
fn slow_stalled_server_stays_unready_through_failed_reads_until_its_crd_is_gone() {
    let cluster = Cluster::real().unwrap();
    apply_manifests(&cluster, "queues");
    let kubeconfig = kubeconfig_of(&cluster, SERVER);
    let mut config: Value = serde_json::from_slice(&std::fs::read(&kubeconfig).unwrap()).unwrap();
    let url = &mut config["clusters"][0]["cluster"]["server"];
    let proxy = Proxy::to(url.as_str().unwrap().trim_start_matches("https://").parse().unwrap());
    *url = format!("https://{}", proxy.address()).into();
    std::fs::write(&kubeconfig, config.to_string()).unwrap();
    let rolled_back = start(FIRST_RELEASE, &kubeconfig);
    assert!(!is_ready(&rolled_back));

    proxy.set(Network::StallAfter(0));
    await_warning(&rolled_back, "stays unready until it can read the CRD queues.example.com again: no response");
    assert!(!is_ready(&rolled_back));

    let bind = |subjects: Value| {
        cluster.patch("clusterrolebindings", &format!("{SERVER}:default"), &json!({"subjects": subjects})).unwrap();
    };
    bind(json!([]));
    proxy.set(Network::Good);
    proxy.cut();
    await_warning(&rolled_back, "is forbidden");
    assert!(!is_ready(&rolled_back));

    cluster.delete("customresourcedefinitions", "queues.example.com").unwrap();
    bind(json!([{"kind": "ServiceAccount", "namespace": "default", "name": SERVER}]));
    eventually("readiness without the CRD", || is_ready(&rolled_back));
}

#[test]
fn only_a_server_that_guards_versions_needs_a_cluster_role() {
    for (program, expected) in [(FIRST_RELEASE, 2), (LAST_RELEASE, 0)] {
        let mut objects = print(program, "manifests --namespace default --image i").unwrap();
        objects.retain(|it| it["metadata"]["labels"]["app.kubernetes.io/component"] == "webhook-server");
        objects.retain(|it| it["metadata"]["namespace"].is_null());
        assert_eq!(objects.len(), expected, "{objects:?}");
    }
}

#[test]
fn server_becomes_ready_if_the_api_server_does_not_respond() {
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let config = json!({
        "current-context": "a", "contexts": [{"name": "a", "context": {"cluster": "a"}}],
        "clusters": [{"name": "a", "cluster": {"server": format!("http://{}", silent.local_addr().unwrap())}}],
    });
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, config.to_string()).unwrap();
    let server = start(FIRST_RELEASE, file.path());
    assert!(is_ready(&server));
    await_warning(&server, "the version guard cannot check the CRD queues.example.com: no response");
    silent.set_nonblocking(true).unwrap();
    silent.accept().expect("the server has tried to read its CRD");
}

#[test]
#[ignore = "needs a real API server"]
fn slow_check_warns_while_the_server_has_no_ready_endpoint() {
    let cluster = Cluster::real().unwrap();
    let check = || {
        let mut command = example(FIRST_RELEASE);
        command.args(["check", "--as", "system:serviceaccount:default:queue-operator", "--kubeconfig"]);
        let output = command.arg(cluster.kubeconfig().unwrap()).output().unwrap();
        let report = String::from_utf8(output.stdout).unwrap();
        if output.status.success() { Ok(report) } else { Err(report) }
    };
    assert!(!check().unwrap_err().contains("webhook"));
    apply_manifests(&cluster, FIRST_RELEASE);
    let warning = format!("warning: the webhook server default/{SERVER} has no ready Pod");
    assert!(eventually("the check", check).starts_with(&warning));
    for (is_ready, summary) in [(false, "0 errors, 1 warning.\n"), (true, "0 errors, 0 warnings.\n")] {
        let slice = json!({
            "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
            "metadata": {"name": "a", "labels": {"kubernetes.io/service-name": SERVER}},
            "endpoints": [{"addresses": ["192.0.2.1"], "conditions": {"ready": is_ready}}],
        });
        cluster.apply(&slice.to_string()).unwrap();
        let report = check().unwrap();
        assert!(report.ends_with(summary), "{report}");
    }
}
