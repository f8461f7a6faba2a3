//! Stops, starts and restores the server of a [`Real`] cluster.
//!
//! The proxy is closed first and opened last, because a starting server denies requests that RBAC allows, and a wait would
//! report those. kube-controller-manager is restarted with the server, as in a cluster where it loses its Lease. Otherwise its
//! caches would lag while it backs off, and its empty queues would count as idle.

use super::credentials::random;
use super::gateway::Gateway;
use super::live::DEFINITIONS;
use super::process::Program;
use super::servers::Overrides;
use super::{Real, lock};
use crate::error::Error;
use crate::objects::{items, text};
use informer_sim::HttpRequest;
use serde_json::{Value, json};
use std::path::{Path, PathBuf};

/// An allowance for the writes between reading the server's revision and killing it.
const REVISION_MARGIN: u64 = 100;

/// The Lease that is written to advance the revision.
const COUNTER: &str = "informer-testkit-restore";

#[derive(Clone, Copy)]
pub(super) enum ServerState {
    Running,
    /// No client has seen a revision above this one.
    Stopped {
        revision: u64,
    },
}

impl Real {
    pub(crate) fn stop_server(&self) -> Result<(), Error> {
        self.stop_if_running(&mut lock(&self.state)).map(drop)
    }

    pub(crate) fn start_server(&self) -> Result<(), Error> {
        self.start_if_stopped(&mut lock(&self.state))
    }

    /// Returns the folder of the copy.
    pub(crate) fn snapshot_etcd(&self) -> Result<PathBuf, Error> {
        let mut servers = lock(&self.servers);
        let name = random().map_err(|error| Error::setup("cannot name the snapshot", error))?;
        let copy = servers.folder().join(format!("snapshot-{name}"));
        servers.snapshot(&copy).map(|()| copy)
    }

    pub(crate) fn restore_etcd(&self, copy: &Path) -> Result<(), Error> {
        if !copy.starts_with(lock(&self.servers).folder()) {
            return Err(Error::Setup("the snapshot is of another cluster".into()));
        }
        let mut state = lock(&self.state);
        let revision = self.stop_if_running(&mut state)?;
        {
            let mut servers = lock(&self.servers);
            servers.restore(copy)?;
            let address = servers.start_apiserver_privately()?;
            advance_past(&servers.gateway(address)?, revision)?;
        }
        lock(&self.resources).clear();
        lock(&self.namespaces).clear();
        self.start_if_stopped(&mut state)
    }

    /// Returns the highest revision that a client may have seen.
    fn stop_if_running(&self, state: &mut ServerState) -> Result<u64, Error> {
        if let ServerState::Stopped { revision } = *state {
            return Ok(revision);
        }
        let mut servers = lock(&self.servers);
        let newest = self.gateway.get("/api/v1/namespaces?limit=1")?.unwrap_or_default();
        let revision = revision_of(&newest)? + REVISION_MARGIN;
        self.proxy.close();
        servers.processes.kill(Program::ApiServer);
        servers.processes.kill(Program::ControllerManager);
        self.gateway.forget_connections();
        *state = ServerState::Stopped { revision };
        Ok(revision)
    }

    fn start_if_stopped(&self, state: &mut ServerState) -> Result<(), Error> {
        if matches!(state, ServerState::Running) {
            return Ok(());
        }
        lock(&self.servers).start_apiserver(&Overrides::default())?;
        self.gateway.forget_connections();
        // The server starts the watch cache of a custom resource at its first request, and responds with 429 meanwhile.
        let definitions = self.gateway.list(&DEFINITIONS.path(None), "application/json")?;
        let served = definitions.iter().filter(|definition| is_served(definition));
        self.gateway.record().definitions.extend(served.map(|it| text(it, "/metadata/name").into()));
        self.await_definitions()?;
        if let Some(manager) = &self.controller_manager {
            manager.restart(self, &definitions)?;
        }
        self.proxy.open().map_err(|error| Error::setup("cannot open the proxy's port again", error))?;
        *state = ServerState::Running;
        Ok(())
    }
}

/// Writes until etcd's revision is above `target`, in place of `etcdutl snapshot restore --bump-revision`, which an assets
/// folder does not have. The next server then responds with 410 to every watch from before the restore. Without this, it
/// would accept such a watch and skip the changes up to its version.
fn advance_past(gateway: &Gateway, target: u64) -> Result<(), Error> {
    let path = format!("/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/{COUNTER}");
    let mut revision = 0;
    // Each write changes the Lease, and so advances the revision.
    while revision <= target {
        let lease = json!({
            "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
            "metadata": {"name": COUNTER}, "spec": {"holderIdentity": revision.to_string()},
        });
        let request = HttpRequest::new("PATCH", &format!("{path}?fieldManager=testkit"))
            .header("content-type", "application/apply-patch+yaml")
            .body(lease.to_string());
        let lease = gateway.call(request).map_err(|refusal| Error::setup(&path, refusal.message))?;
        revision = revision_of(&lease)?;
    }
    gateway.send_json("DELETE", &path, &json!({})).map(drop)
}

fn revision_of(object: &Value) -> Result<u64, Error> {
    let version = text(object, "/metadata/resourceVersion");
    version.parse().map_err(|_| Error::Setup(format!("the resource version {version:?} is not an etcd revision")))
}

fn is_served(definition: &Value) -> bool {
    items(definition, "/status/conditions").iter().any(|it| it["type"] == "NamesAccepted" && it["status"] == "True")
}
