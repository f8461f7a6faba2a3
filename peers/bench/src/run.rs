//! Runs sides: one after another, in rounds, against a server that is not measured.

use crate::meter::available;
use crate::side::{Outcome, Task};
use serde::de::DeserializeOwned;
use std::ffi::OsStr;
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Instant;

/// The memory that a side needs per object: a Pod of 6.9 KB takes 42 to 50 KB.
const MEMORY_PER_OBJECT: usize = 50 * 1024;

const PAGE: usize = 4096;

/// The executable of a side.
#[derive(Clone, Debug)]
pub struct Program {
    /// The name of its column.
    pub name: &'static str,
    /// The path of the executable.
    pub file: PathBuf,
}

/// A running server of prepared responses. It exits when this is dropped or this process dies.
#[derive(Debug)]
pub struct Server {
    child: Child,
    /// Where it listens.
    pub address: SocketAddr,
    /// The total size of all objects, in bytes.
    pub bytes: u64,
}

impl Server {
    /// Starts the server, and waits until it has prepared its responses.
    ///
    /// # Errors
    ///
    /// If it cannot be started or ends before it listens.
    pub fn start(file: &Path, objects: usize, events: usize) -> Result<Self, String> {
        let mut command = Command::new(file);
        command.args([objects.to_string(), events.to_string()]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().map_err(|error| format!("{} cannot be started: {error}", file.display()))?;
        let mut line = String::new();
        let output = child.stdout.take().ok_or("a server without output")?;
        BufReader::new(output).read_line(&mut line).map_err(|error| format!("the server says nothing: {error}"))?;
        let words: Vec<&str> = line.split_whitespace().collect();
        let read = match words[..] {
            ["listening", address, bytes] => address.parse().ok().zip(bytes.parse().ok()),
            _ => None,
        };
        let (address, bytes) = read.ok_or_else(|| format!("the server does not listen, it says {line:?}"))?;
        Ok(Server { child, address, bytes })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // The server may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Runs one side once.
///
/// # Errors
///
/// If it cannot be started, fails, or prints no outcome. The error includes its output.
pub fn once<O: DeserializeOwned>(program: &Program, args: &[String]) -> Result<O, String> {
    once_with(program, args, &[])
}

/// Like [`once`], with environment variables.
pub(crate) fn once_with<O: DeserializeOwned>(
    program: &Program,
    args: &[String],
    environment: &[(&str, &OsStr)],
) -> Result<O, String> {
    let mut command = Command::new(&program.file);
    command.args(args).envs(environment.iter().copied()).stdin(Stdio::null());
    let output = command.output().map_err(|error| format!("{} cannot be started: {error}", program.file.display()))?;
    let said = String::from_utf8_lossy(&output.stdout);
    let failed = |why: String| {
        let stderr = String::from_utf8_lossy(&output.stderr);
        format!("{}: {why}\n{}", program.name, stderr.trim_end())
    };
    if !output.status.success() {
        return Err(failed(output.status.to_string()));
    }
    serde_json::from_str(said.trim()).map_err(|error| failed(format!("no outcome but {said:?}: {error}")))
}

/// Pre-faults and frees the memory that a side needs for this many Pods. The host of a virtual machine reclaims pages
/// that are free for a few seconds. Touching them again is several times slower, which would penalize the first side to
/// run.
pub(crate) fn warm(objects: usize) {
    let mut memory = vec![0_u8; (objects * MEMORY_PER_OBJECT).min(available() / 2)];
    memory.chunks_mut(PAGE).for_each(|page| page[0] = 1);
    drop(std::hint::black_box(memory));
}

/// Returns the sides in a random order. In a fixed one, a server's garbage collection can hit the same side in each round.
pub(crate) fn shuffled<T>(sides: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut sides = Vec::from_iter(sides);
    fastrand::shuffle(&mut sides);
    sides
}

/// Runs all sides in a random order in each round, and returns an outcome per side and round.
///
/// # Errors
///
/// As [`once`]. One failure invalidates the whole run.
pub fn rounds(programs: &[Program], rounds: usize, task: &Task) -> Result<Vec<Vec<Outcome>>, String> {
    let mut outcomes = vec![Vec::new(); programs.len()];
    for round in 1..=rounds {
        for (program, outcomes) in shuffled(programs.iter().zip(&mut outcomes)) {
            warm(task.objects);
            let began = Instant::now();
            outcomes.push(once(program, &task.args())?);
            eprintln!("round {round} of {rounds}: {} in {:.1} s", program.name, began.elapsed().as_secs_f64());
        }
    }
    Ok(outcomes)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shell(script: &str) -> Result<Outcome, String> {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests");
        once(&Program { name: "a side", file: folder.join(script) }, &TASK.args())
    }

    const TASK: Task =
        Task { server: SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 1), objects: 7, events: 3 };

    #[test]
    fn a_side_that_prints_its_outcome_is_read() {
        let outcome = shell("side-that-answers.sh").unwrap();
        assert_eq!(outcome.sync.unwrap().cpu_us_each, 7.0);
    }

    #[test]
    fn a_side_that_fails_is_named_with_what_it_said() {
        let error = shell("side-that-fails.sh").unwrap_err();
        assert_eq!(error, "a side: exit status: 9\nno such server");
    }
}
