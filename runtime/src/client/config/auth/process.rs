//! Waits for a child process with a timeout, and captures a bounded amount of its output.

use crate::base::sync::Mutex;
use crate::client::config::MAX_CREDENTIAL_FILE;
use std::io::{self, Read};
use std::process::{Child, ExitStatus};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The standard library cannot wait for a process with a timeout.
const POLL: Duration = Duration::from_millis(10);

/// How long to read on after the process has exited. A browser or daemon that it started may keep the pipes open forever.
const DRAIN: Duration = Duration::from_secs(2);

/// What a process has written so far.
#[derive(Default)]
pub(crate) struct Captured {
    pub(super) stdout: Mutex<Vec<u8>>,
    pub(super) stderr: Mutex<Vec<u8>>,
}

/// Whether the library and its child processes may use the program's standard input and standard error.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Terminal {
    Shared,
    Withheld,
}

/// How a process has ended.
#[derive(Clone, Copy)]
pub(super) enum Exit {
    Status(ExitStatus),
    /// Its status is lost, because the program ignores SIGCHLD or reaps all of its children.
    Reaped,
}

/// Waits for `child`, whose stdout and stderr are pipes, and kills it on an error. `echo` gets each chunk of its stderr.
pub(super) fn wait(
    mut child: Child,
    captured: &Arc<Captured>,
    #[cfg_attr(not(unix), expect(unused_variables))] terminal: Terminal,
    echo: impl Fn(&[u8]) + Send + 'static,
    timeout: impl Fn() -> Duration,
    cancelled: impl Fn() -> bool,
) -> io::Result<Exit> {
    #[cfg(unix)]
    let stderr = child.stderr.as_ref().and_then(|pipe| std::os::fd::AsFd::as_fd(pipe).try_clone_to_owned().ok());
    // Once this is set, the child's id may belong to another process, which must be neither awaited nor killed.
    let mut exit = None;
    let supervise = || {
        let readers = [
            capture(child.stdout.take(), captured, |captured| &captured.stdout, |_| ())?,
            capture(child.stderr.take(), captured, |captured| &captured.stderr, echo)?,
        ];
        let started = Instant::now();
        let mut exited_at = None;
        loop {
            let drained = readers.iter().all(JoinHandle::is_finished);
            if exit.is_none() {
                exit = try_wait(&mut child)?;
            }
            if is_full(&captured.stdout.lock()) {
                return Err(io::Error::other(format!("wrote more than {MAX_CREDENTIAL_FILE} bytes")));
            }
            match exit {
                Some(exit) if drained || exited_at.get_or_insert_with(Instant::now).elapsed() > DRAIN => {
                    #[cfg(unix)]
                    if let Some(pipe) = stderr.filter(|_| !readers[1].is_finished()) {
                        _ = relay(pipe, terminal);
                    }
                    return Ok(exit);
                }
                None if cancelled() => return Err(io::Error::other("was cancelled")),
                None if started.elapsed() > timeout() => {
                    return Err(io::Error::other(format!("timed out after {:?}", timeout())));
                }
                _ => std::thread::sleep(POLL),
            }
        }
    };
    let result = supervise();
    if exit.is_none() && child.kill().is_ok() {
        let _ = child.wait();
    }
    result
}

/// Returns `None` while `child` runs.
fn try_wait(child: &mut Child) -> io::Result<Option<Exit>> {
    /// The same on Linux, macOS and the BSDs. std has no `ErrorKind` for it.
    const ECHILD: i32 = 10;
    match child.try_wait() {
        Ok(status) => Ok(status.map(Exit::Status)),
        Err(error) if cfg!(unix) && error.raw_os_error() == Some(ECHILD) => Ok(Some(Exit::Reaped)),
        Err(error) => Err(error),
    }
}

/// Gives the stderr of a daemon a reader that outlives this process. Without one, its next write would kill it.
#[cfg(unix)]
fn relay(pipe: std::os::fd::OwnedFd, terminal: Terminal) -> io::Result<()> {
    use std::os::unix::process::CommandExt;
    use std::process::{Command, Stdio};

    let output = || match terminal {
        Terminal::Shared => Stdio::from(io::stderr()),
        Terminal::Withheld => Stdio::null(),
    };
    // In its own process group, Ctrl-C does not reach it. It ends when the daemon does.
    let mut cat = Command::new("cat").stdin(pipe).stdout(output()).stderr(output()).process_group(0).spawn()?;
    std::thread::Builder::new().name("informer-auth-io".into()).spawn(move || cat.wait()).map(drop)
}

/// Reads a pipe to its end on a new thread. Output over the limit or after the run is not kept, but it is still read,
/// so that its writer neither blocks nor gets SIGPIPE.
fn capture(
    pipe: Option<impl Read + Send + 'static>,
    captured: &Arc<Captured>,
    buffer: fn(&Captured) -> &Mutex<Vec<u8>>,
    echo: impl Fn(&[u8]) + Send + 'static,
) -> io::Result<JoinHandle<()>> {
    let mut pipe = pipe.ok_or(io::ErrorKind::BrokenPipe)?;
    let captured = Arc::downgrade(captured);
    std::thread::Builder::new().name("informer-auth-io".into()).spawn(move || {
        let mut chunk = [0; 4096];
        loop {
            match pipe.read(&mut chunk) {
                Ok(len @ 1..) => {
                    if let Some(captured) = captured.upgrade().filter(|captured| !is_full(&buffer(captured).lock())) {
                        buffer(&captured).lock().extend_from_slice(&chunk[..len]);
                    }
                    echo(&chunk[..len]);
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                _ => return,
            }
        }
    })
}

fn is_full(buffer: &[u8]) -> bool {
    buffer.len() as u64 > MAX_CREDENTIAL_FILE
}
