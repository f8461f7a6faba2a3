//! Takes the operator in `src/threads.rs` through a failover and three upgrades, and checks the result.
//!
//! ```text
//! cargo run --release --example operator_threads                     # on the embedded simulator
//! cargo run --release --example operator_threads -- --kubeconfig F   # on a real cluster
//! cargo run --release --example operator_threads -- --replica        # one replica, as in deploy/operator.yaml
//! cargo run --release --example operator_threads -- --plan           # what that replica would change
//! ```

use example_operator::cluster::Result;
use example_operator::tasks::Release;
use example_operator::threads::Operator;
use example_operator::{demo, threads};
use informer_blocking::{Client, Config, InformerSpec, Manager, ManagerOptions, Plan};

fn main() -> std::process::ExitCode {
    demo::main(demo::Program { main: threads::main, start, plan })
}

fn manager(config: &Config, options: ManagerOptions, release: Release) -> Result<Manager> {
    let manager = Manager::new(Client::connect(config.clone())?, options)?;
    let apps = manager.factory().informer_with(InformerSpec::new().namespace(&config.namespace));
    Operator::with_release(manager.factory(), release).start(apps);
    Ok(manager)
}

fn start(config: &Config, options: ManagerOptions, release: Release) -> Result<demo::Replica> {
    let manager = manager(config, options, release)?;
    Ok((manager.handle(), std::thread::spawn(move || manager.run())))
}

fn plan(config: &Config, options: ManagerOptions, release: Release) -> Result<Plan> {
    Ok(manager(config, options, release)?.plan()?)
}
