//! Runs `cargo run -p example-kube-operator` with the same arguments. The operator's source is in `../src`.

use std::process::{Command, ExitCode};

fn main() -> std::io::Result<ExitCode> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["run", "--manifest-path", concat!(env!("CARGO_MANIFEST_DIR"), "/../Cargo.toml")]);
    cargo.args((!cfg!(debug_assertions)).then_some("--release")).arg("--").args(std::env::args_os().skip(1));
    // These describe the launcher. Build scripts that read them, such as ring's, would run again whenever they differ.
    for (name, _) in std::env::vars_os() {
        if name.to_str().is_some_and(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_")) {
            cargo.env_remove(name);
        }
    }
    Ok(if cargo.status()?.success() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
