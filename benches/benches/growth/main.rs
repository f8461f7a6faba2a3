//! Finds costs that grow faster than the job. It times each feature through its public interface, on threads and on
//! tokio, at a usual size and at ten times that, and prints the CPU time of one unit at both sizes.
//!
//! ```sh
//! cargo bench -p informer-benches --bench growth                     # every case
//! cargo bench -p informer-benches --bench growth -- children/ queue/ # those with one of these words in their row
//! cargo bench -p informer-benches --bench growth --profile dev       # a debug build, which is enough for the ratios
//! ```
//!
//! The cases are written once, in `cases`, which `on_threads` and `on_tokio` both include.
#![allow(clippy::duplicate_mod)] // the cases are compiled for each adapter

mod measure;
mod on_threads;
mod on_tokio;
mod server;

use measure::Case;
use std::time::{Duration, Instant};

/// The larger size, as a multiple of the usual one.
const FACTOR: usize = 10;

/// A cost is level if a unit at the larger size costs at most this multiple.
const LEVEL: f64 = 1.5;

/// Each size is run this often, or until it has taken `ROUNDS_TIME`. The cheapest round counts, since noise only adds.
const ROUNDS: usize = 5;
const ROUNDS_TIME: Duration = Duration::from_secs(1);

fn main() {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    if arguments == [server::ARGUMENT] {
        return server::serve();
    }
    // Cargo passes `--bench`, and criterion's options reach every benchmark of the package.
    if arguments.iter().any(|argument| argument == "--quick") {
        return println!("growth takes minutes, so --quick leaves it out");
    }
    let filters = Vec::from_iter(arguments.into_iter().filter(|argument| !argument.starts_with('-')));
    rlimit::increase_nofile_limit(u64::MAX).expect("the soft limit may rise to the hard one");

    println!("µs of {} for one unit, without the server's", measure::CLOCK);
    if cfg!(debug_assertions) {
        println!("This is a debug build: read the ratios, and not the costs.");
    }
    println!("{:<44}{:<10}{:>7}{:>11}{:>11}{:>7}", "case", "unit", "size", "cost", format!("at {FACTOR}x"), "ratio");
    run_cases("threads", &on_threads::cases::all(), &filters);

    let runtime = tokio::runtime::Runtime::new().expect("the runtime starts");
    let _entered = runtime.enter();
    run_cases("tokio", &on_tokio::cases::all(), &filters);
}

fn run_cases(runtime: &str, cases: &[Case], filters: &[String]) {
    for case in cases {
        let name = format!("{runtime}/{}", case.name);
        if !filters.is_empty() && !filters.iter().any(|filter| name.contains(filter)) {
            continue;
        }
        let usual = lowest_cost(case, case.size);
        let large = lowest_cost(case, case.size * FACTOR);
        let ratio = large / usual;
        let mark = if ratio > LEVEL { "  grows" } else { "" };
        println!("{name:<44}{:<10}{:>7}{usual:>11.2}{large:>11.2}{ratio:>7.2}{mark}", case.unit, case.size);
    }
}

/// The microseconds of one unit.
fn lowest_cost(case: &Case, size: usize) -> f64 {
    let start = Instant::now();
    let rounds = (0..ROUNDS).take_while(|round| *round == 0 || start.elapsed() < ROUNDS_TIME);
    rounds.map(|_| (case.run)(size).micros).fold(f64::INFINITY, f64::min)
}
