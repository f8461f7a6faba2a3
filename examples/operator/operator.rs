//! Takes the operator in `src/tasks.rs` through a failover and three upgrades, and checks the result.
//!
//! ```text
//! cargo run --example operator                     # on the embedded simulator
//! cargo run --example operator -- --kubeconfig F   # on a real cluster
//! cargo run --example operator -- --replica        # one replica, as in deploy/operator.yaml
//! cargo run --example operator -- --plan           # what that replica would change
//! ```

use example_operator::cluster::Result;
use example_operator::demo::{self, Options};
use example_operator::tasks::{self, Release};
use informer_tokio::{Client, Config, Manager, Plan};

fn main() -> std::process::ExitCode {
    demo::main(demo::Program { main: tasks::main, start, plan })
}

fn manager(config: &Config, options: Options, release: Release) -> Result<Manager> {
    Ok(tasks::operator(release).options(options).manager(Client::connect(config.clone())?)?)
}

fn start(config: &Config, options: Options, release: Release) -> Result<demo::Replica> {
    let manager = manager(config, options, release)?;
    let runtime = tokio::runtime::Runtime::new()?;
    Ok((manager.handle(), std::thread::spawn(move || runtime.block_on(manager.run()))))
}

fn plan(config: &Config, options: Options, release: Release) -> Result<Plan> {
    Ok(tokio::runtime::Runtime::new()?.block_on(manager(config, options, release)?.plan())?)
}
