//! Restarting the API server of a [`Cluster`], and restoring etcd from a snapshot.

use crate::cluster::{Backend, Cluster};
use crate::error::Error;
use crate::script::Script;
use std::path::PathBuf;
use std::sync::PoisonError;

/// A copy of a real cluster's data, from [`Cluster::snapshot_etcd`]. It can be restored any number of times.
#[derive(Clone, Debug)]
pub struct EtcdSnapshot {
    folder: PathBuf,
    /// The test's changes up to the snapshot. [`Cluster::check`] must not repeat those that a restore has undone.
    script: Script,
}

impl Cluster {
    /// [Stops](Self::stop_server) the API server and [starts](Self::start_server) it again. Objects stay, and watches end.
    ///
    /// # Errors
    ///
    /// As those two methods.
    pub fn restart_server(&self) -> Result<(), Error> {
        self.stop_server()?;
        self.start_server()
    }

    /// Stops the API server until [`start_server`](Self::start_server): watches end, and connections are refused. Does
    /// nothing if it is stopped.
    ///
    /// A real kube-apiserver is killed, together with kube-controller-manager, and etcd keeps running. Methods such as
    /// [`apply`](Self::apply) and [`get`](Self::get) then fail, while on the simulator they still work. A leader loses its
    /// Lease if the outage outlasts its renew deadline.
    ///
    /// # Errors
    ///
    /// If a real server has already ended or does not respond.
    pub fn stop_server(&self) -> Result<(), Error> {
        match &self.backend {
            Backend::Simulated(served) => served.write().unwrap_or_else(PoisonError::into_inner).down(),
            Backend::Real(real) => real.stop_server().map_err(|error| Error::setup("cannot stop the server", error))?,
        }
        Ok(())
    }

    /// Starts the API server after [`stop_server`](Self::stop_server), with the same address, credentials and objects. It
    /// blocks until the server is ready, which takes a few seconds for a real one. Does nothing if the server runs.
    ///
    /// Informers reconnect after their backoff. [`wait_idle`](Self::wait_idle) waits for those that have missed a change.
    ///
    /// # Errors
    ///
    /// If another socket has taken the port, or a program does not start. The call can be repeated.
    pub fn start_server(&self) -> Result<(), Error> {
        let failed = "cannot start the server";
        match &self.backend {
            Backend::Simulated(served) => {
                served.write().unwrap_or_else(PoisonError::into_inner).up().map_err(|error| Error::setup(failed, error))
            }
            Backend::Real(real) => real.start_server().map_err(|error| Error::setup(failed, error)),
        }
    }

    /// Copies etcd's data, for [`restore_etcd`](Self::restore_etcd). Requests wait meanwhile. The copy takes at least 64 MB
    /// of disk until the cluster ends.
    ///
    /// # Errors
    ///
    /// On the simulator, and if the data cannot be copied.
    #[doc(alias = "backup")]
    pub fn snapshot_etcd(&self) -> Result<EtcdSnapshot, Error> {
        let folder = self.require_real("snapshot_etcd")?.snapshot_etcd()?;
        Ok(EtcdSnapshot { folder, script: self.script().clone() })
    }

    /// Stops the API server, returns every object to its state in the snapshot, and starts the server again. That takes about
    /// twice as long as a [restart](Self::restart_server).
    ///
    /// Resource versions continue above those from before the restore, as after `etcdutl snapshot restore --bump-revision`.
    /// So watches get 410 Gone, and informers list again. The exception is an informer of Events, for which the server has no
    /// watch cache. Leases and webhook configurations are restored too, so add [webhooks](Self::mutating_webhook) before the snapshot.
    ///
    /// ```no_run
    /// let cluster = informer_testkit::Cluster::real()?;
    /// let snapshot = cluster.snapshot_etcd()?;
    /// cluster.apply("{apiVersion: v1, kind: ConfigMap, metadata: {name: lost}}")?;
    /// cluster.restore_etcd(&snapshot)?;
    /// assert_eq!(cluster.get("configmaps", "lost")?, None);
    /// # Ok::<(), informer_testkit::Error>(())
    /// ```
    ///
    /// # Errors
    ///
    /// On the simulator, if the snapshot is of another cluster, and if a program does not start.
    pub fn restore_etcd(&self, snapshot: &EtcdSnapshot) -> Result<(), Error> {
        let real = self.require_real("restore_etcd")?;
        real.restore_etcd(&snapshot.folder).map_err(|error| Error::setup("cannot restore etcd", error))?;
        self.script().clone_from(&snapshot.script);
        Ok(())
    }
}
