//! Runs two replicas of the operator in `src/tasks.rs`, stops the leader midway, and checks the result.
//!
//! ```text
//! cargo run --release --example operator                     # on the embedded simulator
//! cargo run --release --example operator -- --kubeconfig F   # on a real cluster
//! cargo run --release --example operator -- --replica        # one replica, as in deploy/operator.yaml
//! ```

use example_operator::{demo, tasks};
use informer_tokio::{Client, Manager};

fn main() -> std::process::ExitCode {
    demo::main(tasks::main, |config, options| {
        let manager = Manager::new(Client::connect(config.clone())?, options)?;
        tasks::setup(manager.factory(), &config.namespace);
        let runtime = tokio::runtime::Runtime::new()?;
        Ok((manager.handle(), std::thread::spawn(move || runtime.block_on(manager.run()))))
    })
}
