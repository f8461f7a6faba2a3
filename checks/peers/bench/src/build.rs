//! Builds the programs under measurement. A failed build is reported with the last lines of its output.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Instant;

/// The number of output lines that are shown for a failed build.
const LAST_LINES: usize = 12;

/// The folder `peers` of the checkout that this program was compiled in.
pub fn peers() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("this package lies in peers").to_path_buf()
}

/// A peer that could not be built.
#[derive(Debug)]
pub struct Unbuilt {
    /// The peer's name.
    pub peer: String,
    /// The end of the build's output.
    pub why: String,
}

impl std::fmt::Display for Unbuilt {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} cannot be built here: {}", self.peer, self.why)
    }
}

/// Builds packages of the `peers` workspace and returns the output folder. They are built in one call, so that all
/// sides use the same build of each dependency, with the same features.
pub(crate) fn rust_with(packages: &[&str], arguments: &[&str]) -> Result<PathBuf, Unbuilt> {
    let packages = packages.iter().flat_map(|package| ["-p", package]);
    cargo("the Rust sides", &peers(), "release", &packages.chain(arguments.iter().copied()).collect::<Vec<_>>())
}

/// Builds one program of `checks/peers/controllers`, and returns its path.
pub(crate) fn controller_side(name: &str) -> Result<PathBuf, Unbuilt> {
    Ok(rust_with(&["informer-controller-sides"], &["--bin", name])?.join(name))
}

/// Builds `operator-trial` and the example on its default timers, and returns their paths. One call builds both, so
/// that the library is compiled once.
pub(crate) fn trial_and_default_operator() -> Result<[PathBuf; 2], Unbuilt> {
    let names = ["operator-trial", "default-operator"];
    let arguments = names.map(|name| ["--bin", name]).concat();
    let folder = rust_with(&["informer-controller-sides", "default-operator"], &arguments)?;
    Ok(names.map(|name| folder.join(name)))
}

/// Builds programs of `checks/peers/informers` and their twins on kube-runtime, and returns their paths.
pub(crate) fn watch_sides<const N: usize>(names: [&str; N]) -> Result<[PathBuf; N], Unbuilt> {
    let arguments = Vec::from_iter(names.iter().flat_map(|name| ["--bin", name]));
    let folder = rust_with(&["informer-watch-sides", "peer-kube-runtime"], &arguments)?;
    Ok(names.map(|name| folder.join(name)))
}

/// Builds the programs of `checks/peers/static-build` for a target triple, and returns the output folder.
pub(crate) fn static_sides(target: &str) -> Result<PathBuf, Unbuilt> {
    let host_folder = rust_with(&["informer-static-sides"], &["--target", target])?;
    Ok(host_folder.with_file_name(target).join("release"))
}

/// Builds the example operator with Cargo's default release settings, and returns its path.
pub(crate) fn example_operator() -> Result<PathBuf, Unbuilt> {
    // Without `-p`, it would get the features that the workspace's other packages turn on, such as serde_json's `preserve_order`.
    let arguments = ["-p", "example-operator", "--example", "operator"];
    Ok(cargo("our example", &peers().join("../.."), "optimized", &arguments)?.join("examples/operator"))
}

/// Runs a build in `workspace`, and returns the output folder.
fn cargo(what: &str, workspace: &Path, profile: &str, arguments: &[&str]) -> Result<PathBuf, Unbuilt> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.args(["build", "--profile", profile, "--locked"]).args(arguments).env("CARGO_INCREMENTAL", "0");
    run(what, cargo.current_dir(workspace))?;
    Ok(workspace.join(std::env::var_os("CARGO_TARGET_DIR").unwrap_or_else(|| "target".into())).join(profile))
}

/// Builds the Go package `of`, from a module below `peers`, and returns the program's path.
///
/// # Errors
///
/// If there is no Go, or the build fails.
pub fn go(peer: &str, module: &str, of: &str) -> Result<PathBuf, Unbuilt> {
    let folder = peers().join(module);
    let program = folder.join("bin").join(Path::new(of).file_name().unwrap_or(peer.as_ref()));
    let mut go = Command::new("go");
    go.args(["build", "-mod=readonly", "-trimpath", "-buildvcs=false", "-o"]).arg(&program).arg(of);
    // An older Go downloads the toolchain that the module names.
    go.env("GOTOOLCHAIN", "auto").env("GOWORK", "off").env("CGO_ENABLED", "0").current_dir(&folder);
    run(peer, &mut go)?;
    Ok(program)
}

/// Copies a program to `FILE.ID`, for one side alone. Processes of one file share its code in the processor's caches, so
/// sides that receive the same event would make it cheaper for each other.
pub(crate) fn private_copy(file: &Path, id: &str) -> Result<PathBuf, Unbuilt> {
    let copy = file.with_extension(id);
    match std::fs::copy(file, &copy) {
        Ok(_) => Ok(copy),
        Err(error) => Err(Unbuilt { peer: copy.display().to_string(), why: format!("the copy failed: {error}") }),
    }
}

/// Runs a build command. The error has the last lines of its output.
fn run(peer: &str, command: &mut Command) -> Result<(), Unbuilt> {
    let unbuilt = |why: String| Unbuilt { peer: peer.to_string(), why };
    let shown = std::iter::once(command.get_program()).chain(command.get_args());
    let shown: Vec<_> = shown.map(|part| part.to_string_lossy().into_owned()).collect();
    eprintln!("build: {}", shown.join(" "));
    if command.get_current_dir().is_none() {
        command.current_dir(peers());
    }
    let began = Instant::now();
    let output = command
        .stdin(Stdio::null())
        .output()
        .map_err(|error| unbuilt(format!("{} cannot be started ({error}): is it installed, and in PATH?", shown[0])))?;
    if !output.status.success() {
        let said = String::from_utf8_lossy(&output.stderr);
        let lines: Vec<&str> = said.lines().collect();
        let last = lines[lines.len().saturating_sub(LAST_LINES)..].join("\n    ");
        return Err(unbuilt(format!("{} ended with {}:\n    {last}", shown[0], output.status)));
    }
    eprintln!("build: {peer} in {:.0} s", began.elapsed().as_secs_f64());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_builder_that_is_not_installed_is_named() {
        let error = run("a peer", &mut Command::new("no-such-builder")).unwrap_err();
        assert_eq!(error.peer, "a peer");
        assert!(error.to_string().starts_with("a peer cannot be built here: no-such-builder cannot be started"));
    }

    #[test]
    fn a_builder_that_fails_is_quoted() {
        let mut shell = Command::new("sh");
        shell.args(["-c", "echo first >&2; echo the reason >&2; exit 7"]);
        let error = run("a peer", &mut shell).unwrap_err().to_string();
        assert!(error.contains("exit status: 7") && error.ends_with("    first\n    the reason"), "{error}");
    }
}
