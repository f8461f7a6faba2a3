//! The printed container starts with the settings of the command line that has printed it.

use super::*;
use std::path::{Path, PathBuf};
use std::process::Command;
use test_support::Process;

static EXAMPLES: LazyLock<PathBuf> = LazyLock::new(|| {
    test_support::build_programs(&["--example", "flagged_operator", "--example", "operator"]).join("examples")
});

/// Returns standard output and error, or only the latter after a failure. Both strings are split at their spaces.
fn run(program: &str, variables: &str, arguments: &str) -> Result<(String, String), String> {
    let mut command = Command::new(EXAMPLES.join(program));
    command.env_clear().env("KUBECONFIG", EXAMPLES.join("no-kubeconfig"));
    command.envs(variables.split(' ').filter_map(|pair| pair.split_once('=')));
    let output = command.args(arguments.split(' ')).output().unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    if output.status.success() { Ok((stdout, stderr)) } else { Err(stderr) }
}

fn flags(variables: &str, arguments: &str) -> String {
    run("flagged_operator", &format!("SHOW_FLAGS=1 {variables}"), arguments).unwrap().0
}

fn container(manifests: &str) -> Value {
    parse(manifests).pop().unwrap()["spec"]["template"]["spec"]["containers"][0].take()
}

fn arguments(manifests: &str) -> String {
    serde_json::from_value::<Vec<String>>(container(manifests)["args"].take()).unwrap().join(" ")
}

