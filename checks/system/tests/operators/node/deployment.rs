//! The printed Deployment, with the operator in its Pods. `checks/peers/node/test` imports `examples/flagged_operator.rs` as the image.

use super::namespace::{Namespace, output, wait_for};
use std::path::Path;
use std::process::Command;

fn install(namespace: &Namespace) {
    let program = Path::new(env!("CARGO_TARGET_TMPDIR")).with_file_name("debug/examples/flagged_operator");
    let arguments = "--token t manifests --image flagged:1 --no-run-as-user".split(' ');
    namespace.apply(output(Command::new(program).args(arguments), "").unwrap());
}

fn deploy(name: &str) -> Namespace {
    let namespace = Namespace::new(name);
    namespace.kubectl(&format!("label namespace {} pod-security.kubernetes.io/enforce=restricted", namespace.name));
    namespace.kubectl("create secret generic flagged-env --from-literal TOKEN=t");
    install(&namespace);
    namespace.kubectl("rollout status deployment/flagged --timeout 5m");
    namespace
}

#[test]
#[ignore = "needs a real node"]
fn describe_shows_why_the_operator_has_exited() {
    let namespace = deploy("exit");
    namespace.kubectl("set env deployment/flagged LOG_FORMAT=console");
    wait_for("the message", || namespace.kubectl("describe pods").contains("invalid environment variable LOG_FORMAT"));
}

#[test]
#[ignore = "needs a real node"]
fn replicas_of_a_deleted_account_are_not_ready_and_name_the_cure() {
    let namespace = deploy("account");
    namespace.kubectl("delete serviceaccount flagged");
    install(&namespace);
    wait_for("no ready replica", || namespace.get("deployment/flagged")["status"]["readyReplicas"].is_null());
    assert!(namespace.kubectl("logs deployment/flagged").contains("run `kubectl rollout restart`"));
    assert_eq!(namespace.kubectl("get pods --output jsonpath={..restartCount}"), "0 0");
    namespace.kubectl("rollout restart deployment/flagged");
    namespace.kubectl("rollout status deployment/flagged --timeout 5m");
}
