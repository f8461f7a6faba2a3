//! The simulator rejects, or warns of, the names, patterns and Pod templates that a real server rejects.

use super::validation::object;
use informer_blocking::prelude::*;
use informer_sim::__private::take_warnings;
use informer_sim::HttpRequest;
use informer_testkit::Cluster;
use serde_json::{Value, json};

/// Runs inside another test, which shares its real server.
pub(super) fn check(cluster: &Cluster) {
    names_and_patterns_are_checked(cluster);
    replicas_have_their_default(cluster);
    template_mistakes_are_reported(cluster);
    job_mistakes_are_reported(cluster);
}

/// The CRD of the kind `Thing`.
pub(super) fn definition(properties: Value) -> Value {
    let schema = json!({"openAPIV3Schema": {"type": "object", "properties": properties}});
    json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "things.a.io"},
        "spec": {
            "group": "a.io", "scope": "Namespaced", "names": {"plural": "things", "kind": "Thing"},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": schema}],
        },
    })
}

/// Creates an object on the simulator, and returns the warnings that the test kit would print.
pub(super) fn warnings(cluster: &Cluster, path: &str, object: &Value) -> Vec<String> {
    cluster.server(|server| {
        server.call(&HttpRequest::new("POST", path).body(object.to_string())).unwrap();
        take_warnings(server)
    })
}

pub(super) const CRDS: &str = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

fn named(name: &str, mut object: Value) -> Value {
    object["metadata"]["name"] = name.into();
    object
}

