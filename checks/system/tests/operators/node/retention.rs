//! What a running database needs stays, also if the operator may not look, or has stopped applying the database.

use super::namespace::{Namespace, wait_for};
use super::postgres::{self, IMAGE, commit_row, works};
use crate::reconciles::Db;
use informer_tokio::prelude::*;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Secret;
use serde_json::{Value, json};

/// With `spec.token`, the Pod template also needs the Secret `token`, which pruning may delete. `spec.partition` keeps
/// the Pod at its template.
async fn reconcile(db: Obj<Db>, cx: Context<Db>) -> Result<End, ReconcileError> {
    if db.spec["retired"] == true {
        return Ok(End::complete());
    }
    cx.apply_child(&db, Child::new(postgres::password("orders")).create_only().outlive_parent()).await?;
    let mut set = postgres::stateful_set("orders", IMAGE);
    set["spec"]["updateStrategy"] = json!({"rollingUpdate": {"partition": db.spec["partition"].as_u64().unwrap_or(0)}});
    if db.spec["token"] == true {
        cx.apply_child(&db, json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "token"}})).await?;
        set["spec"]["template"]["spec"]["containers"][0]["envFrom"] = json!([{"secretRef": {"name": "token"}}]);
    }
    let set = Child::new(set);
    cx.apply_child(&db, if db.spec["outlives"] == true { set.outlive_parent() } else { set }).await?;
    Ok(End::complete())
}

fn operator(namespace: &Namespace) -> Operator {
    let declare = |dbs: Controller<Db>| dbs.manages_kind::<Secret>().manages_kind::<StatefulSet>().reconcile(reconcile);
    namespace.operator("1").controller(declare)
}

/// Takes a resource out of the operator's Role, and waits until the server refuses its list.
fn forbid(namespace: &Namespace, resource: &str) {
    for mut role in namespace.get("roles")["items"].as_array().unwrap().clone() {
        let rules = role["rules"].as_array_mut().unwrap();
        for rule in rules.iter_mut() {
            rule["resources"].as_array_mut().unwrap().retain(|it| it != resource);
        }
        rules.retain(|rule| rule["resources"] != json!([]));
        namespace.try_kubectl("replace -f -", &role.to_string()).unwrap();
    }
    let list = format!("get {resource} --as system:serviceaccount:{0}:{0}", namespace.name);
    wait_for("the 403", || namespace.try_kubectl(&list, "").is_err_and(|error| error.contains("Forbidden")));
}

/// Waits until `Ready` is about the latest spec, and its status, reason or message contains `expected`.
#[track_caller]
fn await_ready(namespace: &Namespace, expected: &str) {
    let generation = namespace.get("db/orders")["metadata"]["generation"].clone();
    wait_for(expected, || {
        let ready = namespace.condition("db/orders", "Ready");
        let text = ["status", "reason", "message"].map(|member| ready[member].as_str().unwrap_or_default()).join(" ");
        if ready["observedGeneration"] == generation && text.contains(expected) { Ok(()) } else { Err(text) }
    });
}

/// Deletes the Pod. Its successor needs the Secret `token`, and has to serve the row.
#[track_caller]
fn assert_pod_starts_again(namespace: &Namespace) {
    namespace.kubectl("get secret token");
    namespace.kubectl("delete pod orders-0");
    wait_for("the row", || works(namespace, "orders"));
    assert_eq!(namespace.get("pod/orders-0")["spec"]["containers"][0]["envFrom"][0]["secretRef"]["name"], "token");
}

#[test]
#[ignore = "needs a real node"]
fn forbidden_lists_of_pods_and_claims_lose_neither_a_secret_nor_the_data() {
    let namespace = Namespace::new("forbidden-lists");
    let operator = operator(&namespace);
    let replica = namespace.run(&operator);
    namespace.apply_db("orders", json!({"token": true}));
    commit_row(&namespace, "orders");

    // Only the Pod shows that the Secret is still in use.
    forbid(&namespace, "pods");
    namespace.apply_db("orders", json!({"partition": 1}));
    await_ready(&namespace, r#"cannot list resource "pods""#);
    assert_pod_starts_again(&namespace);
    replica.stop();

    // Only the claim shows that replacing the Pod would lose the data.
    namespace.install(&operator);
    forbid(&namespace, "persistentvolumeclaims");
    namespace.kubectl("delete pvc data-orders-0 --wait=false");
    let _replica = namespace.start(&operator);
    namespace.apply_db("orders", json!({"partition": 0}));
    await_ready(&namespace, r#"cannot list resource "persistentvolumeclaims""#);
    assert_eq!(namespace.get("statefulset/orders")["spec"]["updateStrategy"]["rollingUpdate"]["partition"], 1);
    assert_ne!(namespace.get("pvc/data-orders-0"), Value::Null);
    works(&namespace, "orders").unwrap();
}

#[test]
#[ignore = "needs a real node"]
fn outliving_stateful_set_that_is_not_applied_keeps_its_secret() {
    let namespace = Namespace::new("outliving-set");
    let _replica = namespace.run(&operator(&namespace));
    namespace.apply_db("orders", json!({"token": true, "outlives": true}));
    commit_row(&namespace, "orders");

    namespace.apply_db("orders", json!({"retired": true}));
    await_ready(&namespace, "False LeftoverChild");
    assert_pod_starts_again(&namespace);
}
