//! The manager's probes, metrics and status page.

use crate::support::*;
use informer_blocking::ManagerHandle;
use informer_blocking::prelude::*;
use informer_blocking::prometheus_client::metrics::counter::ConstCounter;
use informer_blocking::prometheus_client::registry::Registry;
use informer_sim::Served;
use serde_json::json;
use std::io::{self, Write};
use std::net::TcpStream;
use std::process::Command;
use std::{fs, thread};

const MARKUP: &str = "the registry returned <h1>503</h1><script>document.title='x'</script> &amp;";
const CONTENT: &str = "confidential";

#[derive(serde::Deserialize)]
struct StrictWidget {
    metadata: Metadata,
    size: u32,
}

impl Object for StrictWidget {
    type Meta = Metadata;
    fn resource() -> Resource {
        Widget::resource()
    }
    fn metadata(&self) -> &Metadata {
        &self.metadata
    }
}

pub(crate) fn options() -> ManagerOptions {
    ManagerOptions::new().handle_signals(false).listen(([127, 0, 0, 1], 0))
}

pub(crate) fn get(manager: &ManagerHandle, path: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(manager.local_addr().unwrap()).unwrap();
    write!(stream, "GET {path} HTTP/1.1\r\nhost: localhost\r\n\r\n").unwrap();
    let response = io::read_to_string(stream).unwrap();
    (response[9..12].parse().unwrap(), response.split_once("\r\n\r\n").unwrap().1.into())
}

/// Runs `check` on a leader with one key in each state: done, retrying, given up and undecodable.
fn with_leader(options: ManagerOptions, check: impl FnOnce(&ManagerHandle, &Served)) {
    let served = serve();
    for (name, size) in [("shop", json!(1)), ("search", json!(2)), ("billing", json!(0)), ("legacy", json!(CONTENT))] {
        let widget = json!({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"namespace": "web", "name": name}, "size": size});
        served.with(|server, _| server.put(&StrictWidget::resource(), &widget.to_string()).unwrap());
        put(&served, &format!("web/{name}"), CONTENT);
    }
    let election = LeaderElection::new("widget-operator").identity("replica-1");
    let manager = Manager::new(client(&served), options.leader_election(election)).unwrap();
    let widgets =
        Controller::new(manager.factory().informer::<StrictWidget>()).named("widget").start(|key, cx| {
            match cx.get(&key).unwrap().size {
                0 => Err(ReconcileError::give_up("size must be at least 1")),
                1 => Ok(Outcome::done()),
                _ => Err(ReconcileError::retry_after(MARKUP, Duration::from_secs(600))),
            }
        });
    // Equal names must not produce duplicate series.
    let others = ["web", "jobs"].map(|namespace| {
        let maps = manager.factory().informer_with(fast_retries().namespace(namespace));
        Controller::new(maps).named("config \"v2\"").start(|_, _| Ok(Outcome::done()))
    });
    let handle = manager.handle();
    let run = thread::spawn(|| manager.run());
    let finished = "workqueue_work_duration_seconds_count{controller=\"widget\",name=\"widget\"} 3";
    eventually("all keys are reconciled", || {
        widgets.is_idle() && others[0].is_idle() && get(&handle, "/metrics").1.contains(finished)
    });
    check(&handle, &served);
    handle.stop();
    run.join().unwrap().unwrap();
}

