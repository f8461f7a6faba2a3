//! A real kube-apiserver from `peers/apiserver`, filled with Pods.

use crate::build::peers;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs, process};

/// The unit of the times in `/proc/PID/stat`.
const TICKS_PER_SECOND: f64 = 100.0;

/// Dropping it stops the servers and removes their data.
pub(crate) struct Cluster {
    pub(crate) dir: PathBuf,
    /// The output of the start script: one `name value` per line.
    facts: String,
}

impl Cluster {
    /// Starts the servers, and stores `objects` Pods with the program `pods`.
    pub(crate) fn start(pods: &Path, objects: usize) -> Result<Self, String> {
        let owner = process::id().to_string();
        let dir = env::temp_dir().join(format!("informer-peers-{owner}"));
        fs::create_dir(&dir).map_err(|error| format!("cannot create {}: {error}", dir.display()))?;
        let mut cluster = Cluster { dir, facts: String::new() };
        cluster.facts = output(cluster.script("start").args(["--owner", &owner]))?;
        let ports = fs::read_to_string(cluster.dir.join("ports")).map_err(|error| format!("no etcd port: {error}"))?;
        let etcd = format!("http://127.0.0.1:{}", ports.split_whitespace().next().unwrap_or_default());
        output(Command::new(pods).args(["load", &etcd, &objects.to_string()]))?;
        Ok(cluster)
    }

    pub(crate) fn address(&self) -> Result<SocketAddr, String> {
        self.fact("url https://")
            .and_then(|address| address.parse().ok())
            .ok_or_else(|| format!("no URL in {:?}", self.facts))
    }

    /// The CPU time that kube-apiserver has used so far.
    pub(crate) fn cpu_seconds(&self) -> Option<f64> {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.fact("apiserver ")?)).ok()?;
        let user_and_system = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2);
        user_and_system.map(|ticks| Some(ticks.parse::<f64>().ok()? / TICKS_PER_SECOND)).sum()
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
