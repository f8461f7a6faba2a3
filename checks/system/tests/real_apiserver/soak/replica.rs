//! A replica of the current example operator, on tokio or on threads.
//!
//! The example's children have fixed names and cannot be duplicated. So a second controller gives each App a token, which is a
//! ConfigMap with a generated name.

use crate::example::{tasks, threads};
use example_operator::App;
use example_operator::tasks::Release;
use informer_blocking::monitoring::Observed;
use informer_blocking::objects::controller_reference;
use informer_blocking::prelude::{Config, FactoryOptions, InformerSpec, LeaderElection, ManagerOptions, Sharding};
use informer_blocking::{Context, Key, Lister, Meta, Outcome};
use informer_core::wire::Verb;
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::{Value, json};
use std::env;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

/// Shorter than many of the faults that hold back watches.
const OWN_WRITES_TIMEOUT: Duration = Duration::from_secs(5);

/// Starts the line that a replica logs for each list.
pub(super) const LIST: &str = "list of ";

/// Returns a manager of `$runtime` with both controllers.
macro_rules! manager {
    ($runtime:ident, $example:ident, $config:expr, $options:expr, $sharding:expr, $create_token:expr) => {{
        let namespace = $config.namespace.clone();
        let options = $options.standby_on_lease_loss();
        let mut manager = $runtime::Manager::new($runtime::Client::connect($config).unwrap(), options).unwrap();
        // Without a node no Deployment becomes ready, so each App would keep its slot until the timeout.
        let mut release = Release::new(None);
        release.rollout = release.rollout.repair_timeout(Duration::from_secs(1));
        let release = Arc::new(release);
        let tokens = manager.factory().informer_with(InformerSpec::<ConfigMap>::new().namespace(&namespace));
        let setup = move |apps: $runtime::Informer<App>| {
            $example::start(apps.clone(), Arc::clone(&release));
            let controller = $runtime::Controller::new(apps).named("token").owns(&tokens);
            let tokens = tokens.lister();
            controller.read_own_writes(OWN_WRITES_TIMEOUT).start(move |key, cx| {
                let token = missing_token(&key, &cx, &tokens);
                $create_token(key, cx, token)
            });
        };
        let spec = move || InformerSpec::new().namespace(&namespace);
        match $sharding {
            Some(sharding) => manager.sharded(sharding, spec, move |apps, _| setup(apps)).unwrap(),
            None => setup(manager.factory().informer_with(spec())),
        }
        manager
    }};
}

pub(crate) fn on_tokio(config: Config, options: ManagerOptions, sharding: Option<Sharding>) -> informer_tokio::Manager {
    manager!(informer_tokio, tasks, config, options, sharding, create_token_on_tokio)
}

pub(crate) fn on_threads(
    config: Config,
    options: ManagerOptions,
    sharding: Option<Sharding>,
) -> informer_blocking::Manager {
    manager!(informer_blocking, threads, config, options, sharding, create_token_on_threads)
}

pub(super) fn run(identity: &str) {
    let mut config = Config::from_kubeconfig(env::var("REPLICA_KUBECONFIG").unwrap(), None).unwrap();
    if let Ok(url) = env::var("REPLICA_SERVER") {
        let namespace = config.namespace;
        config = Config::from_url(&url).unwrap();
        config.namespace = namespace;
    }
    let shards = env::var("REPLICA_SHARDS").ok();
    let sharding = shards.map(|shards| Sharding::new("apps", shards.parse().unwrap()).identity(identity));
    let mut options = ManagerOptions::new().factory(FactoryOptions::observed(Arc::new(log)));
    if sharding.is_none() {
        options = options.leader_election(LeaderElection::new("app-operator").identity(identity));
    }
    let result = if identity.starts_with("tokio") {
        let manager = on_tokio(config, options, sharding);
        tokio::runtime::Runtime::new().unwrap().block_on(manager.run())
    } else {
        on_threads(config, options, sharding).run()
    };
    if let Err(error) = result {
        println!("{error}");
        std::process::exit(1);
    }
}

fn log(observed: &Observed<'_>) {
    let now = UNIX_EPOCH.elapsed().unwrap().as_millis();
    if let Some(path) = listed_path(observed) {
        println!("{LIST}{path} at {now}");
    } else if observed.is_failure() || matches!(observed, Observed::Election { .. }) {
        println!("{now} {observed}");
    }
}

/// The path of a request that starts a paged or streaming list for a cache. A list of one object only reads the version.
pub(crate) fn listed_path<'a>(observed: &Observed<'a>) -> Option<&'a str> {
    let Observed::Request(request) = observed else { return None };
    let is_first_page = request.verb == Verb::List && request.query_value("continue").is_none();
    let is_list = is_first_page || request.query_value("sendInitialEvents") == Some("true");
    (is_list && request.query_value("limit") != Some("1") && !request.path.ends_with("/leases"))
        .then_some(&request.path)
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
