//! The example `hub`. The first test has three real servers, with its printed role and the manual's permissions in each member.

use informer_testkit::Cluster;
use serde_json::{Value, json};
use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};
use test_support::{Network, Process, Proxy, build_programs, eventually};

/// The informer of a member that returns may be in a backoff, or in a request that has yet to time out.
const RETURN_TIMEOUT: Duration = Duration::from_secs(180);

fn output(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().trim().into()
}

fn kubectl(cluster: &Cluster, arguments: &str) -> String {
    let kubeconfig = cluster.kubeconfig().unwrap();
    let mut command = Command::new("kubectl");
    command.env("KUBECONFIG", &kubeconfig).env("KUBECACHEDIR", kubeconfig.with_file_name("kubectl-cache"));
    output(command.args(arguments.split(' ')))
}

fn kubeconfig_of(cluster: &Cluster, account: &str) -> Value {
    let mut config: Value = kubectl(cluster, "config view --raw --flatten --minify -o json").parse().unwrap();
    config["users"][0]["user"] = json!({"token": kubectl(cluster, &format!("create token {account}"))});
    config
}

struct Member {
    name: &'static str,
    cluster: Cluster,
    proxy: Proxy,
}

impl Member {
    fn start(name: &'static str) -> Member {
        let cluster = Cluster::real().unwrap();
        kubectl(&cluster, "create role copies --resource=configmaps --verb=list,watch,create,update,delete");
        let url = kubectl(&cluster, "config view --minify -o jsonpath={.clusters[0].cluster.server}");
        let proxy = Proxy::to(url.trim_start_matches("https://").parse().unwrap());
        Member { name, cluster, proxy }
    }

    fn join_as(&self, account: &str, hub: &Cluster) {
        kubectl(&self.cluster, &format!("create serviceaccount {account}"));
        kubectl(
            &self.cluster,
            &format!("create rolebinding {account} --role=copies --serviceaccount=default:{account}"),
        );
        let mut kubeconfig = kubeconfig_of(&self.cluster, account);
        kubeconfig["clusters"][0]["cluster"]["server"] = format!("https://{}", self.proxy.address()).into();
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "stringData": {"kubeconfig": kubeconfig.to_string()},
            "metadata": {"name": self.name, "labels": {"hub.example.com/member": "true"}},
        });
        hub.apply(&secret.to_string()).unwrap();
    }

    fn field(&self, name: &str, pointer: &str) -> Option<String> {
        let map = self.cluster.get("configmaps", name).unwrap()?;
        Some(map.pointer(pointer)?.as_str()?.into())
    }

    #[track_caller]
    fn expect(&self, name: &str, value: Option<&str>) {
        let started = Instant::now();
        while self.field(name, "/data/value").as_deref() != value {
            assert!(started.elapsed() < RETURN_TIMEOUT, "{name} in {} is not {value:?}", self.name);
            sleep(Duration::from_millis(100));
        }
        println!("{name} in {} is {value:?} after {:.1?}", self.name, started.elapsed());
    }
}

fn set_original(hub: &Cluster, name: &str, value: &str) {
    let metadata = json!({"name": name, "labels": {"hub.example.com/copy": "true"}});
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"value": value}});
    hub.apply(&map.to_string()).unwrap();
}

fn start_replica(name: &str, program: &Path, kubeconfig: &Path, listen: &str) -> Process {
    let mut command = Command::new(program);
    command.args(["run", "--listen", listen, "--kubeconfig"]).arg(kubeconfig);
    Process::spawn(name.into(), command, kubeconfig.with_file_name(name))
}

fn scrape(address: &str) -> String {
    let mut stream = std::net::TcpStream::connect(address).unwrap();
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
    std::io::read_to_string(stream).unwrap()
}

