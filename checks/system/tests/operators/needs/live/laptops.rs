//! The command `run` outside a Pod, beside the installed operator.

use super::*;
use std::path::Path;
use std::process::Child;

static PROGRAM: LazyLock<PathBuf> = LazyLock::new(|| {
    test_support::build_programs(&["--example", "flagged_operator"]).join("examples/flagged_operator")
});

/// A process of `flagged_operator`. Dropping it kills it, which leaves its Leases to expire.
struct Run {
    process: Child,
    log: tempfile::NamedTempFile,
    namespace: &'static str,
}

impl Run {
    /// `namespace` is that of its Leases. `variables` are separated by spaces.
    fn start(namespace: &'static str, variables: &str, arguments: &[&str]) -> Run {
        Run::with_kubeconfig(&CLUSTER.kubeconfig().unwrap(), namespace, variables, arguments)
    }

    fn with_kubeconfig(kubeconfig: &Path, namespace: &'static str, variables: &str, arguments: &[&str]) -> Run {
        create_namespace(namespace, "restricted");
        let log = tempfile::NamedTempFile::new().unwrap();
        let mut command = Command::new(&*PROGRAM);
        command.env_clear().env("KUBECONFIG", kubeconfig).env("TOKEN", "t").env("LEASE_NAMESPACE", namespace);
        command.envs(variables.split(' ').filter_map(|pair| pair.split_once('=')));
        let process = command.args(arguments).stdout(Stdio::null()).stderr(log.reopen().unwrap()).spawn().unwrap();
        Run { process, log, namespace }
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.log.path()).unwrap()
    }

    fn holds_lease(&self) -> bool {
        let holder = format!("pid-{}_", self.process.id());
        CLUSTER.list("leases").unwrap().iter().any(|lease| {
            lease["metadata"]["namespace"] == self.namespace
                && lease["spec"]["holderIdentity"].as_str().is_some_and(|it| it.starts_with(&holder))
        })
    }

    #[track_caller]
    fn await_lease(self) -> Run {
        eventually("a Lease", || if self.holds_lease() { Ok(()) } else { Err(self.log()) });
        self
    }

    #[track_caller]
    fn await_exit(&mut self) -> Option<i32> {
        eventually("the exit", || self.process.try_wait().unwrap().ok_or(self.log())).code()
    }

    #[track_caller]
    fn assert_refused(mut self, lease: &str) {
        assert_eq!(self.await_exit(), Some(1));
        let log = self.log();
        assert!(log.contains(&format!("already running with the Lease {lease}")), "{log}");
        assert!(log.contains("--allow-other-installations"), "{log}");
        let leases = CLUSTER.list("leases").unwrap();
        assert!(leases.iter().all(|lease| lease["metadata"]["namespace"] != self.namespace));
    }

    /// Stops it gracefully, which releases its Leases.
    fn stop(mut self) -> String {
        assert!(Command::new("kill").arg(self.process.id().to_string()).status().unwrap().success());
        assert_eq!(self.await_exit(), Some(0), "{}", self.log());
        self.log()
    }
}

impl Drop for Run {
    fn drop(&mut self) {
        _ = self.process.kill();
        _ = self.process.wait();
    }
}

#[test]
#[ignore = "needs a live cluster and kubectl"]
fn run_outside_a_pod_is_refused_only_beside_a_live_lease_in_another_namespace() {
    let installed = Run::start("installed", "", &[]).await_lease();
    Run::start("laptop", "", &[]).assert_refused("installed/flagged");
    assert_eq!(Run::start("laptop", "", &["check"]).await_exit(), Some(0));
    Run::start("flag", "", &["--allow-other-installations"]).await_lease().stop();
    Run::start("pod", "KUBERNETES_SERVICE_HOST=127.0.0.1 LISTEN=off", &[]).await_lease().stop();

    // The printed roles allow no list of all Leases.
    install_in("tenant", &Operator::new("flagged", "1").own_namespace());
    let log = Run::with_kubeconfig(&kubeconfig_of("tenant", "flagged"), "tenant", "", &[]).await_lease().stop();
    assert!(log.contains("cannot look for this operator") && !log.contains("WARN"), "{log}");

    // A standby takes over. The other Leases were released.
    let standby = Run::start("installed", "", &[]);
    installed.stop();
    drop(standby.await_lease());

    let log = Run::start("laptop", "", &[]).await_lease().stop();
    assert!(log.contains("waiting to see"), "{log}");

    let shards = Run::start("shards", "SHARDED=1", &[]).await_lease();
    Run::start("shard-laptop", "SHARDED=1", &[]).assert_refused("shards/flagged-shards");
    Run::start("shards", "SHARDED=1", &[]).await_lease().stop();
    shards.stop();
}
