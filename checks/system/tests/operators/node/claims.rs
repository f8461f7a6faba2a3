//! No volume is lost quietly, and the printed commands are a way back.

use super::namespace::{Namespace, output, wait_for};
use super::postgres::{self, IMAGE, NEXT_IMAGE, commit_row, works};
use crate::reconciles::Db;
use crate::reconciles::claims::{Engine, commands, engine_crd, engines, owned_by};
use informer_tokio::prelude::*;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};
use std::process::Command;

/// The database `NAME` gets the Secret `NAME{suffix}-password`. The oracle reads the one without a suffix.
///
/// Only the releases after the first replace stuck Pods.
fn release(namespace: &Namespace, version: &'static str, image: &'static str, suffix: &'static str) -> Operator {
    namespace.operator(version).controller(move |dbs: Controller<Db>| {
        let rollout = Rollout::new(version).max_parents(1);
        let rollout = if version == "1" { rollout } else { rollout.replace_stuck_pods() };
        dbs.manages_kind::<Secret>().manages_kind::<StatefulSet>().rollout(rollout).reconcile(
            move |db, cx| async move {
                let name = db.key().name();
                let secret = postgres::password(&format!("{name}{suffix}"));
                let mut set = postgres::stateful_set(name, image);
                let password = &mut set["spec"]["template"]["spec"]["containers"][0]["env"][1];
                password["valueFrom"]["secretKeyRef"]["name"] = secret["metadata"]["name"].clone();
                set["spec"]["replicas"] = db.spec["replicas"].as_u64().unwrap_or(1).into();
                set["spec"]["persistentVolumeClaimRetentionPolicy"] = json!({"whenScaled": "Delete"});
                cx.apply_child(&db, Child::new(secret).create_only().outlive_parent()).await?;
                cx.apply_child(&db, set).await?;
                Ok(End::complete())
            },
        )
    })
}

fn first_release(namespace: &Namespace) -> Operator {
    release(namespace, "1", IMAGE, "")
}

fn create(namespace: &Namespace, names: &[&str]) {
    for name in names {
        namespace.apply_db(name, json!({}));
    }
    for name in names {
        commit_row(namespace, name);
        await_reason(namespace, name, "Ready", "Ready");
    }
}

#[track_caller]
fn await_reason(namespace: &Namespace, name: &str, type_: &str, reason: &str) -> Value {
    wait_for(reason, || {
        let condition = namespace.condition(&format!("db/{name}"), type_);
        if condition["reason"] == reason { Ok(condition) } else { Err(condition.to_string()) }
    })
}

#[track_caller]
fn run_commands(condition: &Value) {
    for command in commands(condition) {
        output(Command::new("sh").args(["-c", &command]), "").unwrap();
    }
}

#[track_caller]
fn await_healthy(namespace: &Namespace, name: &str, image: &str) {
    wait_for(image, || namespace.get(&format!("pod/{name}-0"))["spec"]["containers"][0]["image"] == image);
    wait_for("the row", || works(namespace, name));
    await_reason(namespace, name, "Ready", "Ready");
    await_reason(namespace, name, "RolledOut", "Complete");
    assert_eq!(namespace.condition(&format!("db/{name}"), "DataIntact"), Value::Null);
}

#[track_caller]
fn await_error(namespace: &Namespace, expected: &str) {
    wait_for(expected, || works(namespace, "orders").is_err_and(|error| error.contains(expected)));
}

#[test]
#[ignore = "needs a real node"]
fn release_after_the_deletion_of_all_claims_loses_nothing() {
    let namespace = Namespace::new("deleted-claims");
    let replica = namespace.run(&first_release(&namespace));
    create(&namespace, &["orders", "stock"]);
    namespace.kubectl("delete pvc --all --wait=false");
    await_reason(&namespace, "orders", "Ready", "ClaimDeleted");
    create(&namespace, &["users"]);
    replica.stop();

    let _replica = namespace.run(&release(&namespace, "2", NEXT_IMAGE, ""));
    await_healthy(&namespace, "users", NEXT_IMAGE);
    for name in ["orders", "stock"] {
        works(&namespace, name).unwrap();
        run_commands(&await_reason(&namespace, name, "Ready", "ClaimDeleted"));
    }
    for name in ["orders", "stock"] {
        await_healthy(&namespace, name, NEXT_IMAGE);
    }
}

#[test]
#[ignore = "needs a real node"]
fn stuck_pod_stays_until_its_claim_is_rescued() {
    let namespace = Namespace::new("stuck-claim");
    let replica = namespace.run(&first_release(&namespace));
    create(&namespace, &["orders"]);
    replica.stop();
    let replica = namespace.run(&release(&namespace, "2", "missing:1", ""));
    wait_for("a stuck Pod", || namespace.get("pod/orders-0")["status"]["containerStatuses"][0]["image"] == "missing:1");
    replica.stop();
    // After this rollback, the Pod is all that is left to change.
    let replica = namespace.run(&first_release(&namespace));
    wait_for("the rollback", || namespace.get("statefulset/orders")["status"]["observedGeneration"] == 3);
    replica.stop();
    namespace.kubectl("delete pvc --all --wait=false");

    let _replica = namespace.run(&release(&namespace, "3", IMAGE, ""));
    let ready = await_reason(&namespace, "orders", "Ready", "ClaimDeleted");
    assert_eq!(namespace.get("pod/orders-0")["metadata"]["deletionTimestamp"], Value::Null);
    run_commands(&ready);
    await_healthy(&namespace, "orders", IMAGE);
}

