//! [`Real`]: a real kube-apiserver and etcd, and kube-controller-manager if the assets folder has one.
//!
//! ```text
//! clients ── HTTP ──► proxy (fault rules) ──► gateway (records writes) ── TLS ──► kube-apiserver ──► etcd
//!                          the test's own calls ──┘                                       ▲
//!                                                  kube-controller-manager and kubectl ──┘
//! ```
//!
//! There are no nodes. A fake [`Kubelet`] updates Pods through the gateway. A cluster is *live* if it has
//! kube-controller-manager.

mod caches;
mod credentials;
mod garbage;
mod gateway;
mod http;
mod kubelet;
mod live;
mod outage;
pub(crate) mod process;
mod proxy;
mod rbac;
mod resources;
pub(crate) mod servers;
mod webhooks;

pub(crate) use live::Activity;
pub(crate) use rbac::Identity;
pub(crate) use webhooks::{Hook, Registration};

use crate::error::Error;
use crate::objects::{Objects, Refusal, encode, items, key_of, path};
use gateway::Gateway;
use informer_core::{Key, Resource};
use informer_runtime::Config;
use informer_sim::__private::Rules;
use informer_sim::HttpRequest;
use kubelet::{Kubelet, Pass};
use live::{ControllerManager, Versions};
use outage::ServerState;
use process::Program;
use proxy::Proxy;
use serde_json::{Value, json};
use servers::{Options, Servers};
use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How long a server may take to start or to act on a change. A start takes over a minute on an overloaded machine.
const SERVER_TIMEOUT: Duration = Duration::from_secs(300);

const BETWEEN_POLLS: Duration = Duration::from_millis(20);

/// These plugins rely on a controller manager: one rejects Pods until their ServiceAccount exists, and the other adds a
/// finalizer to volumes and claims.
const WITHOUT_CONTROLLER_MANAGER: &str = "--disable-admission-plugins=ServiceAccount,StorageObjectInUseProtection";

pub(crate) struct Real {
    proxy: Proxy,
    pub(crate) gateway: Arc<Gateway>,
    /// What discovery returned last.
    resources: Mutex<Vec<Resource>>,
    /// The namespaces already created for fixtures. Used only without the controller manager, when namespaces are never
    /// removed.
    namespaces: Mutex<BTreeSet<String>>,
    /// How many service account tokens were issued.
    tokens: AtomicU64,
    pub(crate) kubelet: Arc<Kubelet>,
    /// Started for the first webhook.
    webhooks: Mutex<Option<Arc<webhooks::Listener>>>,
    controller_manager: Option<ControllerManager>,
    /// Locked for a whole stop, start or restore, before any other lock.
    state: Mutex<ServerState>,
    servers: Mutex<Servers>,
}

impl Real {
    pub(crate) fn start() -> Result<Real, Error> {
        let assets = assets()?;
        let manager = Some(assets.join(Program::ControllerManager.name())).filter(|file| file.is_file());
        let mut servers = Servers::start(Options {
            etcd: assets.join(Program::Etcd.name()),
            apiserver: assets.join(Program::ApiServer.name()),
            flags: Vec::from_iter(manager.is_none().then(|| WITHOUT_CONTROLLER_MANAGER.into())),
            ..Options::default()
        })?;
        let controller_manager = manager.map(|file| ControllerManager::start(&mut servers, file)).transpose()?;
        let gateway = Arc::new(servers.gateway(servers.address())?);
        let proxy = Proxy::start(Arc::clone(&gateway)).map_err(|error| Error::setup("the proxy", error))?;
        Ok(Real {
            proxy,
            kubelet: Kubelet::new(Arc::clone(&gateway)),
            gateway,
            resources: Mutex::default(),
            namespaces: Mutex::default(),
            tokens: AtomicU64::new(0),
            webhooks: Mutex::default(),
            controller_manager,
            state: Mutex::new(ServerState::Running),
            servers: Mutex::new(servers),
        })
    }

    pub(crate) fn kubeconfig(&self) -> PathBuf {
        lock(&self.servers).folder().join(credentials::KUBECONFIG)
    }

    /// Runs one pass of the fake kubelet, and returns whether it or kube-controller-manager is still changing objects.
    pub(crate) fn activity(&self) -> Result<Activity, Error> {
        if self.kubelet.sync()? == Pass::Changed {
            return Ok(Activity::Busy("run_pods keeps changing Pods".into()));
        }
        match &self.controller_manager {
            Some(manager) => manager.activity(self),
            None => Ok(Activity::AtRest(Versions::new())),
        }
    }

    /// Waits for the garbage collector, if there is one.
    pub(crate) fn await_collection(&self, timeout: Duration) -> Result<(), Error> {
        self.controller_manager.as_ref().map_or(Ok(()), |manager| manager.await_collection(self, timeout))
    }

    /// Makes sure that the garbage collector, if there is one, knows each CRD.
    fn discover_definitions(&self) -> Result<(), Error> {
        self.controller_manager.as_ref().map_or(Ok(()), |manager| manager.discover_definitions(self))
    }

    fn create_namespace(&self, name: &str) -> Result<(), Error> {
        let body = json!({"metadata": {"name": name}}).to_string();
        match self.gateway.call(HttpRequest::new("POST", "/api/v1/namespaces").body(body)) {
            Ok(_) | Err(Refusal { code: 409, .. }) => Ok(()),
            Err(refusal) => Err(Error::Setup(refusal.message)),
        }
    }

