//! [`Cluster`]: a simulated or real API server, and the changes that a test makes to it.

use crate::error::Error;
use crate::fixtures::{self, Fixture};
use crate::objects::{self, Objects, key, lookup};
use crate::pod_state::PodState;
use crate::real::{Identity, Real};
use crate::script::{Change, Script};
use crate::state::{self, Fields};
use informer_core::__private::number::parse_value;
use informer_core::{Escaped, Resource};
use informer_runtime::__private::AnyQueue;
use informer_runtime::Config;
use informer_runtime::informers::factory::any_factory::AnyFactory;
use informer_runtime::informers::workqueue::WorkQueue;
use informer_sim::__private::{ClientWarning, client_log, has_active_faults, new_test_cluster};
use informer_sim::{Fault, Served, Server, StoredObject};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::hash::Hash;
use std::io::Write;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::Duration;

pub(crate) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(120);

/// An API server on a loopback port: the simulator, or a real kube-apiserver with etcd.
///
/// Clones share the server, which stops with the last of them. The methods here act directly on it as an administrator:
/// they need no runtime, and faults do not affect them.
///
/// A `resource` argument is a plural, `plural.group` or a kind. To read or write one version, use `plural.version.group`.
/// A `name` is `namespace/name`, or just the name of an
/// object that is cluster-scoped or in the namespace `default`.
///
/// ```
/// use informer_testkit::{Cluster, Error};
/// use informer_tokio::Operator;
/// use serde_json::json;
///
/// async fn site_gets_a_deployment(operator: &Operator) -> Result<(), Error> {
///     let cluster = Cluster::new()?;
///     let running = cluster.run(operator)?;
///     cluster.apply_file("tests/site.yaml")?;
///     cluster.patch("sites", "shop", &json!({"spec": {"image": "nginx"}}))?;
///     let idle = cluster.idle(running.factory()).await?;
///     assert!(idle.problems.is_empty(), "{:?}", idle.problems);
///     assert!(cluster.get("deployments", "shop")?.is_some());
///     cluster.delete("sites", "shop")
/// }
/// ```
#[derive(Clone, Debug)]
#[doc(alias = "envtest")]
pub struct Cluster {
    pub(crate) backend: Backend,
    /// Of clients; `None` for an administrator.
    identity: Option<Identity>,
    pub(crate) timeout: Duration,
    pub(crate) max_writes: usize,
    pub(crate) queues: Vec<Arc<dyn AnyQueue>>,
    script: Arc<Mutex<Script>>,
}

#[derive(Clone, Debug)]
pub(crate) enum Backend {
    Simulated(Arc<RwLock<Served>>),
    Real(Arc<Real>),
}

impl Cluster {
    /// Starts a server as [`new`](Self::new) does, [applies](Self::apply_file) the files and folders in order, and
    /// returns a `Factory` of the chosen runtime. `factory.client()` is connected to the server.
    ///
    /// # Errors
    ///
    /// If the server does not start, or a file cannot be read or applied.
    pub fn start<F: AnyFactory>(files: impl IntoIterator<Item = impl AsRef<Path>>) -> Result<(Cluster, F), Error> {
        let cluster = Cluster::new()?;
        files.into_iter().try_for_each(|file| cluster.apply_file(file))?;
        let factory = cluster.factory()?;
        Ok((cluster, factory))
    }

    /// Starts the [simulator](Self::simulated), or a [real server](Self::real) if `INFORMER_TEST_SERVER` is `real`.
    ///
    /// See the example on [`Cluster`].
    ///
    /// # Errors
    ///
    /// If the server does not start, or the variable is set to anything but `real` or `simulated`.
    pub fn new() -> Result<Cluster, Error> {
        if is_real_wanted()? { Cluster::real() } else { Cluster::simulated() }
    }

    /// Starts the simulator, whatever `INFORMER_TEST_SERVER` says. It has the built-in resources, collects garbage and
    /// empties deleted namespaces. It evaluates the CEL rules of CRDs, and refuses the common mistakes in a Pod template.
    ///
    /// # Errors
    ///
    /// If no port is free.
    pub fn simulated() -> Result<Cluster, Error> {
        Cluster::seeded(0)
    }

