//! The programs that compete for the Lease. Ours are this test binary, started again.

use crate::example::{tasks, threads};
use informer_blocking::monitoring::Observed;
use informer_blocking::{Config, Context, FactoryOptions, InformerSpec, LeaderElection, ManagerOptions};
use informer_blocking::{Outcome, ReconcileError};
use k8s_openapi::api::core::v1::Secret;
use std::env;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

pub(super) const LEASE_DURATION: Duration = Duration::from_secs(8);
const RENEW_DEADLINE: Duration = Duration::from_secs(5);
const RETRY_PERIOD: Duration = Duration::from_secs(1);

pub(super) enum Program {
    Tokio,
    Threads,
    ClientGo(PathBuf),
}

impl Program {
    pub(super) fn name(&self) -> &str {
        match self {
            Program::Tokio => "tokio",
            Program::Threads => "threads",
            Program::ClientGo(_) => "client-go",
        }
    }

    /// `identity` starts with the program's name.
    pub(super) fn command(&self, identity: &str, kubeconfig: &Path) -> Command {
        if let Program::ClientGo(binary) = self {
            let timing = format!(
                "-lease-duration={LEASE_DURATION:?} -renew-deadline={RENEW_DEADLINE:?} -retry-period={RETRY_PERIOD:?}"
            );
            let mut command = Command::new(binary);
            command.args(["-lease", "app-operator", "-identity", identity]).args(timing.split(' ')).arg(kubeconfig);
            return command;
        }
        let mut command = Command::new(env::current_exe().unwrap());
        let host = "operator::operator_converges_through_kills_a_pause_and_a_server_restart";
        command.args(["--exact", host, "--ignored", "--nocapture", "--quiet"]);
        command.env("REPLICA_IDENTITY", identity).env("REPLICA_KUBECONFIG", kubeconfig);
        command
    }
}

pub(super) fn run(identity: String, kubeconfig: String) {
    let config = Config::from_kubeconfig(kubeconfig, None).unwrap();
    let namespace = config.namespace.clone();
    let secrets = InformerSpec::<Secret>::new().namespace(&namespace).without_managed_fields();
    let election =
        LeaderElection::new("app-operator").identity(&identity).timing(LEASE_DURATION, RENEW_DEADLINE, RETRY_PERIOD);
    let options =
        ManagerOptions::new().leader_election(election).factory(FactoryOptions::observed(Arc::new(|observed| {
            if observed.is_failure() || matches!(observed, Observed::Election { .. }) {
                println!("{observed}");
            }
        })));
    let result = if identity.starts_with(Program::Tokio.name()) {
        use informer_tokio::{Client, Controller, Manager};
        let manager = Manager::new(Client::connect(config).unwrap(), options).unwrap();
        let operator = tasks::setup(manager.factory(), &namespace);
        Controller::new(manager.factory().informer_with(secrets))
            .start(move |_, cx| std::future::ready(heartbeat(&cx, operator.is_idle())));
        tokio::runtime::Runtime::new().unwrap().block_on(manager.run())
    } else {
        use informer_blocking::{Client, Controller, Manager};
        let manager = Manager::new(Client::connect(config).unwrap(), options).unwrap();
        let operator = threads::setup(manager.factory(), &namespace);
        Controller::new(manager.factory().informer_with(secrets))
            .start(move |_, cx| heartbeat(&cx, operator.is_idle()));
        manager.run()
    };
    println!("{}", result.unwrap());
}

/// A reconciler that always has work, and logs when it runs.
fn heartbeat(cx: &Context<Secret>, operator_is_idle: bool) -> Result<Outcome, ReconcileError> {
    let now = UNIX_EPOCH.elapsed()?.as_micros();
    let state = if cx.is_cancelled() { "cancelled" } else { "leading" };
    println!("{state} {now}{}", if operator_is_idle { " idle" } else { "" });
    Ok(Outcome::requeue_after(Duration::from_millis(20)))
}
