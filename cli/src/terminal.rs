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
