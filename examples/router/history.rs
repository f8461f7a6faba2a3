//! Runs two replicas of the router through seeded histories, and compares their snapshots with the server's objects.
//!
//! Each replica also has a controller with `on_every_replica`, which records its name on each Ingress if it leads.

use crate::{Queues, Snapshot, operator};
use informer_core::rng::Rng;
use informer_testkit::{Cluster, RunningOperator};
use informer_tokio::prelude::*;
use k8s_openapi::ByteString;
use k8s_openapi::api::networking::v1::Ingress;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use test_support::eventually;

/// No step touches the objects of these hosts, so each snapshot must have all of them.
const STABLE_HOSTS: usize = 60;

/// The certificate of each host, and the endpoints of each of its paths.
type Table = BTreeMap<String, (Option<Vec<u8>>, BTreeMap<String, BTreeSet<(String, i32)>>)>;

fn table_of(snapshot: &Snapshot) -> Table {
    let chain = |host: &crate::Host| host.certificate.as_ref().map(|certificate| certificate.chain.to_vec());
    snapshot.iter().map(|(name, host)| (name.to_string(), (chain(host), host.paths.clone()))).collect()
}

fn ingress(name: &str, class: &str, host: &str, service: &str, secret: &str) -> Value {
    let backend = json!({"service": {"name": service, "port": {"number": 80}}});
    let rule = json!({"host": host, "http": {"paths": [{"path": "/", "pathType": "Prefix", "backend": backend}]}});
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": name},
        "spec": {"ingressClassName": class, "rules": [rule], "tls": [{"hosts": [host], "secretName": secret}]},
    })
}

fn service(name: &str, port_name: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": name},
        "spec": {"clusterIP": "None", "ports": [{"name": port_name, "port": 80}]},
    })
}

fn slice(name: &str, service: &str, address: u64, is_ready: bool) -> Value {
    json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
        "metadata": {"name": name, "labels": {"kubernetes.io/service-name": service}},
        "ports": [{"name": "http", "port": 8080}, {"name": "admin", "port": 9090}],
        "endpoints": [{"addresses": [format!("10.0.0.{}", address + 1)], "conditions": {"ready": is_ready}}],
    })
}

fn secret(name: &str, chain: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "type": "kubernetes.io/tls",
        "data": {"tls.crt": ByteString(chain.into()), "tls.key": ByteString("-----BEGIN".into())},
    })
}

/// The table that the server's objects call for. It shares no code with the router.
fn expected(cluster: &Cluster) -> Table {
    let [mut ingresses, services, slices, secrets] =
        ["ingresses", "services", "endpointslices", "secrets"].map(|kind| cluster.list(kind).unwrap());
    let text = |value: &Value| value.as_str().unwrap().to_string();
    ingresses.retain(|it| it["spec"]["ingressClassName"] == "router");
    ingresses.sort_by_key(|it| (text(&it["metadata"]["creationTimestamp"]), text(&it["metadata"]["name"])));

    let mut table = Table::new();
    for ingress in &ingresses {
        let rule = &ingress["spec"]["rules"][0];
        let backend = &rule["http"]["paths"][0]["backend"]["service"]["name"];
        let secret = secrets.iter().find(|it| it["metadata"]["name"] == ingress["spec"]["tls"][0]["secretName"]);
        let chain = secret.map(|it| serde_json::from_value::<ByteString>(it["data"]["tls.crt"].clone()).unwrap().0);

        let mut endpoints = BTreeSet::new();
        if let Some(service) = services.iter().find(|it| it["metadata"]["name"] == *backend) {
            let port = if service["spec"]["ports"][0]["name"] == "http" { 8080 } else { 9090 };
            for slice in slices.iter().filter(|it| it["metadata"]["labels"]["kubernetes.io/service-name"] == *backend) {
                let endpoint = &slice["endpoints"][0];
                if endpoint["conditions"]["ready"] == true {
                    endpoints.insert((text(&endpoint["addresses"][0]), port));
                }
            }
        }
        let entry = (chain.filter(|it| it.starts_with(b"-----BEGIN")), BTreeMap::from([("/".to_string(), endpoints)]));
        table.entry(text(&rule["host"])).or_insert(entry);
    }
    table
}

/// Creates, changes or deletes one of a few objects, which refer to each other at random.
fn change(cluster: &Cluster, rng: &mut Rng) {
    let [name, first, second, third] = [(); 4].map(|()| format!("n{}", rng.below(4)));
    let is_usual = rng.below(4) > 0;
    let (kind, object) = match rng.below(4) {
        0 => ("ingresses", ingress(&name, if is_usual { "router" } else { "other" }, &first, &second, &third)),
        1 => ("services", service(&name, if is_usual { "http" } else { "admin" })),
        2 => ("endpointslices", slice(&name, &first, rng.below(200), is_usual)),
        _ => ("secrets", secret(&name, &format!("{} {}", if is_usual { "-----BEGIN" } else { "broken" }, rng.next()))),
    };
    if rng.below(5) == 0 && cluster.get(kind, &name).unwrap().is_some() {
        cluster.delete(kind, &name).unwrap();
    } else {
        cluster.apply(&object.to_string()).unwrap();
    }
}

struct Replica {
    running: RunningOperator<Factory>,
    queues: Queues,
    published: Arc<Mutex<Vec<Table>>>,
    /// The Ingresses that its controller has reconciled.
    reconciled: Arc<Mutex<BTreeSet<Key>>>,
}

