//! Runs the demo, or one of the operator's two `main`s.

use example_kube_operator::{demo, manifests, on_informer, on_kube_runtime};
use std::process::ExitCode;

const USAGE: &str = "usage: cargo run --example kube_operator [-- COMMAND]

Without a command, runs the operator on the embedded simulator under both runtimes, and checks the result.

  crd           Print the CustomResourceDefinition, for `kubectl apply --server-side -f -`
  kube-runtime  Run under kube-runtime until SIGTERM, on the cluster of the Pod or the default kubeconfig
  informer      The same under informer's manager, with leader election

If WEBHOOK_CERT_DIR has a tls.crt and a tls.key, both also serve the webhooks at WEBHOOK_ADDRESS ([::]:9443).";

fn main() -> ExitCode {
    let arguments: Vec<_> = std::env::args_os().skip(1).collect();
    let result = match &arguments[..] {
        [] => demo::main(),
        [command] if command == "crd" => {
            serde_json::to_string_pretty(&manifests::definition()).map(|crd| println!("{crd}")).map_err(Into::into)
        }
        [command] if command == "kube-runtime" => on_kube_runtime::main(),
        [command] if command == "informer" => on_informer::main(),
        [command] if command == "--help" || command == "-h" => {
            println!("{USAGE}");
            Ok(())
        }
        _ => Err(format!("unknown arguments {arguments:?}\n{USAGE}").into()),
    };
    result.inspect_err(|error| eprintln!("error: {error}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}
