//! Tests of [`RecentPods`]. The retention is an hour or zero, so that no result depends on speed.

use super::*;
use informer_blocking::handlers::Cause;
use informer_blocking::objects::{Uid, Version};
use informer_testkit::Cluster;
use serde_json::{Value, json};
use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};

#[global_allocator]
static HEAP: &StatsAlloc<std::alloc::System> = &INSTRUMENTED_SYSTEM;

const HOUR: Duration = Duration::from_secs(3600);
const TIMEOUT: Duration = Duration::from_secs(120);
const IP: &str = "10.0.0.1";
const OTHER_IP: &str = "fd00::2";

/// A running Pod that started in this minute of an hour.
fn pod(name: &str, ip: &str, minute: u32) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": "shop", "name": name},
        "spec": {"containers": [{"name": "main", "image": "web"}]},
        "status": {"phase": "Running", "podIPs": [{"ip": ip}], "startTime": format!("2026-01-01T00:{minute:02}:00Z")},
    })
}

fn uid_at(pods: &RecentPods, ip: &str) -> Option<String> {
    pods.by_ip(ip).map(|pod| pod.uid().to_string())
}

/// A cache that follows a simulated cluster.
struct Agent {
    pods: Arc<RecentPods>,
    informer: Informer<PodInfo>,
    handler: Registration,
    factory: Factory,
    cluster: Cluster,
}

impl Agent {
    fn start(retention: Duration) -> Agent {
        let cluster = Cluster::simulated().unwrap();
        let factory = Factory::new(Client::connect(cluster.config()).unwrap());
        let pods = RecentPods::new(retention).unwrap();
        let informer = factory.informer();
        let handler = pods.follow(&informer);
        factory.start();
        assert!(handler.wait_synced(TIMEOUT).unwrap());
        Agent { pods, informer, handler, factory, cluster }
    }

    /// Returns the Pod's uid.
    fn apply(&self, pod: &Value) -> String {
        self.cluster.apply(&pod.to_string()).unwrap();
        let key = format!("shop/{}", pod["metadata"]["name"].as_str().unwrap());
        self.cluster.get("pods", &key).unwrap().unwrap()["metadata"]["uid"].as_str().unwrap().to_string()
    }

    fn delete(&self, name: &str) {
        self.cluster.delete("pods", &format!("shop/{name}")).unwrap();
    }

    /// Waits for the informer to have every change. `catch_up` may list instead, which would skip a short-lived Pod.
    fn wait_for_informer(&self) {
        let version = self.cluster.server(|server| server.version()).to_string();
        self.informer.at_least(&Version::new(&version), TIMEOUT).unwrap();
    }

    /// Returns the cache once it has every change, and has removed the expired Pods.
    fn finish(self) -> Arc<RecentPods> {
        self.wait_for_informer();
        assert!(self.handler.drain(TIMEOUT).unwrap());
        self.factory.stop(TIMEOUT).unwrap();
        self.pods.stop_expiry();
        self.pods.run_expiry();
        self.pods
    }
}

#[test]
fn recreated_pod_outlives_the_expiry_of_its_predecessor() {
    for (retention, is_kept) in [(HOUR, true), (Duration::ZERO, false)] {
        let agent = Agent::start(retention);
        let old = agent.apply(&pod("web", IP, 1));
        agent.delete("web");
        let new = agent.apply(&pod("web", IP, 2));

        let pods = agent.finish();
        assert_eq!(pods.by_uid(&old).is_some(), is_kept);
        assert!(pods.by_uid(&new).is_some());
        assert_eq!(uid_at(&pods, IP), Some(new));
    }
}

#[test]
fn static_pod_is_found_by_the_uid_that_its_node_knows() {
    const STATIC_UID: &str = "3cf1b2a94be6d2a8c7e0f5d4a1b98e76";
    let mut etcd = pod("etcd-node-1", IP, 1);
    etcd["metadata"]["annotations"] = json!({"kubernetes.io/config.mirror": STATIC_UID});
    etcd["spec"]["nodeName"] = json!("node-1");
    let found = |pods: &RecentPods, uid: &str| pods.by_uid(uid).map(|pod| pod.uid().to_string());

    for (retention, is_recreated) in [(HOUR, true), (HOUR, false), (Duration::ZERO, false)] {
        let agent = Agent::start(retention);
        let deleted = agent.apply(&etcd);
        agent.delete("etcd-node-1");
        let recreated = is_recreated.then(|| agent.apply(&etcd));

        let pods = agent.finish();
        let kept = (retention == HOUR).then_some(deleted.clone());
        assert_eq!(found(&pods, &deleted), kept);
        assert_eq!(found(&pods, STATIC_UID), recreated.or(kept));
    }
}

#[test]
fn short_lived_pod_is_found_behind_a_backlog() {
    let agent = Agent::start(HOUR);
    let blocked_handler = agent.pods.writing.lock().unwrap();
    for _ in 0..20 {
        for minute in 0..60 {
            let busy = pod("busy", OTHER_IP, minute).to_string();
            agent.cluster.server(|server| server.put(&Pod::resource(), &busy)).unwrap();
        }
        agent.wait_for_informer();
    }
    let short_lived = agent.apply(&pod("job", IP, 1));
    agent.delete("job");
    agent.wait_for_informer();
    drop(blocked_handler);

    assert_eq!(uid_at(&agent.finish(), IP), Some(short_lived));
}