#[test]
#[ignore = "needs a real API server and kubectl"]
fn slow_kubectl_changes_reach_one_member_while_the_other_is_silent_refusing_or_revoked() {
    let program = build_programs(&["--example", "hub"]).join("examples/hub");
    let hub = Cluster::real().unwrap();
    let east = Member::start("east");
    let west = Member::start("west");
    hub.apply(&output(Command::new(&program).args(["manifests", "--namespace", "default"]))).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let kubeconfig = folder.path().join("kubeconfig");
    std::fs::write(&kubeconfig, kubeconfig_of(&hub, "hub").to_string()).unwrap();

    kubectl(&west.cluster, "create configmap banner --from-literal=value=local");
    kubectl(&west.cluster, "create configmap foreign --from-literal=value=theirs");
    kubectl(&west.cluster, "label configmap foreign hub.example.com/copied-by=another-hub");
    let mut leader = start_replica("leader", &program, &kubeconfig, "off");
    east.join_as("first", &hub);
    west.join_as("first", &hub);
    for name in ["banner", "limits", "settings"] {
        set_original(&hub, name, "1");
    }
    for member in [&east, &west] {
        member.expect("limits", Some("1"));
        member.expect("settings", Some("1"));
    }
    let uids = || [&east, &west].map(|member| member.field("settings", "/metadata/uid"));
    let first_uids = uids();
    let address = test_support::free_address().to_string();
    let mut standby = start_replica("standby", &program, &kubeconfig, &address);

    // West applies this write, but neither its response nor its event arrives.
    west.proxy.set(Network::StallAfter(0));
    set_original(&hub, "settings", "2");
    eventually("west is behind", || leader.log().contains("is not readable").then_some(()).ok_or(leader.log()));
    set_original(&hub, "settings", "3");
    east.expect("settings", Some("3"));
    west.proxy.set(Network::Good);
    west.expect("settings", Some("3"));

    west.proxy.set(Network::Refusing);
    west.proxy.cut();
    leader.signal("KILL");
    kubectl(&hub, "delete configmap banner");
    kubectl(&hub, "label configmap limits hub.example.com/copy-");
    east.expect("banner", None);
    east.expect("limits", None);
    assert!(west.field("limits", "/data/value").is_some());
    let metrics = scrape(&address);
    for series in ["hub_member_up{member=\"east\"} 1", "hub_member_up{member=\"west\"} 0"] {
        assert!(metrics.contains(series), "{metrics}");
    }
    west.proxy.set(Network::Good);
    west.expect("limits", None);

    kubectl(&west.cluster, "delete rolebinding first");
    sleep(Duration::from_secs(1));
    set_original(&hub, "settings", "4");
    east.expect("settings", Some("4"));
    eventually("west refuses", || standby.log().contains("cannot update").then_some(()).ok_or(standby.log()));
    west.join_as("second", &hub);
    west.expect("settings", Some("4"));

    kubectl(&hub, "delete secret east");
    eventually("the hub has left east", || east.proxy.open() == 0);
    set_original(&hub, "settings", "5");
    west.expect("settings", Some("5"));
    standby.signal("TERM");
    assert!(standby.child.wait().unwrap().success(), "{}", standby.log());

    east.expect("settings", Some("4"));
    west.expect("banner", Some("local"));
    west.expect("foreign", Some("theirs"));
    assert_eq!(uids(), first_uids, "no copy was deleted and created again");
}

/// One replica with the member `east`, which has a copy of `settings`.
struct Pair {
    replica: Process,
    address: String,
    hub: Cluster,
    east: Cluster,
    _folder: tempfile::TempDir,
}

