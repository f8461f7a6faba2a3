//! The example operator as several processes, with only the permissions of its RBAC manifest.
//!
//! `INFORMER_OPERATOR_APPS` sets the number of custom resources (default 40), and `INFORMER_FAULT_SEED` the random kills.

mod demo;
mod fleet;
mod replica;

use crate::harness::{Cluster, cluster, eventually};
use example_operator::cluster::Cluster as Apps;
use fleet::Fleet;
use informer_blocking::Config;
use informer_core::rng::Rng;
use replica::Program;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use std::{env, fs};

#[test]
#[ignore = "needs a real API server"]
fn operator_converges_through_kills_a_pause_and_a_server_restart() {
    // `Program::command` starts a replica by running this test in a child process.
    if let [Ok(identity), Ok(kubeconfig)] = ["REPLICA_IDENTITY", "REPLICA_KUBECONFIG"].map(env::var) {
        return replica::run(identity, kubeconfig);
    }
    let cluster = cluster();
    let number = |name, default: usize| env::var(name).map_or(default, |value| value.parse().expect(name));
    let count = number("INFORMER_OPERATOR_APPS", 40);
    let mut rng = Rng::new(number("INFORMER_FAULT_SEED", 1) as u64);
    let (mut apps, kubeconfig) = install(&cluster, "operator-faults");
    (0..count).for_each(|app| apps.set_app(app, 1).unwrap());
    let mut fleet =
        Fleet::new(&cluster, "operator-faults", &kubeconfig, [Program::Tokio, Program::Threads, Program::Tokio]);
    fleet.leader();
    (0..count).step_by(10).for_each(|app| apps.delete_app(app).unwrap());

    for fault in
        ["kill the leader", "kill any", "pause the leader", "restart the server", "kill any", "kill the leader"]
    {
        let leader = fleet.leader();
        for app in (0..8).map(|_| rng.below(count as u64) as usize).filter(|app| app % 10 != 0) {
            apps.set_app(app, app as u32 % 3).unwrap();
            apps.damage_children(app + 1).unwrap();
        }
        // A changed Secret gives the leader work on every App.
        apps.set_secret(fault).unwrap();
        std::thread::sleep(rng.span(Duration::from_millis(5 * count as u64)));
        println!("{fault}");
        match fault {
            "kill the leader" => _ = fleet.end(leader, "KILL"),
            "kill any" => _ = fleet.end(fleet.running(rng.below(3) as usize), "KILL"),
            "pause the leader" => fleet.pause_past_its_lease(leader),
            _ => {
                cluster.kill();
                cluster.start_server();
            }
        }
    }
    let start = Instant::now();
    fleet.wait(|fleet| {
        let leader = fleet.leader();
        fleet.has_logged(leader, "idle")?;
        apps.check().map_err(|error| error.to_string())
    });
    println!("{count} Apps converged {:?} after the last fault", start.elapsed());

    // A new leader reconciles every App. The first rounds may still see events that the old leader had queued.
    let is_quiet = (0..3).any(|_| {
        let before = writes(&cluster);
        let leader = fleet.hand_over();
        fleet.wait(|fleet| fleet.has_logged(leader, "idle"));
        std::thread::sleep(Duration::from_secs(2));
        before > 0 && writes(&cluster) == before
    });
    assert!(is_quiet, "the operator keeps writing after it has converged");
    apps.check().unwrap();
    fleet.check_terms();
}

#[test]
#[ignore = "needs a real API server and Go"]
fn client_go_and_the_manager_share_a_lease_and_never_lead_together() {
    let cluster = cluster();
    let candidate = build_candidate();
    let (_, kubeconfig) = install(&cluster, "operator-client-go");
    let mut fleet =
        Fleet::new(&cluster, "operator-client-go", &kubeconfig, [Program::Threads, Program::ClientGo(candidate)]);
    // Each takes over from the other after a release and after a crash, and then has to keep the Lease by renewing it.
    for signal in ["TERM", "TERM", "KILL", "KILL"] {
        let old = fleet.leader();
        fleet.wait_for_standbys(old);
        if signal == "KILL" {
            let until = Instant::now() + replica::LEASE_DURATION + Duration::from_secs(3);
            fleet.wait(|_| (Instant::now() > until).then_some(()).ok_or_else(String::new));
        }
        fleet.replace_after_takeover(old, signal);
    }
    fleet.check_terms();
}

