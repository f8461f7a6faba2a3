//! Pods that do not start, and Pods of an earlier template.

use super::namespace::{Namespace, wait_for};
use super::postgres::{self, IMAGE};
use crate::reconciles::{Db, config_map, log};
use informer_tokio::prelude::*;
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment, ReplicaSet, StatefulSet};
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::{ConfigMap, Pod, ReplicationController, Secret, ServiceAccount};
use serde_json::{Value, json};

const LEAK: &str = "echo hunter2 | tee /dev/termination-log; exit 3";

/// Applies the children that the spec lists. Revision 2 changes each of them.
async fn reconcile(db: Obj<Db>, cx: Context<Db>, revision: &str) -> Result<End, ReconcileError> {
    for mut child in db.spec["children"].as_array().unwrap().clone() {
        child["metadata"]["labels"]["revision"] = revision.into();
        let child =
            if child["kind"] == "StatefulSet" { Child::new(child).recreate_orphaning() } else { Child::new(child) };
        cx.apply_child(&db, child).await?;
    }
    Ok(if db.spec["waits"] == true { End::waiting("NoServer", "no server") } else { End::complete() })
}

async fn clean_up(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    cx.delete_children(&db).await?;
    Ok(End::complete())
}

/// No parent gets a slot for a new revision.
fn operator(namespace: &Namespace, revision: &'static str) -> Operator {
    namespace.operator(revision).controller(move |dbs: Controller<Db>| {
        let dbs = dbs.manages_kind::<StatefulSet>().manages_kind::<Deployment>().manages_kind::<DaemonSet>();
        let dbs = dbs.manages_kind::<ReplicaSet>().manages_kind::<ReplicationController>().manages_kind::<Pod>();
        let dbs = dbs.manages_kind::<Job>().manages_kind::<CronJob>();
        let dbs = dbs.manages_kind::<ConfigMap>().manages_kind::<Secret>().manages_kind::<ServiceAccount>();
        let dbs = dbs.rollout(Rollout::new(revision).max_parents(0).replace_stuck_pods());
        dbs.reconcile(move |db, cx| reconcile(db, cx, revision)).finalizer("example.com/children", clean_up)
    })
}

fn with(mut object: Value, members: &Value) -> Value {
    object.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
    object
}

fn shell(script: &str) -> Value {
    json!({"name": "main", "image": IMAGE, "command": ["sh", "-c", script]})
}

/// The spec of a Pod whose container has these members, and otherwise sleeps.
fn container(members: &Value) -> Value {
    json!({"containers": [with(shell("exec sleep 3600"), members)], "terminationGracePeriodSeconds": 1})
}

fn pod(members: &Value) -> Value {
    with(container(&json!({})), members)
}

fn probe(script: &str) -> Value {
    json!({"exec": {"command": ["sh", "-c", script]}, "periodSeconds": 5, "timeoutSeconds": 10})
}

