//! The commands of a side of `checks/peers/run many`, one per line. The side responds to each with a [`Reply`].
//!
//! | Command | Effect |
//! |---|---|
//! | `grow N` | Starts informers until there are N, and waits for their sync. Informer `i` watches the namespace `ns-i`. |
//! | `shrink` | Stops the last informer, and waits for its end. |
//! | `report` | None |

use crate::meter::Meter;
use serde::{Deserialize, Serialize};
use std::sync::atomic::{AtomicUsize, Ordering};

static UPDATES: AtomicUsize = AtomicUsize::new(0);

/// How a library runs informers of ConfigMaps.
pub trait Informers {
    /// One informer.
    type Running;

    /// Starts an informer whose handler calls [`count_update`].
    fn start(&self, namespace: &str) -> Self::Running;
    /// Waits for its sync, and returns the number of cached objects.
    fn synced(&self, informer: &Self::Running) -> usize;
    /// Stops it, and waits for its end.
    fn stop(&self, informer: Self::Running);
}

#[derive(Serialize, Deserialize)]
pub(super) struct Reply {
    /// How long the command took.
    pub(super) wall_s: f64,
    /// The CPU time of the process so far.
    pub(super) cpu_s: f64,
    /// The updates that the handlers have received so far.
    pub(super) updates: usize,
}

/// Counts an update that a handler has received.
pub fn count_update() {
    UPDATES.fetch_add(1, Ordering::Relaxed);
}

/// Runs the commands on standard input, and exits at its end.
///
/// # Panics
///
/// If a command is invalid, or an informer does not have the one object of its namespace.
pub fn serve(informers: impl Informers) -> ! {
    let process = Meter::start();
    let mut running = Vec::new();
    for line in std::io::stdin().lines() {
        let line = line.expect("a command");
        let command = Meter::start();
        match Vec::from_iter(line.split(' '))[..] {
            ["grow", count] => {
                let added = running.len()..count.parse().expect("a number");
                running.extend(added.clone().map(|number| informers.start(&format!("ns-{number}"))));
                for informer in &running[added] {
                    assert_eq!(informers.synced(informer), 1);
                }
            }
            ["shrink"] => informers.stop(running.pop().expect("an informer")),
            ["report"] => {}
            _ => panic!("unknown command {line:?}"),
        }
        let reply = Reply {
            wall_s: command.wall().as_secs_f64(),
            cpu_s: process.cpu().as_secs_f64(),
            updates: UPDATES.load(Ordering::Relaxed),
        };
        println!("{}", serde_json::json!(reply));
    }
    std::process::exit(0)
}
