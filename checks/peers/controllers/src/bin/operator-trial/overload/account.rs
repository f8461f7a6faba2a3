//! The operator's ServiceAccount. The runner's own user is exempt from API Priority and Fairness.

use super::post;
use informer_controller_sides::{NAMESPACE, Result, kubeconfig};
use informer_tokio::Client;
use serde_json::{Value, json};
use std::fs;
use std::path::PathBuf;

const NAME: &str = "app-operator";

pub(super) fn user_name() -> String {
    format!("system:serviceaccount:{NAMESPACE}:{NAME}")
}

/// Creates the ServiceAccount, and returns the path of a kubeconfig with its token.
pub(super) async fn create(client: &Client) -> Result<PathBuf> {
    let accounts = format!("/api/v1/namespaces/{NAMESPACE}/serviceaccounts");
    post(client, &accounts, &json!({"metadata": {"name": NAME}})).await?;

    // The sides write with different verbs, so the account may do anything in its namespace.
    let binding = json!({
        "metadata": {"name": NAME},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"},
        "subjects": [{"kind": "ServiceAccount", "name": NAME}],
    });
    post(client, &format!("/apis/rbac.authorization.k8s.io/v1/namespaces/{NAMESPACE}/rolebindings"), &binding).await?;

    let response = post(client, &format!("{accounts}/{NAME}/token"), &json!({"spec": {}})).await?;
    let response: Value = serde_json::from_slice(&response)?;
    write_kubeconfig(response["status"]["token"].as_str().ok_or("the TokenRequest has no token")?)
}

/// Copies the runner's kubeconfig, with another user. The copy is removed with the server's folder.
fn write_kubeconfig(token: &str) -> Result<PathBuf> {
    let original = kubeconfig()?;
    let mut config: Value = serde_json::from_slice(&fs::read(&original)?)?;
    *config.pointer_mut("/users/0/user").ok_or("the kubeconfig has no user")? = json!({"token": token});
    let copy = original.with_file_name(NAME);
    fs::write(&copy, config.to_string())?;
    Ok(copy)
}
