//! Runs two replicas of the operator in `src/threads.rs`, stops the leader midway, and checks the result.
//!
//! ```text
//! cargo run --release --example operator_threads                     # on the embedded simulator
//! cargo run --release --example operator_threads -- --kubeconfig F   # on a real cluster
//! cargo run --release --example operator_threads -- --replica        # one replica, as in deploy/operator.yaml
//! ```

use example_operator::{demo, threads};
use informer_blocking::{Client, Manager};

fn main() -> std::process::ExitCode {
    demo::main(threads::main, |config, options| {
        let manager = Manager::new(Client::connect(config.clone())?, options)?;
        threads::setup(manager.factory(), &config.namespace);
        Ok((manager.handle(), std::thread::spawn(move || manager.run())))
    })
}
