//! Builds the command and the examples, for tests that run them.

use std::path::PathBuf;
use std::process::Command;

/// The folder of the running test's profile, such as `target/debug`.
pub fn profile_folder() -> PathBuf {
    let test = std::env::current_exe().expect("the test has a path");
    test.ancestors().nth(5).expect("a test is in PROFILE/build/PACKAGE/HASH/out").into()
}

/// Builds these targets, and returns the folder of the programs.
pub fn build_programs(targets: &[&str]) -> PathBuf {
    let folder = profile_folder().with_file_name("debug");
    // `.ci/run` has built them, and Cargo would wait here for the lock that its other steps hold.
    if std::env::var_os("INFORMER_PROGRAMS_ARE_BUILT").is_some() {
        return folder;
    }
    let mut build = Command::new(env!("CARGO"));
    // ring's build script would run again because of the variables that cargo sets for a test.
    for (name, _) in
        std::env::vars().filter(|(name, _)| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"))
    {
        build.env_remove(name);
    }
    build.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../..")).args(["build", "-q"]).args(targets);
    assert!(build.status().expect("cargo runs").success());
    folder
}
