//! Joins Ingresses, Services, EndpointSlices and TLS Secrets into one routing table, on every replica. See `docs/joins.md`.
//! Without arguments, it runs a demo on a simulated cluster. With `-- run`, it reads the cluster of your kubeconfig.

#[path = "router/demo.rs"]
mod demo;
#[cfg(test)]
#[path = "router/history.rs"]
mod history;
#[path = "router/kinds.rs"]
mod kinds;

use informer_tokio::{Index, Manager, ManagerError, prelude::*, queues::FlushError, queues::WorkQueue};
use k8s_openapi::api::networking::v1::IngressServiceBackend;
use kinds::{Certificate, Ports, Route, Slice};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, OnceLock};

type Snapshot = rpds::RedBlackTreeMapSync<Arc<str>, Host>; // a persistent map: a clone copies nothing

/// What a proxy needs to serve one host.
#[derive(Debug, PartialEq)]
struct Host {
    certificate: Option<Certificate>,
    /// The ready addresses and ports for each path.
    paths: BTreeMap<String, BTreeSet<(String, i32)>>,
}

fn main() -> Result<std::process::ExitCode, Box<dyn std::error::Error>> {
    let runtime = tokio::runtime::Runtime::new()?;
    if std::env::args_os().len() == 1 {
        return runtime.block_on(demo::run());
    }
    Ok(runtime.block_on(operator(Queues::default(), |snapshot| println!("{} hosts", snapshot.size())).main()))
}

/// The hosts to compute again, and the one job of publishing the table. A test waits for both.
#[derive(Clone, Default)]
struct Queues {
    hosts: WorkQueue<Arc<str>>,
    publish: WorkQueue<()>,
}

fn operator(queues: Queues, publish: impl Fn(Snapshot) + Clone + Send + Sync + 'static) -> Operator {
    Operator::new("router", env!("CARGO_PKG_VERSION")).without_leader_election().setup(move |manager| {
        let caches = Caches::watch(manager, &queues.hosts)?;
        let (queues, publish) = (queues.clone(), publish.clone());
        let is_ready = Arc::new(OnceLock::new());
        let readiness = Arc::clone(&is_ready);
        manager.add_readiness_check("snapshot", move || readiness.get().copied().ok_or("there is none yet".into()));
        manager.add_task("router", RunWhen::AfterSync, move |cx| async move {
            let table = Mutex::new(Snapshot::default());
            let worker = queues.hosts.work_async(async |name| -> Result<(), Error> {
                match caches.host(&name)? {
                    Some(host) => table.lock().expect("no holder panics").insert_mut(name, host),
                    None => _ = table.lock().expect("no holder panics").remove_mut(&name),
                }
                queues.publish.add_debounced((), Duration::from_millis(10), Duration::from_millis(100));
                Ok(())
            });
            let publisher = async {
                queues.publish.add(()); // even if there is no host
                while let Some(_job) = queues.publish.get_async().await {
                    // The first snapshot needs every host. In a later one, a host that fails keeps its last entry.
                    if let Err(error) = queues.hosts.flushed_async().await {
                        eprintln!("the table is incomplete: {error}");
                        // One tenant's deleted namespace must not keep a new replica from serving the others.
                        let is_forbidden = matches!(error, FlushError::NamespaceForbidden(_));
                        if matches!(error, FlushError::Panicked(_)) {
                            return Err(error.into());
                        } else if is_ready.get().is_none() && !is_forbidden {
                            queues.publish.add_after((), Duration::from_secs(1));
                            continue;
                        }
                    }
                    let snapshot = table.lock().expect("no holder panics").clone();
                    publish(snapshot);
                    is_ready.get_or_init(|| ());
                }
                Ok(())
            };
            tokio::select! { () = cx.stopped() => Ok(()), _ = worker => Ok(()), ended = publisher => ended }
        });
        Ok(())
    })
}

struct Caches {
    routes_by_host: Index<Route>,
    slices_by_service: Index<Slice, Key>,
    services: Lister<Ports>,
    certificates: Lister<Certificate>,
}

impl Caches {
    /// Requests the informers, and maps each change to the hosts that it can affect.
    fn watch(manager: &Manager, hosts: &WorkQueue<Arc<str>>) -> Result<Caches, ManagerError> {
        let routes = manager.informer::<Route>();
        let services = manager.informer::<Ports>();
        let slices = manager.informer::<Slice>();
        let certificates = manager.informer_with(Certificate::spec()?);

        let by_secret = routes.index("secret", |route| route.secrets());
        let by_service = routes.index("service", |route| route.services());
        let for_slices = by_service.clone();
        let hosts_of = |index: &Index<Route, Key>, key: Key| Route::hosts(index.get(&key).iter());
        routes.enqueue_mapped(hosts, |change| Route::hosts(change.objects()));
        certificates.enqueue_mapped(hosts, move |change| hosts_of(&by_secret, change.key().to_key()));
        services.enqueue_mapped(hosts, move |change| hosts_of(&by_service, change.key().to_key()));
        slices.enqueue_mapped(hosts, move |change| {
            let services = change.objects().filter_map(|slice| slice.service());
            Vec::from_iter(services.flat_map(|service| hosts_of(&for_slices, service)))
        });

        Ok(Caches {
            routes_by_host: routes.index("host", |route| Vec::from_iter(route.host_names().map(String::from))),
            slices_by_service: slices.index("service", |slice| slice.service()),
            services: services.lister(),
            certificates: certificates.lister(),
        })
    }

    /// Computes one host. Invalid input is a result and not an error, or it would keep a new replica from being ready.
    fn host(&self, name: &str) -> Result<Option<Host>, Error> {
        // The oldest Ingress has the host, so that a later one in another namespace cannot take it.
        let routes = self.routes_by_host.get(name);
        let oldest = routes.iter().min_by_key(|route| (&route.metadata.creation_timestamp, route.key()));
        let Some(route) = oldest else { return Ok(None) };

        let secret = route.secret_of(name).map(|secret| usable(self.certificates.lookup(&secret))).transpose()?;
        let mut paths = BTreeMap::new();
        for (path, backend) in route.backends_of(name) {
            paths.insert(path.to_string(), self.endpoints(&route.sibling(&backend.name), backend)?);
        }
        Ok(Some(Host { certificate: secret.flatten().map(|it| Certificate::clone(&it)), paths }))
    }

    fn endpoints(&self, service: &Key, backend: &IngressServiceBackend) -> Result<BTreeSet<(String, i32)>, Error> {
        let ports = usable(self.services.lookup(service))?;
        let Some(port) = ports.as_ref().and_then(|ports| ports.name_of(backend)) else { return Ok(BTreeSet::new()) };
        // An index has the last version that decoded, so keep the types of its kind lenient.
        Ok(self.slices_by_service.get(service).iter().flat_map(|slice| slice.ready_endpoints(port)).collect())
    }
}

/// The current object. `get` would return the previous version of one that has stopped decoding.
fn usable<T>(found: Lookup<T>) -> Result<Option<Obj<T>>, Error> {
    match found {
        Lookup::Present(object) => Ok(Some(object)),
        Lookup::Gone | Lookup::Undecodable(_) => Ok(None),
        Lookup::Unknown(cause) => Err(cause.into()),
    }
}
