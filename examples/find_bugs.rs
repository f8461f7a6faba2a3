//! Explores seven buggy controllers and their fixes. Exits 0 only if every bug is found and every fix is clean.
//!
//! `cargo run --example find_bugs`

use informer_examples::bugs::CASES;
use std::process::ExitCode;
use std::time::Instant;

fn main() -> Result<ExitCode, informer_testkit::Error> {
    let mut passed = 0;
    for (number, case) in (1..).zip(CASES) {
        println!("{number}. {}", case.title);
        let started = Instant::now();
        let buggy = case.explorer(false).run()?;
        let fixed = case.explorer(true).run()?;
        println!("buggy: {buggy}\nfixed: {fixed}\n({:.1?})\n", started.elapsed());
        passed += usize::from(!buggy.findings.is_empty() && fixed.findings.is_empty());
    }
    println!("{passed} of {} bugs were found, with no finding in their fix", CASES.len());
    Ok(if passed == CASES.len() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
