//! One reconciler under both `main`s.

use crate::cluster::{Cluster, PROGRAM};
use example_kube_operator::demo;

#[tokio::test]
#[ignore = "needs a real API server"]
async fn manager_takes_over_from_kube_runtime() {
    let cluster = Cluster::start();
    demo::migrate(PROGRAM.as_ref(), &cluster.kubeconfig(), cluster.admin().await).await.unwrap();
}
