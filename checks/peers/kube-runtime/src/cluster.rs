//! Connects to the real API server of a measurement.

use kube::config::{KubeConfigOptions, Kubeconfig};
use kube::{Client, Config};

/// A client with kube's defaults.
///
/// # Panics
///
/// If the runner has not named a cluster.
pub async fn connect() -> Client {
    let file = Kubeconfig::read_from(informer_peers::forms::kubeconfig().expect("a cluster")).expect("a kubeconfig");
    let config = Config::from_custom_kubeconfig(file, &KubeConfigOptions::default()).await.expect("a context");
    Client::try_from(config).expect("a client")
}
