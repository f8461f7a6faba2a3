//! [`Process`]: a replica that runs as a child process, with its output in a file.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command};

pub(crate) struct Process {
    pub(crate) identity: String,
    pub(crate) child: Child,
    log: PathBuf,
}

impl Process {
    pub(crate) fn spawn(identity: String, mut command: Command, log: PathBuf) -> Self {
        let file = File::create(&log).unwrap();
        let child = command.stdout(file.try_clone().unwrap()).stderr(file).spawn().unwrap();
        Process { identity, child, log }
    }

    pub(crate) fn has_exited(&mut self) -> bool {
        self.child.try_wait().unwrap().is_some()
    }

    pub(crate) fn signal(&mut self, signal: &str) {
        if !self.has_exited() {
            assert!(
                Command::new("kill").args(["-s", signal, &self.child.id().to_string()]).status().unwrap().success()
            );
        }
    }

    pub(crate) fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        _ = self.child.kill();
        _ = self.child.wait();
    }
}