/// Returns the tool's standard output.
fn run_tool(command: &mut Command) -> String {
    let output = command.output().unwrap_or_else(|error| panic!("cannot run {:?}: {error}", command.get_program()));
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn probes_follow_the_manager_and_the_status_page_is_opt_in() {
    let served = serve();
    let manager = Manager::new(client(&served), options()).unwrap();
    manager.factory().informer::<ConfigMap>();
    let handle = manager.handle();
    let codes = || ["/healthz", "/readyz", "/metrics", "/status"].map(|path| get(&handle, path).0);
    assert_eq!(codes(), [200, 503, 200, 404]);
    let run = thread::spawn(|| manager.run());
    eventually("ready", || codes() == [200, 200, 200, 404]);

    let address = handle.local_addr().unwrap();
    let error = |options| Manager::new(client(&served), options).unwrap_err().to_string();
    assert!(error(options().listen(address)).starts_with(&format!("cannot listen on {address}")));
    assert!(error(ManagerOptions::new().status_page(true)).contains("require listen()"));
    handle.stop();
    run.join().unwrap().unwrap();
}

#[test]
fn metrics_have_the_expected_values() {
    let mut registry = Registry::default();
    registry.register("own", "The user's metric", ConstCounter::new(7_u64));
    with_leader(options().registry(registry), |manager, served| {
        let (_, metrics) = get(manager, "/metrics");
        let value = |series: &str| {
            let values: Vec<_> = metrics.lines().filter_map(|line| line.strip_prefix(series)).collect();
            assert_eq!(values.len(), 1, "{series} in\n{metrics}");
            values[0].trim().parse::<f64>().unwrap()
        };
        let requests = |labels: &str| format!("rest_client_requests_total{{host=\"{}\",{labels}}}", served.addr());
        for (series, expected) in [
            ("own_total", 7),
            (r#"controller_runtime_reconcile_total{controller="widget",result="success"}"#, 1),
            (r#"controller_runtime_reconcile_total{controller="widget",result="error"}"#, 2),
            (r#"controller_runtime_terminal_reconcile_errors_total{controller="widget"}"#, 1),
            (r#"controller_runtime_reconcile_time_seconds_count{controller="widget"}"#, 3),
            (r#"controller_runtime_max_concurrent_reconciles{controller="config \"v2\""}"#, 8),
            (r#"workqueue_depth{controller="widget",name="widget"}"#, 0),
            (r#"workqueue_retries_total{controller="widget",name="widget"}"#, 1),
            (r#"informer_cache_objects{resource="configmaps"}"#, 4),
            (r#"informer_quarantined_objects{resource="widgets.example.com"}"#, 1),
            (r#"informer_relists_total{resource="configmaps"}"#, 2),
            (r#"informer_staleness_seconds{resource="configmaps"}"#, 0),
            (r#"leader_election_master_status{name="widget-operator"}"#, 1),
            (&requests(r#"code="201",method="POST""#), 1),
        ] {
            assert_eq!(value(series), f64::from(expected), "{series}");
        }
        assert!(value(&requests(r#"code="200",method="GET""#)) >= 3.0, "the informers' requests count too");
    });
}

#[test]
fn probes_respond_while_a_collector_blocks() {
    use informer_blocking::prometheus_client::{collector::Collector, encoding::DescriptorEncoder};
    use std::sync::OnceLock;

    static RELEASED: OnceLock<()> = OnceLock::new();

    #[derive(Debug)]
    struct Blocking;

    impl Collector for Blocking {
        fn encode(&self, _: DescriptorEncoder) -> std::fmt::Result {
            RELEASED.wait();
            Ok(())
        }
    }

    let served = serve();
    let mut registry = Registry::default();
    registry.register_collector(Box::new(Blocking));
    let manager = Manager::new(client(&served), options().registry(registry).status_page(true)).unwrap();
    let handle = manager.handle();
    let _scrapes = [(); 100].map(|()| {
        let mut stream = TcpStream::connect(handle.local_addr().unwrap()).unwrap();
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
        stream
    });
    assert_eq!(["/healthz", "/healthz/", "/readyz/", "/status"].map(|path| get(&handle, path).0), [200, 200, 503, 200]);
    RELEASED.set(()).unwrap();
    eventually("scrapes work again", || get(&handle, "/metrics").0 == 200);
}

#[test]
#[cfg(target_os = "linux")]
fn process_metrics_are_exported_unless_the_registry_has_them() {
    let served = serve();
    let mut own = Registry::default();
    own.register("process_cpu_seconds", "The user's metric", ConstCounter::new(123_456_u64));
    for (registry, cpu) in [(Registry::default(), 0.0..1e5), (own, 123_456.0..123_457.0)] {
        let manager = Manager::new(client(&served), options().registry(registry)).unwrap();
        let (_, metrics) = get(&manager.handle(), "/metrics");
        for (series, range) in [
            ("process_cpu_seconds_total ", cpu),
            ("process_resident_memory_bytes ", 1e6..1e10),
            ("process_start_time_seconds ", 1e9..1e10),
            ("process_open_fds ", 3.0..1e5),
        ] {
            let values: Vec<f64> = metrics.lines().filter_map(|line| line.strip_prefix(series)?.parse().ok()).collect();
            assert!(matches!(values[..], [value] if range.contains(&value)), "{series}{values:?}");
        }
    }
}

/// A step of the wall clock moves the boot time in `/proc/stat`. The test runs itself again, over a copy of that file.
#[test]
#[cfg(target_os = "linux")]
#[ignore = "needs a mount namespace"]
fn start_time_ignores_a_clock_step_in_a_mount_namespace() {
    let stat = fs::read_to_string("/proc/stat").unwrap();
    let Some(copy) = std::env::var_os("INFORMER_PROC_STAT") else {
        let folder = Folder::new("stat");
        let script = r#"mount --bind "$INFORMER_PROC_STAT" /proc/stat && exec "$0" --ignored --exact "$1""#;
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--mount", "sh", "-c", script]);
        command.arg(std::env::current_exe().unwrap()).arg(thread::current().name().unwrap());
        let output = run_tool(command.env("INFORMER_PROC_STAT", folder.write("stat", &stat)));
        assert!(output.contains("1 passed"), "{output}");
        return;
    };
    let served = serve();
    let manager = Manager::new(client(&served), options()).unwrap();
    let start_time =
        || test_support::sample(&get(&manager.handle(), "/metrics").1, "process_start_time_seconds").unwrap();
    let before = start_time();
    fs::write(copy, stat.replace("btime ", "btime 1")).unwrap();
    assert_eq!(start_time(), before);
}

#[test]
#[ignore = "needs promtool"]
fn metrics_pass_promtool() {
    with_leader(options(), |manager, _| {
        let folder = Folder::new("promtool");
        let metrics = fs::File::open(folder.write("metrics", &get(manager, "/metrics").1)).unwrap();
        run_tool(Command::new("promtool").args(["check", "metrics"]).stdin(metrics));
    });
}

#[test]
#[cfg(target_os = "linux")] // for the process's start time
fn alert_rules_use_only_exported_metrics_and_labels() {
    let served = serve();
    let options = options().leader_election(LeaderElection::new("operator")).check_needs(true);
    let mut manager = Manager::new(client(&served), options).unwrap();
    let status = json!({"conditions": [{"type": "Ready", "status": "False", "reason": "NoSecret"}]});
    let widget = json!({"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"namespace": "web", "name": "a"}, "status": status});
    served.with(|server, _| server.put(&Widget::resource(), &widget.to_string()).unwrap());
    let widgets = Controller::new(manager.factory().informer_of::<DynamicObject>(Widget::resource()));
    _ = widgets.field_manager("test").reconcile(|_, _| Ok(End::waiting("NoSecret", "it waits"))).owns_status().start();
    let start = |maps, _| {
        let controller = Controller::new(maps).field_manager("test").rollout(Rollout::new("v1"));
        _ = controller.reconcile(|_, _| Ok(End::complete())).start();
    };
    manager.sharded(Sharding::new("maps", 1), fast_retries, start).unwrap();
    let handle = manager.handle();
    let run = thread::spawn(|| manager.run());
    eventually("the controllers run", || {
        let metrics = get(&handle, "/metrics").1;
        ["rollout_parents", "shard_running", "unhealthy_parents", "lost_leases_total"]
            .iter()
            .all(|name| metrics.contains(&format!("informer_{name}{{")))
    });
    let metrics = get(&handle, "/metrics").1;
    handle.stop();
    run.join().unwrap().unwrap();

    // Metric names are the words with an underscore, except for functions. Prometheus itself adds `up`, `job` and `instance`.
    let rules = include_str!("../../../examples/deploy/prometheus/alerts.yaml");
    let words = |text: &'static str| text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    let alerts: Vec<_> = rules.split("- alert: ").skip(1).collect();
    assert!(!alerts.is_empty());
    for alert in alerts {
        let labels = alert.split("$labels.").skip(1).flat_map(|rest| words(rest).next());
        let labels: Vec<_> = labels.filter(|label| *label != "instance").collect();
        for name in words(alert).filter(|word| word.contains('_') && !word.ends_with("_over_time")) {
            let series = metrics.lines().find(|line| line.split(['{', ' ']).next() == Some(name));
            let series = series.unwrap_or_else(|| panic!("{name} is not in\n{metrics}"));
            assert!(labels.iter().all(|label| series.contains(&format!("{label}=\""))), "{labels:?} in {series}");
        }
    }
}

fn check_page(html: &str) {
    for expected in [
        "This replica is reconciling.",
        "<td>web/billing</td><td>widgets.example.com</td><td>1</td><td>size must be at least 1</td><td>after a change</td>",
        "&lt;h1&gt;503&lt;/h1&gt;&lt;script&gt;document.title='x'&lt;/script&gt; &amp;amp;</td><td>in ",
        "<td>web/legacy</td>",
        "<td>default/widget-operator</td><td>replica-1</td><td>replica-1</td>",
    ] {
        assert!(html.contains(expected), "{expected} in\n{html}");
    }
    for unexpected in [CONTENT, "<script", "web/shop"] {
        assert!(!html.contains(unexpected), "{unexpected} in\n{html}");
    }
}

#[test]
fn status_page_explains_failing_keys_as_text_without_object_contents() {
    with_leader(options().status_page(true), |manager, _| check_page(&get(manager, "/status").1));
}

#[test]
#[cfg(unix)]
#[ignore = "needs Chromium"]
fn status_page_renders_in_chromium() {
    use std::os::unix::fs::MetadataExt;
    with_leader(options().status_page(true), |manager, _| {
        let folder = Folder::new("chromium");
        let own_file = folder.write("owner", "");
        let mut chromium = Command::new("chromium");
        chromium.args(["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-sync"]);
        chromium.args(["--disable-background-networking", "--disable-component-update", "--window-size=1200,820"]);
        chromium.arg("--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1");
        chromium.arg(format!("--user-data-dir={}", own_file.with_file_name("profile").display()));
        // Chromium does not start with its sandbox as root.
        chromium.args((own_file.metadata().unwrap().uid() == 0).then_some("--no-sandbox"));
        chromium.arg("--dump-dom").arg(format!("http://{}/status", manager.local_addr().unwrap()));
        check_page(&run_tool(&mut chromium));
    });
}

#[test]
fn probes_name_failing_checks_and_the_status_page_lists_tasks() {
    let served = serve();
    let manager = Manager::new(client(&served), options().status_page(true)).unwrap();
    manager.add_readiness_check("passes", || Ok(()));
    manager.add_readiness_check("data\nbase", || Err(CONTENT.into()));
    manager.add_liveness_check("<loop>", || Err("stalled".into()));
    manager.add_task("<once>", RunWhen::Leader, |_| Ok(()));
    manager.add_task("server", RunWhen::BeforeSync, |cx| {
        cx.stopped();
        Ok(())
    });
    let handle = manager.handle();
    assert!(get(&handle, "/status").1.contains("<td>server</td><td>before the caches sync</td><td>not started</td>"));
    let run = thread::spawn(|| manager.run());
    for (path, name) in [("/readyz", "data\\nbase"), ("/healthz", "<loop>")] {
        eventually(path, || get(&handle, path) == (503, format!("[-]{name} failed: reason withheld\n")));
    }
    for row in [
        "<td>server</td><td>before the caches sync</td><td>running</td>",
        "<td>&lt;once&gt;</td><td>on the leader</td><td>finished</td>",
        "<td>&lt;loop&gt;</td><td>liveness</td><td>stalled</td>",
    ] {
        eventually(row, || get(&handle, "/status").1.contains(row));
    }
    handle.stop();
    run.join().unwrap().unwrap();
}

#[test]
fn plan_closes_the_listener_before_it_reconciles() {
    let served = serve();
    put(&served, "ns/a", "1");
    // No other test listens on this address, so none can take the port meanwhile.
    let host = if cfg!(target_os = "linux") { [127, 0, 0, 2] } else { [127, 0, 0, 1] };
    let manager = Manager::new(client(&served), options().listen((host, 0))).unwrap();
    let handle = manager.handle();
    Controller::new(manager.factory().informer::<ConfigMap>()).supports_plan().start(move |_, _| {
        // A program that another test is starting can hold the closed listener for a moment.
        eventually("the port is free", || std::net::TcpListener::bind(handle.local_addr().unwrap()).is_ok());
        assert!(!handle.is_leader());
        Ok(Outcome::done())
    });
    assert_eq!(manager.plan().unwrap().to_string(), "Plan for 1 parent: no changes.");
}
