//! Takes the operator in `src/tasks.rs` through a failover and three upgrades, and checks the result.
//!
//! ```text
//! cargo run --release --example operator                     # on the embedded simulator
//! cargo run --release --example operator -- --kubeconfig F   # on a real cluster
//! cargo run --release --example operator -- --replica        # one replica, as in deploy/operator.yaml
//! cargo run --release --example operator -- --plan           # what that replica would change
//! ```

use example_operator::cluster::Result;
use example_operator::tasks::{Operator, Release};
use example_operator::{demo, tasks};
use informer_tokio::{Client, Config, InformerSpec, Manager, ManagerOptions, Plan};

fn main() -> std::process::ExitCode {
    demo::main(demo::Program { main: tasks::main, start, plan })
}

fn manager(config: &Config, options: ManagerOptions, release: Release) -> Result<Manager> {
    let manager = Manager::new(Client::connect(config.clone())?, options)?;
    let apps = manager.factory().informer_with(InformerSpec::new().namespace(&config.namespace));
    Operator::with_release(manager.factory(), release).start(apps);
    Ok(manager)
}

fn start(config: &Config, options: ManagerOptions, release: Release) -> Result<demo::Replica> {
    let manager = manager(config, options, release)?;
    let runtime = tokio::runtime::Runtime::new()?;
    Ok((manager.handle(), std::thread::spawn(move || runtime.block_on(manager.run()))))
}

fn plan(config: &Config, options: ManagerOptions, release: Release) -> Result<Plan> {
    Ok(tokio::runtime::Runtime::new()?.block_on(manager(config, options, release)?.plan())?)
}
