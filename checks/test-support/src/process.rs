//! [`Process`]: a replica that runs as a child process, with its output in a file.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command};

/// A child process. Dropping it kills the process.
pub struct Process {
    /// The replica's name.
    pub identity: String,
    /// The process.
    pub child: Child,
    log: PathBuf,
}

impl Process {
    /// Starts `command`, with both of its outputs in the file `log`.
    pub fn spawn(identity: String, mut command: Command, log: PathBuf) -> Self {
        let file = File::create(&log).unwrap();
        let child = command.stdout(file.try_clone().unwrap()).stderr(file).spawn().unwrap();
        Process { identity, child, log }
    }

    /// True if the process has ended.
    pub fn has_exited(&mut self) -> bool {
        self.child.try_wait().unwrap().is_some()
    }

    /// Sends a signal such as `TERM`, unless the process has ended.
    pub fn signal(&mut self, signal: &str) {
        if !self.has_exited() {
            assert!(
                Command::new("kill").args(["-s", signal, &self.child.id().to_string()]).status().unwrap().success()
            );
        }
    }

    /// The output so far.
    pub fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }
}