#[test]
#[ignore = "needs a real node"]
fn empty_volume_is_reported_after_an_outage_and_a_replace() {
    let namespace = Namespace::new("replaced-claim");
    let replica = namespace.run(&first_release(&namespace));
    create(&namespace, &["orders"]);
    await_reason(&namespace, "orders", "DataIntactNotes", "Recorded");
    replica.stop();
    namespace.kubectl("delete pvc/data-orders-0 pod/orders-0");
    await_error(&namespace, "does not exist");
    let db = json!({"apiVersion": "example.com/v1", "kind": "Db", "metadata": {"name": "orders"}, "spec": {}});
    namespace.try_kubectl("replace -f -", &db.to_string()).unwrap();

    let _replica = namespace.start(&first_release(&namespace));
    let report = await_reason(&namespace, "orders", "DataIntact", "VolumeReplaced");
    wait_for("the Event", || namespace.kubectl("events --types=Warning").contains("VolumeReplaced"));
    run_commands(&report);
    wait_for("the acceptance", || namespace.condition("db/orders", "DataIntact").is_null());
}

#[test]
#[ignore = "needs a real node"]
fn renewed_password_is_not_ready() {
    let namespace = Namespace::new("renewed-password");
    let _replica = namespace.run(&first_release(&namespace));
    create(&namespace, &["orders"]);
    namespace.kubectl("delete secrets --all");
    run_commands(&await_reason(&namespace, "orders", "Ready", "ReconcileFailed"));
    await_reason(&namespace, "orders", "Ready", "NewPassword");
    await_error(&namespace, "password authentication failed");
}

#[test]
#[ignore = "needs a real node"]
fn new_password_is_not_ready_until_the_old_one_is_back() {
    let namespace = Namespace::new("new-password");
    let _replica = namespace.run(&first_release(&namespace));
    create(&namespace, &["orders"]);
    let mut backup = namespace.get("secret/orders-password");
    backup["metadata"] = json!({"name": "orders-password", "annotations": backup["metadata"]["annotations"]});
    let delete = || namespace.kubectl("delete db/orders secret/orders-password --cascade=foreground");
    delete();
    namespace.apply_db("orders", json!({}));
    let ready = await_reason(&namespace, "orders", "Ready", "NewPassword");
    await_error(&namespace, "password authentication failed");
    namespace.kubectl(&format!("patch secret orders-password -p '{}'", json!({"data": backup["data"]})));
    run_commands(&ready);
    await_healthy(&namespace, "orders", IMAGE);

    // A restored Secret is newer than the claim too.
    delete();
    namespace.apply(backup);
    namespace.apply_db("orders", json!({}));
    await_healthy(&namespace, "orders", IMAGE);
}

#[test]
#[ignore = "needs a real node"]
fn renamed_password_stops_its_release_until_the_values_are_copied() {
    let namespace = Namespace::new("renamed-password");
    let replica = namespace.run(&first_release(&namespace));
    create(&namespace, &["orders", "stock"]);
    replica.stop();

    let _replica = namespace.run(&release(&namespace, "2", NEXT_IMAGE, "-new"));
    let ready = await_reason(&namespace, "orders", "Ready", "NewPassword");
    namespace.kubectl("rollout status statefulset/orders");
    await_reason(&namespace, "orders", "RolledOut", "Progressing");
    await_reason(&namespace, "stock", "RolledOut", "Waiting");
    let values = |secret: &str| namespace.get(&format!("secret/{secret}"))["data"].clone();
    assert_ne!(values("orders-new-password"), values("orders-password"));
    run_commands(&ready);
    assert_eq!(values("orders-new-password"), values("orders-password"));
    await_healthy(&namespace, "orders", NEXT_IMAGE);
}

#[test]
#[ignore = "needs a real node"]
fn scaling_that_deletes_claims_is_silent() {
    let namespace = Namespace::new("scaled-claims");
    let _replica = namespace.run(&first_release(&namespace));
    create(&namespace, &["orders"]);
    for _ in 0..2 {
        namespace.apply_db("orders", json!({"replicas": 2}));
        wait_for("two Pods", || namespace.get("statefulset/orders")["status"]["readyReplicas"] == 2);
        namespace.apply_db("orders", json!({"replicas": 1}));
        wait_for("the claim to go", || namespace.get("pvc/data-orders-1").is_null());
    }
    await_healthy(&namespace, "orders", IMAGE);
    assert_eq!(namespace.kubectl("get events --field-selector involvedObject.kind=Db,type=Warning"), "");
}

#[test]
#[ignore = "needs a real node"]
fn database_of_another_operator_is_not_pruned() {
    let namespace = Namespace::new("foreign-claim");
    namespace.apply(engine_crd());
    let _replica = namespace.run(&namespace.operator("1").controller(|dbs| engines(dbs).holds_data::<Engine>()));
    namespace.apply_db("shop", json!({"engines": ["orders"]}));
    wait_for("the child", || !namespace.get("engine/orders").is_null());
    let mut set = postgres::stateful_set("orders", IMAGE);
    set["spec"]["persistentVolumeClaimRetentionPolicy"] = json!({"whenDeleted": "Delete"});
    namespace.apply(postgres::password("orders"));
    namespace.apply(owned_by(&namespace.get("engine/orders"), set));
    commit_row(&namespace, "orders");

    namespace.apply_db("shop", json!({"engines": []}));
    await_reason(&namespace, "shop", "Ready", "LeftoverChild");
    assert_eq!(namespace.kubectl("get engines --output name"), "engine.example.com/orders");
    works(&namespace, "orders").unwrap();
    namespace.kubectl("delete engine orders");
    await_reason(&namespace, "shop", "Ready", "Ready");
}