fn workload(kind: &str, name: &str, pod: &Value) -> Value {
    let template = |pod: &Value| json!({"metadata": {"labels": {"db": name}}, "spec": pod});
    let job = json!({"template": template(&with(pod.clone(), &json!({"restartPolicy": "Never"})))});
    let (version, spec) = match kind {
        "Pod" => ("v1", pod.clone()),
        "ReplicationController" => ("v1", json!({"selector": {"db": name}, "template": template(pod)})),
        "Job" => ("batch/v1", job),
        "CronJob" => {
            ("batch/v1", json!({"schedule": "* * * * *", "concurrencyPolicy": "Forbid", "jobTemplate": {"spec": job}}))
        }
        _ => ("apps/v1", json!({"selector": {"matchLabels": {"db": name}}, "template": template(pod)})),
    };
    json!({"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec})
}

fn missing_image() -> Value {
    container(&json!({"image": "postgres:0"}))
}

/// Waits until `Ready` is current, and `reason: message` contains `expected`. Returns that text.
#[track_caller]
fn await_ready(namespace: &Namespace, name: &str, expected: &str) -> String {
    wait_for(&format!("{name} to say {expected}"), || {
        let db = namespace.get(&format!("db/{name}"));
        let ready = crate::reconciles::condition(&db, "Ready");
        let text = ["reason", "message"].map(|member| ready[member].as_str().unwrap_or_default()).join(": ");
        if ready["observedGeneration"] == db["metadata"]["generation"] && text.contains(expected) {
            Ok(text)
        } else {
            Err(text)
        }
    })
}

/// Runs the command in a message.
fn follow_advice(namespace: &Namespace, message: &str) {
    namespace.kubectl(message.split('`').nth(1).unwrap().strip_prefix("kubectl ").unwrap());
}

fn warnings(namespace: &Namespace, name: &str) -> Vec<String> {
    let events = namespace.get(&format!("events --field-selector reason=PodProblem,involvedObject.name={name}"));
    events["items"].as_array().into_iter().flatten().map(|event| event["message"].as_str().unwrap().into()).collect()
}

#[test]
#[ignore = "needs a real node"]
fn ready_and_an_event_name_each_cause() {
    let namespace = Namespace::new("causes");
    let replica = namespace.run(&operator(&namespace, "1"));
    let claim = json!({"storageClassName": "", "accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}});
    namespace.apply(
        json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "lone"}, "spec": claim}),
    );
    let mounting = |source: Value| {
        let mounts = container(&json!({"volumeMounts": [{"name": "v", "mountPath": "/v"}]}));
        with(mounts, &json!({"volumes": [with(source, &json!({"name": "v"}))]}))
    };
    let hungry = with(shell("a=a; while true; do a=$a$a; done"), &json!({"resources": {"limits": {"memory": "24Mi"}}}));
    let init = with(shell(LEAK), &json!({"name": "setup"}));
    let refused = pod(&json!({"serviceAccountName": "absent"}));
    let cases = [
        ("Deployment", "image", missing_image(), "cannot pull the image postgres:0"),
        ("DaemonSet", "invalid", container(&json!({"image": "A:B:C"})), "(InvalidImageName)"),
        (
            "ReplicaSet",
            "config",
            container(&json!({"envFrom": [{"secretRef": {"name": "absent"}}]})),
            "\"absent\" not found",
        ),
        ("ReplicationController", "command", container(&json!({"command": ["/absent"]})), "(StartError)"),
        ("Job", "job", container(&shell(LEAK)), "exited with code 3"),
        ("Pod", "init", pod(&json!({"initContainers": [init]})), "init container setup of Pod init exited with code 3"),
        ("StatefulSet", "oom", container(&hungry), "container main of Pod oom-0 ran out of memory"),
        ("StatefulSet", "large", container(&json!({"resources": {"requests": {"cpu": "999"}}})), "Insufficient cpu"),
        ("StatefulSet", "unbound", mounting(json!({"persistentVolumeClaim": {"claimName": "lone"}})), "claim lone"),
        ("StatefulSet", "mount", mounting(json!({"configMap": {"name": "absent"}})), "\"absent\" not found"),
        ("StatefulSet", "refused-set", refused.clone(), "\"absent\" not found"),
        ("DaemonSet", "refused-daemon", refused.clone(), "\"absent\" not found"),
        ("Job", "refused-job", refused.clone(), "\"absent\" not found"),
        ("Deployment", "refused", refused, "\"absent\" not found"),
        ("StatefulSet", "startup", container(&json!({"startupProbe": probe(LEAK)})), "fails its startup probe"),
        ("StatefulSet", "readiness", container(&json!({"readinessProbe": probe(LEAK)})), "fails its readiness probe"),
        ("StatefulSet", "liveness", container(&json!({"livenessProbe": probe(LEAK)})), "fails its liveness probe"),
    ];
    for (kind, name, pod, _) in &cases {
        namespace.apply_db(name, json!({"children": [workload(kind, name, pod)]}));
    }
    for (_, name, _, expected) in cases {
        let ready = await_ready(&namespace, name, expected);
        wait_for("the Event", || warnings(&namespace, name).concat().contains(expected));
        let warnings = warnings(&namespace, name);
        assert!(!(ready + &warnings.concat()).contains("hunter2"));
    }
    replica.stop();
}

#[test]
#[ignore = "needs a real node"]
fn crash_loop_and_failover_write_no_status() {
    let namespace = Namespace::new("steady");
    let replica = namespace.run(&operator(&namespace, "1"));
    let crashing = container(&with(shell("sleep 4; exit 3"), &json!({"readinessProbe": probe("false")})));
    for (name, waits) in [("a", false), ("b", true)] {
        namespace.apply_db(name, json!({"children": [workload("StatefulSet", name, &crashing)], "waits": waits}));
    }
    await_ready(&namespace, "a", "PodProblem: StatefulSet a: container main of Pod a-0 exited with code 3");
    await_ready(&namespace, "b", "NoServer: no server; PodProblem: StatefulSet b: container main of Pod b-0 exited");
    let before = namespace.get("dbs");
    replica.stop();

    let replica = namespace.start(&operator(&namespace, "1"));
    let restarts = || namespace.get("pod/a-0")["status"]["containerStatuses"][0]["restartCount"].as_u64().unwrap();
    let earlier = restarts();
    wait_for("two restarts", || restarts() >= earlier + 2);
    assert_eq!(namespace.get("dbs"), before);
    assert_eq!(["a", "b"].map(|name| warnings(&namespace, name).len()), [1, 1]);
    replica.stop();
}

#[test]
#[ignore = "needs a real node"]
fn parent_that_waits_for_a_rollout_names_its_cause() {
    let namespace = Namespace::new("waiting");
    let replica = namespace.run(&operator(&namespace, "1"));
    namespace.apply_db("a", json!({"children": [workload("StatefulSet", "a", &pod(&json!({})))]}));
    await_ready(&namespace, "a", "Ready: ");
    replica.stop();

    let replica = namespace.start(&operator(&namespace, "2"));
    namespace.kubectl("set image pod/a-0 main=postgres:0");
    await_ready(&namespace, "a", "cannot pull the image postgres:0");
    assert_eq!(namespace.condition("db/a", "RolledOut")["reason"], "Waiting");
    replica.stop();
}

#[test]
#[ignore = "needs a real node"]
fn slow_start_and_cleanup_raise_no_alarm() {
    let namespace = Namespace::new("ordinary");
    let replica = namespace.run(&operator(&namespace, "1"));
    let mut set = postgres::stateful_set("a", IMAGE);
    set["spec"]["template"]["spec"]["initContainers"] = json!([shell("sleep 25")]);
    set["metadata"]["finalizers"] = json!(["example.com/hold"]);
    namespace.apply_db("a", json!({"children": [postgres::password("a"), set]}));
    postgres::commit_row(&namespace, "a");
    await_ready(&namespace, "a", "Ready: ");
    assert_eq!(warnings(&namespace, "a"), [""; 0]);

    namespace.kubectl("delete db a --wait=false");
    await_ready(&namespace, "a", "Terminating: waiting for StatefulSet");
    namespace.kubectl(r#"patch statefulset a --type merge -p '{"metadata": {"finalizers": null}}'"#);
    wait_for("the deletion", || namespace.get("db/a").is_null());
    replica.stop();
}

#[test]
#[ignore = "needs a real node"]
fn inputs_of_a_running_pod_stay_until_it_is_replaced() {
    let namespace = Namespace::new("inputs");
    let replica = namespace.run(&operator(&namespace, "1"));
    let apply = |kind: &str, name: &str, version: u32, members: Value| {
        let config = format!("{name}-v{version}");
        let mut child = workload(kind, name, &container(&json!({"envFrom": [{"configMapRef": {"name": config}}]})));
        child["spec"] = with(child["spec"].take(), &members);
        let unused = config_map(&format!("{config}-unused"), "");
        namespace.apply_db(name, json!({"children": [config_map(&config, ""), unused, child]}));
    };
    let partition = |first: u32| json!({"replicas": 2, "updateStrategy": {"rollingUpdate": {"partition": first}}});
    for version in [1, 2] {
        apply("StatefulSet", "partition", version, partition(1));
        apply("StatefulSet", "manual", version, json!({"updateStrategy": {"type": "OnDelete"}}));
        apply("ReplicaSet", "replicas", version, json!({}));
        apply("CronJob", "cron", version, json!({"suspend": version == 2}));
        let name = json!({"name": format!("pull-v{version}")});
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": name});
        let account = json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "pull"}, "imagePullSecrets": [name]});
        let user = workload("Deployment", "pull", &pod(&json!({"serviceAccountName": "pull"})));
        namespace.apply_db("pull", json!({"children": [secret, account, user]}));
        wait_for("a Job", || namespace.get("cronjob/cron")["status"]["active"].is_array());
        for name in ["partition", "replicas", "cron", "pull"] {
            await_ready(&namespace, name, "Ready: ");
        }
        await_ready(&namespace, "manual", if version == 1 { "Ready: " } else { "InProgress" });
    }
    for object in ["cm/partition-v1-unused", "cm/cron-v1-unused"] {
        wait_for(object, || namespace.get(object).is_null());
    }
    let old = ["cm/partition-v1", "cm/manual-v1", "cm/replicas-v1", "cm/cron-v1", "secret/pull-v1"];
    for object in old {
        assert!(!namespace.get(object).is_null(), "{object}");
    }
    apply("StatefulSet", "partition", 2, partition(0));
    namespace.kubectl("delete pods -l 'db in (manual, replicas, pull)'");
    namespace.kubectl("delete jobs --all");
    for object in old {
        wait_for(object, || namespace.get(object).is_null());
    }
    replica.stop();
}

