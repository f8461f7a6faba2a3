//! [`Process`]: a side that keeps running, and that the runner measures from outside.

use crate::build::{Unbuilt, private_copy};
use crate::cluster::Cluster;
use crate::forms::CLUSTER;
use crate::meter::{Memory, cpu_seconds_of, page_faults_of};
use std::fs;
use std::io::{BufRead, BufReader, Lines, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};

/// A column's name, and the command of its side.
pub(crate) struct Variant {
    pub(crate) name: &'static str,
    pub(crate) file: PathBuf,
    pub(crate) argument: &'static str,
}

impl Variant {
    /// A side that runs at the same time as others, and so needs a [`private_copy`] of its program.
    pub(crate) fn with_private_copy(name: &'static str, file: &Path, argument: &'static str) -> Result<Self, Unbuilt> {
        Ok(Variant { name, file: private_copy(file, argument)?, argument })
    }
}

/// A running side. Dropping it kills the process.
pub(crate) struct Process {
    pub(crate) name: &'static str,
    child: Child,
    output: Lines<BufReader<ChildStdout>>,
}

impl Process {
    pub(crate) fn start(variant: &Variant, cluster: &Cluster) -> Result<Self, String> {
        Process::spawn(variant.name, Command::new(&variant.file).arg(variant.argument).env(CLUSTER, &cluster.dir))
    }

    pub(crate) fn spawn(name: &'static str, command: &mut Command) -> Result<Self, String> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().map_err(|error| format!("cannot start {name}: {error}"))?;
        let output = BufReader::new(child.stdout.take().expect("it is piped")).lines();
        Ok(Process { name, child, output })
    }

    pub(crate) fn write_line(&mut self, line: &str) -> Result<(), String> {
        let input = self.child.stdin.as_mut().expect("it is piped");
        input.write_all(format!("{line}\n").as_bytes()).map_err(|_| self.ended())
    }

    pub(crate) fn read_line(&mut self) -> Result<String, String> {
        self.output.next().and_then(Result::ok).ok_or_else(|| self.ended())
    }

    /// The CPU time so far, in steps of 10 ms.
    pub(crate) fn cpu_seconds(&self) -> Result<f64, String> {
        cpu_seconds_of(self.child.id()).ok_or_else(|| self.ended())
    }

    pub(crate) fn page_faults(&self) -> Result<f64, String> {
        page_faults_of(self.child.id()).ok_or_else(|| self.ended())
    }

    pub(crate) fn memory(&self) -> Result<Memory, String> {
        Memory::of(self.child.id()).ok_or_else(|| self.ended())
    }

    pub(crate) fn threads(&self) -> Result<f64, String> {
        self.count("task")
    }

    pub(crate) fn descriptors(&self) -> Result<f64, String> {
        self.count("fd")
    }

    fn count(&self, folder: &str) -> Result<f64, String> {
        let entries = fs::read_dir(format!("/proc/{}/{folder}", self.child.id())).map_err(|_| self.ended())?;
        Ok(entries.count() as f64)
    }

    fn ended(&self) -> String {
        format!("{} has ended", self.name)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
