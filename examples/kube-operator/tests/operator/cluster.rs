//! [`Cluster`]: an etcd and a kube-apiserver on loopback, and replicas of the operator on them.

use example_kube_operator::demo::{Process, wait_until, write_kubeconfig};
use kube::config::{KubeConfigOptions, Kubeconfig};
use std::path::PathBuf;
use std::process::{Command, ExitStatus};
use tempfile::TempDir;
use test_support::{LateWatches, cluster};

pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_kube-operator");

pub(crate) struct Cluster {
    /// Dropped before its directory.
    servers: cluster::Cluster,
    pub(crate) directory: TempDir,
}

impl Cluster {
    pub(crate) fn start() -> Self {
        let directory = TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        Cluster { servers: cluster::Cluster::start(directory.path(), &[""; 0], None).unwrap(), directory }
    }

    pub(crate) fn kubeconfig(&self) -> PathBuf {
        self.servers.kubeconfig("admin")
    }

    /// A kube client without our layer.
    pub(crate) async fn admin(&self) -> kube::Client {
        let kubeconfig = Kubeconfig::read_from(self.kubeconfig()).unwrap();
        let mut config = kube::Config::from_custom_kubeconfig(kubeconfig, &KubeConfigOptions::default()).await.unwrap();
        config.proxy_url = None;
        config.try_into().unwrap()
    }

    pub(crate) fn proxy(&self) -> LateWatches {
        LateWatches::to(informer_tokio::Config::from_kubeconfig(self.kubeconfig(), None).unwrap(), "default")
    }

    /// Starts the operator's `main` with the manager, behind `proxy`.
    pub(crate) fn replica(&self, proxy: &LateWatches) -> Process {
        let kubeconfig = self.directory.path().join(format!("proxy-{}", proxy.config.server.port()));
        write_kubeconfig(&kubeconfig, &proxy.config.server.to_string()).unwrap();
        Process::start(Process::command(PROGRAM, "informer", &kubeconfig)).unwrap()
    }
}

pub(crate) fn kube_config(proxy: &LateWatches) -> kube::Config {
    kube::Config::new(proxy.config.server.to_string().parse().unwrap())
}

/// The requests that change something other than a Lease.
pub(crate) fn writes(proxy: &LateWatches) -> Vec<String> {
    proxy.requests().into_iter().filter(|line| !line.starts_with("GET") && !line.contains("/leases")).collect()
}

pub(crate) fn signal(process: &Process, name: &str) {
    assert!(Command::new("kill").args(["-s", name, &process.0.id().to_string()]).status().unwrap().success());
}

pub(crate) async fn exit(process: &mut Process) -> ExitStatus {
    wait_until(async || Ok(process.0.try_wait()?.ok_or("the process still runs")?)).await.unwrap()
}
