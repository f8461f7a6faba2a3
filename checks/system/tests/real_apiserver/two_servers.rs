//! Two kube-apiservers on one etcd behind one address, one of them with a watch cache that is behind.
//!
//! The replicas, the edits and the checks of the history are those of the soak test.

use crate::harness::{Cluster, PATIENCE, eventually};
use crate::late_etcd::LateEtcd;
use crate::soak::editor::Editor;
use crate::soak::etcd::{JSON_STORAGE, Watch};
use crate::soak::history::{History, Kind};
use crate::soak::replica::{on_threads, on_tokio};
use informer_blocking::caching::ListStrategy;
use informer_blocking::monitoring::{ElectionEvent, Observed};
use informer_blocking::prelude::*;
use informer_core::rng::Rng;
use informer_runtime::client::config::Endpoint;
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::Instant;
use test_support::{Relay, Replica};

const LEASE_DURATION: Duration = Duration::from_secs(3);
const RENEW_DEADLINE: Duration = Duration::from_secs(2);
const RETRY_PERIOD: Duration = Duration::from_millis(200);
/// How long the lag lasts after a takeover. A replica that does not wait for its caches acts on them at once.
const EXPOSURE: Duration = Duration::from_secs(1);
/// Longer than the 3 s for which kube-apiserver lets a consistent list wait for its watch cache.
const LONG_EXPOSURE: Duration = Duration::from_secs(4);

/// With these behind, a replica sees an App without the children that it has.
const CHILDREN: [&str; 3] = ["/registry/configmaps/", "/registry/deployments/", "/registry/services/"];
/// With these behind, a replica sees children that are newer than what they are made from.
const INPUTS: [&str; 2] = ["/registry/example.com/apps/", "/registry/secrets/"];

const WAITING: &str = "with-wait";
const NOT_WAITING: &str = "without-wait";

#[test]
#[ignore = "needs a real API server"]
fn two_servers_with_a_lagging_watch_cache_cause_no_rollback_or_duplicate() {
    let servers = Servers::start("failover");
    let mut scene = Scene::new(&servers, WAITING);

    println!("a failover to a replica whose children are behind");
    let second = scene.fail_over_with_late_children();
    scene.converge();

    println!("a lost Lease, beside a standby whose Apps and Secret are behind");
    servers.balancer.send_to(&[servers.lagging.address()]);
    let third = scene.start_replica("tokio-third");
    servers.spread();
    servers.etcd.hold(&INPUTS);
    scene.change_everything();
    let losses = || second.losses.load(SeqCst) + third.losses.load(SeqCst);
    let before = losses();
    scene.take_lease();
    scene.edit_until("the leader notices the loss", |_| losses() > before);
    scene.edit_until("a replica has the Lease", |_| {
        second.replica.handle.is_leader() || third.replica.handle.is_leader()
    });
    scene.edit_for(EXPOSURE);
    second.replica.stop();
    scene.edit_until("the standby has the Lease", |_| third.replica.handle.is_leader());
    scene.edit_for(LONG_EXPOSURE);
    servers.etcd.release();
    scene.converge();

    println!("a restart of the current server, which moves its connections to the other");
    servers.balancer.send_to(&[servers.current.address()]);
    let fourth = scene.start_replica("tokio-fourth");
    servers.etcd.hold(&[&CHILDREN[..], &INPUTS].concat());
    scene.change_everything();
    third.replica.stop();
    scene.converge();
    // The leader's caches are now ahead of the only server that is left.
    servers.balancer.send_to(&[servers.lagging.address()]);
    servers.current.kill();
    std::thread::scope(|scope| {
        let restart = scope.spawn(|| servers.current.start_server());
        scene.edit_until("the server is back", |_| restart.is_finished());
    });
    servers.spread();
    servers.etcd.release();
    scene.converge();
    fourth.replica.stop();
    scene.read_history();
    assert!(scene.violations.is_empty(), "{}", scene.violations.join("\n"));
    println!("{}", scene.history.summary());

    println!("the first failover again, without the wait for fresh caches");
    let mut scene = Scene::new(&servers, NOT_WAITING);
    scene.fail_over_with_late_children().replica.stop();
    assert!(scene.has_duplicate());
}

