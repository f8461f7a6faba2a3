//! One replica on its defaults: `control_plane_replica RUNTIME USER-AGENT [RESOURCE]...`.
//!
//! It reconciles the ConfigMaps of the namespace `quiet` while it leads, and only caches the other resources. Each line of its
//! output is JSON: a reconciled name, or the versions in all caches by name.

use informer_blocking::prelude::*;
use serde_json::json;
use std::collections::BTreeMap;
use std::thread;

/// Builds the manager with an adapter's types, which have the same methods but no common trait.
macro_rules! manager {
    ($adapter:ident, $config:expr, $options:expr, $resources:expr, $reconcile:expr) => {{
        let manager = $adapter::Manager::new($adapter::Client::connect($config)?, $options)?;
        let maps = manager.factory().informer_with(spec("configmaps")?);
        let mut listers = vec![maps.lister()];
        for resource in $resources {
            listers.push(manager.factory().informer_with(spec(resource)?).lister());
        }
        $adapter::Controller::new(maps).start($reconcile);
        thread::spawn(move || print_caches(&listers));
        manager
    }};
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [runtime, user_agent, resources @ ..] = &arguments[..] else { return Err("too few arguments".into()) };
    let config = Config::load_default()?.with_user_agent(user_agent);
    let options = ManagerOptions::new().leader_election(LeaderElection::new(runtime)).standby_on_lease_loss();
    match runtime.as_str() {
        "threads" => {
            manager!(informer_blocking, config, options, resources, |key, _| Ok(reconcile(key.name()))).run()?
        }
        "tokio" => {
            let manager =
                manager!(informer_tokio, config, options, resources, |key, _| async move { Ok(reconcile(key.name())) });
            tokio::runtime::Runtime::new()?.block_on(manager.run())?
        }
        "smol" => {
            let manager =
                manager!(informer_smol, config, options, resources, |key, _| async move { Ok(reconcile(key.name())) });
            smol::block_on(manager.run())?
        }
        other => return Err(format!("unknown runtime {other:?}").into()),
    };
    Ok(())
}

fn spec(resource: &str) -> Result<InformerSpec<DynamicObject>, Box<dyn std::error::Error>> {
    Ok(InformerSpec::of(resource.parse()?).namespace("quiet"))
}

fn reconcile(name: &str) -> Outcome {
    println!("{}", json!({"reconciled": name}));
    Outcome::done()
}

fn print_caches(listers: &[Lister<DynamicObject>]) {
    let mut printed = BTreeMap::new();
    loop {
        thread::sleep(Duration::from_millis(500));
        let mut versions = BTreeMap::new();
        for lister in listers {
            for object in lister.snapshot().iter() {
                versions.insert(object.key().name().to_string(), object.version().to_string());
            }
        }
        if versions != printed {
            println!("{}", json!({"cache": versions}));
            printed = versions;
        }
    }
}