#[test]
#[ignore = "needs the example programs"]
fn container_gets_the_same_flags_and_no_secret_is_printed() {
    for (variables, line) in [
        ("TOKEN=s3cret REGION=s3cret-west", "--bucket b manifests --image op:1"),
        ("REGION=s3cret-west", "--token s3cret manifests --image op:1 --bucket b"),
    ] {
        let (printed, warnings) = run("flagged_operator", variables, line).unwrap();
        assert!(!printed.contains("s3cret") && !warnings.contains("s3cret"), "{printed}{warnings}");
        assert!(warnings.contains("the key TOKEN of the Secret flagged-env"), "{warnings}");
        let source = |name| json!({"name": name, "valueFrom": {"secretKeyRef": {"name": "flagged-env", "key": name}}});
        assert_eq!(container(&printed)["env"], json!(["TOKEN", "REGION"].map(source)));
        let in_pod = flags("TOKEN=s3cret REGION=s3cret-west", &arguments(&printed));
        assert!(in_pod.contains(r#"Some(Backup { bucket: "b", days: 7 })"#), "{in_pod}");
        assert_eq!(in_pod, flags(variables, line));
    }
    assert!(flags("TOKEN=t", "run").contains("backup: None"));
}

#[test]
#[ignore = "needs the example programs"]
fn library_flags_give_way_to_those_of_the_operator() {
    let line = "--zones=a manifests --listen db --image db:1 -V 17 --plan gold --operator-image op:1 --operator-listen 0.0.0.0:90";
    let (printed, _) = run("flagged_operator", "COLLIDING=1", line).unwrap();
    assert!(arguments(&printed).ends_with(" --operator-listen=0.0.0.0:90"), "{printed}");
    assert_eq!(flags("COLLIDING=1", &arguments(&printed)), flags("COLLIDING=1", line));
    assert!(flags("COLLIDING=1 LISTEN=db", "--zones=a run").contains(r#"listen: Some("db")"#));
}

#[test]
#[ignore = "needs the example programs"]
fn settings_that_cannot_be_repeated_are_named() {
    for (variables, line, cause) in [
        ("TOKEN=t", "manifests --image op:1 --listen 127.0.0.1:9000", "cannot reach 127.0.0.1:9000"),
        ("TOKEN=t", "manifests --image op:1 --pin 1234", "the value of pin is hidden"),
        ("COLLIDING=1", "--zones=a manifests --image op:1", "as --operator-image"),
        ("COLLIDING=1", "--zones a b --plan gold manifests --operator-image op:1", "would read other values"),
    ] {
        let error = run("flagged_operator", variables, line).unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
#[ignore = "needs the example programs"]
fn invalid_variable_is_named_and_stops_only_run() {
    for name in ["LOG_FORMAT", "LISTEN"] {
        let cause = format!("invalid environment variable {name}: ");
        let (printed, warnings) = run("operator", &format!("{name}=console"), "crds").unwrap();
        assert!(printed.contains("kind: CustomResourceDefinition") && warnings.contains(&cause), "{warnings}");
        assert!(run("operator", &format!("{name}=console"), "run").unwrap_err().contains(&cause));
    }
    assert!(run("operator", "", "crds --log-format console").unwrap_err().contains("for --log-format"));
}

#[test]
#[ignore = "needs the example programs"]
fn edit_role_is_printed_only_on_request() {
    let (printed, notes) = run("operator", "", "manifests --namespace ops").unwrap();
    assert!(printed.contains("aggregate-to-view") && !printed.contains("aggregate-to-edit"), "{printed}");
    assert!(notes.contains("without --edit-role") && notes.contains("ClusterRole app-operator:ops:edit"), "{notes}");

    let (printed, notes) = run("operator", "", "manifests --namespace ops --edit-role").unwrap();
    assert!(printed.contains("aggregate-to-edit") && printed.contains(r#"name: "app-operator:ops:edit""#), "{printed}");
    assert_eq!(notes, "");
    assert_eq!(run("operator", "", "manifests --no-aggregated-roles").unwrap().1, "");
    assert!(run("operator", "", "manifests --no-aggregated-roles --edit-role").unwrap_err().contains("cannot be used"));
}

#[test]
#[ignore = "needs the example programs"]
fn user_id_and_aggregated_roles_can_be_left_out() {
    let (all, _) = run("operator", "", "manifests --image op:1").unwrap();
    for (flag, text) in [("--no-run-as-user", "runAsUser"), ("--no-aggregated-roles", "aggregate-to-")] {
        let (printed, _) = run("operator", "", &format!("manifests --image op:1 {flag}")).unwrap();
        assert!(all.contains(text) && !printed.contains(text) && printed.contains("runAsNonRoot: true"), "{printed}");
    }
}

#[test]
#[ignore = "needs the example programs"]
fn container_gets_the_log_filter() {
    let (manifests, _) = run("operator", "RUST_LOG=debug", "manifests --namespace ops --image a").unwrap();
    assert_eq!(container(&manifests)["env"], json!([{"name": "RUST_LOG", "value": "debug"}]));
}

#[test]
#[ignore = "needs the example programs"]
fn messages_spell_a_flag_as_the_operator_accepts_it() {
    for (flags, advice) in [
        ("--namespace ops --flow-schema", "pass --operator-namespace"),
        ("--namespace ops --prometheus", "pass --operator-namespace"),
        ("--namespace ops --watch-namespace shop", "pass --operator-namespace"),
        ("--operator-image op:1 --operator-listen off", "do not set --operator-listen to off"),
        ("--operator-image op:1 --operator-listen 127.0.0.1:90", "set --operator-listen to a port"),
        ("--operator-listen nowhere", "for --operator-listen"),
    ] {
        let line = format!("--zones=a manifests {flags}");
        let error = run("flagged_operator", "COLLIDING=1 WATCHING=1", &line).unwrap_err();
        assert!(error.contains(advice), "{flags}: {error}");
    }
}

/// Runs `flagged_operator` against `cluster`, with its kubeconfig and log in `folder`.
fn spawn(cluster: &Cluster, folder: &Path, variables: &[(&str, &str)]) -> Process {
    let kubeconfig = json!({
        "clusters": [{"name": "a", "cluster": {"server": cluster.config().server.to_string()}}],
        "contexts": [{"name": "a", "context": {"cluster": "a"}}],
        "current-context": "a",
    });
    let file = folder.join("kubeconfig");
    std::fs::write(&file, kubeconfig.to_string()).unwrap();
    let mut command = Command::new(EXAMPLES.join("flagged_operator"));
    command.env_clear().env("KUBECONFIG", file).env("TOKEN", "t").envs(variables.iter().copied());
    Process::spawn("flagged".into(), command, folder.join("log"))
}

#[test]
#[ignore = "needs the example programs"]
fn config_hook_changes_the_client_of_main() {
    let cluster = Cluster::simulated().unwrap();
    cluster.apply("{apiVersion: v1, kind: Namespace, metadata: {name: chosen}}").unwrap();
    let folder = tempfile::tempdir().unwrap();
    let operator = spawn(&cluster, folder.path(), &[("LEASE_NAMESPACE", "chosen")]);
    eventually("the Lease", || cluster.get("leases", "chosen/flagged").unwrap().ok_or(operator.log()));
}

#[test]
#[ignore = "needs the example programs"]
fn json_log_has_no_duplicate_keys() {
    let cluster = Cluster::simulated().unwrap();
    cluster.inject(Fault::fail(403).resource("configmaps").always());
    let folder = tempfile::tempdir().unwrap();
    let operator = spawn(&cluster, folder.path(), &[("WATCHING", "1"), ("LOG_FORMAT", "json"), ("RUST_LOG", "trace")]);
    let log = eventually("a failure, and the task's line", || {
        let log = operator.log();
        let is_complete = log.contains(r#""code":403"#) && log.contains("hello") && log.ends_with('\n');
        if is_complete { Ok(log) } else { Err(log) }
    });

    // JSON is YAML, whose parser rejects a duplicate key.
    let ambiguous: Vec<_> = log.lines().filter(|line| serde_saphyr::from_str::<Value>(line).is_err()).collect();
    assert!(ambiguous.is_empty(), "{}", ambiguous.join("\n"));
    let entries: Vec<Value> = log.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let failure = entries.iter().find(|entry| entry["code"] == 403).unwrap();
    assert_eq!(failure["message"], "fault injected by the test");

    let greeting = entries.iter().find(|entry| entry["message"] == "hello").unwrap();
    assert_eq!(greeting["span"], json!({"name": "task", "task": "greeter"}));
    let mut urls = entries.iter().filter_map(|entry| entry["url"].as_str());
    assert!(urls.any(|url| url.contains("/configmaps?")), "{log}");
}

#[test]
#[ignore = "needs the example programs"]
fn log_filter_ignores_empty_directives_and_spaces() {
    // Without a kubeconfig, `run` fails right after its first line at the level `info`.
    for (filter, shows_info) in [("info,", true), (",", true), ("a=off,,b=off", true), ("a=off,\twarn", false)] {
        let log = run("operator", &format!("RUST_LOG={filter}"), "run").unwrap_err();
        assert_eq!(log.contains("starting"), shows_info, "{filter}: {log}");
    }
    let (manifests, _) = run("operator", "RUST_LOG=info,", "manifests --namespace ops --image a").unwrap();
    assert_eq!(container(&manifests)["env"], json!([{"name": "RUST_LOG", "value": "info"}]));
}