impl Replica {
    fn start(cluster: &Cluster, name: &'static str) -> Replica {
        let queues = Queues::default();
        let published = Arc::<Mutex<Vec<Table>>>::default();
        let reconciled = Arc::<Mutex<BTreeSet<Key>>>::default();
        let tables = Arc::clone(&published);
        let keys = Arc::clone(&reconciled);
        let operator = operator(queues.clone(), move |snapshot| tables.lock().unwrap().push(table_of(&snapshot)))
            .options(|options| options.leader_election(LeaderElection::new("router")))
            .setup(move |manager| {
                let keys = Arc::clone(&keys);
                let controller = Controller::new(manager.informer::<Ingress>()).on_every_replica();
                controller.needs::<Ingress>(&["patch"]).start(move |key, cx| {
                    keys.lock().unwrap().insert(key.clone());
                    record_leader(key, cx, name)
                });
                Ok(())
            });
        Replica { running: cluster.run(&operator).unwrap(), queues, published, reconciled }
    }

    fn last(&self) -> Option<Table> {
        self.published.lock().unwrap().last().cloned()
    }

    /// Asserts that every snapshot so far has the stable hosts, with their certificates and endpoints.
    fn assert_complete(&self, stable: &Table) {
        for (number, table) in self.published.lock().unwrap().iter().enumerate() {
            let found = stable.iter().filter(|(host, entry)| table.get(*host) == Some(entry)).count();
            assert_eq!(found, STABLE_HOSTS, "snapshot {number}");
        }
    }
}

async fn record_leader(key: Key, cx: Context<Ingress>, name: &str) -> Result<Outcome, ReconcileError> {
    let leader_of = |ingress: Obj<Ingress>| ingress.metadata.annotations.as_ref()?.get("leader").cloned();
    if cx.is_leader() && cx.get(&key).is_some_and(|ingress| leader_of(ingress).as_deref() != Some(name)) {
        let patch = json!({"metadata": {"annotations": {"leader": name}}});
        cx.client().api::<Ingress>().merge_patch(&key, &patch).await?;
    }
    Ok(Outcome::done())
}

fn leaders(cluster: &Cluster) -> BTreeSet<String> {
    cluster.list("ingresses").unwrap().iter().map(|it| it["metadata"]["annotations"]["leader"].to_string()).collect()
}

fn run_history(cluster: &Cluster, seed: u64, is_simulated: bool) {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    for number in 0..STABLE_HOSTS {
        let name = format!("stable-{number}");
        let objects = [
            ingress(&name, "router", &name, &name, &name),
            service(&name, "http"),
            slice(&name, &name, number as u64, true),
            secret(&name, "-----BEGIN"),
        ];
        cluster.apply(&objects.map(|object| object.to_string()).join("\n---\n")).unwrap();
    }
    let stable = expected(cluster);
    let mut rng = Rng::new(seed);
    let mut changes = |count| {
        for _ in 0..count {
            change(cluster, &mut rng);
        }
    };
    let settle = |leader: &Replica| {
        let cluster = cluster.clone().with_queue(&leader.queues.hosts).with_queue(&leader.queues.publish);
        cluster.wait_idle(leader.running.factory()).unwrap();
        assert_eq!(leader.last(), Some(expected(&cluster)), "seed {seed}");
    };

    changes(30);
    let first = Replica::start(cluster, "first");
    changes(20);
    settle(&first);
    let second = Replica::start(cluster, "second");
    for round in 0..6 {
        // The informers miss these changes, and learn of them by a relist.
        if round == 3 && is_simulated {
            cluster.stop_server().unwrap();
            changes(25);
            cluster.server(|server| server.compact());
            cluster.start_server().unwrap();
        }
        changes(10);
        settle(&first);
    }
    eventually("the standby has the table", || second.last() == Some(expected(cluster)));
    eventually("the standby reconciles", || second.reconciled.lock().unwrap().len() >= STABLE_HOSTS);
    assert_eq!(leaders(cluster), BTreeSet::from([r#""first""#.to_string()]));

    first.assert_complete(&stable);
    first.running.stop().unwrap();
    changes(20);
    settle(&second);
    assert_eq!(leaders(cluster), BTreeSet::from([r#""second""#.to_string()]), "the new leader repeats its reconciles");
    second.assert_complete(&stable);
    second.running.stop().unwrap();
}

#[test]
fn snapshots_are_complete_and_follow_the_server_across_relists_and_a_failover() {
    std::thread::scope(|scope| {
        for seed in 0..3 {
            scope.spawn(move || run_history(&Cluster::simulated().unwrap(), seed, true));
        }
    });
}

#[test]
#[ignore = "needs a real kube-apiserver"]
fn snapshots_follow_a_real_server_across_a_failover() {
    run_history(&Cluster::real().unwrap(), 7, false);
}

#[test]
#[ignore = "needs a real kube-apiserver"]
fn forbidden_namespace_does_not_keep_the_others_from_being_served() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let _entered = runtime.enter();
    let cluster = Cluster::real().unwrap();
    let rbac = |kind: &str| json!({"apiGroup": "rbac.authorization.k8s.io", "kind": kind, "name": "router"});
    let objects = [
        json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "router"}}),
        json!({
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "metadata": {"name": "router"},
            "rules": [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["list", "watch"]}],
        }),
        json!({
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding", "metadata": {"name": "router"},
            "roleRef": rbac("Role"), "subjects": [{"kind": "ServiceAccount", "name": "router", "namespace": "default"}],
        }),
        ingress("shop", "router", "shop", "shop", "shop"),
    ];
    cluster.apply(&objects.map(|object| object.to_string()).join("\n---\n")).unwrap();

    let hosts = Arc::new(Mutex::new(0));
    let published = Arc::clone(&hosts);
    let router = operator(Queues::default(), move |snapshot| *published.lock().unwrap() = snapshot.size());
    let account = cluster.as_service_account("default/router").unwrap();
    let _running = account.run(&router.namespaces(["default", "deleted"])).unwrap();
    eventually("the first snapshot", || *hosts.lock().unwrap() == 1);
}
