//! [`Site`]: an administrator's shell, which runs the commands of the manual.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};
use tempfile::TempDir;

const PAGES: [&str; 5] = [
    "running-webhooks.md",
    "lifecycle.md",
    "deployment.md",
    "crd-design.md",
    "../operator/webhook/moving-out-of-helm.md",
];
const TIMEOUT: Duration = Duration::from_secs(300);

/// The manual's placeholders, and the names of its other examples.
const NAMES: [(&str, &str); 6] = [
    ("IMAGE", "queues:1"),
    ("example.com/site:1", "queues:1"),
    ("cargo run -- ", "operator "),
    ("$REGISTRY/database-operator:0.2.0", "queues:1"),
    ("databases", "queues"),
    ("site-operator", "queue-operator"),
];

/// The commands have fixed names, so one test runs at a time.
static NODE: Mutex<()> = Mutex::new(());

pub(crate) struct Site {
    /// The release of `queues_releases` that the command `operator` runs.
    pub(crate) release: u8,
    /// What each call of `operator` adds.
    pub(crate) flags: &'static str,
    pub(crate) folder: TempDir,
    /// `None` on the node, which sets `KUBECONFIG` itself.
    kubeconfig: Option<PathBuf>,
    _node: Option<MutexGuard<'static, ()>>,
}

impl Site {
    /// A shell on the node.
    pub(crate) fn new() -> Site {
        // Anywhere else, kubectl would reach the developer's own cluster.
        assert!(std::env::var_os("INFORMER_ON_NODE").is_some(), "run this test with checks/peers/node/test-webhooks");
        let node = NODE.lock().expect("a failed test leaves its objects behind");
        Site::start(None, Some(node))
    }

    /// A shell for a cluster that the test has started.
    #[allow(dead_code, reason = "for the tests in `../webhooks`")]
    pub(crate) fn of(kubeconfig: PathBuf) -> Site {
        Site::start(Some(kubeconfig), None)
    }

    /// Creates the namespaces `ops` and `shop`.
    fn start(kubeconfig: Option<PathBuf>, node: Option<MutexGuard<'static, ()>>) -> Site {
        let site = Site { release: 1, flags: "", folder: tempfile::tempdir().unwrap(), kubeconfig, _node: node };
        site.run("kubectl create namespace ops; kubectl create namespace shop");
        site.run("kubectl label namespace ops pod-security.kubernetes.io/enforce=restricted");
        site
    }

    /// Runs the one code block or span of the manual that contains `part`.
    #[track_caller]
    pub(crate) fn follow(&self, part: &str) {
        let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs");
        let manual = PAGES.map(|page| std::fs::read_to_string(docs.join(page)).unwrap()).concat();
        let manual = manual.replace("```sh\n", "`").replace("```", "`");
        let found = Vec::from_iter(manual.split('`').skip(1).step_by(2).filter(|code| code.contains(part)));
        assert_eq!(found.len(), 1, "each recipe stands once: {found:#?}");
        println!("release {}: {part}", self.release);
        self.run(&NAMES.iter().fold(found[0].to_string(), |script, (name, ours)| script.replace(name, ours)));
    }

    #[track_caller]
    pub(crate) fn run(&self, script: &str) -> String {
        self.try_run(script).unwrap_or_else(|error| panic!("{error}"))
    }

    /// The standard output of a script, or both outputs if it fails.
    pub(crate) fn try_run(&self, script: &str) -> Result<String, String> {
        let program = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("debug/examples/queues_releases");
        let operator = format!(r#"operator() {{ {program:?} --release {} "$@" {}; }}"#, self.release, self.flags);
        let mut shell = Command::new("timeout");
        shell.arg(TIMEOUT.as_secs().to_string()).args(["bash", "-euo", "pipefail", "-c"]);
        // kubectl caches the served versions in its home folder.
        shell
            .arg(format!("export PATH=${{ADD_ONS:+$ADD_ONS/bin:}}$PATH HOME=$PWD; {operator}\n{script}"))
            .current_dir(&self.folder);
        if let Some(kubeconfig) = &self.kubeconfig {
            shell.env("KUBECONFIG", kubeconfig);
        }
        let output = shell.output().unwrap();
        let [out, error] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
        if output.status.success() { Ok(out.trim().into()) } else { Err(format!("{script}\n{out}{error}")) }
    }

    /// Repeats a script until it succeeds.
    #[track_caller]
    pub(crate) fn wait_for(&self, script: &str) {
        let deadline = Instant::now() + TIMEOUT;
        while let Err(error) = self.try_run(script) {
            assert!(Instant::now() < deadline, "timed out: {error}");
            std::thread::sleep(Duration::from_secs(2));
        }
    }
}
