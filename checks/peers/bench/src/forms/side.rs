//! What a side of `checks/peers/run real-large` does after its sync.
//!
//! The side prints its [`Outcome`] and keeps watching. For each line on standard input, it prints the number of updates
//! that its handler has received. It exits at the end of that input.

use crate::side::Outcome;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The environment variable that is set for a side that will receive the turnovers.
pub(super) const IN_TURNOVERS: &str = "PEERS_IN_TURNOVERS";

static UPDATES: AtomicUsize = AtomicUsize::new(0);

/// True if this process will receive the turnovers. It must then do no other work that leaves memory resident.
pub fn is_in_turnovers() -> bool {
    std::env::var_os(IN_TURNOVERS).is_some()
}

/// Counts an update that the handler has received from a watch.
pub fn count_update() {
    UPDATES.fetch_add(1, Ordering::Relaxed);
}

/// Prints the outcome, and responds to the runner until standard input ends. It then exits without running destructors,
/// because freeing gigabytes of objects is slow.
///
/// # Panics
///
/// If standard output is closed.
pub fn serve(outcome: &Outcome) -> ! {
    println!("{}", serde_json::json!(outcome));
    for _request in std::io::stdin().lines().map_while(Result::ok) {
        println!("{}", UPDATES.load(Ordering::Relaxed));
    }
    std::process::exit(0)
}
