//! The test kit's environment variables and child processes. Each test runs itself again, with `ROLE` set.

use super::assert_fails;
use crate::harness::eventually;
use informer_blocking::Factory;
use informer_testkit::{Cluster, Explorer};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::{env, fs};

const ROLE: &str = "INFORMER_TESTKIT_ROLE";

/// The child has its own temporary folder, and no programs in its `PATH`.
fn child(test: &str, role: &str, folder: &Path) -> Command {
    let mut command = Command::new(env::current_exe().unwrap());
    command.args(["--exact", &format!("testkit::process::{test}"), "--include-ignored"]).current_dir(folder);
    command.env(ROLE, role).env("TMPDIR", folder).env("PATH", "/nonexistent");
    command
}

/// The names of the processes that work in a folder, even if it was deleted.
fn processes_in(folder: &Path) -> Vec<String> {
    let processes = fs::read_dir("/proc").unwrap().flatten().map(|entry| entry.path());
    let inside =
        processes.filter(|process| fs::read_link(process.join("cwd")).is_ok_and(|cwd| cwd.starts_with(folder)));
    inside.filter_map(|process| Some(fs::read_to_string(process.join("comm")).ok()?.trim().to_string())).collect()
}

#[test]
#[ignore = "needs a real API server"]
#[cfg(target_os = "linux")]
fn no_process_or_file_outlives_a_test() {
    if let Ok(role) = env::var(ROLE) {
        let cluster = Cluster::new().unwrap();
        assert!(cluster.get("services", "kubernetes").unwrap().is_some());
        fs::write("started", "").unwrap();
        std::io::stdin().read_line(&mut String::new()).unwrap();
        match &*role {
            "abort" => std::process::abort(),
            "leak" => return std::mem::forget(cluster),
            _ => panic!("the test fails"),
        }
    }
    for role in ["panic", "abort", "leak", "kill the group", "kill during the start"] {
        let folder = tempfile::tempdir().unwrap();
        let folder = &folder.path().canonicalize().unwrap();
        let mut command = child("no_process_or_file_outlives_a_test", role, folder);
        command.env("INFORMER_TEST_SERVER", "real").process_group(0).stdin(Stdio::piped()).stdout(Stdio::null());
        let mut test = command.spawn().unwrap();
        let runs = |name: &str| processes_in(folder).iter().any(|it| it == name);
        let is_ready = || folder.join("started").exists() || role == "kill during the start";
        // The child has its own timeout.
        while !(is_ready() && runs("etcd") && runs("kube-apiserver")) {
            assert!(test.try_wait().unwrap().is_none(), "the child has failed");
            std::thread::sleep(std::time::Duration::from_millis(50));
        }
        if role.starts_with("kill") {
            let kill = Command::new("/bin/sh").args(["-c", &format!("kill -s KILL -- -{}", test.id())]).status();
            assert!(kill.unwrap().success());
        }
        assert_eq!(test.wait().unwrap().success(), role == "leak");
        eventually(role, || {
            let files = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
            let mut left = processes_in(folder);
            left.extend(files.filter(|name| name.starts_with("informer-testkit")));
            left.is_empty().then_some(()).ok_or(left.join(" "))
        });
    }
}

#[test]
fn environment_mistakes_are_named() {
    if let Ok(cause) = env::var(ROLE) {
        let result = match cause.starts_with("exploration") {
            true => Explorer::new(|_: &Factory| Ok(())).run().map(drop),
            false => Cluster::new().map(drop),
        };
        return assert_fails(result, &cause);
    }
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("broken")).unwrap();
    for name in ["broken/etcd", "broken/kube-apiserver", "etcd"].map(|name| folder.path().join(name)) {
        fs::write(&name, "#!/bin/sh\necho unknown flag >&2; exit 2").unwrap();
        fs::set_permissions(&name, fs::Permissions::from_mode(0o755)).unwrap();
    }
    for (server, assets, cause) in [
        ("envtest", "", "INFORMER_TEST_SERVER is \"envtest\"; set it to real or simulated"),
        ("real", "", "KUBEBUILDER_ASSETS is not set"),
        ("real", ".", "has no kube-apiserver"),
        ("real", "broken", "etcd ended with exit status: 2; its log ends with: unknown flag"),
        ("real", "", "exploration cannot run with INFORMER_TEST_SERVER=real"),
    ] {
        let mut command = child("environment_mistakes_are_named", cause, folder.path());
        let output = command.env("INFORMER_TEST_SERVER", server).env("KUBEBUILDER_ASSETS", assets).output().unwrap();
        let report = String::from_utf8_lossy(&output.stdout);
        assert!(report.contains("1 passed"), "{report}");
    }
}

#[test]
fn unsupported_cel_rule_gives_one_visible_warning() {
    if env::var_os(ROLE).is_some() {
        let crd = include_str!("../../../../../examples/src/bugs/crd.yaml");
        let crd = crd.replace("minimum: 0", "x-kubernetes-validations: [{rule: 'self.?a.hasValue()'}]");
        return (0..2).for_each(|_| Cluster::simulated().unwrap().apply(&crd).unwrap());
    }
    let folder = tempfile::tempdir().unwrap();
    let output = child("unsupported_cel_rule_gives_one_visible_warning", "", folder.path()).output().unwrap();
    let warnings = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && warnings.lines().count() == 1 && warnings.contains("CEL"), "{warnings}");
}
