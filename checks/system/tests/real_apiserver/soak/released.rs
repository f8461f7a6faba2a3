//! A replica of the released example operator. It is not part of this test binary: `checks/system/soak` builds it in place of
//! that release's `operator.rs`.

use example_operator::tasks::{Release, declare};
use informer_tokio::prelude::*;
use std::env;
use std::process::ExitCode;
use std::sync::Arc;

/// Runs until SIGTERM, with the environment of `replica.rs`.
#[tokio::main]
async fn main() -> ExitCode {
    tracing_subscriber::fmt().with_ansi(false).init();
    let identity = env::var("REPLICA_IDENTITY").unwrap();
    let mut config = Config::from_kubeconfig(env::var("REPLICA_KUBECONFIG").unwrap(), None).unwrap();
    let namespace = config.namespace.clone();
    if let Ok(url) = env::var("REPLICA_SERVER") {
        config = Config::from_url(&url).unwrap();
        config.namespace = namespace.clone();
    }
    let client = Client::connect(config).unwrap();
    // Without a node no Deployment becomes ready, so each App would keep its slot until the timeout.
    let mut release = Release::new(None);
    release.rollout = release.rollout.repair_timeout(Duration::from_secs(1));
    let release = Arc::new(release);
    let start = move |apps| declare(Controller::new(apps).field_manager("app-operator"), Arc::clone(&release)).start();
    let manager = match env::var("REPLICA_SHARDS") {
        Ok(shards) => {
            let mut manager = Manager::new(client, ManagerOptions::new()).unwrap();
            let sharding = Sharding::new("apps", shards.parse().unwrap()).identity(&identity);
            let spec = move || InformerSpec::new().namespace(&namespace);
            manager.sharded(sharding, spec, move |apps, _| _ = start(apps)).unwrap();
            manager
        }
        Err(_) => {
            let election = LeaderElection::new("app-operator").identity(&identity);
            let manager = Manager::new(client, ManagerOptions::new().leader_election(election)).unwrap();
            let apps = manager.factory().informer_with(InformerSpec::new().namespace(&namespace));
            start(apps);
            manager
        }
    };
    u8::from(manager.run().await.inspect_err(|error| println!("{error}")).is_err()).into()
}
