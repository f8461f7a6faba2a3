//! [`Cluster`]: one etcd and kube-apiserver for all tests of this process; they take turns.
//!
//! The servers end with the process. Their folder stays until the next run, for a look at the logs.

use informer_core::reflector::ListStrategy;
use informer_runtime::Config;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, id};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use test_support::Proxy;
use test_support::cluster::{self as launcher, CERTIFICATE, Join};
use test_support::http::Endpoint;

pub(crate) use test_support::{TIMEOUT as PATIENCE, eventually};

const NO_FLAGS: &[&str] = &[];

/// The servers of one folder. Dropping it stops them.
pub(crate) struct Cluster {
    servers: launcher::Cluster,
    flags: Vec<String>,
}

/// The cluster, for one test at a time, with its server up. Panics if the server is not built.
pub(crate) fn cluster() -> MutexGuard<'static, Cluster> {
    static CLUSTER: OnceLock<Mutex<Cluster>> = OnceLock::new();
    // A test that failed may have left it down; what it asserted does not matter to this one.
    let cluster = CLUSTER
        .get_or_init(|| Mutex::new(Cluster::start("shared", &[])))
        .lock()
        .unwrap_or_else(PoisonError::into_inner);
    cluster.heal();
    cluster
}

impl Cluster {
    /// Starts servers that one test has for itself. `flags` apply to every start of kube-apiserver.
    pub(crate) fn start(name: &str, flags: &[&str]) -> Self {
        Cluster::launch(name, flags.iter().map(|flag| flag.to_string()).collect(), None)
    }

    /// Starts another kube-apiserver with the keys and flags of `first`, which reaches its etcd at this port of 127.0.0.1.
    pub(crate) fn join(name: &str, first: &Cluster, etcd_port: u16) -> Self {
        Cluster::launch(name, first.flags.clone(), Some(Join { folder: first.servers.folder(), etcd_port }))
    }

    fn launch(name: &str, flags: Vec<String>, join: Option<Join<'_>>) -> Self {
        let base = Path::new(env!("CARGO_TARGET_TMPDIR"));
        remove_old(base);
        let folder = base.join(format!("real-apiserver-{}-{name}", id()));
        Cluster { servers: launcher::Cluster::start(&folder, &flags, join).unwrap(), flags }
    }

    fn heal(&self) {
        if self.servers.certificate() != CERTIFICATE || !self.servers.is_ready() {
            self.start_server();
        }
    }

    /// Kills the API server: connections are reset, the port refuses.
    pub(crate) fn kill(&self) {
        self.servers.signal("KILL").unwrap();
    }

    /// Ends the API server as a deployment would: watches end cleanly, the port refuses.
    pub(crate) fn terminate(&self) {
        self.servers.signal("TERM").unwrap();
    }

    /// Brings the API server back, on its port and with its data.
    pub(crate) fn start_server(&self) {
        self.start_server_as(CERTIFICATE);
    }

    /// The same, and it shows the certificate of this name (checks/peers/apiserver/README.md has the list).
    pub(crate) fn start_server_as(&self, certificate: &str) {
        self.servers.start_server(certificate, NO_FLAGS).unwrap();
    }

    /// Brings the API server back with an extra flag, for this start only.
    pub(crate) fn start_server_with(&self, flag: &str) {
        self.servers.start_server(CERTIFICATE, &[flag]).unwrap();
    }

    /// Starts or restarts kube-controller-manager. Its garbage collector takes up to 30 s to notice a CRD that is created later.
    pub(crate) fn start_controllers(&self, program: &str) {
        self.servers.start_controllers(program.as_ref()).unwrap();
    }

    /// Keeps a copy of etcd's data as it is now.
    pub(crate) fn snapshot(&self, name: &str) {
        self.servers.snapshot(name).unwrap();
    }

    /// Sets etcd back to a copy, and starts both servers anew: revisions since the copy are given out again.
    pub(crate) fn restore(&self, name: &str) {
        self.servers.restore(name).unwrap();
    }

    /// Makes the authority `name` the one that the user `ca-file` trusts.
    pub(crate) fn trust(&self, name: &str) {
        let pki = self.servers.folder().join("pki");
        // As an agent that rotates files does it: the file is whole at every moment.
        fs::copy(pki.join(format!("{name}.crt")), pki.join("trusted.new")).expect("the authority is there");
        fs::rename(pki.join("trusted.new"), pki.join("trusted.crt")).expect("one folder");
    }