impl Pair {
    /// Uses real servers if `INFORMER_TEST_SERVER` says so.
    fn start() -> Pair {
        let program = build_programs(&["--example", "hub"]).join("examples/hub");
        let hub = Cluster::new().unwrap();
        let east = Cluster::new().unwrap();
        hub.apply("{apiVersion: v1, kind: Namespace, metadata: {name: default}}").unwrap();
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "stringData": {"kubeconfig": inline_kubeconfig(&east)},
            "metadata": {"name": "east", "labels": {"hub.example.com/member": "yes"}},
        });
        hub.apply(&secret.to_string()).unwrap();
        set_original(&hub, "settings", "1");

        let folder = tempfile::tempdir().unwrap();
        let kubeconfig = folder.path().join("kubeconfig");
        std::fs::write(&kubeconfig, inline_kubeconfig(&hub)).unwrap();
        let address = test_support::free_address().to_string();
        let replica = start_replica("hub", &program, &kubeconfig, &address);
        let pair = Pair { replica, address, hub, east, _folder: folder };
        eventually("the first copy", || (!pair.copy("settings").is_null()).then_some(()).ok_or(pair.replica.log()));
        pair
    }

    fn copy(&self, name: &str) -> Value {
        self.east.get("configmaps", name).unwrap().unwrap_or_default()
    }

    /// Clones the copy of `settings`, with these annotations.
    fn clone_copy(&self, name: &str, annotations: &Value) -> Value {
        let mut clone = self.copy("settings");
        clone["metadata"] = json!({"name": name, "labels": clone["metadata"]["labels"], "annotations": annotations});
        self.east.apply(&clone.to_string()).unwrap();
        self.await_log(name, "kept a ConfigMap");
        self.copy(name)
    }

    #[track_caller]
    fn await_log(&self, name: &str, message: &str) {
        eventually(message, || {
            let log = self.replica.log();
            log.lines().any(|line| line.contains(name) && line.contains(message)).then_some(()).ok_or(log)
        });
    }
}

fn inline_kubeconfig(cluster: &Cluster) -> String {
    let server = cluster.config().server.to_string();
    if cluster.kubeconfig().is_ok() {
        return kubectl(cluster, "config view --raw --flatten --minify -o json");
    }
    let config = json!({
        "clusters": [{"name": "test", "cluster": {"server": server}}],
        "users": [{"name": "test", "user": {"token": "test"}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "current-context": "test",
    });
    config.to_string()
}

#[test]
fn clone_of_a_copy_is_neither_deleted_nor_overwritten() {
    let pair = Pair::start();
    let backup = pair.clone_copy("backup", &pair.copy("settings")["metadata"]["annotations"]);
    assert_eq!(backup["data"]["value"], "1");
    set_original(&pair.hub, "backup", "2");
    pair.await_log("backup", "a ConfigMap of its own");

    pair.hub.delete("configmaps", "settings").unwrap();
    pair.await_log("settings", "deleted the copy");
    assert_eq!(pair.copy("settings"), Value::Null);
    assert_eq!(pair.copy("backup"), backup);
}

#[test]
fn copy_without_the_annotation_gains_it_and_can_then_be_deleted() {
    let pair = Pair::start();
    let old = pair.clone_copy("earlier", &json!({}));
    set_original(&pair.hub, "earlier", "1");
    let annotation = || pair.copy("earlier")["metadata"]["annotations"]["hub.example.com/copy-name"].take();
    eventually("the annotation", || annotation() == "earlier");
    set_original(&pair.hub, "earlier", "2");
    eventually("the update", || pair.copy("earlier")["data"]["value"] == "2");
    assert_eq!(pair.copy("earlier")["metadata"]["uid"], old["metadata"]["uid"]);

    pair.hub.delete("configmaps", "earlier").unwrap();
    eventually("the deletion", || pair.copy("earlier").is_null());
}

#[test]
fn label_that_is_false_acts_like_a_missing_one() {
    let pair = Pair::start();
    let turn_off = |label: &str| json!({"metadata": {"labels": {label: "false"}}});
    pair.hub.patch("configmaps", "settings", &turn_off("hub.example.com/copy")).unwrap();
    eventually("the deletion", || pair.copy("settings").is_null());

    pair.hub.patch("secrets", "east", &turn_off("hub.example.com/member")).unwrap();
    pair.await_log("east", "left the cluster");
    assert!(!scrape(&pair.address).contains("member=\"east\""));
}

#[test]
fn member_with_a_refused_kubeconfig_is_down_until_its_secret_is_deleted() {
    let pair = Pair::start();
    assert!(scrape(&pair.address).contains("hub_member_up{member=\"east\"} 1"));
    pair.hub.patch("secrets", "east", &json!({"stringData": {"kubeconfig": "{}"}})).unwrap();
    pair.await_log("east", "left the cluster");
    assert!(scrape(&pair.address).contains("hub_member_up{member=\"east\"} 0"));

    pair.hub.delete("secrets", "east").unwrap();
    eventually("the series ends", || !scrape(&pair.address).contains("member=\"east\""));
}
