//! The library inside a program that has its own signals, children, terminal and working directory.
//!
//! Those belong to the whole process, so each test runs itself again in a process of its own.

pub(crate) mod as_root;
mod credentials;
mod signals;

use super::*;
use std::process::{Command, Output};

const IS_CHILD: &str = "INFORMER_TEST_HOST";

/// Runs `program` in a new process, behind the command `wrapper`.
pub(crate) fn output_of(wrapper: &[&str], program: impl FnOnce()) -> Output {
    if std::env::var_os(IS_CHILD).is_some() {
        program();
        std::process::exit(0);
    }
    let mut command = Command::new("env");
    command.args(wrapper).arg(std::env::current_exe().unwrap()).env(IS_CHILD, "");
    command.args([thread::current().name().unwrap(), "--exact", "--include-ignored", "--nocapture"]);
    let output = command.output().unwrap();
    assert!(String::from_utf8_lossy(&output.stdout).contains("running 1 test"), "{output:?}");
    output
}

/// Like [`output_of`], and requires that `program` succeeds. Returns its standard error.
#[track_caller]
pub(crate) fn in_own_process(wrapper: &[&str], program: impl FnOnce()) -> String {
    let output = output_of(wrapper, program);
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{}: {stderr}", output.status);
    stderr
}