    /// Stops the API server's process where it stands: the kernel takes connections, and nothing answers.
    pub(crate) fn freeze(&self) {
        self.servers.signal("STOP").unwrap();
    }

    /// Lets it go on.
    pub(crate) fn thaw(&self) {
        self.servers.signal("CONT").unwrap();
    }

    /// Raw requests to etcd's JSON gateway.
    pub(crate) fn etcd(&self) -> Endpoint {
        let port = self.servers.ports().etcd;
        Endpoint(Config::from_url(&format!("http://127.0.0.1:{port}")).expect("a URL"))
    }

    /// Makes etcd forget what was before its newest revision, as it does every five minutes.
    pub(crate) fn compact(&self) {
        let etcd = self.etcd();
        let newest = etcd.must("POST", "/v3/kv/range", r#"{"key": "AA==", "limit": "1"}"#);
        let revision = newest.pointer("/header/revision").expect("etcd names its revision").clone();
        etcd.must("POST", "/v3/kv/compaction", &format!(r#"{{"revision": {revision}, "physical": true}}"#));
    }

    /// The path of a user's kubeconfig.
    pub(crate) fn kubeconfig(&self, user: &str) -> PathBuf {
        self.servers.kubeconfig(user)
    }

    /// A user's configuration.
    pub(crate) fn config(&self, user: &str) -> Config {
        Config::from_kubeconfig(self.kubeconfig(user), None).unwrap_or_else(|error| panic!("{user}: {error}"))
    }

    /// The administrator's configuration, with a proxy on the way.
    pub(crate) fn config_through(&self, proxy: &Proxy) -> Config {
        let mut config = self.config("admin");
        let server = format!("https://{}", proxy.address());
        config.server = informer_runtime::client::config::Endpoint::parse(&server).expect("an address");
        config
    }

    /// The address of the API server.
    pub(crate) fn address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.servers.ports().apiserver).into()
    }

    /// Raw requests of a user.
    pub(crate) fn endpoint(&self, user: &str) -> Endpoint {
        Endpoint(self.config(user))
    }

    /// Raw requests of the administrator.
    pub(crate) fn admin(&self) -> Endpoint {
        self.endpoint("admin")
    }

    /// The 36 of Kubernetes 1.36.
    pub(crate) fn minor_version(&self) -> u32 {
        self.admin().must("GET", "/version", "")["minor"].as_str().unwrap().trim_end_matches('+').parse().unwrap()
    }

    /// True if this feature gate is on. The tests also run on older servers.
    pub(crate) fn has_feature(&self, gate: &str) -> bool {
        let prefix = format!("kubernetes_feature_enabled{{name=\"{gate}\",");
        self.admin()
            .ask("GET", "/metrics", "")
            .body
            .lines()
            .any(|line| line.starts_with(&prefix) && line.ends_with(" 1"))
    }

    /// Streaming lists if the server has them, and pages otherwise.
    pub(crate) fn newest_strategy(&self) -> ListStrategy {
        if self.has_feature("WatchList") { ListStrategy::Streaming } else { ListStrategy::Paged }
    }

    /// An empty namespace for one test.
    pub(crate) fn namespace(&self, name: &str) -> String {
        let body = format!(r#"{{"apiVersion": "v1", "kind": "Namespace", "metadata": {{"name": "{name}"}}}}"#);
        let answer = self.admin().ask("POST", "/api/v1/namespaces", &body);
        assert!(matches!(answer.status, 201 | 409), "{name}: {} {}", answer.status, answer.body);
        name.to_string()
    }
}

/// Removes the folders of processes that are gone.
fn remove_old(base: &Path) {
    let Ok(entries) = fs::read_dir(base) else { return };
    for entry in entries.flatten() {
        let name = entry.file_name();
        let owner = name.to_str().and_then(|name| name.strip_prefix("real-apiserver-"));
        let Some(owner) = owner.and_then(|owner| owner.split('-').next()?.parse::<u32>().ok()) else { continue };
        let alive = Command::new("kill").args(["-0", &owner.to_string()]).output();
        if alive.is_ok_and(|output| !output.status.success()) {
            // Another run may be removing it too.
            drop(fs::remove_dir_all(entry.path()));
        }
    }
}
