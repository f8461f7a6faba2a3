//! What the programs of `checks/peers/run operator` and `checks/peers/run handover` share.

use informer_tokio::{Client, Config, Resource};
use std::path::PathBuf;

/// A result with any error.
pub type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// The namespace of the runner's kubeconfig.
pub const NAMESPACE: &str = "default";
/// The custom resource of `examples/deploy/crd.yaml`.
pub const APPS: Resource = Resource::namespaced("example.com", "v1", "apps", "App");

/// The kubeconfig of the server that the runner started. These programs never use the default kubeconfig.
///
/// # Errors
///
/// If the runner did not start this program.
pub fn kubeconfig() -> Result<PathBuf> {
    Ok(informer_peers::forms::kubeconfig().ok_or("start this program with checks/peers/run")?)
}

/// Creates a client for the server that the runner started.
///
/// # Errors
///
/// If its kubeconfig cannot be read.
pub fn connect() -> Result<Client> {
    Ok(Client::connect(Config::from_kubeconfig(kubeconfig()?, None)?)?.with_field_manager("benchmark"))
}
