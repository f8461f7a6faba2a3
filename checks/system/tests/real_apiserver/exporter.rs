//! The example `exporter`, against kubectl and promtool.

use informer_blocking::objects::parse_quantity;
use informer_testkit::Cluster;
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;
use test_support::{Process, build_programs, eventually};

fn container(name: &str, cpu: &str, restart_policy: Option<&str>) -> Value {
    let resources = json!({"requests": {"cpu": cpu, "memory": "100Mi"}});
    json!({"name": name, "image": "unused", "resources": resources, "restartPolicy": restart_policy})
}

/// Runs the exporter until it has served one page.
fn scrape(kubeconfig: &Path, arguments: &[&str]) -> String {
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(build_programs(&["--example", "exporter"]).join("examples/exporter"));
    command.env("KUBECONFIG", kubeconfig).args(["--listen", "127.0.0.1:0"]).args(arguments);
    let exporter = Process::spawn("exporter".into(), command, folder.path().join("log"));
    let address = eventually("the address", || {
        let log = exporter.log();
        let rest = log.split_once("listening on ").and_then(|(_, rest)| rest.split_once('\n'));
        rest.map(|(address, _)| address.to_string()).ok_or(log)
    });
    let mut stream = TcpStream::connect(address).unwrap();
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    assert!(!exporter.log().contains("WARN"), "{}", exporter.log());
    response.split_once("\r\n\r\n").unwrap().1.into()
}

#[test]
#[ignore = "needs a real API server, kubectl and promtool"]
fn exporter_has_the_sums_of_kubectl_and_passes_promtool() {
    let cluster = Cluster::real().unwrap();
    let class = "{apiVersion: node.k8s.io/v1, kind: RuntimeClass, metadata: {name: vm}, handler: vm, overhead: {podFixed: {cpu: 250m}}}";
    cluster.apply(class).unwrap();
    let sidecar = container("sidecar", "200m", Some("Always"));
    let init = container("init", "2", None);
    let cases = [
        ("plain", json!({}), 0.1),
        ("sidecar", json!({"initContainers": [sidecar]}), 0.3),
        ("init", json!({"initContainers": [init]}), 2.0),
        ("sidecar-first", json!({"initContainers": [sidecar, init]}), 2.2),
        ("init-first", json!({"initContainers": [init, sidecar]}), 2.0),
        ("overhead", json!({"runtimeClassName": "vm"}), 0.35),
    ];
    for (name, mut spec, _) in cases.clone() {
        spec["nodeName"] = name.into();
        spec["containers"] = json!([container("main", "100m", None)]);
        let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec});
        if name == "sidecar" {
            pod["status"]["containerStatuses"] = json!([{"name": "main", "restartCount": 1}]);
            pod["status"]["initContainerStatuses"] = json!([{"name": "sidecar", "restartCount": 4}]);
        }
        cluster.apply(&format!("{{apiVersion: v1, kind: Node, metadata: {{name: {name}}}}}\n---\n{pod}")).unwrap();
    }

    let folder = tempfile::tempdir().unwrap();
    let kubeconfig = cluster.kubeconfig().unwrap();
    let page = scrape(&kubeconfig, &[]);
    let shards = ["0/2", "1/2"].map(|shard| scrape(&kubeconfig, &["--shard", shard]));
    let gauge = |metric: &str, node: &str| {
        let series = format!("node_{metric}{{node=\"{node}\"}} ");
        let value = |page: &String| page.lines().find_map(|line| line.strip_prefix(&series)?.parse::<f64>().ok());
        assert_eq!(Some(shards.iter().filter_map(value).sum()), value(&page), "the shards add up");
        value(&page).unwrap()
    };

    for (node, _, cores) in cases {
        let mut kubectl = Command::new("kubectl");
        kubectl.env("KUBECONFIG", &kubeconfig).arg("--cache-dir").arg(folder.path()).args(["describe", "node", node]);
        let described = String::from_utf8(kubectl.output().unwrap().stdout).unwrap();
        let allocated = described.split_once("Allocated resources:").unwrap().1;
        let total =
            |name| parse_quantity(allocated.split_whitespace().skip_while(|word| *word != name).nth(1).unwrap());
        assert_eq!((gauge("requested_cpu_cores", node), total("cpu")), (cores, Some(cores)), "{node}");
        assert_eq!(Some(gauge("requested_memory_bytes", node)), total("memory"), "{node}");
    }
    assert_eq!(gauge("container_restarts", "sidecar"), 5.0);

    let file = folder.path().join("page");
    fs::write(&file, page).unwrap();
    let checked =
        Command::new("promtool").args(["check", "metrics"]).stdin(File::open(file).unwrap()).output().unwrap();
    assert!(checked.status.success(), "{checked:?}");
}
