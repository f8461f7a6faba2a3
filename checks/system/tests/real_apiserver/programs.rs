//! The programs of this repository, as processes, against the real server. The tests build them.

use crate::harness::{Cluster, PATIENCE, cluster, eventually};
use crate::sync::{CONFIG_MAPS, map_template};
use crate::watcher::{Collection, list};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::thread::sleep;
use std::time::{Duration, Instant};
use test_support::build_programs;

/// A program that runs longer than this is taken to hang.
const PROGRAM_TIMEOUT: Duration = Duration::from_secs(600);

/// The command or an example, from the same build as this test.
fn program(path: &str, arguments: &[&str]) -> Command {
    let mut command = Command::new(build_programs(&["--bins", "--examples"]).join(path));
    command.args(arguments);
    command
}

/// Waits for the process to exit, and kills it if it hangs.
fn ended(child: &mut Child, timeout: Duration) -> Option<std::process::ExitStatus> {
    let until = Instant::now() + timeout;
    while Instant::now() < until {
        if let Some(status) = child.try_wait().expect("the process is our child") {
            return Some(status);
        }
        sleep(Duration::from_millis(50));
    }
    child.kill().expect("the process is our child");
    child.wait().expect("the process is our child");
    None
}

fn runs_twice(controller: &str) {
    prints_twice(controller, "each with the text and the uid of its widget");
}

/// Runs the example twice. The second run must cope with the objects that the first one left.
fn prints_twice(example: &str, success: &str) {
    let cluster = cluster();
    let kubeconfig = cluster.kubeconfig("admin");
    let kubeconfig = kubeconfig.to_str().expect("the path is UTF-8");
    for run in 1..=2 {
        let mut command = program(&format!("examples/{example}"), &[]);
        let mut child = command.args(["--kubeconfig", kubeconfig]).stdout(Stdio::piped()).spawn().expect("cargo runs");
        let lines = collect(&mut child);
        let status = ended(&mut child, PROGRAM_TIMEOUT);
        let lines = lines.lock().unwrap().join("\n");
        assert!(status.is_some_and(|status| status.success()), "{example}, run {run}: {status:?}: {lines}");
        assert!(lines.contains(success), "{example}, run {run}: {lines}");
    }
}

/// Collects the process's standard output as it arrives.
fn collect(child: &mut Child) -> Arc<Mutex<Vec<String>>> {
    let lines = Arc::new(Mutex::new(Vec::new()));
    let out = child.stdout.take().expect("stdout is piped");
    let into = Arc::clone(&lines);
    std::thread::spawn(move || {
        for line in BufReader::new(out).lines().map_while(Result::ok) {
            into.lock().unwrap().push(line);
        }
    });
    lines
}

#[test]
#[ignore = "needs a real API server"]
fn controller_on_tokio_runs_twice() {
    runs_twice("controller_tokio");
}

#[test]
#[ignore = "needs a real API server"]
fn controller_on_threads_runs_twice() {
    runs_twice("controller_threads");
}

#[test]
#[ignore = "needs a real API server"]
fn operator_demos_pass_twice() {
    for example in ["operator", "operator_threads"] {
        prints_twice(example, "every check passed");
    }
}

/// An example that runs until it is dropped.
struct RunningExample {
    child: Child,
    lines: Arc<Mutex<Vec<String>>>,
}

impl RunningExample {
    fn start(example: &str, cluster: &Cluster) -> Self {
        let mut command = program(&format!("examples/{example}"), &["--kubeconfig"]);
        command.arg(cluster.kubeconfig("admin")).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().expect("the example is built");
        RunningExample { lines: collect(&mut child), child }
    }

    fn has_printed(&self, expected: &str) -> Result<(), String> {
        let lines = self.lines.lock().unwrap();
        if lines.iter().any(|line| line == expected) { Ok(()) } else { Err(format!("last line: {:?}", lines.last())) }
    }
}

impl Drop for RunningExample {
    fn drop(&mut self) {
        ended(&mut self.child, Duration::ZERO);
    }
}

#[test]
#[ignore = "needs a real API server"]
fn classic_controllers_retry_and_read_their_index() {
    let cluster = cluster();
    let namespace = cluster.namespace("classic");
    let examples =
        ["workqueue_controller", "workqueue_controller_tokio"].map(|name| RunningExample::start(name, &cluster));
    let map = json!({"metadata": {"name": "flaky", "labels": {"app": namespace, "failures": "2"}}});
    cluster.admin().must("POST", &format!("/api/v1/namespaces/{namespace}/configmaps"), &map.to_string());
    for example in examples {
        eventually("the key is synced", || example.has_printed(&format!("{namespace}/flaky synced after 2 retries")));
        assert_eq!(example.has_printed(&format!("ConfigMaps of the app {namespace}: 1")), Ok(()));
    }
}

