//! A controller over 200 namespaces, for a user who has a RoleBinding in all but one and no cluster-wide rights.

use crate::harness::{Cluster, PATIENCE, cluster, eventually};
use crate::sync::CONFIG_MAPS;
use informer_runtime::adapters::exports::caching::{Namespaces, Tuning};
use informer_runtime::adapters::exports::handlers::Cause;
use informer_runtime::adapters::exports::{DynamicObject, InformerHandle, InformerSpec, Key, Outcome};
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const COUNT: usize = 200;
const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1";

fn tenant(number: usize) -> String {
    format!("tenant-{number}")
}

fn grant(cluster: &Cluster, namespace: &str) {
    let binding = json!({
        "metadata": {"name": "tenant-reader"},
        "roleRef": {"kind": "ClusterRole", "name": "tenant-reader"},
        "subjects": [{"kind": "User", "name": "nobody"}],
    });
    cluster.admin().must("POST", &format!("{RBAC}/namespaces/{namespace}/rolebindings"), &binding.to_string());
}

fn create(cluster: &Cluster, namespace: &str, name: &str) {
    let map = json!({"metadata": {"name": name}});
    cluster.admin().must("POST", &format!("/api/v1/namespaces/{namespace}/configmaps"), &map.to_string());
}

#[derive(Default)]
struct Seen {
    present: BTreeSet<Key>,
    missing: BTreeSet<Key>,
    removed: Vec<Key>,
}

struct Operator {
    runtime: &'static str,
    maps: InformerHandle<DynamicObject>,
    namespaces: Namespaces,
    seen: Arc<Mutex<Seen>>,
}

/// Starts a controller on one adapter. `$wrap` turns a result into what its reconcilers return.
macro_rules! start {
    ($adapter:ident, $cluster:expr, $wrap:path) => {{
        let factory = $adapter::Factory::new($adapter::Client::connect($cluster.config("nobody")).unwrap());
        let mut tuning = Tuning::default();
        tuning.backoff_cap = Duration::from_secs(2);
        let spec = InformerSpec::<DynamicObject>::of(CONFIG_MAPS).tuning(tuning);
        let (maps, namespaces) = factory.multi_namespace(spec, (0..COUNT).map(tenant)).unwrap();
        let seen = Arc::new(Mutex::new(Seen::default()));
        let by_handler = Arc::clone(&seen);
        let by_reconciler = Arc::clone(&seen);
        maps.handle(move |event| {
            if event.cause() == Cause::NamespaceRemoved {
                by_handler.lock().unwrap().removed.push(event.key().to_key());
            }
        });
        let _running = $adapter::Controller::new(maps.clone()).workers(2).start(move |key, cx| {
            let seen = &mut *by_reconciler.lock().unwrap();
            let keys = if cx.get(&key).is_some() { &mut seen.present } else { &mut seen.missing };
            keys.insert(key);
            $wrap(Ok(Outcome::done()))
        });
        factory.start();
        (factory, Operator { runtime: stringify!($adapter), maps: InformerHandle::clone(&maps), namespaces, seen })
    }};
}

impl Operator {
    /// Waits for the numbers of keys reconciled as present and as missing, of removal events, and of cached objects.
    fn expect(&self, counts: [usize; 4], forbidden: &[usize]) {
        let expected = (counts, forbidden.iter().copied().map(tenant).collect::<Vec<_>>());
        eventually(self.runtime, || {
            let seen = self.seen.lock().unwrap();
            let counts = [seen.present.len(), seen.missing.len(), seen.removed.len(), self.maps.lister().len()];
            let forbidden = self.namespaces.statuses().into_iter().filter(|(_, status)| status.forbidden);
            let found = (counts, forbidden.map(|(name, _)| name).collect::<Vec<_>>());
            if found == expected { Ok(()) } else { Err(format!("{found:?}, expected {expected:?}")) }
        });
    }
}

#[test]
#[ignore = "needs a real API server"]
fn two_hundred_namespaces_with_one_forbidden() {
    let cluster = cluster();
    let role = json!({
        "metadata": {"name": "tenant-reader"},
        "rules": [{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list", "watch"]}],
    });
    cluster.admin().must("POST", &format!("{RBAC}/clusterroles"), &role.to_string());
    for number in 0..COUNT {
        create(&cluster, &cluster.namespace(&tenant(number)), "first");
        if number != 7 {
            grant(&cluster, &tenant(number));
        }
    }
    let tokio = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    let (threads, on_threads) = start!(informer_blocking, cluster, std::convert::identity);
    let (tasks, on_tasks) = tokio.block_on(async { start!(informer_tokio, cluster, std::future::ready) });
    let (smol_tasks, on_smol) = start!(informer_smol, cluster, std::future::ready);
    let operators = [on_threads, on_tasks, on_smol];
    for operator in &operators {
        operator.expect([199, 0, 0, 199], &[7]);
        // The status names the last failure, which is a 429 while the 600 informers overload the server.
        eventually(operator.runtime, || {
            let status = operator.namespaces.status(&tenant(7)).unwrap().to_string();
            if status.contains("403 Forbidden") && status.contains("tenant-7") { Ok(()) } else { Err(status) }
        });
    }
    assert!(!threads.health().is_healthy() && !tasks.health().is_healthy());

    grant(&cluster, &tenant(7));
    for operator in &operators {
        operator.expect([200, 0, 0, 200], &[]);
        operator.namespaces.set((0..150).map(tenant)).unwrap();
        operator.expect([200, 0, 50, 150], &[]);
    }

    create(&cluster, &tenant(1), "second");
    create(&cluster, &tenant(199), "second");
    cluster.admin().must("DELETE", "/api/v1/namespaces/tenant-2/configmaps/first", "");
    for operator in &operators {
        operator.expect([201, 1, 50, 150], &[]);
        operator.namespaces.add(&tenant(199)).unwrap();
        operator.expect([202, 1, 50, 152], &[]);
    }
    smol::block_on(smol_tasks.stop(PATIENCE)).unwrap();
    threads.stop(PATIENCE).unwrap();
    tokio.block_on(tasks.stop(PATIENCE)).unwrap();
    for operator in &operators {
        assert_eq!(operator.seen.lock().unwrap().missing, [Key::new(&tenant(2), "first")].into());
    }
}