    /// Creates a namespace if need be, and waits for its ServiceAccount `default`, without which Pods are rejected.
    /// Also succeeds for a terminating namespace, which would never get one.
    fn prepare_live_namespace(&self, name: &str) -> Result<(), Error> {
        let path = format!("/api/v1/namespaces/{}", encode(name));
        poll(&format!("the namespace {name} has its ServiceAccount"), || {
            if self.gateway.get(&format!("{path}/serviceaccounts/default"))?.is_some() {
                return Ok(Some(()));
            }
            match self.gateway.get(&path)? {
                Some(namespace) => Ok((namespace["status"]["phase"] == "Terminating").then_some(())),
                None => self.create_namespace(name).map(|()| None),
            }
        })
    }

    pub(crate) fn config(&self, identity: Option<&Identity>) -> Config {
        let config = Config::from_url(&format!("http://{}", self.proxy.address)).expect("an address is a valid URL");
        match identity {
            Some(identity) => config.with_token(identity.token.clone()).with_namespace(&identity.namespace),
            None => config.with_token(self.gateway.token.clone()),
        }
    }

    pub(crate) fn rules(&self) -> MutexGuard<'_, Rules> {
        self.proxy.rules()
    }

    pub(crate) fn hold_watches(&self, resource: &Resource) {
        self.proxy.hold_watches(resource);
    }

    pub(crate) fn release_watches(&self) {
        self.proxy.release_watches();
    }

    /// The objects of every resource that was written, except Events and Leases.
    pub(crate) fn written_objects(&self) -> Result<Vec<(Resource, Value)>, Error> {
        let mut objects = Vec::new();
        for resource in self.gateway.written().iter().filter(|it| !informer_sim::is_background(it)) {
            let list = self.gateway.list(&resource.path(None), "application/json")?;
            objects.extend(list.into_iter().map(|object| (resource.clone(), object)));
        }
        Ok(objects)
    }
}

impl Objects for &Real {
    fn resource(&mut self, is_wanted: &dyn Fn(&Resource) -> bool) -> Result<Option<Resource>, Error> {
        self.find_resource(is_wanted)
    }

    fn write(&mut self, request: HttpRequest) -> Result<(), Refusal> {
        self.gateway.call(request).map(drop)
    }

    fn read(&mut self, resource: &Resource, key: &Key) -> Result<Option<Value>, Error> {
        if key.name().is_empty() { Ok(None) } else { self.gateway.get(&path(resource, key)) }
    }

    fn read_all(&mut self, resource: &Resource) -> Result<Vec<Value>, Error> {
        let list = self.gateway.get(&resource.path(None))?;
        let list = list.ok_or_else(|| crate::objects::not_served(&resource.to_string()))?;
        // Hide namespaced objects that the control plane creates, such as the `kubernetes` Service and `default`
        // ServiceAccounts, so that tests see only their own.
        let is_created_by_cluster = |object: &Value| match items(object, "/metadata/managedFields") {
            [] => {
                self.controller_manager.is_some()
                    && resource.to_string() == "serviceaccounts"
                    && object["metadata"]["name"] == "default"
            }
            managers => managers.iter().any(|it| it["manager"] == "kube-apiserver"),
        };
        let mut objects = items(&list, "/items").to_vec();
        objects.retain(|object| !(resource.namespaced && is_created_by_cluster(object)));
        objects.sort_by_cached_key(key_of);
        for object in &mut objects {
            object["apiVersion"] = resource.api_version().into();
            object["kind"] = (*resource.kind).into();
        }
        Ok(objects)
    }

    fn remove(&mut self, resource: &Resource, key: &Key) -> Result<bool, Error> {
        if self.read(resource, key)?.is_none() {
            return Ok(false);
        }
        let options = json!({"propagationPolicy": "Background", "gracePeriodSeconds": 0});
        self.gateway.send_json("DELETE", &path(resource, key), &options)?;
        self.check_garbage().map(|()| true)
    }

    fn prepare_namespace(&mut self, name: &str) -> Result<(), Error> {
        if self.controller_manager.is_some() {
            return self.prepare_live_namespace(name);
        }
        let mut known = lock(&self.namespaces);
        if !known.contains(name) {
            self.create_namespace(name)?;
            known.insert(name.into());
        }
        Ok(())
    }

    fn await_effects(&mut self) -> Result<(), Error> {
        self.await_definitions()?;
        self.discover_definitions()?;
        self.await_rbac()
    }
}

impl fmt::Debug for Real {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Real").field("address", &self.proxy.address).finish_non_exhaustive()
    }
}

fn assets() -> Result<PathBuf, Error> {
    if !cfg!(unix) {
        return Err(Error::Setup("that needs a Unix system".into()));
    }
    let fix = "set it to a folder with etcd and kube-apiserver, such as $HOME/k8s/bin after \
               `micromamba create -p $HOME/k8s -c conda-forge etcd kubernetes-server`";
    let folder = std::env::var_os("KUBEBUILDER_ASSETS").and_then(|folder| std::path::absolute(folder).ok());
    let folder = folder.ok_or_else(|| Error::Setup(format!("KUBEBUILDER_ASSETS is not set; {fix}")))?;
    match [Program::Etcd, Program::ApiServer].into_iter().find(|program| !folder.join(program.name()).is_file()) {
        Some(name) => Err(Error::Setup(format!("KUBEBUILDER_ASSETS ({}) has no {name}; {fix}", folder.display()))),
        None => Ok(folder),
    }
}

/// A test that panicked must not hide its cause behind a poisoned lock.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Calls `check` until it returns a value or an error.
fn poll<T>(what: &str, mut check: impl FnMut() -> Result<Option<T>, Error>) -> Result<T, Error> {
    let since = Instant::now();
    loop {
        match check()? {
            Some(value) => return Ok(value),
            None if since.elapsed() >= SERVER_TIMEOUT => return Err(Error::Timeout(format!("waiting until {what}"))),
            None => std::thread::sleep(BETWEEN_POLLS),
        }
    }
}
