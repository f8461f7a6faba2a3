//! A side's input, [`Task`], and its output: an [`Outcome`] or [`Figures`], as one line of JSON on standard output.

use crate::meter::{Memory, Meter};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

/// The pause between a side's sync and the reading of its memory, which lets deferred frees finish.
pub const REST: Duration = Duration::from_millis(500);

/// What a side has to do: sync all objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Task {
    /// The server's address.
    pub server: SocketAddr,
    /// The number of objects. A sync that finds fewer is invalid.
    pub objects: usize,
}

impl Task {
    /// Reads the arguments of this process: `SERVER OBJECTS`.
    ///
    /// # Panics
    ///
    /// If they are missing. Start sides with `checks/peers/run`.
    pub fn from_args() -> Self {
        Task::parse(std::env::args().skip(1)).expect("usage: SIDE HOST:PORT OBJECTS")
    }

    fn parse(mut args: impl Iterator<Item = String>) -> Option<Self> {
        let server = args.next()?.parse().ok()?;
        let objects = args.next()?.parse().ok()?;
        args.next().is_none().then_some(Task { server, objects })
    }

    /// The arguments that [`from_args`](Self::from_args) reads.
    pub fn args(&self) -> [String; 2] {
        [self.server.to_string(), self.objects.to_string()]
    }
}

/// The results of a `checks/peers/run cache` job, by row id.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Figures(BTreeMap<String, f64>);

impl Figures {
    /// Creates an empty set.
    pub fn new() -> Self {
        Figures::default()
    }

    /// Records the value of a row.
    ///
    /// # Panics
    ///
    /// If the row already has a value.
    pub fn set(&mut self, row: impl Into<String>, value: f64) {
        let row = row.into();
        assert!(self.0.insert(row.clone(), value).is_none(), "{row} is measured twice");
    }

    /// The value of a row, if it was measured.
    pub fn get(&self, row: &str) -> Option<f64> {
        self.0.get(row).copied()
    }

    /// Prints them and exits without running destructors.
    ///
    /// # Panics
    ///
    /// If standard output is closed.
    pub fn print_and_exit(&self) -> ! {
        println!("{}", serde_json::to_string(self).expect("numbers"));
        std::process::exit(0)
    }
}

/// The results of a side. A field is `None` if the side does not measure it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Outcome {
    /// From the start of the client until all objects are in its cache and its handler has seen them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sync: Option<Work>,
    /// The memory after the sync.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory: Option<Memory>,
    /// Getting objects from the cache by key and reading a field of each.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reads: Option<Work>,
}

/// The cost of processing a number of objects or events.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Work {
    /// Wall time, in seconds.
    pub wall_s: f64,
    /// CPU time per item, in microseconds.
    pub cpu_us_each: f64,
    /// Items per second.
    pub per_s: f64,
}

impl Work {
    /// Reads `meter` after `count` items.
    pub fn of(meter: &Meter, count: usize) -> Self {
        Work::summed(meter.wall(), meter.cpu(), count)
    }

    /// Computes the cost from times that were summed over several parts.
    pub fn summed(wall: Duration, cpu: Duration, count: usize) -> Self {
        let wall_s = wall.as_secs_f64();
        let cpu_us = cpu.as_secs_f64() * 1e6;
        Work { wall_s, cpu_us_each: cpu_us / count as f64, per_s: count as f64 / wall_s }
    }
}

impl Outcome {
    /// Waits for [`REST`], then records the memory. Call it after a sync.
    pub fn settle(&mut self) {
        std::thread::sleep(REST);
        self.memory = Some(Memory::now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_task_reads_the_arguments_that_it_writes() {
        let task = Task { server: "127.0.0.1:80".parse().unwrap(), objects: 7 };
        assert_eq!(Task::parse(task.args().into_iter()), Some(task));
        assert_eq!(Task::parse(["127.0.0.1:80"].map(String::from).into_iter()), None);
        assert_eq!(Task::parse(["127.0.0.1:80", "7", "x"].map(String::from).into_iter()), None);
    }

    #[test]
    fn figures_are_one_flat_object() {
        let mut figures = Figures::new();
        figures.set("get", 100.5);
        let line = serde_json::to_string(&figures).unwrap();
        assert_eq!(line, r#"{"get":100.5}"#);
        assert_eq!((figures.get("get"), figures.get("none")), (Some(100.5), None));
    }

    #[test]
    fn an_outcome_leaves_out_what_was_not_done() {
        let work = Work { wall_s: 2.0, cpu_us_each: 20.0, per_s: 5.0 };
        let outcome = Outcome { sync: Some(work), ..Outcome::default() };
        let line = serde_json::to_string(&outcome).unwrap();
        assert_eq!(line, r#"{"sync":{"wall_s":2.0,"cpu_us_each":20.0,"per_s":5.0}}"#);
        assert_eq!(serde_json::from_str::<Outcome>(&line).unwrap(), outcome);
        assert!(serde_json::from_str::<Outcome>(r#"{"sinc":null}"#).is_err());
    }
}