/// Applies the manifests, and returns a kubeconfig with a token of the operator's service account.
pub(crate) fn install(cluster: &Cluster, namespace: &str) -> (Apps, PathBuf) {
    let admin = cluster.admin();
    let mut config = cluster.config("admin");
    config.namespace = namespace.into();
    let mut apps = Apps::connect(config).unwrap();
    apps.install().unwrap();
    apps.set_secret("initial").unwrap();
    let manifests = [
        include_str!("../../../../examples/deploy/rbac.yaml"),
        include_str!("../../../../examples/deploy/operator.yaml"),
    ];
    for document in manifests.iter().flat_map(|manifest| manifest.split("\n---\n")) {
        let object: Value = serde_saphyr::from_str(document).unwrap();
        let version = object["apiVersion"].as_str().unwrap();
        let kind = object["kind"].as_str().unwrap().to_lowercase();
        // The aggregated roles are for users, and all namespaces would share them.
        if kind == "clusterrole" {
            continue;
        }
        let root = if version == "v1" { "api" } else { "apis" };
        let dry_run = if kind == "deployment" { "&dryRun=All" } else { "" };
        let path = format!("/{root}/{version}/namespaces/{namespace}/{kind}s?fieldValidation=Strict{dry_run}");
        admin.must("POST", &path, &object.to_string());
    }

    let request =
        admin.must("POST", &format!("/api/v1/namespaces/{namespace}/serviceaccounts/app-operator/token"), "{}");
    let mut kubeconfig: Value =
        serde_saphyr::from_str(&fs::read_to_string(cluster.kubeconfig("admin")).unwrap()).unwrap();
    kubeconfig["users"][0]["user"] = json!({"token": request["status"]["token"]});
    kubeconfig["contexts"][0]["context"]["namespace"] = json!(namespace);
    let file = cluster.kubeconfig(namespace);
    fs::write(&file, kubeconfig.to_string()).unwrap();

    let operator = test_support::http::Endpoint(Config::from_kubeconfig(&file, None).unwrap());
    let lease =
        format!("/apis/coordination.k8s.io/v1/namespaces/{namespace}/leases?fieldSelector=metadata.name=app-operator");
    eventually("the Role applies", || {
        (operator.ask("GET", &lease, "").status == 200).then_some(()).ok_or_else(String::new)
    });
    assert_eq!(operator.ask("GET", "/api/v1/secrets", "").status, 403);
    (apps, file)
}

/// The server's count of write requests, including those without effect, for all that the Role can write except Leases.
fn writes(cluster: &Cluster) -> u64 {
    let has = |line: &str, label: &str, values: [&str; 4]| {
        values.iter().any(|one| line.contains(&format!(",{label}=\"{one}\"")))
    };
    let metrics = cluster.admin().ask("GET", "/metrics", "").body;
    metrics
        .lines()
        .filter(|line| line.starts_with("apiserver_request_total{"))
        .filter(|line| has(line, "resource", ["apps", "deployments", "services", "events"]))
        .filter(|line| has(line, "verb", ["POST", "PATCH", "APPLY", "DELETE"]))
        .map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap())
        .sum()
}

/// It uses the client-go of the API server's module, whose packages are compiled already.
fn build_candidate() -> PathBuf {
    let binary = Path::new(env!("CARGO_TARGET_TMPDIR")).join("client-go-candidate");
    let mut go = Command::new("go");
    go.current_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../peers/apiserver")).env("CGO_ENABLED", "0");
    go.args(["build", "-mod=readonly", "-trimpath", "-buildvcs=false", "-o"])
        .arg(&binary)
        .arg("../client-go/cmd/candidate/main.go");
    assert!(go.status().expect("Go is not in PATH").success(), "the client-go candidate does not build");
    binary
}
