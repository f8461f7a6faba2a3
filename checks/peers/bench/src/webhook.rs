//! `checks/peers/run webhook`: the validator and the Pod mutator of the example `queues`, beside the same on controller-runtime.
//!
//! In each round, each side starts again and receives the same reviews over TLS. The sender checks every response.

use crate::build::{self, Unbuilt};
use crate::process::Process;
use crate::report::Better::AtMost;
use crate::report::{Bound, Report, Row, Side};
use crate::run::{Program, once, shuffled};
use std::net::{TcpListener, TcpStream};
use std::process::Command;
use std::time::{Duration, Instant};

const OURS: &str = "ours";
const PEER: &str = "controller-runtime";
const ROUNDS: usize = 5;
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// Each path, and how many reviews it receives.
const LOADS: [(&str, usize); 2] = [("validate", 20_000), ("mutate-pods", 4_000)];

/// Two rows for each load and one for the memory, each with the limit of our ratio to the peer.
/// The validator's CPU ratio varies from 0.56 to 0.63, and its limit is a fifth above that.
const ROWS: [(Row, f64); 5] = [
    (Row { name: "validator, CPU", unit: "µs" }, 0.75),
    (Row { name: "validator, 99th percentile", unit: "ms" }, 1.0),
    (Row { name: "Pod mutator, CPU", unit: "µs" }, 0.6),
    (Row { name: "Pod mutator, 99th percentile", unit: "ms" }, 1.0),
    (Row { name: "peak RSS", unit: "MiB" }, 0.95),
];

/// The built programs.
pub struct Programs {
    servers: [Program; 2],
    sender: Program,
}

/// Builds both sides and the sender.
///
/// # Errors
///
/// If one cannot be built here.
pub fn build() -> Result<Programs, Unbuilt> {
    let [file] = build::watch_sides(["ours-webhook"])?;
    let servers = [Program { name: OURS, file }, Program { name: PEER, file: build::go(PEER, PEER, "./webhook")? }];
    let name = "the sender";
    Ok(Programs { servers, sender: Program { name, file: build::go(name, "client-go", "./cmd/pods")? } })
}

impl Programs {
    /// Runs all rounds.
    ///
    /// # Errors
    ///
    /// If a side fails, or a response is wrong.
    pub fn measure(&self) -> Result<Report, String> {
        let certificates = self.sender.file.with_file_name("").display().to_string();
        once::<()>(&self.sender, &["certificate".into(), certificates.clone()])?;
        let mut sides = self.servers.each_ref().map(|server| Side::new(server.name, ROWS.len()));
        for round in 1..=ROUNDS {
            eprintln!("round {round} of {ROUNDS}");
            for (server, side) in shuffled(self.servers.iter().zip(&mut sides)) {
                for (row, value) in self.figures(server, &certificates)?.into_iter().enumerate() {
                    side.record(row, value);
                }
            }
        }
        let bound =
            |(at, (row, limit)): (usize, (Row, f64))| Bound::new(row.name, (OURS, at), (PEER, at), AtMost(limit));
        Ok(Report {
            title: format!("webhook: {ROUNDS} rounds"),
            rows: ROWS.map(|(row, _)| row).into(),
            sides: sides.into(),
            bounds: ROWS.into_iter().enumerate().map(bound).collect(),
        })
    }

    fn figures(&self, server: &Program, certificates: &str) -> Result<Vec<f64>, String> {
        let address = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
        let address = address.map_err(|error| format!("no free port: {error}"))?.to_string();
        let mut command = Command::new(&server.file);
        command.args(["webhooks", "--listen", &address, "--cert-dir", certificates]);
        let process = Process::spawn(server.name, &mut command)?;
        let started = Instant::now();
        while let Err(error) = TcpStream::connect(&address) {
            if started.elapsed() > START_TIMEOUT {
                return Err(format!("{} does not listen: {error}", server.name));
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        let mut figures = Vec::new();
        for (path, count) in LOADS {
            let before = process.cpu_seconds()?;
            let arguments = ["review", &address, certificates, path, &count.to_string()].map(String::from);
            let latency = once(&self.sender, &arguments)?;
            figures.extend([(process.cpu_seconds()? - before) * 1e6 / count as f64, latency]);
        }
        figures.push(process.memory()?.peak_mib);
        Ok(figures)
    }
}