#[test]
#[ignore = "needs a real API server"]
fn first_list_in_pages_from_a_lagging_server_has_every_earlier_write() {
    let servers = Servers::start("first-list");
    let path = format!("/api/v1/namespaces/{WAITING}/configmaps");
    // The watch cache must be ready before it can lag.
    servers.lagging.admin().must("GET", &format!("{path}?resourceVersion=0"), "");
    servers.etcd.hold(&CHILDREN);
    servers.current.admin().must("POST", &path, r#"{"metadata": {"name": "new"}}"#);

    let start = |spec: InformerSpec<DynamicObject>| {
        let factory = Factory::new(Client::connect(servers.lagging.config("admin")).unwrap());
        let lister = factory.informer_with(spec).lister();
        factory.start();
        (factory, move || lister.get(&Key::new(WAITING, "new")).is_some())
    };
    let paged = || InformerSpec::of("configmaps".parse().unwrap()).strategy(ListStrategy::Paged);
    let (stale, has_object) = start(paged().allow_stale_first_list());
    stale.synced(PATIENCE).unwrap();
    assert!(!has_object(), "the server does not lag");

    // Depending on its version, the server reads etcd or fails the list.
    let (consistent, has_object) = start(paged());
    if consistent.synced(LONG_EXPOSURE).is_err() {
        servers.etcd.release();
        consistent.synced(PATIENCE).unwrap();
    }
    assert!(has_object());
}

/// The fields are dropped in this order, so that no server outlasts what it connects to.
struct Servers {
    balancer: Relay,
    lagging: Cluster,
    etcd: LateEtcd,
    current: Cluster,
}

impl Servers {
    /// Each test needs its own `name`, because it selects the folder of the data.
    fn start(name: &str) -> Self {
        let current = Cluster::start(&format!("{name}-current"), &[JSON_STORAGE]);
        for namespace in [WAITING, NOT_WAITING] {
            let mut config = current.config("admin");
            config.namespace = namespace.into();
            example_operator::cluster::Cluster::connect(config).unwrap().install().unwrap();
        }
        let etcd = LateEtcd::to(current.etcd().0.server.authority().to_string());
        let lagging = Cluster::join(&format!("{name}-lagging"), &current, etcd.port());
        Servers { balancer: Relay::to(current.address()), lagging, etcd, current }
    }

    fn spread(&self) {
        self.balancer.send_to(&[self.lagging.address(), self.current.address()]);
    }
}

struct Candidate {
    replica: Replica,
    /// How often it has stopped leading.
    losses: Arc<AtomicUsize>,
}

/// One namespace. Its edits go to the lagging server, which is never down.
struct Scene<'a> {
    servers: &'a Servers,
    namespace: &'static str,
    watch: Watch,
    editor: Editor,
    history: History,
    violations: Vec<String>,
}

impl<'a> Scene<'a> {
    fn new(servers: &'a Servers, namespace: &'static str) -> Self {
        let watch = Watch::start(servers.current.etcd());
        let secret = json!({"metadata": {"name": "credentials"}, "stringData": {"PASSWORD": "initial"}});
        servers.current.admin().must("POST", &format!("/api/v1/namespaces/{namespace}/secrets"), &secret.to_string());
        let editor = Editor::new(&servers.lagging, servers.current.etcd(), namespace, Rng::new(1));
        Scene { servers, namespace, watch, editor, history: History::default(), violations: Vec::new() }
    }

