//! A database across a restart of its Pod.

use super::namespace::{Namespace, wait_for};
use super::postgres::{self, IMAGE, NEXT_IMAGE};
use crate::reconciles::Db;
use informer_tokio::prelude::*;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Secret;
use serde_json::json;

async fn reconcile(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    let name = db.key().name();
    cx.apply_child(&db, Child::new(postgres::password(name)).create_only().outlive_parent()).await?;
    cx.apply_child(&db, postgres::stateful_set(name, db.spec["image"].as_str().unwrap())).await?;
    Ok(End::complete())
}

#[test]
#[ignore = "needs a real node"]
fn new_image_keeps_the_data_and_its_password() {
    let namespace = Namespace::new("restarts");
    let declare = |dbs: Controller<Db>| dbs.manages_kind::<Secret>().manages_kind::<StatefulSet>().reconcile(reconcile);
    let replica = namespace.run(&namespace.operator("1").controller(declare));
    namespace.apply_db("orders", json!({"image": IMAGE}));
    postgres::commit_row(&namespace, "orders");

    namespace.apply_db("orders", json!({"image": NEXT_IMAGE}));
    wait_for("the new Pod", || namespace.get("pod/orders-0")["spec"]["containers"][0]["image"] == NEXT_IMAGE);
    wait_for("the row", || postgres::works(&namespace, "orders"));
    wait_for("Ready", || namespace.condition("db/orders", "Ready")["status"] == "True");
    replica.stop();

    // The login would prove nothing if the server accepted any password.
    namespace.apply(postgres::password("orders"));
    let error = postgres::works(&namespace, "orders").unwrap_err();
    assert!(error.contains("password authentication failed"), "{error}");
}
