//! Standard error: messages, and a progress line that other output replaces.

use informer_core::Escaped;
use std::fmt;
use std::io::{self, IsTerminal, Write};
use std::sync::{Mutex, PoisonError};

/// The width of the progress line on screen; 0 if there is none.
static PROGRESS_WIDTH: Mutex<usize> = Mutex::new(0);

/// Prints one escaped line. Unlike `eprintln!`, it does not panic if standard error is closed.
pub(crate) fn print_message(line: fmt::Arguments<'_>) {
    show_progress("");
    let _ = io::stderr().write_all(format!("{}\n", Escaped(line)).as_bytes());
}

/// Replaces the progress line, if standard error is a terminal. An empty text removes it.
pub(crate) fn show_progress(text: &str) {
    let mut width = PROGRESS_WIDTH.lock().unwrap_or_else(PoisonError::into_inner);
    if (*width > 0 || !text.is_empty()) && io::stderr().is_terminal() {
        let _ = io::stderr().write_all(format!("\r{}\r{text}", " ".repeat(*width)).as_bytes());
        *width = text.len();
    }
}

/// True if standard error goes into the same place as standard output, as after `2>&1` or under `ssh -t`.
#[cfg(unix)]
pub(crate) fn is_merged_with_stdout() -> bool {
    use std::os::fd::{AsFd, BorrowedFd};
    use std::os::unix::fs::MetadataExt;

    let identity = |stream: BorrowedFd<'_>| {
        let metadata = std::fs::File::from(stream.try_clone_to_owned().ok()?).metadata().ok()?;
        Some((metadata.dev(), metadata.ino()))
    };
    identity(io::stderr().as_fd()) == identity(io::stdout().as_fd())
}

/// This system cannot tell.
#[cfg(not(unix))]
pub(crate) fn is_merged_with_stdout() -> bool {
    false
}