    /// Returns when its watches are open. `identity` starts with the runtime.
    fn start_replica(&self, identity: &'static str) -> Candidate {
        let mut config = self.servers.current.config("admin");
        config.server = Endpoint::parse(&format!("https://{}", self.servers.balancer.address())).unwrap();
        config.namespace = self.namespace.into();
        let losses = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&losses);
        let observer = move |observed: &Observed<'_>| {
            if let Observed::Election { event: ElectionEvent::StoppedLeading(_), .. } = observed {
                count.fetch_add(1, SeqCst);
            }
            if observed.is_failure() || matches!(observed, Observed::Election { .. }) {
                println!("  {identity}: {observed}");
            }
        };
        let election = LeaderElection::new("app-operator").identity(identity);
        let options = ManagerOptions::new().handle_signals(false).factory(FactoryOptions::observed(Arc::new(observer)));
        let options = if self.namespace == WAITING {
            options.leader_election(election.timing(LEASE_DURATION, RENEW_DEADLINE, RETRY_PERIOD))
        } else {
            // The Lease is long, so that a busy machine causes no takeover before the planned one.
            options.leader_election(election.timing(PATIENCE * 2, PATIENCE, RETRY_PERIOD)).without_freshness_wait()
        };
        let replica = if identity.starts_with("tokio") {
            let manager = on_tokio(config, options, None);
            let runtime = tokio::runtime::Runtime::new().unwrap();
            Replica::spawn(manager.handle(), move || runtime.block_on(manager.run()))
        } else {
            let manager = on_threads(config, options, None);
            Replica::spawn(manager.handle(), || manager.run())
        };
        eventually("the replica is ready", || replica.handle.is_ready());
        Candidate { replica, losses }
    }

    /// Stops a leader on the current server, whose last children the lagging server has not seen. Returns its successor.
    fn fail_over_with_late_children(&mut self) -> Candidate {
        let servers = self.servers;
        // On tokio, one HTTP/2 connection carries all requests. On threads, each watch has its own.
        servers.balancer.send_to(&[servers.current.address()]);
        let first = self.start_replica("tokio-first");
        self.editor.apply_app("app-0");
        self.converge();
        servers.balancer.send_to(&[servers.lagging.address()]);
        let second = self.start_replica("threads-second");
        servers.spread();

        servers.etcd.hold(&CHILDREN);
        self.change_everything();
        self.converge();
        let cached = format!("/api/v1/namespaces/{}/configmaps?resourceVersion=0", self.namespace);
        let cached = servers.lagging.admin().must("GET", &cached, "")["items"].as_array().unwrap().len();
        assert!(cached < self.history.all(Kind::Token).count(), "the server does not lag");

        first.replica.stop();
        self.edit_until("the standby has the Lease", |_| second.replica.handle.is_leader());
        if self.namespace == NOT_WAITING {
            self.edit_until("a child is duplicated", Scene::has_duplicate);
        } else {
            self.edit_for(EXPOSURE);
        }
        servers.etcd.release();
        second
    }

    fn has_duplicate(&self) -> bool {
        self.violations.iter().any(|violation| violation.contains("duplicate"))
    }

    fn change_everything(&mut self) {
        self.editor.change_secret();
        for app in 0..4 {
            self.editor.apply_app(&format!("app-{app}"));
        }
    }

    /// Gives the Lease to a replica that does not exist.
    fn take_lease(&self) {
        let lease = format!("/apis/coordination.k8s.io/v1/namespaces/{}/leases/app-operator", self.namespace);
        self.servers.current.admin().must("PATCH", &lease, r#"{"spec": {"holderIdentity": "nobody"}}"#);
    }

    fn edit_for(&mut self, duration: Duration) {
        let began = Instant::now();
        self.edit_until("the time has passed", |_| began.elapsed() >= duration);
    }

    fn edit_until(&mut self, what: &str, is_done: impl Fn(&Self) -> bool) {
        let began = Instant::now();
        while !is_done(self) {
            assert!(began.elapsed() < PATIENCE, "not within {PATIENCE:?}: {what}");
            self.editor.edit(&mut self.history);
            std::thread::sleep(RETRY_PERIOD);
            self.read_history();
        }
    }

    /// Without a garbage collector, the ConfigMaps of deleted Apps stay.
    fn converge(&mut self) {
        eventually("the children match their Apps", || {
            self.read_history();
            assert!(self.violations.is_empty(), "{}", self.violations.join("\n"));
            self.history.check_converged()
        });
    }

    /// Checks every change up to etcd's current revision.
    fn read_history(&mut self) {
        let revision = self.watch.latest_revision();
        eventually("the history is complete", || {
            for change in self.watch.changes().into_iter().filter(|change| change.namespace == self.namespace) {
                self.violations.extend(self.history.apply(change).err());
            }
            (self.watch.revision >= revision).then_some(()).ok_or_else(String::new)
        });
    }
}
