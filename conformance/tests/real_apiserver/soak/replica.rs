//! A replica of the current example operator, on tokio or on threads.
//!
//! The example's children have fixed names and cannot be duplicated. So a second controller gives each App a token, which is a
//! ConfigMap with a generated name.

use example_operator::{App, tasks, threads};
use informer_blocking::prelude::{Config, FactoryOptions, InformerSpec, LeaderElection, ManagerOptions, Sharding};
use informer_blocking::{Context, Key, Lister, Meta, Observed, Outcome, controller_reference};
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::{Value, json};
use std::env;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

/// Shorter than many of the faults that hold back watches.
const OWN_WRITES_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns a manager of `$runtime` with both controllers.
macro_rules! manager {
    ($runtime:ident, $example:ident, $config:expr, $identity:expr, $create_token:expr) => {{
        let (namespace, shards) = ($config.namespace.clone(), env::var("REPLICA_SHARDS").ok());
        let mut options = ManagerOptions::new().factory(FactoryOptions::observed(Arc::new(log)));
        if shards.is_none() {
            options = options.leader_election(LeaderElection::new("app-operator").identity($identity));
        }
        let mut manager = $runtime::Manager::new($runtime::Client::connect($config).unwrap(), options).unwrap();
        // No Deployment becomes ready on this server, so each App would keep its slot until the timeout.
        let mut release = tasks::Release::new(None);
        release.rollout = release.rollout.repair_timeout(Duration::from_secs(1));
        let operator = $example::Operator::with_release(manager.factory(), release);
        let tokens = manager.factory().informer_with(InformerSpec::<ConfigMap>::new().namespace(&namespace));
        let setup = move |apps: $runtime::Informer<App>| {
            Arc::clone(&operator).start(apps.clone());
            let controller = $runtime::Controller::new(apps).named("token").owns(&tokens);
            let tokens = tokens.lister();
            controller.read_own_writes(OWN_WRITES_TIMEOUT).start(move |key, cx| {
                let token = missing_token(&key, &cx, &tokens);
                $create_token(key, cx, token)
            });
        };
        let spec = move || InformerSpec::new().namespace(&namespace);
        match shards {
            Some(shards) => {
                let sharding = Sharding::new("apps", shards.parse().unwrap()).identity($identity);
                manager.sharded(sharding, spec, move |apps, _| setup(apps)).unwrap();
            }
            None => setup(manager.factory().informer_with(spec())),
        }
        manager
    }};
}

pub(super) fn run(identity: &str) {
    let mut config = Config::from_kubeconfig(env::var("REPLICA_KUBECONFIG").unwrap(), None).unwrap();
    if let Ok(url) = env::var("REPLICA_SERVER") {
        let namespace = config.namespace;
        config = Config::from_url(&url).unwrap();
        config.namespace = namespace;
    }
    let result = if identity.starts_with("tokio") {
        let manager = manager!(informer_tokio, tasks, config, identity, create_token_on_tokio);
        tokio::runtime::Runtime::new().unwrap().block_on(manager.run())
    } else {
        manager!(informer_blocking, threads, config, identity, create_token_on_threads).run()
    };
    if let Err(error) = result {
        println!("{error}");
        std::process::exit(1);
    }
}

fn log(observed: &Observed<'_>) {
    if observed.is_failure() || matches!(observed, Observed::Election { .. }) {
        println!("{} {observed}", UNIX_EPOCH.elapsed().unwrap().as_millis());
    }
}

fn missing_token(key: &Key, cx: &Context<App>, tokens: &Lister<ConfigMap>) -> Option<Value> {
    let owner = controller_reference(&cx.get(key)?).unwrap();
    let exists = tokens.list().iter().any(|token| token.metadata.owners().any(|it| it.uid == owner.uid));
    (!exists).then(|| json!({"metadata": {"generateName": "token-", "ownerReferences": [owner]}}))
}

type Result = std::result::Result<Outcome, informer_blocking::ReconcileError>;

async fn create_token_on_tokio(key: Key, cx: Context<App>, token: Option<Value>) -> Result {
    use informer_tokio::ContextExt;
    if let Some(token) = token {
        cx.client().api::<ConfigMap>().create(key.namespace(), &token).await?;
    }
    Ok(Outcome::done())
}

fn create_token_on_threads(key: Key, cx: Context<App>, token: Option<Value>) -> Result {
    use informer_blocking::ContextExt;
    if let Some(token) = token {
        cx.client().api::<ConfigMap>().create(key.namespace(), &token)?;
    }
    Ok(Outcome::done())
}