#[test]
#[ignore = "needs a real node"]
fn rollback_replaces_a_stuck_pod_or_names_it() {
    let namespace = Namespace::new("rollback");
    let replica = namespace.run(&operator(&namespace, "1"));
    let release = |label: &str, pod: &Value| {
        let mut set = workload("StatefulSet", "a", pod);
        set["spec"]["template"]["metadata"]["labels"]["release"] = label.into();
        namespace.apply_db("a", json!({"children": [set]}));
    };
    let good = pod(&json!({}));
    release("good", &good);
    await_ready(&namespace, "a", "Ready: ");
    release("broken", &missing_image());
    await_ready(&namespace, "a", "cannot pull");
    release("good", &good);
    await_ready(&namespace, "a", "Ready: ");

    release("hanging", &container(&json!({"readinessProbe": probe("test ! -e /dev/shm/hang")})));
    await_ready(&namespace, "a", "Ready: ");
    namespace.kubectl("exec a-0 -- touch /dev/shm/hang");
    await_ready(&namespace, "a", "StatefulSet a");
    release("good", &good);
    follow_advice(&namespace, &await_ready(&namespace, "a", "kubectl delete pod a-0"));
    await_ready(&namespace, "a", "Ready: ");
    replica.stop();
}

#[test]
#[ignore = "needs a real node"]
fn renamed_claim_template_is_named_and_both_ways_on_work() {
    let namespace = Namespace::new("renamed");
    let replica = namespace.run(&operator(&namespace, "1"));
    namespace.apply(postgres::password("a"));
    let apply = |template: &str| {
        let mut set = postgres::stateful_set("a", IMAGE);
        set["spec"]["replicas"] = 2.into();
        set["spec"]["volumeClaimTemplates"][0]["metadata"]["name"] = template.into();
        set["spec"]["template"]["spec"]["containers"][0]["volumeMounts"][0]["name"] = template.into();
        namespace.apply_db("a", json!({"children": [set]}));
    };
    apply("data");
    postgres::commit_row(&namespace, "a");
    await_ready(&namespace, "a", "Ready: ");
    apply("store");
    await_ready(&namespace, "a", "Pod a-0 cannot gain the claim store-a-0");
    apply("data");
    await_ready(&namespace, "a", "Ready: ");
    wait_for("the row", || postgres::works(&namespace, "a"));

    apply("store");
    for pod in ["a-0", "a-1"] {
        follow_advice(&namespace, &await_ready(&namespace, "a", &format!("Pod {pod} cannot gain")));
    }
    await_ready(&namespace, "a", "Ready: ");
    assert!(postgres::works(&namespace, "a").unwrap_err().contains("\"proof\" does not exist"));
    assert_eq!(namespace.get("pvc/data-a-0")["status"]["phase"], "Bound");
    replica.stop();
}

