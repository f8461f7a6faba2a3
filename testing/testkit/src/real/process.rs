//! [`Processes`]: runs the programs of a real cluster in one folder, and makes sure that they end with this process.
//!
//! Destructors do not run when a process aborts or is killed. So the programs join the process group of a watchdog: a shell
//! that reads a pipe, which the kernel closes when this process ends. Signals to the test's own group do not reach it.

use super::poll;
use crate::error::Error;
use std::collections::BTreeMap;
use std::fmt;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
#[cfg(unix)]
use std::os::unix::{fs::DirBuilderExt, process::CommandExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

const WATCHDOG: &str = r#"read -r line; [ -z "$1" ] || command -p rm -rf -- "$1"; kill -s KILL 0"#;

/// Separates the runs of a program in its log.
const LOG_SEPARATOR: &str = "---- start ----\n";

/// How much of a log an error shows.
const LOG_TAIL_BYTES: usize = 2_000;

/// A program of a real cluster. Each depends on those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Program {
    /// etcd.
    Etcd,
    /// kube-apiserver.
    ApiServer,
    /// kube-controller-manager.
    ControllerManager,
}

impl Program {
    pub(super) fn name(self) -> &'static str {
        match self {
            Program::Etcd => "etcd",
            Program::ApiServer => "kube-apiserver",
            Program::ControllerManager => "kube-controller-manager",
        }
    }

    fn log_file(self) -> &'static str {
        match self {
            Program::Etcd => "etcd.log",
            Program::ApiServer => "apiserver.log",
            Program::ControllerManager => "controllers.log",
        }
    }
}

impl fmt::Display for Program {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// The running programs of one cluster. Dropping it kills them.
pub struct Processes {
    pub(super) folder: PathBuf,
    watchdog: Child,
    running: BTreeMap<Program, Child>,
}

impl Processes {
    /// Creates `folder` with access only for this user, and removes it at the end.
    pub(super) fn in_temporary(folder: PathBuf) -> io::Result<Self> {
        let processes = Processes { watchdog: start_watchdog(&folder)?, folder, running: BTreeMap::new() };
        #[cfg_attr(not(unix), allow(unused_mut))]
        let mut builder = DirBuilder::new();
        #[cfg(unix)]
        builder.mode(0o700);
        builder.create(&processes.folder)?;
        Ok(processes)
    }

    /// Uses a folder that exists, and leaves it.
    pub(super) fn in_existing(folder: PathBuf) -> io::Result<Self> {
        Ok(Processes { watchdog: start_watchdog(Path::new(""))?, folder, running: BTreeMap::new() })
    }

    /// The process id of a program, if it runs.
    pub fn id(&mut self, program: Program) -> Option<u32> {
        let child = self.running.get_mut(&program)?;
        matches!(child.try_wait(), Ok(None)).then(|| child.id())
    }

    /// Sends a signal, such as `TERM` or `STOP`. Fails if the program does not run.
    pub fn signal(&mut self, program: Program, signal: &str) -> Result<(), Error> {
        let failed = |cause: &str| Error::setup(format_args!("cannot send SIG{signal} to {program}"), cause);
        let id = self.id(program).ok_or_else(|| failed("it does not run"))?;
        let output = Command::new("/bin/sh").args(["-c", r#"kill -s "$0" "$1""#, signal, &id.to_string()]).output();
        let output = output.map_err(|error| failed(&error.to_string()))?;
        if output.status.success() { Ok(()) } else { Err(failed(String::from_utf8_lossy(&output.stderr).trim())) }
    }

    /// Waits until a program has ended, after a [`signal`](Self::signal).
    pub fn await_exit(&mut self, program: Program) -> Result<(), Error> {
        poll(&format!("{program} has ended"), || Ok(self.id(program).is_none().then_some(())))?;
        self.running.remove(&program);
        Ok(())
    }

    /// Kills a program if it runs, even if it is paused. Its ports are free when this returns.
    pub fn kill(&mut self, program: Program) {
        if let Some(mut child) = self.running.remove(&program) {
            _ = child.kill();
            _ = child.wait();
        }
    }

    /// Starts a program in place of one that runs, and polls `ready`. If that fails, the program is killed.
    pub(super) fn start<'a, T>(
        &mut self,
        program: Program,
        file: &Path,
        flags: impl IntoIterator<Item = &'a str>,
        ready: impl Fn(&Path) -> Option<T>,
    ) -> Result<T, Error> {
        self.kill(program);
        let child = self.spawn(program, Command::new(file).args(flags));
        self.running.insert(program, child.map_err(|error| Error::setup(file.display(), error))?);
        let mut culprit = program;
        let result = poll(&format!("{program} is ready"), || {
            for (&needed, child) in self.running.range_mut(..=program) {
                if let Ok(Some(status)) = child.try_wait() {
                    culprit = needed;
                    return Err(Error::Setup(format!("{needed} ended with {status}")));
                }
            }
            Ok(ready(&self.folder))
        });
        result.map_err(|error| {
            self.kill(program);
            Error::Setup(format!("{error}; its log ends with: {}", self.log(culprit)))
        })
    }

    fn spawn(&self, program: Program, command: &mut Command) -> io::Result<Child> {
        let mut log = File::options().create(true).append(true).open(self.folder.join(program.log_file()))?;
        log.write_all(LOG_SEPARATOR.as_bytes())?;
        #[cfg(unix)]
        command.process_group(self.watchdog.id().cast_signed());
        command.current_dir(&self.folder).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()
    }

    /// The last lines that a program has logged since its last start.
    pub(super) fn log(&self, program: Program) -> String {
        let log = fs::read(self.folder.join(program.log_file())).unwrap_or_default();
        let tail = String::from_utf8_lossy(&log[log.len().saturating_sub(LOG_TAIL_BYTES)..]);
        tail.rsplit(LOG_SEPARATOR).next().unwrap_or_default().lines().collect::<Vec<_>>().join(" | ")
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        while let Some((&program, _)) = self.running.last_key_value() {
            self.kill(program);
        }
        // This closes the pipe first.
        _ = self.watchdog.wait();
    }
}

/// The watchdog removes `folder` at the end, unless that path is empty.
fn start_watchdog(folder: &Path) -> io::Result<Child> {
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", WATCHDOG, "informer-testkit-watchdog"]).arg(folder);
    #[cfg(unix)]
    shell.process_group(0);
    let watchdog = shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn();
    watchdog.map_err(|error| io::Error::other(format!("cannot run /bin/sh: {error}")))
}
