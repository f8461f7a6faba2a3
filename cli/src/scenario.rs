//! `informer scenario`: plays one file and prints its outcome.

use crate::{StartError, exit, print_message};
use clap::Args;
use informer_conformance::play::{Runtime, run_file};
use std::io::{self, Write};
use std::path::PathBuf;

#[derive(Args)]
pub(crate) struct Options {
    /// Scenario file; checks/conformance/scenarios has examples
    file: PathBuf,
    /// Where to play it: in virtual time (virtual, or virtual-delta-fifo to use that queue) or in real time
    /// (tokio, smol, blocking)
    #[arg(long, default_value = "virtual")]
    runtime: Runtime,
}

pub(crate) fn run(options: &Options) -> Result<u8, StartError> {
    let report = run_file(&options.file, options.runtime)?;
    writeln!(io::stdout(), "{}", report.outcome)?;
    for difference in &report.differences {
        print_message(format_args!("{difference}"));
    }
    Ok(if report.differences.is_empty() { exit::DONE } else { exit::DIFFERS })
}
