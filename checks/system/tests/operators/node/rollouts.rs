//! A release whose server crashes after it has been ready, and its rollback.

use super::namespace::{Namespace, wait_for};
use super::postgres::{self, IMAGE, commit_row, works};
use crate::reconciles::Db;
use informer_tokio::prelude::*;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Secret;
use serde_json::json;

const NAMES: [&str; 3] = ["a", "b", "c"];

/// In release 2, a container without a probe ends every 40 s. Its first restart can be too short to make the Pod unready.
fn release(namespace: &Namespace, version: &'static str) -> Operator {
    namespace.operator(version).controller(move |dbs: Controller<Db>| {
        let rollout = Rollout::new(version).replace_stuck_pods();
        let dbs = dbs.manages_kind::<Secret>().manages_kind::<StatefulSet>().rollout(rollout);
        dbs.reconcile(move |db, cx| async move {
            let name = db.key().name();
            let mut set = postgres::stateful_set(name, IMAGE);
            if version == "2" {
                let pod = &mut set["spec"]["template"]["spec"];
                // The next parent's turn comes after the first crash, on a machine of any speed.
                pod["containers"][0]["readinessProbe"]["initialDelaySeconds"] = db.spec["delay"].clone();
                pod["terminationGracePeriodSeconds"] = 5.into();
                let crashing = json!({"name": "pooler", "image": IMAGE, "command": ["sh", "-c", "sleep 40; exit 1"]});
                pod["containers"].as_array_mut().unwrap().push(crashing);
            }
            cx.apply_child(&db, Child::new(postgres::password(name)).create_only().outlive_parent()).await?;
            cx.apply_child(&db, set).await?;
            Ok(End::complete())
        })
    })
}

#[test]
#[ignore = "needs a real node"]
fn no_parent_starts_after_the_first_crash_and_the_rollback_repairs_all() {
    let namespace = Namespace::new("crash-loop");
    let state = |name: &str| namespace.condition(&format!("db/{name}"), "RolledOut")["message"].clone();
    let containers = |name: &str| namespace.get(&format!("pod/{name}-0"))["status"]["containerStatuses"].clone();
    let replica = namespace.run(&release(&namespace, "1"));
    for name in NAMES {
        namespace.apply_db(name, json!({"delay": if name == "b" { 45 } else { 0 }}));
    }
    for name in NAMES {
        commit_row(&namespace, name);
    }
    namespace.kubectl("wait --for=condition=Ready --timeout=5m dbs --all");
    replica.stop();

    let replica = namespace.run(&release(&namespace, "2"));
    wait_for("three crashes", || containers("a")[0]["restartCount"] == 3);
    assert_eq!(NAMES.map(state), ["1 -> 2"; 3]);
    assert_eq!(namespace.get("statefulset/c")["metadata"]["generation"], 1);
    replica.stop();

    let _replica = namespace.run(&release(&namespace, "1"));
    for name in NAMES {
        wait_for("the rollback", || state(name) == "1" && containers(name)[0]["name"] == "postgres");
        wait_for("the row", || works(&namespace, name));
    }
}
