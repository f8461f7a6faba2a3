//! Runs sides: one after another, in rounds, against a server that is not measured.

use crate::meter::available;
use serde::de::DeserializeOwned;
use std::ffi::OsStr;
use std::path::PathBuf;
use std::process::{Command, Stdio};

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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::side::{Outcome, Task};
    use std::net::SocketAddr;
    use std::path::Path;

    fn shell(script: &str) -> Result<Outcome, String> {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests");
        once(&Program { name: "a side", file: folder.join(script) }, &TASK.args())
    }

    const TASK: Task =
        Task { server: SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 1), objects: 7 };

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
