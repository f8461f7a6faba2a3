//! [`Cluster`]: a simulated API server, and the changes that a test makes to it.

use crate::error::Error;
use informer_core::{Key, Resource};
use informer_runtime::Config;
use informer_runtime::testing::AnyFactory;
use informer_sim::{Fault, HttpRequest, Served, Server, StoredObject};
use serde_json::Value;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

pub(crate) const DEFAULT_TIMEOUT: Duration = Duration::from_secs(120);

/// A simulated API server on a loopback port, with the common built-in resources and garbage collection.
///
/// Clones share the server, which stops with the last of them. The methods here act directly on it: they need no
/// runtime, and faults do not affect them.
///
/// A `resource` argument is a plural, `plural.group` or a kind. A `name` is `namespace/name`, or just the name of an
/// object that is cluster-scoped or in the namespace `default`.
#[derive(Clone, Debug)]
#[doc(alias = "envtest")]
pub struct Cluster {
    served: Arc<Served>,
    pub(crate) timeout: Duration,
    pub(crate) max_writes: usize,
}

impl Cluster {
    /// Starts a server, [applies](Self::apply) the YAML files in order, and returns a `Factory` of the chosen runtime.
    /// `factory.client()` is connected to the server.
    ///
    /// # Errors
    ///
    /// If a file cannot be read or applied, or no port is free.
    pub fn start<F: AnyFactory>(files: impl IntoIterator<Item = impl AsRef<Path>>) -> Result<(Cluster, F), Error> {
        let cluster = Cluster::new()?;
        files.into_iter().try_for_each(|file| cluster.apply_file(file))?;
        let factory = cluster.factory()?;
        Ok((cluster, factory))
    }

    /// Starts an empty server.
    ///
    /// # Errors
    ///
    /// If no port is free.
    pub fn new() -> Result<Cluster, Error> {
        Cluster::seeded(0)
    }

    /// Each seed gives other uids, generated names and resource versions.
    pub(crate) fn seeded(seed: u64) -> Result<Cluster, Error> {
        let first_version = 1 + seed * 1_000;
        let mut server =
            informer_sim::__private::new_cluster(informer_sim::Config { seed, first_version, ..Default::default() });
        server.enable_garbage_collection();
        let served = Served::start(server, (Ipv4Addr::LOCALHOST, 0).into());
        let served = served.map_err(|error| Error::setup("cannot start the simulator", error))?;
        Ok(Cluster { served: Arc::new(served), timeout: DEFAULT_TIMEOUT, max_writes: 5_000 })
    }

    /// Sets how long [`wait_idle`](Self::wait_idle) may take. The default is 2 minutes.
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

    /// The configuration for a client of this server.
    pub fn config(&self) -> Config {
        Config::from_url(&self.served.url()).expect("a loopback address is a valid URL")
    }

    /// A new `Factory` with default options and its own client.
    ///
    /// # Errors
    ///
    /// If the client cannot be created.
    pub fn factory<F: AnyFactory>(&self) -> Result<F, Error> {
        F::connect(self.config()).map_err(|error| Error::setup("cannot create a client", error))
    }

    /// Gives access to the server, for example to hold watches or to store an invalid object. Requests wait meanwhile,
    /// so `work` must not use this `Cluster` or a client.
    pub fn server<R>(&self, work: impl FnOnce(&mut Server) -> R) -> R {
        self.served.with(|server, _| work(server))
    }

    /// Adds a fault rule for the requests of clients.
    pub fn inject(&self, fault: Fault) {
        self.server(|server| server.inject(fault));
    }

    /// Applies YAML or JSON documents, as `kubectl apply --server-side --force-conflicts` does. CRDs go first, and a
    /// `status` is applied too.
    ///
    /// # Errors
    ///
    /// If a document is invalid, its kind is not served, or its object is being deleted. Earlier documents stay applied.
    pub fn apply(&self, yaml: &str) -> Result<(), Error> {
        // A snippet could quote a Secret.
        let options = serde_saphyr::options! { with_snippet: false };
        let documents: Vec<Value> = serde_saphyr::from_str_multiple_with_options(yaml, options)
            .map_err(|error| Error::setup("invalid YAML", error))?;
        let mut objects = Vec::new();
        for document in documents.iter().filter(|document| !document.is_null()) {
            match document["items"].as_array() {
                Some(items) if document["kind"] == "List" => objects.extend(items),
                Some(_) | None => objects.push(document),
            }
        }
        objects.sort_by_key(|object| object["kind"] != "CustomResourceDefinition");
        self.server(|server| objects.into_iter().try_for_each(|object| apply_object(server, object)))
    }

    /// [Applies](Self::apply) a file.
    ///
    /// # Errors
    ///
    /// If it cannot be read or applied.
    pub fn apply_file(&self, file: impl AsRef<Path>) -> Result<(), Error> {
        let file = file.as_ref();
        let yaml = std::fs::read_to_string(file).map_err(|error| Error::setup(file.display(), error))?;
        self.apply(&yaml).map_err(|error| Error::setup(file.display(), error))
    }