fn names_and_patterns_are_checked(cluster: &Cluster) {
    let metadata = json!({"type": "object", "properties": {"name": {"type": "string", "pattern": "^[a-z]+$"}}});
    let host = json!({"type": "string", "pattern": r"^[\w-.]+$"});
    cluster.apply(&definition(json!({"metadata": metadata, "host": host})).to_string()).unwrap();
    let thing = |host: &str| json!({"apiVersion": "a.io/v1", "kind": "Thing", "host": host});
    cluster.apply(&named("a", thing("a-b.c_d")).to_string()).unwrap();
    let schedule = json!({"schedule": "0 0 1 1 *", "jobTemplate": {"spec": object("Job")["spec"]}});
    for (name, object, cause) in [
        ("1a", thing("a"), "metadata.name in body should match '^[a-z]+$'"),
        ("b", thing("a/b"), r"host in body should match '^[\w-.]+$'"),
        ("db.eu", object("StatefulSet"), "must not contain dots"),
        (&"a".repeat(53), json!({"apiVersion": "batch/v1", "kind": "CronJob", "spec": schedule}), "no more than 52"),
    ] {
        let error = cluster.apply(&named(name, object).to_string()).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}

fn replicas_have_their_default(cluster: &Cluster) {
    for kind in ["StatefulSet", "ReplicaSet"] {
        let mut set = named("defaulted", object("Deployment"));
        set["kind"] = kind.into();
        cluster.apply(&set.to_string()).unwrap();
        assert_eq!(cluster.get(kind, "defaulted").unwrap().unwrap()["spec"]["replicas"], 1);
    }
}

/// Each line has the verdict, a field of a Deployment, and its value. `pod` and `container` stand for their paths.
const TEMPLATES: &str = r#"bad /spec/template/metadata/labels/version "app:1"
bad /spec/selector {"matchLabels": {"app": "b"}}
bad /spec/selector {}
bad /spec/selector {"matchExpressions": [{"key": "app", "operator": "DoesNotExist"}]}
ok /spec/selector {"matchExpressions": [{"key": "app", "operator": "In", "values": ["a"]}]}
bad container/name "my_app"
bad pod/initContainers [{"name": "a", "image": "a"}]
bad pod/volumes [{"name": "tls.crt", "emptyDir": {}}]
bad container/ports [{"name": "prometheus-metrics", "containerPort": 80}]
bad container/ports [{"name": "80", "containerPort": 80}]
bad container/ports [{"containerPort": 65536}]
bad container/ports [{"containerPort": 80, "protocol": "tcp"}]
ok container/ports [{"name": "1-http-metrics5", "containerPort": 65535}, {"containerPort": 1}]
bad container/volumeMounts [{"name": "missing", "mountPath": "/a"}]
bad container/volumeMounts [{"name": "data", "mountPath": "/a", "subPath": "/b"}]
ok container/volumeMounts [{"name": "data", "mountPath": "/a", "subPath": "b..c"}]
bad container/resources {"limits": {"memory": "1GB"}}
bad container/resources {"limits": {"cpu": "500m"}, "requests": {"cpu": 1}}
ok container/resources {"limits": {"cpu": 0.7, "memory": "1Gi"}, "requests": {"cpu": "700m", "memory": "1G"}}"#;

fn template_mistakes_are_reported(cluster: &Cluster) {
    let is_real = cluster.kubeconfig().is_ok();
    for (number, line) in TEMPLATES.lines().enumerate() {
        let [verdict, path, value] = line.splitn(3, ' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let path = path.replace("container/", "pod/containers/0/").replace("pod/", "/spec/template/spec/");
        let (parent, field) = path.rsplit_once('/').unwrap();
        let mut deployment = named(&format!("template-{number}"), object("Deployment"));
        deployment["spec"]["template"]["spec"]["volumes"] = json!([{"name": "data", "emptyDir": {}}]);
        deployment.pointer_mut(parent).unwrap()[field] = serde_json::from_str(value).unwrap();
        let complaints = match is_real {
            true => Vec::from_iter(cluster.apply(&deployment.to_string()).err().map(|error| error.to_string())),
            false => warnings(cluster, "/apis/apps/v1/namespaces/default/deployments", &deployment),
        };
        assert_eq!(complaints.len(), usize::from(verdict == "bad"), "{line}: {complaints:?}");
        assert!(is_real || complaints.iter().all(|warning| warning.contains(field)), "{line}: {complaints:?}");
    }
}

fn job_mistakes_are_reported(cluster: &Cluster) {
    let is_real = cluster.kubeconfig().is_ok();
    let job = |name: &str, policy: Option<&str>| {
        let mut job = named(name, object("Job"));
        job["spec"]["template"]["spec"]["restartPolicy"] = policy.into();
        job
    };
    let cron_job = |name: &str, policy| {
        let spec = json!({"schedule": "0 0 1 1 *", "jobTemplate": {"spec": job(name, policy)["spec"]}});
        named(name, json!({"apiVersion": "batch/v1", "kind": "CronJob", "spec": spec}))
    };
    let mut manual = job(&"m".repeat(64), Some("Never"));
    manual["spec"]["manualSelector"] = true.into();
    manual["spec"]["selector"] = json!({"matchLabels": {"app": "manual"}});
    manual["spec"]["template"]["metadata"] = json!({"labels": {"app": "manual"}});
    for (object, mistake) in [
        (job(&"j".repeat(63), Some("OnFailure")), None),
        (job(&"j".repeat(64), Some("Never")), Some("63")),
        (manual, None),
        (job("no-policy", None), Some("restartPolicy")),
        (job("always", Some("Always")), Some("restartPolicy")),
        (cron_job("never", Some("Never")), None),
        (cron_job("no-policy", None), Some("restartPolicy")),
    ] {
        let plural = if object["kind"] == "Job" { "jobs" } else { "cronjobs" };
        let complaints = match is_real {
            true => Vec::from_iter(cluster.apply(&object.to_string()).err().map(|error| error.to_string())),
            false => warnings(cluster, &format!("/apis/batch/v1/namespaces/default/{plural}"), &object),
        };
        assert_eq!(complaints.len(), usize::from(mistake.is_some()), "{object}: {complaints:?}");
        assert!(complaints.iter().zip(mistake).all(|(text, mistake)| text.contains(mistake)), "{complaints:?}");
    }
}

#[test]
fn unsupported_pattern_gives_a_warning() {
    let crd = definition(json!({"name": {"type": "string", "pattern": r"^\p{L}+$"}}));
    let warnings = warnings(&Cluster::simulated().unwrap(), CRDS, &crd);
    assert!(warnings.len() == 1 && warnings[0].contains(r"the pattern `^\p{L}+$`"), "{warnings:?}");
}

#[test]
fn invalid_child_is_a_warning_on_stderr_and_no_finding() {
    const CHILD: &str = "INFORMER_TEST_INVALID_CHILD";
    if std::env::var_os(CHILD).is_none() {
        let mut command = std::process::Command::new(std::env::current_exe().unwrap());
        let output = command.arg("invalid_child_is_a_warning").env(CHILD, "1").output().unwrap();
        let warning = r#"no Pod for Deployment default/a: spec.template.metadata.labels.version: "app:1""#;
        assert!(output.status.success(), "{output:?}");
        assert_eq!(String::from_utf8_lossy(&output.stderr).matches(warning).count(), 1, "{output:?}");
        return;
    }
    let cluster = Cluster::simulated().unwrap();
    cluster.apply(super::MAP).unwrap();
    let factory: Factory = cluster.factory().unwrap();
    let [maps, deployments] = ["configmaps", "deployments.apps"]
        .map(|name| factory.informer_with(InformerSpec::<DynamicObject>::of(name.parse().unwrap())));
    Controller::new(maps).field_manager("test").manages(&deployments).start(|key, cx| {
        let Some(parent) = cx.get(&key) else { return Ok(Outcome::done()) };
        let mut child = named("a", object("Deployment"));
        child["spec"]["template"]["metadata"]["labels"]["version"] = "app:1".into();
        cx.apply_child(&parent, child)?;
        Ok(Outcome::done())
    });
    assert_eq!(cluster.wait_idle(&factory).unwrap().problems, [""; 0]);
    assert_eq!(cluster.server(|server| informer_sim::__private::client_log(server).take_warnings()), []);
}