#[test]
#[ignore = "needs a real node"]
fn old_role_gets_one_warning_and_a_later_grant_is_used() {
    log::capture_warnings();
    let namespace = Namespace::new("old-role");
    let declare = |dbs: Controller<Db>| dbs.manages_kind::<StatefulSet>().reconcile(|db, cx| reconcile(db, cx, "1"));
    let operator = namespace.operator("1").controller(declare);
    namespace.install(&operator);
    let mut role = namespace.get(&format!("role/{}", namespace.name));
    // Without the rule for claims, which protects data, the replica would not be ready.
    let is_kept = |rule: &Value| rule["apiGroups"][0] != "" || rule["resources"] == json!(["persistentvolumeclaims"]);
    role["rules"].as_array_mut().unwrap().retain(is_kept);
    namespace.apply(role);
    let replica = namespace.start(&operator);
    namespace.apply_db("a", json!({"children": [workload("StatefulSet", "a", &missing_image())]}));
    // That is written after the first lists.
    await_ready(&namespace, "a", "InProgress: StatefulSet a: 0 of 1 Pods are available");
    assert!(replica.handle.is_ready());
    assert_eq!(log::count(&format!("list on pods in the namespace {}", namespace.name)), 1);

    namespace.install(&operator);
    await_ready(&namespace, "a", "cannot pull the image postgres:0");
    replica.stop();
}