#[test]
#[ignore = "needs a real API server"]
fn log_agent_tells_a_deleted_pod_from_its_successor() {
    let cluster = cluster();
    let admin = cluster.admin();
    let namespace = cluster.namespace("log-agent");
    let pods = format!("/api/v1/namespaces/{namespace}/pods");
    let create = |version: &str| {
        let metadata = json!({"name": "web", "labels": {"version": version}});
        let pod = json!({"metadata": metadata, "spec": {"containers": [{"name": "web", "image": "web"}]}});
        let mut pod = admin.must("POST", &pods, &pod.to_string());
        pod["status"]["podIP"] = json!("10.9.8.7");
        admin.must("PUT", &format!("{pods}/web/status"), &pod.to_string());
        pod["metadata"]["uid"].as_str().unwrap().to_string()
    };
    let agent = RunningExample::start("log_agent", &cluster);
    let expect_version = |record: &str, version: &str| {
        eventually("the record is labelled", || {
            writeln!(agent.child.stdin.as_ref().unwrap(), "{record}").unwrap();
            agent.has_printed(&format!("pod={namespace}/web version={version} {record}"))
        });
    };

    let first_uid = create("1");
    expect_version("10.9.8.7", "1");
    admin.must("DELETE", &format!("{pods}/web"), "");
    create("2");
    expect_version("10.9.8.7", "2");
    expect_version(&first_uid, "1");
    admin.must("DELETE", &format!("{pods}/web"), "");
}

/// `informer watch`, stopped by SIGTERM after some changes.
fn watches(runtime: &str) {
    let cluster = cluster();
    let namespace = cluster.namespace(&format!("cli-{runtime}"));
    let mut maps = Collection::new(&cluster, &CONFIG_MAPS, &namespace, map_template());
    for name in ["a", "b", "c"] {
        maps.create(name);
    }
    let kubeconfig = cluster.kubeconfig("admin");
    let mut command = program("informer", &["watch", "configmaps", "--output", "json", "--runtime", runtime]);
    command.args(["--namespace", &namespace, "--kubeconfig"]).arg(kubeconfig);
    let mut child = command.stdout(Stdio::piped()).spawn().expect("cargo runs");
    let lines = collect(&mut child);
    let count = |kind: &str| {
        let lines = lines.lock().unwrap();
        let parsed = lines.iter().map(|line| {
            serde_json::from_str::<Value>(line).unwrap_or_else(|error| panic!("invalid JSON ({error}): {line}"))
        });
        parsed.filter(|line| line["type"] == kind).count()
    };
    let until = Instant::now() + PROGRAM_TIMEOUT;
    while count("synced") == 0 {
        assert!(Instant::now() < until, "not synced: {:?}", lines.lock().unwrap());
        assert_eq!(child.try_wait().unwrap(), None, "it ended: {:?}", lines.lock().unwrap());
        sleep(Duration::from_millis(50));
    }
    maps.create("d");
    maps.change("a", "live");
    maps.delete("b");
    eventually("the changes are printed", || {
        let counts = [count("add"), count("update"), count("delete")];
        if counts == [4, 1, 1] { Ok(()) } else { Err(format!("{counts:?}")) }
    });
    // On Unix, cargo execs the program, so the signal reaches it.
    assert!(Command::new("kill").args(["-TERM", &child.id().to_string()]).status().unwrap().success());
    let status = ended(&mut child, PATIENCE);
    assert_eq!(status.and_then(|status| status.code()), Some(0), "{status:?}: {:?}", lines.lock().unwrap());
    eventually("the last line is the store", || if count("store") == 1 { Ok(()) } else { Err(String::new()) });
    assert_eq!(count("error"), 0, "{:?}", lines.lock().unwrap());
    let last = lines.lock().unwrap().last().cloned().unwrap();
    let store: Value = serde_json::from_str(&last).unwrap();
    let on_server = list(&cluster.admin(), &CONFIG_MAPS, Some(&namespace));
    let expected: serde_json::Map<String, Value> =
        on_server.into_iter().map(|(key, (_, version))| (key, json!(version))).collect();
    assert_eq!(store["objects"], Value::Object(expected));
}

#[test]
#[ignore = "needs a real API server"]
fn watch_command_runs_on_tokio() {
    watches("tokio");
}

#[test]
#[ignore = "needs a real API server"]
fn watch_command_runs_on_threads() {
    watches("blocking");
}

#[test]
#[ignore = "needs a real API server"]
fn controller_on_async_std_runs_twice() {
    runs_twice("controller_async_std");
}

#[test]
#[ignore = "needs a real API server"]
fn watch_command_runs_on_smol() {
    watches("smol");
}