    /// Applies a JSON merge patch. A `status` in it is written too, so a test can act as the kubelet or as another
    /// controller.
    ///
    /// # Errors
    ///
    /// If the object does not exist or the result is invalid.
    pub fn patch(&self, resource: &str, name: &str, patch: &Value) -> Result<(), Error> {
        self.server(|server| {
            let resource = find(server, resource)?;
            send_patch(server, &path(&resource, name), "application/merge-patch+json", "", patch)
        })
    }

    /// Deletes an object with background propagation and no grace period. Finalizers still hold it.
    ///
    /// # Errors
    ///
    /// If it does not exist.
    pub fn delete(&self, resource: &str, name: &str) -> Result<(), Error> {
        self.server(|server| {
            let resource = find(server, resource)?;
            let deleted = server.delete(&resource, &key(&resource, name));
            deleted.map(drop).ok_or_else(|| Error::setup(format_args!("cannot delete {resource} {name}"), "not found"))
        })
    }

    /// An object, or `None` if it does not exist.
    ///
    /// # Errors
    ///
    /// If the resource is not served.
    pub fn get(&self, resource: &str, name: &str) -> Result<Option<Value>, Error> {
        self.server(|server| {
            let resource = find(server, resource)?;
            Ok(server.get(&resource, &key(&resource, name)).as_deref().map(parse))
        })
    }

    /// The objects of all namespaces, ordered by key.
    ///
    /// # Errors
    ///
    /// If the resource is not served.
    pub fn list(&self, resource: &str) -> Result<Vec<Value>, Error> {
        self.server(|server| Ok(server.list(&find(server, resource)?).iter().map(|object| parse(object)).collect()))
    }
}

pub(crate) fn parse(object: &StoredObject) -> Value {
    serde_json::from_str(object.json()).unwrap_or_default()
}

pub(crate) fn find(server: &Server, name: &str) -> Result<Resource, Error> {
    let found = server.resources().find(|it| it.plural == name || it.kind == name || it.to_string() == name);
    found.cloned().ok_or_else(|| Error::Setup(format!("resource {name:?} is not served")))
}

fn key(resource: &Resource, name: &str) -> Key {
    let (namespace, name) = name.split_once('/').unwrap_or(("default", name));
    Key::new(if resource.namespaced { namespace } else { "" }, name)
}

fn path(resource: &Resource, name: &str) -> String {
    let key = key(resource, name);
    let [namespace, name] = [key.namespace(), key.name()].map(|part| part.replace('%', "%25").replace('/', "%2F"));
    let root = if resource.group.is_empty() { "api" } else { "apis" };
    let scope = if resource.namespaced { format!("/namespaces/{namespace}") } else { String::new() };
    format!("/{root}/{}{scope}/{}/{name}", resource.api_version(), resource.plural).replace('?', "%3F")
}

fn apply_object(server: &mut Server, object: &Value) -> Result<(), Error> {
    let field = |pointer: &str| {
        let value = object.pointer(pointer).and_then(Value::as_str);
        value.ok_or_else(|| Error::Setup(format!("a document has no {}", pointer[1..].replace('/', "."))))
    };
    let (version, kind, name) = (field("/apiVersion")?, field("/kind")?, field("/metadata/name")?);
    let name = format!("{}/{name}", field("/metadata/namespace").unwrap_or("default"));
    let Some(resource) = server.resources().find(|it| it.kind == kind && it.api_version() == version).cloned() else {
        return Err(Error::Setup(format!("kind {kind} of {version} is not served; apply its CRD first")));
    };
    let old = server.get(&resource, &key(&resource, &name));
    if old.is_some_and(|old| parse(&old)["metadata"]["deletionTimestamp"].is_string()) {
        return Err(Error::Setup(format!("cannot apply {resource} {name}: it is being deleted")));
    }
    let mut object = object.clone();
    // Generated CRD files often have an empty status, which must not replace the server's.
    if let Some(fields) = object.as_object_mut().filter(|_| kind == "CustomResourceDefinition") {
        fields.remove("status");
    }
    send_patch(server, &path(&resource, &name), "application/apply-patch+yaml", "&force=true", &object)
}

fn send_patch(server: &mut Server, path: &str, media_type: &str, query: &str, body: &Value) -> Result<(), Error> {
    for subresource in std::iter::once("").chain(body.get("status").map(|_| "/status")) {
        let request = HttpRequest::new("PATCH", &format!("{path}{subresource}?fieldManager=testkit{query}"));
        match server.call(&request.header("content-type", media_type).body(body.to_string())) {
            // Without the subresource, the first request has written the status.
            Err(status) if status.code() != 404 || subresource.is_empty() => return Err(Error::setup(path, status)),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(())
}
