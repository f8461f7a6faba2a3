//! Every scenario passes in virtual time with either queue, and is deterministic.

use informer_conformance::play::{Runtime, run_file};
use std::path::{Path, PathBuf};

/// All scenario files, by name.
fn files() -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios");
    let entries = std::fs::read_dir(&folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
    let paths = entries.map(|entry| entry.unwrap().path());
    let mut files: Vec<_> = paths.filter(|path| path.extension().is_some_and(|ext| ext == "json")).collect();
    files.sort();
    assert!(!files.is_empty(), "{}: no scenario files", folder.display());
    files
}

#[test]
fn every_scenario_passes_and_is_deterministic() {
    let mut failures = Vec::new();
    let files = files();
    for file in &files {
        let name = file.file_name().unwrap().to_string_lossy();
        let played = std::panic::catch_unwind(|| [(); 2].map(|()| run_file(file, Runtime::Virtual)));
        match played {
            Ok([Ok(first), Ok(second)]) => {
                failures.extend(first.differences.iter().map(|difference| format!("{name}: {difference}")));
                if first != second {
                    failures.push(format!("{name}: two outcomes:\n  {}\n  {}", first.outcome, second.outcome));
                }
            }
            Ok([Err(error), _] | [_, Err(error)]) => failures.push(format!("{name}: {error}")),
            Err(_) => failures.push(format!("{name}: the core broke its contract (see the panic above)")),
        }
    }
    assert!(failures.is_empty(), "{} failures in {} files:\n{}", failures.len(), files.len(), failures.join("\n"));
}

#[test]
fn scenarios_that_ignore_wire_order_pass_with_delta_fifo() {
    let mut failures = Vec::new();
    for file in files() {
        let name = file.file_stem().unwrap().to_string_lossy().into_owned();
        match run_file(&file, Runtime::VirtualDeltaFifo) {
            Ok(report) if Runtime::VirtualDeltaFifo.is_bound_by(&name) => {
                failures.extend(report.differences.iter().map(|difference| format!("{name}: {difference}")));
            }
            Ok(report) if report.differences.is_empty() => {
                failures.push(format!("{name}: passes with DeltaFifo, so it need not be exempt"));
            }
            Ok(_) => {}
            Err(error) => failures.push(format!("{name}: {error}")),
        }
    }
    assert!(failures.is_empty(), "{} failures:\n{}", failures.len(), failures.join("\n"));
}
