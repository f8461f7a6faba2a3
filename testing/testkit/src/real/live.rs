//! [`ControllerManager`]: runs kube-controller-manager, and decides whether it has anything left to do.
//!
//! Neither of the two signs is enough alone. The objects show the work that is due, even if the controller manager has not
//! received the change yet, but only for the rules in [`collection`] and [`workloads`]. Its work queues show all other
//! work, but only after the change has arrived.

mod collection;
mod queues;
mod snapshot;
mod workloads;

pub(crate) use snapshot::Versions;

use super::credentials::KUBECONFIG;
use super::http::Upstream;
use super::process::Program;
use super::servers::{Servers, free_address, retry_if_port_is_taken, upstream};
use super::{Real, lock, poll};
use crate::error::Error;
use crate::objects::{encode, items, text};
use informer_core::Resource;
use informer_sim::HttpRequest;
use queues::Queues;
use serde_json::Value;
use snapshot::Snapshot;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

const NAME: Program = Program::ControllerManager;

/// - The port serves the metrics, without authentication, and nothing that changes state.
/// - There are no nodes, so the controllers that delete the Pods of missing or silent nodes are off.
/// - The volume controllers are off because they act on this machine: they delete the folder of a released `hostPath`
///   volume, and create a folder for plugins.
/// - No Pod reads `kube-root-ca.crt`, and tests would find it among their ConfigMaps.
const FLAGS: &str = "--leader-elect=false --kube-api-qps=10000 --kube-api-burst=10000 \
    --bind-address=127.0.0.1 --tls-cert-file=apiserver.crt --tls-private-key-file=apiserver.key --profiling=false \
    --authorization-always-allow-paths=/metrics --service-account-private-key-file=accounts.key \
    --root-ca-file=apiserver.crt --controllers=*,-node-lifecycle-controller,-pod-garbage-collector-controller,\
    -persistentvolume-binder-controller,-persistentvolume-attach-detach-controller,\
    -persistentvolume-expander-controller,-root-ca-certificate-publisher-controller";

/// How long a workload's status may stay outdated while the queues are empty and no object changes. Its controller is then
/// taken to be failing, as when admission rejects a Deployment's ReplicaSet. The Job controller delays its work by 1 s.
const STALL: Duration = Duration::from_secs(5);

pub(super) const DEFINITIONS: Resource =
    Resource::cluster("apiextensions.k8s.io", "v1", "customresourcedefinitions", "CustomResourceDefinition");

/// The form of discovery that the garbage collector reads.
const AGGREGATED_DISCOVERY: &str = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";

pub(super) struct ControllerManager {
    file: PathBuf,
    process: Mutex<Process>,
    /// Reused while the server's revision stays the same.
    snapshot: Mutex<Option<Arc<Snapshot>>>,
    stall: Mutex<Option<Stall>>,
}

struct Process {
    metrics: Upstream,
    /// The CRDs that were served when it started.
    definitions: BTreeSet<Definition>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Definition {
    name: String,
    uid: String,
    generation: u64,
}

/// Objects with an outdated workload status, and when they were first seen.
struct Stall {
    versions: Versions,
    since: Instant,
}

/// What the controller manager and the stand-in for the kubelet are doing.
#[derive(PartialEq)]
pub(crate) enum Activity {
    /// With what they are doing, for the message of a timeout.
    Busy(String),
    /// Two results are equal if none of the objects that were read has changed in between.
    AtRest(Versions),
}

impl ControllerManager {
    pub(super) fn start(servers: &mut Servers, file: PathBuf) -> Result<Self, Error> {
        let process = Process { metrics: deferred(servers, &file, &[])?, definitions: BTreeSet::new() };
        Ok(ControllerManager {
            file,
            process: Mutex::new(process),
            snapshot: Mutex::default(),
            stall: Mutex::default(),
        })
    }

    /// Starts the program again after a restart of the server, which has these CRDs.
    pub(super) fn restart(&self, real: &Real, listed: &[Value]) -> Result<(), Error> {
        let mut process = lock(&self.process);
        process.definitions.clear();
        self.replace(real, &mut process, listed.iter().map(Definition::of).collect())
    }

    /// Restarts the program if a CRD is new or has changed, because its garbage collector looks for them only every 30 s.
    pub(super) fn discover_definitions(&self, real: &Real) -> Result<(), Error> {
        let listed = real.gateway.list(&DEFINITIONS.path(None), super::gateway::METADATA_LIST)?;
        self.restart_for(real, listed.iter())
    }

    fn restart_for<'a>(&self, real: &Real, listed: impl Iterator<Item = &'a Value>) -> Result<(), Error> {
        let definitions: BTreeSet<Definition> = listed.map(Definition::of).collect();
        let mut process = lock(&self.process);
        if definitions.is_subset(&process.definitions) {
            return Ok(());
        }
        self.replace(real, &mut process, definitions)
    }

    fn replace(&self, real: &Real, process: &mut Process, definitions: BTreeSet<Definition>) -> Result<(), Error> {
        for definition in definitions.difference(&process.definitions) {
            let what = format!("discovery lists the CRD {}", definition.name);
            poll(&what, || Ok(definition.is_discovery_current(real)?.then_some(())))?;
        }
        let metrics = deferred(&mut lock(&real.servers), &self.file, &[])?;
        *process = Process { metrics, definitions };
        Ok(())
    }

