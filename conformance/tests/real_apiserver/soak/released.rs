//! A replica of the released example operator. It is not part of this test binary: `conformance/soak` builds it as a
//! submodule of that release's `tasks.rs`.

use super::*;
use std::env;

/// Runs until SIGTERM, with the environment of `replica.rs`.
#[tokio::main]
pub async fn main() -> std::process::ExitCode {
    tracing_subscriber::fmt().with_ansi(false).init();
    let identity = env::var("REPLICA_IDENTITY").unwrap();
    let mut config = Config::from_kubeconfig(env::var("REPLICA_KUBECONFIG").unwrap(), None).unwrap();
    let namespace = config.namespace.clone();
    if let Ok(url) = env::var("REPLICA_SERVER") {
        config = Config::from_url(&url).unwrap();
        config.namespace = namespace.clone();
    }
    let client = Client::connect(config).unwrap();
    let manager = match env::var("REPLICA_SHARDS") {
        Ok(shards) => sharded(client, Sharding::new("apps", shards.parse().unwrap()).identity(&identity), namespace),
        Err(_) => {
            let election = LeaderElection::new("app-operator").identity(&identity);
            let manager = Manager::new(client, ManagerOptions::new().leader_election(election)).unwrap();
            setup(manager.factory(), &namespace);
            manager
        }
    };
    u8::from(manager.run().await.inspect_err(|error| println!("{error}")).is_err()).into()
}

/// The same controller as [`setup`], for each shard.
fn sharded(client: Client, sharding: Sharding, namespace: String) -> Manager {
    let mut manager = Manager::new(client, ManagerOptions::new()).unwrap();
    let factory = manager.factory();
    let deployments = factory.informer_with(InformerSpec::new().namespace(&namespace));
    let services = factory.informer_with(InformerSpec::new().namespace(&namespace));
    let secrets = factory.informer_with(InformerSpec::new().namespace(&namespace));
    let events = factory.client().event_recorder("example.com/app-operator");
    let start = move |apps: Informer<App>, client: Client| {
        let by_secret = apps.index("secret", secret_key);
        let operator = Arc::new(Operator {
            client: client.with_field_manager("app-operator"),
            events: events.clone(),
            deployments: deployments.lister(),
            services: services.lister(),
            secrets: secrets.lister(),
        });
        Controller::new(apps)
            .owns(&deployments)
            .owns(&services)
            .watches_fn(&secrets, move |secret| by_secret.keys(&secret.key().to_key()))
            .read_own_writes(Duration::from_secs(10))
            .start(move |key, cx| Arc::clone(&operator).reconcile(key, cx));
    };
    manager.sharded(sharding, move || InformerSpec::new().namespace(&namespace), start).unwrap();
    manager
}
