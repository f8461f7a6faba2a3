//! To write a Kubernetes operator, depend on `informer-tokio`: this crate has only the command `informer`.
//!
//! The command watches a cluster, serves a simulated one, and plays conformance scenarios.
#![forbid(unsafe_code)]

mod changes;
mod diff;
mod output;
mod pipe;
mod resolve;
mod running;
mod scenario;
mod serve;
mod signals;
mod target;
mod terminal;
mod watch;

use clap::{Parser, Subcommand};
use std::process::ExitCode;
use terminal::print_message;

/// Kubernetes informers on the command line.
#[derive(Parser)]
#[command(name = "informer", version, arg_required_else_help = true, after_help = EXIT_CODES)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Watch resources, and print their events, or with `-o changes` who changed what
    ///
    /// Failed requests are reported and retried. Ctrl-C prints a summary of the cache and exits; SIGUSR1 prints it and
    /// continues.
    #[command(after_help = watch::EXAMPLES)]
    Watch(Box<watch::Options>),
    /// Serve a simulated API server on loopback, until Ctrl-C
    Serve(serve::Options),
    /// Play a scenario file, print its outcome, and compare it with what the file expects
    Scenario(scenario::Options),
}

const EXIT_CODES: &str =
    "Exit codes: 0 success, 1 a scenario failed or output was lost, 2 bad input or failed discovery.";

/// Exit codes, the same for every command.
mod exit {
    /// The command succeeded.
    pub(crate) const DONE: u8 = 0;
    /// A scenario's expectations do not hold.
    pub(crate) const DIFFERS: u8 = 1;
    /// Standard output could not be written or was not read, so the output is incomplete.
    pub(crate) const LOST: u8 = 1;
    /// A bad argument, selector, kubeconfig or file, or a resource name that could not be resolved.
    pub(crate) const BAD_INPUT: u8 = 2;
}

fn main() -> ExitCode {
    let outcome = match Arguments::parse().command {
        Command::Watch(options) => watch::run(&options),
        Command::Serve(options) => serve::run(options),
        Command::Scenario(options) => scenario::run(&options),
    };
    match outcome {
        Ok(code) => ExitCode::from(code),
        Err(error) => {
            // A configuration error can have several lines, such as the install hint of a credential plugin.
            format!("informer: {error}").lines().for_each(|line| print_message(format_args!("{line}")));
            let mut source = error.source();
            while let Some(cause) = source {
                // Most errors already say what their cause says.
                if !error.to_string().contains(&cause.to_string()) {
                    print_message(format_args!("  because: {cause}"));
                }
                source = cause.source();
            }
            ExitCode::from(exit::BAD_INPUT)
        }
    }
}

/// An error that prevents a command from starting.
type StartError = Box<dyn std::error::Error>;