    /// Starts `etcd` and `kube-apiserver` from the folder in `KUBEBUILDER_ASSETS`, which takes a few seconds. They end
    /// with the last clone, or with this process, even if it is killed.
    ///
    /// If the folder has `kube-controller-manager`, that runs too. It collects garbage, deletes namespaces and creates the
    /// Pods of workloads, which [`run_pods`](Self::run_pods) can mark as ready. Without it, a deletion that needs garbage
    /// collection fails [`delete`](Self::delete) or [`wait_idle`](Self::wait_idle).
    ///
    /// It needs Kubernetes 1.30 or newer and `/bin/sh`. Clients connect over HTTP/1.1 to a loopback proxy, which applies the fault
    /// rules.
    ///
    /// | On a real server | What happens |
    /// |---|---|
    /// | `cluster.server(…)` | panics |
    /// | exploration | fails if `INFORMER_TEST_SERVER` is `real`; leave those tests out with `--skip` |
    /// | the server's own objects, such as the Service `kubernetes` and a ConfigMap in `kube-system` | informers see them; `cluster.list` leaves out the namespaced ones |
    /// | a fixture changes a CRD's schema, or adds an admission policy or webhook | it may take effect a moment after `apply` returns |
    /// | a webhook or APIService names a Service without endpoints | calls to it fail; the server does not dial the cluster IP |
    ///
    /// # The controller manager
    ///
    /// Its version 1.34.3 works with kube-apiserver 1.36, and adds about 100 MB and a second or two to each cluster.
    ///
    /// | | Without the controller manager | With it |
    /// |---|---|---|
    /// | deleting an owner whose dependents remain, or with foreground or orphan propagation | `delete` or the next wait fails, once for each object that stays | `delete` or the next wait returns when the garbage is collected |
    /// | deleting a Namespace | the same failure | it is emptied and removed, which takes at least 5 s |
    /// | Deployments, StatefulSets and Jobs | nothing happens; a test can write their status | they get Pods and a status, which replaces a test's |
    /// | a Pod's ServiceAccount does not exist | the Pod is accepted | it is rejected; each namespace has `default`, which `cluster.list` leaves out |
    /// | a PersistentVolume or claim is created | it gets no protection finalizer | it gets one |
    /// | the aggregated ClusterRoles `view`, `edit` and `admin` | they have no rules | they have their rules |
    ///
    /// - **A new or changed CRD restarts the controller manager**, because its garbage collector would take up to 30 s to notice.
    ///   That happens in `apply`, or in the next wait if a client wrote the CRD. Apply several CRDs in one call to save restarts.
    /// - **There are no nodes or volumes.** Pods get no node and no IP address, DaemonSets get no Pods, and claims stay `Pending`.
    ///   A Pod without a node ends at once when it is deleted, and does not keep its claim from being deleted. Namespaces get no
    ///   `kube-root-ca.crt`.
    /// - If a workload's status stays outdated for 5 s while nothing changes, as when admission rejects a ReplicaSet, a wait stops
    ///   expecting it.
    ///
    /// # Errors
    ///
    /// If a program is missing or does not start, with the end of its log, and on systems other than Unix.
    ///
    /// # An old etcd
    ///
    /// With an old etcd, such as conda-forge's 3.4.16, informers log `RequestWatchProgress is disabled` and list in
    /// pages, and repeated calls of `factory.catch_up` can take 3 s each. That is enough to test a reconciler. To count
    /// requests or cover streaming lists, put a newer etcd in the assets folder. In a clone of this repository,
    /// `checks/peers/apiserver/build` builds etcd 3.6.8 and kube-apiserver with Go, and prints their folder.
    pub fn real() -> Result<Cluster, Error> {
        let real = Real::start().map_err(|error| Error::setup("cannot start a real API server", error))?;
        Ok(Cluster::on(Backend::Real(Arc::new(real))))
    }

    /// A simulator for exploration. Each seed gives other uids, generated names and resource versions.
    pub(crate) fn seeded(seed: u64) -> Result<Cluster, Error> {
        let first_version = 1 + seed * 1_000;
        let server = new_test_cluster(informer_sim::Config { seed, first_version, ..Default::default() });
        let served = Served::start(server, (Ipv4Addr::LOCALHOST, 0).into());
        let served = served.map_err(|error| Error::setup("cannot start the simulator", error))?;
        Ok(Cluster::on(Backend::Simulated(Arc::new(RwLock::new(served)))))
    }