#[test]
fn pods_deleted_during_an_outage_are_kept_and_then_expire() {
    for (retention, is_kept) in [(HOUR, true), (Duration::ZERO, false)] {
        let agent = Agent::start(retention);
        let replaced = agent.apply(&pod("web", IP, 1));
        let deleted = agent.apply(&pod("job", OTHER_IP, 1));
        agent.wait_for_informer();

        agent.cluster.stop_server().unwrap();
        agent.delete("job");
        agent.delete("web");
        let new = agent.apply(&pod("web", IP, 2));
        agent.cluster.server(|server| server.compact());
        agent.cluster.start_server().unwrap();

        let pods = agent.finish();
        assert_eq!(uid_at(&pods, OTHER_IP), is_kept.then_some(deleted));
        assert_eq!(pods.by_uid(&replaced).is_some(), is_kept);
        assert_eq!(uid_at(&pods, IP), Some(new));
    }
}

/// The Pod, with its name as its uid.
fn object(pod: &Value) -> Obj<PodInfo> {
    let name = pod["metadata"]["name"].as_str().unwrap();
    Obj::new(Key::new("shop", name), Uid::new(name), Version::new("1"), PodInfo::deserialize(pod).unwrap())
}

fn added(pod: &Value) -> Notification<PodInfo> {
    Notification::Added { object: object(pod), initial: false, cause: Cause::Watch }
}

fn deleted(pod: &Value) -> Notification<PodInfo> {
    let object = object(pod);
    Notification::Deleted { old: object.clone(), object, cause: Cause::Watch, final_state_known: true }
}

#[test]
fn reused_ip_finds_the_living_pod_and_then_the_last_started() {
    let pods = RecentPods::new(HOUR).unwrap();
    let living = pod("living", IP, 1);
    let mut finished = pod("finished", IP, 2);
    finished["status"]["phase"] = json!("Succeeded");
    pods.record(&added(&living));
    pods.record(&deleted(&pod("last", IP, 3)));
    pods.record(&added(&finished));
    assert_eq!(uid_at(&pods, IP).unwrap(), "living");

    pods.record(&deleted(&living));
    assert_eq!(uid_at(&pods, IP).unwrap(), "last");
}

#[test]
fn ips_outlast_a_final_status_without_them() {
    let pods = RecentPods::new(HOUR).unwrap();
    let mut web = pod("web", IP, 1);
    web["status"]["podIPs"] = json!([{"ip": IP}, {"ip": OTHER_IP}]);
    pods.record(&added(&web));
    web["status"] = json!({"phase": "Failed"});
    pods.record(&deleted(&web));
    assert_eq!([IP, OTHER_IP].map(|ip| uid_at(&pods, ip).unwrap()), ["web", "web"]);
}

#[test]
fn host_network_pod_is_found_only_by_uid() {
    let pods = RecentPods::new(HOUR).unwrap();
    let mut proxy = pod("proxy", IP, 1);
    proxy["spec"]["hostNetwork"] = json!(true);
    pods.record(&added(&proxy));
    assert!(pods.by_uid("proxy").is_some());
    assert_eq!(uid_at(&pods, IP), None);
}

#[test]
fn returned_uid_expires_only_after_its_last_deletion() {
    let pods = RecentPods::new(HOUR).unwrap();
    let web = pod("web", IP, 1);
    pods.record(&deleted(&web));
    pods.record(&added(&web));
    pods.expire("web", Instant::now() + HOUR);
    assert!(pods.by_uid("web").is_some());

    pods.record(&deleted(&web));
    let expires_at = pods.entries.get("web").unwrap().expires_at.unwrap();
    pods.expire("web", expires_at - Duration::from_millis(1));
    assert!(pods.by_uid("web").is_some());
    std::thread::sleep(Duration::from_millis(2));
    pods.expire(&pods.expiries.try_get().expect("the uid is queued for the remaining time"), expires_at);
    assert!(pods.by_uid("web").is_none());
}

#[test]
fn memory_returns_after_churn() {
    // The allocator counts all threads, so this test needs a process of its own.
    if std::env::var_os("RUNS_ALONE").is_none() {
        let mut alone = std::process::Command::new(std::env::current_exe().unwrap());
        let output = alone.arg("memory_returns_after_churn").env("RUNS_ALONE", "1").output().unwrap();
        let report = String::from_utf8_lossy(&output.stdout);
        assert!(report.contains("ok. 1 passed"), "{report}");
        return;
    }
    let heap_bytes = || HEAP.stats().bytes_allocated - HEAP.stats().bytes_deallocated;
    let pods = RecentPods::new(Duration::ZERO).unwrap();
    let before = heap_bytes();
    for round in 0..100 {
        for number in 0..20 {
            let job = pod(&format!("job-{round}-{number}"), &format!("10.0.{round}.{number}"), 1);
            pods.record(&added(&job));
            pods.record(&deleted(&job));
        }
        assert_eq!(pods.entries.len(), 20);
        while let Some(uid) = pods.expiries.try_get() {
            pods.expire(&uid, Instant::now());
        }
    }

    // The tables may keep the capacity for one round. A leak of 10 bytes for each Pod would exceed this.
    let kept = heap_bytes().saturating_sub(before);
    assert!(kept < 20_000, "{kept} bytes");
}
