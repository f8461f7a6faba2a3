//! Starts, measures and stops the operator's process, and runs kube-controller-manager.

use informer_controller_sides::{Result, kubeconfig};
use informer_peers::fleet::Cost;
use informer_peers::meter::{cpu_seconds_of, peak_mib_of};
use rustix::process::{Pid, Signal, kill_process};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

const LOG_LINES: usize = 20;

/// A running operator. Dropping it kills the process.
pub(crate) struct Operator {
    child: Child,
    started: Instant,
    deadline: Instant,
}

impl Operator {
    pub(crate) fn start(command_line: &[String], timeout: Duration) -> Result<Self> {
        let [program, args @ ..] = command_line else { return Err("no program was given".into()) };
        let log = File::create(log_path()?)?;
        let mut command = Command::new(program);
        // If the benchmark runs in a Pod, the operator must not use that Pod's cluster.
        command.args(args).env("KUBECONFIG", kubeconfig()?).env_remove("KUBERNETES_SERVICE_HOST");
        command.stdout(log.try_clone()?).stderr(log);
        let child = command.spawn().map_err(|error| format!("cannot start {program}: {error}"))?;
        let started = Instant::now();
        Ok(Operator { child, started, deadline: started + timeout })
    }

    /// Fails if the process exits or times out before `is_reached` is true.
    pub(crate) async fn wait_until(&mut self, goal: &str, is_reached: impl Fn() -> bool) -> Result {
        while !is_reached() {
            self.check(goal)?;
            tokio::time::sleep(crate::POLL_INTERVAL).await;
        }
        Ok(())
    }

    pub(crate) fn exit_status(&mut self) -> Result<Option<ExitStatus>> {
        Ok(self.child.try_wait()?)
    }

    /// Fails if the process has exited or timed out. `goal` is what the caller is waiting for.
    pub(crate) fn check(&mut self, goal: &str) -> Result {
        match self.child.try_wait()? {
            Some(status) => Err(format!("the operator ended with {status} before {goal}").into()),
            None if Instant::now() > self.deadline => Err(format!("the operator timed out before {goal}").into()),
            None => Ok(()),
        }
    }

    /// What the process has used since its start.
    pub(crate) fn cost(&self) -> Result<Cost> {
        let usage = cpu_seconds_of(self.child.id()).zip(peak_mib_of(self.child.id()));
        let (cpu_s, peak_mib) = usage.ok_or("the operator has exited")?;
        Ok(Cost { seconds: self.started.elapsed().as_secs_f64(), cpu_s, peak_mib })
    }

    /// Sends SIGTERM, so that the operator releases its Lease, and waits for it to exit.
    pub(crate) async fn stop(mut self) -> Result {
        kill_process(Pid::from_child(&self.child), Signal::TERM)?;
        while self.child.try_wait()?.is_none() {
            if Instant::now() > self.deadline {
                return Err("the operator did not exit after SIGTERM".into());
            }
            tokio::time::sleep(crate::POLL_INTERVAL).await;
        }
        Ok(())
    }
}

impl Drop for Operator {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Runs the Deployment and ReplicaSet controllers, so that the children's status changes. Dropping it kills the process.
pub(crate) struct ControllerManager(Child);

impl ControllerManager {
    pub(crate) fn start(program: &Path) -> Result<Self> {
        let mut command = Command::new(program);
        command.arg("--kubeconfig").arg(kubeconfig()?);
        command.args(["--controllers=deployment-controller,replicaset-controller", "--leader-elect=false"]);
        // Its default of 20 requests a second would decide the duration of the trial.
        command.args(["--secure-port=0", "--kube-api-qps=1000", "--kube-api-burst=1000"]);
        let child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        Ok(ControllerManager(child.map_err(|error| format!("cannot start {}: {error}", program.display()))?))
    }
}

impl Drop for ControllerManager {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The last lines that the operator printed.
pub(crate) fn log_tail() -> String {
    let log = log_path().and_then(|path| Ok(fs::read_to_string(path)?)).unwrap_or_default();
    let lines: Vec<_> = log.lines().collect();
    lines[lines.len().saturating_sub(LOG_LINES)..].join("\n")
}

/// The log is removed with the server's folder.
fn log_path() -> Result<PathBuf> {
    Ok(kubeconfig()?.with_file_name("operator.log"))
}
