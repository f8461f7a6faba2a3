//! One reconciler under both `main`s.

use crate::cluster::{Cluster, PROGRAM};
use example_kube_operator::demo;

#[tokio::test]
#[ignore = "needs a real API server"]
async fn manager_takes_over_from_kube_runtime() {
    let cluster = Cluster::start();
    demo::migrate(PROGRAM.as_ref(), &cluster.kubeconfig(), cluster.admin().await).await.unwrap();
}

#[test]
fn manual_shows_the_difference_between_the_mains() {
    let manual = include_str!("../../../../docs/from-kube-rs.md");
    let diff = manual.lines().skip_while(|line| *line != "```diff").skip(1).take_while(|line| *line != "```");
    for (source, other_side) in
        [(include_str!("../../src/on_kube_runtime.rs"), '+'), (include_str!("../../src/on_informer.rs"), '-')]
    {
        let shown: Vec<_> = diff.clone().filter(|line| !line.starts_with(other_side)).map(|line| &line[1..]).collect();
        assert_eq!(shown, Vec::from_iter(source.lines().skip_while(|line| *line != "#[tokio::main]")));
    }
}