    fn on(backend: Backend) -> Cluster {
        Cluster {
            backend,
            identity: None,
            timeout: DEFAULT_TIMEOUT,
            max_writes: 5_000,
            queues: Vec::new(),
            script: Arc::default(),
        }
    }

    /// Sets how long [`wait_idle`](Self::wait_idle), and the garbage collection after a [`delete`](Self::delete), may take.
    /// The default is 2 minutes.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sets after how many writes [`wait_idle`](Self::wait_idle) gives up. The default is 5,000.
    #[must_use]
    pub fn max_writes(mut self, writes: usize) -> Self {
        self.max_writes = writes;
        self
    }

    /// Makes [`wait_idle`](Self::wait_idle) wait for the workers of `queue` too, which must run.
    ///
    /// Its debounced keys, retries and other delayed keys are run at once, like those of a controller. The keys that still
    /// fail, and a worker's latest panic, are among the [problems](crate::Idle::problems).
    #[must_use]
    pub fn with_queue<K: Clone + Eq + Hash + Debug + Send + 'static>(mut self, queue: &WorkQueue<K>) -> Self {
        self.queues.push(Arc::new(queue.clone()));
        self
    }

    /// Returns a clone whose [`config`](Self::config) and [`factory`](Self::factory) have the token and the default
    /// namespace of a ServiceAccount, as in a Pod. [Apply](Self::apply) the account and its RBAC rules first. The other
    /// methods still act as an administrator.
    ///
    /// The server enforces owner reference permissions, as OpenShift does. An account needs `update` on the parent's `/finalizers`
    /// to create children, and `delete` on an existing object to change its owners. The server refreshes the kinds that this check
    /// knows every 30 s, so apply all CRDs before the controller starts. Otherwise children of a new kind of parent can get 403
    /// `cannot find RESTMapping` until then.
    ///
    /// # Errors
    ///
    /// If the account does not exist, and on the simulator, which has no RBAC.
    pub fn as_service_account(&self, name: &str) -> Result<Cluster, Error> {
        let identity = match &self.backend {
            Backend::Real(real) => real.service_account(name),
            Backend::Simulated(_) => {
                Err(Error::setup("the simulator has no RBAC", "use Cluster::real(), or set INFORMER_TEST_SERVER=real"))
            }
        };
        let identity = identity.map_err(|error| Error::setup(format_args!("cannot act as {name}"), error))?;
        Ok(Cluster { identity: Some(identity), ..self.clone() })
    }

    /// The configuration for a client of this server.
    pub fn config(&self) -> Config {
        match &self.backend {
            Backend::Simulated(served) => {
                let url = served.read().unwrap_or_else(PoisonError::into_inner).url();
                Config::from_url(&url).expect("a loopback address is a valid URL")
            }
            Backend::Real(real) => real.config(self.identity.as_ref()),
        }
    }

    /// The path of a kubeconfig file with which kubectl and other programs act as the administrator. Their requests go
    /// straight to kube-apiserver, so faults do not affect them. The file is removed when the server stops.
    ///
    /// # Errors
    ///
    /// On the simulator.
    pub fn kubeconfig(&self) -> Result<PathBuf, Error> {
        Ok(self.require_real("kubeconfig")?.kubeconfig())
    }

    /// Stands in for the kubelet: brings each Pod to the state that `rule` returns for it. No container runs, and Pods get
    /// no node and no IP address.
    ///
    /// The existing Pods are marked before this returns. A thread then calls the rule for each Pod about ten times a second,
    /// until the server stops or a later call replaces the rule. After 20 s without a change, that slows to once a second.
    /// A back-off takes up to three such calls to show, and [`wait_idle`](Self::wait_idle) waits for them.
    /// Pods that have succeeded or failed stay so, and deleted Pods end at once.
    /// The rule must not use or own a clone of this `Cluster`.
    ///
    /// ```no_run
    /// use informer_testkit::{Cluster, PodState};
    ///
    /// let cluster = Cluster::real()?;
    /// cluster.run_pods(|pod| match pod["spec"]["containers"][0]["image"].as_str() {
    ///     Some("db:broken") => PodState::Failing,
    ///     _ => PodState::Ready,
    /// })?;
    /// # Ok::<(), informer_testkit::Error>(())
    /// ```
    ///
    /// # Errors
    ///
    /// On the simulator, which has no workload controllers. Also if the rule panics or the server rejects a status; when
    /// that happens later, [`wait_idle`](Self::wait_idle) fails.
    #[doc(alias = "kubelet")]
    pub fn run_pods(&self, rule: impl FnMut(&Value) -> PodState + Send + 'static) -> Result<(), Error> {
        self.require_real("run_pods")?.kubelet.run(Box::new(rule))
    }

    /// A new `Factory` with default options and its own client.
    ///
    /// # Errors
    ///
    /// If the client cannot be created.
    pub fn factory<F: AnyFactory>(&self) -> Result<F, Error> {
        F::connect(self.config()).map_err(|error| Error::setup("cannot create a client", error))
    }

    /// Gives access to the simulator, for example to store an invalid object. Requests wait meanwhile,
    /// so `work` must not use this `Cluster` or a client.
    ///
    /// | `cluster.server(\|server\| server.…)` | Effect |
    /// |---|---|
    /// | `serve_stale(&resource, version)` | informers that start now see an earlier `server.version()`; `get` and `list` stay current |
    /// | `release_watches_coalesced()` | [held](Self::hold_watches) watches receive only the net change of each object, as after a relist |
    /// | `put(&resource, json)` | stores an object without checking its schema, size or namespace |
    ///
    /// # Panics
    ///
    /// On a real server.
    #[track_caller]
    pub fn server<R>(&self, work: impl FnOnce(&mut Server) -> R) -> R {
        let Backend::Simulated(served) = &self.backend else {
            panic!("Cluster::server needs the simulator, but this is a real server; use Cluster::simulated()");
        };
        served.read().unwrap_or_else(PoisonError::into_inner).with(|server, _| work(server))
    }

    /// Keeps the later changes of a resource from its watches, so that caches lag, until [`release_watches`](Self::release_watches).
    ///
    /// Lists and other requests stay current. On a real server it holds a streaming list too, and a cache that is held
    /// never becomes idle.
    ///
    /// # Errors
    ///
    /// If the cluster does not serve the resource.
    pub fn hold_watches(&self, resource: &str) -> Result<(), Error> {
        let resource = self.objects(|server| lookup(server, resource))?;
        match &self.backend {
            Backend::Simulated(_) => {
                self.server(|server| server.hold_watches(&resource)).map_err(|error| Error::setup(&resource, error))
            }
            Backend::Real(real) => {
                real.hold_watches(&resource);
                Ok(())
            }
        }
    }

    /// Delivers every change that [`hold_watches`](Self::hold_watches) has kept back.
    pub fn release_watches(&self) {
        match &self.backend {
            Backend::Simulated(_) => self.server(Server::release_watches),
            Backend::Real(real) => real.release_watches(),
        }
    }

    /// Adds a fault rule for the requests of clients.
    pub fn inject(&self, fault: Fault) {
        match &self.backend {
            Backend::Simulated(_) => self.server(|server| server.inject(fault)),
            Backend::Real(real) => real.rules().add(fault),
        }
    }

    /// How many more requests the fault rules will affect. An [`always`](Fault::always) rule counts as one until it has
    /// affected a request. Assert that this is 0 to be sure that a test's faults happened.
    ///
    /// Leases, Events and the requests of informers use up faults too. So name the [resource](Fault::resource), and wait until
    /// idle before you inject.
    pub fn pending_faults(&self) -> u64 {
        match &self.backend {
            Backend::Simulated(_) => self.server(|server| server.outstanding_faults()),
            Backend::Real(real) => real.rules().outstanding(),
        }
    }

    pub(crate) fn has_active_faults(&self) -> bool {
        match &self.backend {
            Backend::Simulated(_) => self.server(|server| has_active_faults(server)),
            Backend::Real(real) => real.rules().is_active(),
        }
    }

    /// Removes all fault rules.
    pub fn clear_faults(&self) {
        match &self.backend {
            Backend::Simulated(_) => self.server(Server::clear_faults),
            Backend::Real(real) => *real.rules() = Default::default(),
        }
    }

    /// Applies YAML or JSON documents, as `kubectl apply --server-side --force-conflicts` does. CRDs and Namespaces go
    /// first, a missing Namespace is created, and a `status` is applied too. It returns when new CRDs are served.
    ///
    /// The text may have 64 MiB and 128 levels of nesting. One object may have 1.5 MiB, which is etcd's limit.
    ///
    /// YAML is read as kubectl reads it: `0400` is 256, `no` and `y` are booleans, and an empty key is null. In labels,
    /// annotations and a built-in kind's other maps of strings, it becomes `""`. If a CRD does not allow that null, the simulator
    /// drops it, as plain `kubectl apply` does, and a real server rejects it.
    ///
    /// # Errors
    ///
    /// If a document is invalid, its kind is not served, or its object is being deleted. Earlier documents stay applied.
    pub fn apply(&self, yaml: &str) -> Result<(), Error> {
        self.apply_fixtures(fixtures::from_text(yaml)?)
    }

    /// [Applies](Self::apply) a file, or the `.yaml`, `.yml` and `.json` files of a folder in the order of their names.
    /// The CRDs and Namespaces of all those files go first. Subfolders are not read.
    ///
    /// See the example on [`Cluster`].
    ///
    /// # Errors
    ///
    /// If a file cannot be read or applied, or if the file or folder has no object, as after a failed `helm template`.
    pub fn apply_file(&self, file: impl AsRef<Path>) -> Result<(), Error> {
        self.apply_fixtures(fixtures::from_path(file.as_ref())?)
    }

    pub(crate) fn apply_fixtures(&self, fixtures: Vec<Fixture>) -> Result<(), Error> {
        self.objects(|server| objects::apply(server, fixtures.clone()))?;
        self.script().add(Change::Apply(fixtures));
        Ok(())
    }

    /// Applies a JSON merge patch. A `status` in it is written too, so a test can act as the kubelet or as another
    /// controller.
    ///
    /// See the example on [`Cluster`].
    ///
    /// # Errors
    ///
    /// If the object does not exist or the result is invalid.
    pub fn patch(&self, resource: &str, name: &str, patch: &Value) -> Result<(), Error> {
        self.objects(|server| {
            let resource = lookup(server, resource)?;
            let path = objects::path(&resource, &key(&resource, name));
            objects::patch(server, &path, "application/merge-patch+json", "", patch)?;
            server.await_effects()
        })?;
        self.script().add(Change::Patch { resource: resource.into(), name: name.into(), patch: patch.clone() });
        let may_leave_garbage = ["/metadata/finalizers", "/metadata/ownerReferences"];
        if may_leave_garbage.iter().any(|field| patch.pointer(field).is_some()) {
            self.await_collection()?;
        }
        Ok(())
    }

    /// Deletes an object with background propagation and no grace period. Finalizers still hold it.
    ///
    /// It returns when the dependents, or the contents of a Namespace, have been deleted too, unless finalizers hold them.
    ///
    /// See the example on [`Cluster`].
    ///
    /// # Errors
    ///
    /// If it does not exist. On a real server without kube-controller-manager, also if it is a Namespace or leaves
    /// dependents behind, because nothing would finish that deletion. With it, [`Error::Timeout`] if the garbage is not
    /// collected within the [`timeout`](Self::timeout).
    pub fn delete(&self, resource: &str, name: &str) -> Result<(), Error> {
        self.objects(|server| {
            let resource = lookup(server, resource)?;
            match server.remove(&resource, &key(&resource, name))? {
                true => server.await_effects(),
                false => Err(Error::setup(format_args!("cannot delete {resource} {name}"), "not found")),
            }
        })?;
        self.script().add(Change::Delete { resource: resource.into(), name: name.into() });
        self.await_collection()
    }

    /// An object, or `None` if it does not exist.
    ///
    /// See the example on [`Cluster`].
    ///
    /// # Errors
    ///
    /// If the resource is not served.
    pub fn get(&self, resource: &str, name: &str) -> Result<Option<Value>, Error> {
        self.objects(|server| {
            let resource = lookup(server, resource)?;
            server.read(&resource, &key(&resource, name))
        })
    }

    /// The objects of all namespaces, ordered by key. The namespaced objects that a real server creates for itself, such as
    /// the Service `kubernetes` and the ServiceAccounts `default`, are left out.
    ///
    /// # Errors
    ///
    /// If the resource is not served.
    pub fn list(&self, resource: &str) -> Result<Vec<Value>, Error> {
        self.objects(|server| {
            let resource = lookup(server, resource)?;
            server.read_all(&resource)
        })
    }

    pub(crate) fn script(&self) -> MutexGuard<'_, Script> {
        self.script.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The unmasked fields of the objects, by `resource key`. Of a real server, only the resources that were written.
    pub(crate) fn snapshot(&self) -> Result<BTreeMap<String, Fields>, Error> {
        let objects = match &self.backend {
            Backend::Real(real) => real.written_objects()?,
            Backend::Simulated(_) => self.server(|server| {
                let of =
                    |it: &Resource| Vec::from_iter(server.list(it).iter().map(|object| (it.clone(), parse(object))));
                state::resources(server).flat_map(of).collect()
            }),
        };
        let entry = |(resource, object): (Resource, Value)| {
            (format!("{resource} {}", objects::key_of(&object)), state::fields(&object))
        };
        Ok(objects.into_iter().map(entry).collect())
    }

    /// The warnings that clients have received since the last call.
    pub(crate) fn take_warnings(&self) -> Vec<ClientWarning> {
        match &self.backend {
            Backend::Simulated(_) => self.server(|server| client_log(server).take_warnings()),
            Backend::Real(real) => real.gateway.take_warnings(),
        }
    }

    /// Prints the simulator's warnings about what clients have written.
    pub(crate) fn print_warnings(&self) {
        if let Backend::Simulated(_) = self.backend {
            for warning in self.server(informer_sim::__private::take_warnings) {
                warn_once(warning);
            }
        }
    }

    fn await_collection(&self) -> Result<(), Error> {
        match &self.backend {
            Backend::Simulated(_) => Ok(()),
            Backend::Real(real) => real.await_collection(self.timeout),
        }
    }

    pub(crate) fn require_real(&self, method: &str) -> Result<&Arc<Real>, Error> {
        match &self.backend {
            Backend::Real(real) => Ok(real),
            Backend::Simulated(_) => Err(Error::Setup(format!(
                "Cluster::{method} needs a real server; use Cluster::real(), or set INFORMER_TEST_SERVER=real"
            ))),
        }
    }

    /// On the simulator, clients see all of `work` as one step.
    fn objects<R>(&self, work: impl FnOnce(&mut dyn Objects) -> R) -> R {
        match &self.backend {
            Backend::Real(real) => work(&mut &**real),
            Backend::Simulated(_) => {
                let (result, warnings) =
                    self.server(|server| (work(server), informer_sim::__private::take_warnings(server)));
                warnings.into_iter().for_each(warn_once);
                result
            }
        }
    }
}

pub(crate) fn is_real_wanted() -> Result<bool, Error> {
    match &*std::env::var_os("INFORMER_TEST_SERVER").unwrap_or_default().to_string_lossy() {
        "real" => Ok(true),
        "" | "simulated" => Ok(false),
        other => Err(Error::Setup(format!("INFORMER_TEST_SERVER is {other:?}; set it to real or simulated"))),
    }
}

/// Shows a warning once per process, because an exploration applies the same CRD hundreds of times.
fn warn_once(warning: String) {
    static SHOWN: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    let line = format!("warning: informer-testkit: {}\n", Escaped(&warning));
    if SHOWN.lock().unwrap_or_else(PoisonError::into_inner).insert(warning) {
        // The test harness would hide the output of `eprintln!` when the test passes.
        _ = std::io::stderr().write_all(line.as_bytes());
    }
}

pub(crate) fn parse(object: &StoredObject) -> Value {
    parse_value(object.json()).unwrap_or_default()
}

pub(crate) fn find(server: &Server, name: &str) -> Result<Resource, Error> {
    server.resources().find(|it| objects::is_named(it, name)).cloned().ok_or_else(|| objects::not_served(name))
}
