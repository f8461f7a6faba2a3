//! Takes the operator in `src/threads.rs` through a failover and three upgrades, and checks the result.
//!
//! ```text
//! cargo run --example operator_threads                     # on the embedded simulator
//! cargo run --example operator_threads -- --kubeconfig F   # on a real cluster
//! cargo run --example operator_threads -- --replica        # one replica, as in deploy/operator.yaml
//! cargo run --example operator_threads -- --plan           # what that replica would change
//! ```

use example_operator::demo;

fn main() -> std::process::ExitCode {
    demo::main(demo::ON_THREADS)
}
