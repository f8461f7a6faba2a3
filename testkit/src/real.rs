//! [`Real`]: a real kube-apiserver and etcd.
//!
//! ```text
//! clients ── HTTP ──► proxy (fault rules) ──► gateway (records writes) ── TLS ──► kube-apiserver ──► etcd
//!                          the test's own calls ──┘
//! ```

mod caches;
mod garbage;
mod gateway;
mod http;
mod process;
mod proxy;
mod rbac;
mod resources;

pub(crate) use rbac::Identity;

use crate::error::Error;
use crate::objects::{Objects, Refusal, items, key_of, path};
use gateway::Gateway;
use informer_core::{Key, Resource};
use informer_runtime::Config;
use informer_sim::__private::Rules;
use informer_sim::HttpRequest;
use process::Servers;
use proxy::Proxy;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How long a server may take to start or to act on a change. A start takes over a minute on an overloaded machine.
const SERVER_TIMEOUT: Duration = Duration::from_secs(300);

pub(crate) struct Real {
    proxy: Proxy,
    pub(crate) gateway: Arc<Gateway>,
    /// What discovery returned last.
    resources: Mutex<Vec<Resource>>,
    /// Those that fixtures have used. A namespace never goes away here.
    namespaces: Mutex<BTreeSet<String>>,
    /// How many service account tokens were issued.
    tokens: AtomicU64,
    _servers: Servers,
}

impl Real {
    pub(crate) fn start() -> Result<Real, Error> {
        let (servers, gateway) = Servers::start()?;
        let gateway = Arc::new(gateway);
        let proxy = Proxy::start(Arc::clone(&gateway)).map_err(|error| Error::setup("the proxy", error))?;
        let (resources, namespaces, tokens) = Default::default();
        Ok(Real { proxy, gateway, resources, namespaces, tokens, _servers: servers })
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

    /// The objects of every resource that was written, except Events and Leases.
    pub(crate) fn written_objects(&self) -> Result<Vec<Value>, Error> {
        let mut objects = Vec::new();
        for resource in self.gateway.written().iter().filter(|it| !informer_sim::is_background(it)) {
            objects.extend(self.gateway.list(&resource.path(None), "application/json")?);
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
        let is_own =
            |it: &Value| items(it, "/metadata/managedFields").iter().any(|it| it["manager"] == "kube-apiserver");
        let mut objects = items(&list, "/items").to_vec();
        objects.retain(|object| !(resource.namespaced && is_own(object)));
        objects.sort_by_cached_key(key_of);
        for object in &mut objects {
            (object["apiVersion"], object["kind"]) = (resource.api_version().into(), (*resource.kind).into());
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
        let mut known = lock(&self.namespaces);
        if !known.contains(name) {
            let body = json!({"metadata": {"name": name}}).to_string();
            match self.gateway.call(HttpRequest::new("POST", "/api/v1/namespaces").body(body)) {
                Err(refusal) if refusal.code != 409 => return Err(Error::Setup(refusal.message)),
                Ok(_) | Err(_) => known.insert(name.into()),
            };
        }
        Ok(())
    }

    fn await_effects(&mut self) -> Result<(), Error> {
        self.await_definitions()?;
        self.await_rbac()
    }
}

impl fmt::Debug for Real {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Real").field("address", &self.proxy.address).finish_non_exhaustive()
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
            None => std::thread::sleep(Duration::from_millis(20)),
        }
    }
}
