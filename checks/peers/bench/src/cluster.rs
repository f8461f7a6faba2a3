//! A real kube-apiserver from `checks/peers/apiserver`.

use crate::build::peers;
use crate::meter::cpu_seconds_of;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs, process};

/// A running kube-apiserver and etcd. Dropping it stops them and removes their data.
pub(crate) struct Cluster {
    pub(crate) dir: PathBuf,
    /// The output of the start script: one `name value` per line.
    facts: String,
}

impl Cluster {
    /// Starts the servers with no data.
    pub(crate) fn empty() -> Result<Self, String> {
        let owner = process::id().to_string();
        let dir = env::temp_dir().join(format!("informer-peers-{owner}"));
        fs::create_dir(&dir).map_err(|error| format!("cannot create {}: {error}", dir.display()))?;
        let mut cluster = Cluster { dir, facts: String::new() };
        cluster.facts = output(cluster.script("start").args(["--owner", &owner]))?;
        Ok(cluster)
    }

    /// Starts the servers, and stores `objects` Pods of a shape with the program `pods`. Also returns their mean size, as text.
    pub(crate) fn start(pods: &Path, objects: usize, shape: &str) -> Result<(Self, String), String> {
        let cluster = Cluster::empty()?;
        let etcd = cluster.etcd_url()?;
        let size = output(Command::new(pods).args(["load", &etcd, &objects.to_string(), shape]))?;
        Ok((cluster, size.trim().into()))
    }

    pub(crate) fn etcd_url(&self) -> Result<String, String> {
        let ports = fs::read_to_string(self.dir.join("ports")).map_err(|error| format!("no etcd port: {error}"))?;
        Ok(format!("http://127.0.0.1:{}", ports.split_whitespace().next().unwrap_or_default()))
    }

    pub(crate) fn kubeconfig(&self) -> PathBuf {
        self.dir.join("kubeconfig/admin")
    }

    pub(crate) fn address(&self) -> Result<SocketAddr, String> {
        self.fact("url https://")
            .and_then(|address| address.parse().ok())
            .ok_or_else(|| format!("no URL in {:?}", self.facts))
    }

    /// The CPU time that kube-apiserver has used so far.
    pub(crate) fn cpu_seconds(&self) -> Option<f64> {
        cpu_seconds_of(self.fact("apiserver ")?.parse().ok()?)
    }

    fn fact(&self, prefix: &str) -> Option<&str> {
        self.facts.lines().find_map(|line| line.strip_prefix(prefix))
    }

    fn script(&self, action: &str) -> Command {
        let mut command = Command::new(peers().join("apiserver/run"));
        command.arg(action).arg(&self.dir);
        command
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if output(&mut self.script("stop")).is_ok() {
            let _ = fs::remove_dir_all(&self.dir);
        }
    }
}

fn output(command: &mut Command) -> Result<String, String> {
    let output = command.stdin(Stdio::null()).output().map_err(|error| format!("cannot run {command:?}: {error}"))?;
    if !output.status.success() {
        return Err(format!("{command:?} failed: {}", String::from_utf8_lossy(&output.stderr)));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into())
}