    /// Waits until the deletions that are due have happened.
    pub(super) fn await_collection(&self, real: &Real, timeout: Duration) -> Result<(), Error> {
        let since = Instant::now();
        loop {
            real.kubelet.sync()?;
            let snapshot = self.snapshot(real)?;
            let Some(work) = collection::due(real, &snapshot)? else { return Ok(()) };
            // This fails if the program has ended.
            self.queues(real)?;
            if since.elapsed() >= timeout {
                return Err(Error::Timeout(work));
            }
            std::thread::sleep(super::BETWEEN_POLLS);
        }
    }

    pub(super) fn activity(&self, real: &Real) -> Result<Activity, Error> {
        let snapshot = self.snapshot(real)?;
        if let Some(queue) = self.queues(real)?.busy() {
            return Ok(Activity::Busy(format!("{NAME} has work in its queue {queue}")));
        }
        if let Some(work) = collection::due(real, &snapshot)? {
            return Ok(Activity::Busy(work));
        }
        let versions = snapshot.versions();
        match workloads::outdated(&snapshot) {
            Some(work) if !self.has_stalled(&versions) => Ok(Activity::Busy(work)),
            Some(_) | None => Ok(Activity::AtRest(versions)),
        }
    }

    fn has_stalled(&self, versions: &Versions) -> bool {
        let mut stall = lock(&self.stall);
        stall.take_if(|stall| stall.versions != *versions);
        let stall = stall.get_or_insert_with(|| Stall { versions: versions.clone(), since: Instant::now() });
        stall.since.elapsed() >= STALL
    }

    fn snapshot(&self, real: &Real) -> Result<Arc<Snapshot>, Error> {
        let previous = lock(&self.snapshot).clone();
        let snapshot = Snapshot::take(real, previous)?;
        *lock(&self.snapshot) = Some(Arc::clone(&snapshot));
        // A client or kubectl may have written a CRD.
        self.restart_for(real, snapshot.objects_of(&DEFINITIONS))?;
        Ok(snapshot)
    }

    fn queues(&self, real: &Real) -> Result<Queues, Error> {
        let queues = Queues::read(&lock(&self.process).metrics);
        queues.map_err(|error| {
            let log = lock(&real.servers).processes.log(NAME);
            Error::Setup(format!("cannot read the metrics of {NAME}: {error}; its log ends with: {log}"))
        })
    }
}

impl Definition {
    fn of(object: &Value) -> Self {
        Definition {
            name: text(object, "/metadata/name").into(),
            uid: text(object, "/metadata/uid").into(),
            generation: object["metadata"]["generation"].as_u64().unwrap_or_default(),
        }
    }

    /// True if discovery lists each served version, or never will.
    fn is_discovery_current(&self, real: &Real) -> Result<bool, Error> {
        let path = format!("{}/{}", DEFINITIONS.path(None), encode(&self.name));
        let Some(definition) = real.gateway.get(&path)? else { return Ok(true) };
        let conditions = items(&definition, "/status/conditions");
        let has_conflict = conditions.iter().any(|it| it["type"] == "NamesAccepted" && it["status"] == "False");
        if has_conflict || snapshot::is_terminating(&definition) {
            return Ok(true);
        }
        let discovery = real.gateway.call(HttpRequest::get("/apis").header("accept", AGGREGATED_DISCOVERY));
        let discovery = discovery.map_err(|refusal| Error::setup("discovery", refusal.message))?;
        let spec = &definition["spec"];
        let group = items(&discovery, "/items").iter().find(|it| it["metadata"]["name"] == spec["group"]);
        let listed = group.map_or(&[][..], |group| items(group, "/versions"));
        let is_listed = |version: &Value| {
            let resources = listed.iter().filter(|it| it["version"] == version["name"]);
            resources.flat_map(|it| items(it, "/resources")).any(|it| it["resource"] == spec["names"]["plural"])
        };
        Ok(items(spec, "/versions").iter().filter(|version| version["served"] == true).all(is_listed))
    }
}

impl Servers {
    /// Starts the kube-controller-manager in `file`, in place of one that runs. `flags` override the usual ones.
    pub fn start_controller_manager(&mut self, file: &Path, flags: &[&str]) -> Result<(), Error> {
        deferred(self, file, flags).map(drop)
    }
}

/// Starts or restarts the program, and returns the connection to its metrics once its controllers have started.
fn deferred(servers: &mut Servers, file: &Path, flags: &[&str]) -> Result<Upstream, Error> {
    retry_if_port_is_taken(|| {
        let address = free_address()?;
        let own = format!("{FLAGS} --kubeconfig={KUBECONFIG} --secure-port={}", address.port());
        servers.processes.start(NAME, file, own.split(' ').chain(flags.iter().copied()), |folder| {
            upstream(folder, address).filter(|metrics| Queues::read(metrics).is_ok_and(|queues| queues.have_started()))
        })
    })
}
