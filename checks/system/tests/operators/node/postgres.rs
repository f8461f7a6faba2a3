//! A database like the tutorial's. It works if its Secret's password logs in from outside the Pod, and reads a row that
//! was committed earlier. No condition of the operator counts as evidence.

use super::namespace::{Namespace, output, wait_for};
use serde_json::{Value, json};
use std::hash::{BuildHasher, RandomState};
use std::process::Command;

pub(super) const IMAGE: &str = "postgres:17.5";
pub(super) const NEXT_IMAGE: &str = "postgres:17.6";

/// The Secret `NAME-password`. Each call generates another password.
pub(super) fn password(name: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": format!("{name}-password"), "labels": {"db": name}},
        "stringData": {"password": format!("{:016x}", RandomState::new().hash_one(name))},
    })
}

/// Its Pod is `NAME-0`, and its claim `data-NAME-0`.
pub(super) fn stateful_set(name: &str, image: &str) -> Value {
    let password = json!({"name": format!("{name}-password"), "key": "password"});
    let postgres = json!({
        "name": "postgres",
        "image": image,
        "env": [
            {"name": "PGDATA", "value": "/var/lib/postgresql/data/pgdata"},
            {"name": "POSTGRES_PASSWORD", "valueFrom": {"secretKeyRef": password}},
        ],
        "readinessProbe": {
            "exec": {"command": ["pg_isready", "--host=127.0.0.1"]}, "periodSeconds": 3, "timeoutSeconds": 10,
        },
        "volumeMounts": [{"name": "data", "mountPath": "/var/lib/postgresql/data"}],
    });
    let pod = json!({"containers": [postgres], "securityContext": {"runAsUser": 999, "fsGroup": 999}});
    let claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": name},
        "spec": {
            "replicas": 1,
            "serviceName": name,
            "selector": {"matchLabels": {"db": name}},
            "template": {"metadata": {"labels": {"db": name}}, "spec": pod},
            "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": claim}],
        },
    })
}

/// Waits until the database accepts its password, and commits the row.
#[track_caller]
pub(super) fn commit_row(namespace: &Namespace, name: &str) {
    let sql = format!("CREATE TABLE IF NOT EXISTS proof AS SELECT '{name}' AS name");
    wait_for("a commit", || query(namespace, name, &sql));
}

/// Reads the row of [`commit_row`] once. The error is psql's.
pub(super) fn works(namespace: &Namespace, name: &str) -> Result<(), String> {
    let row = query(namespace, name, "SELECT name FROM proof")?;
    if row == name { Ok(()) } else { Err(format!("the row is {row:?}")) }
}

fn query(namespace: &Namespace, name: &str, sql: &str) -> Result<String, String> {
    let pod = namespace.get(&format!("pod/{name}-0"));
    let address = pod["status"]["podIP"].as_str().ok_or("the Pod has no address")?;
    let template = "{{.data.password | base64decode}}";
    let password = namespace.try_kubectl(&format!("get secret {name}-password --template '{template}'"), "")?;
    let mut psql = Command::new("psql");
    psql.env("PGPASSWORD", password).arg(format!("host={address} user=postgres connect_timeout=10"));
    output(psql.args(["--no-password", "--no-align", "--tuples-only", "--command", sql]), "")
}
