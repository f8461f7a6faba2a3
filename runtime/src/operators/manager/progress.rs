//! [`ProgressLine`]: one line on standard error that is overwritten, if that is a terminal.

use crate::client::config::auth::Terminal;
use std::io::{self, IsTerminal, Write};

/// Returns to the start of the line and erases it.
const ERASE_LINE: &str = "\r\x1b[K";

/// A progress line on a terminal. Dropping it erases the line.
pub(super) struct ProgressLine {
    is_terminal: bool,
    shown: String,
}

impl ProgressLine {
    pub(super) fn new(terminal: Terminal) -> Self {
        ProgressLine { is_terminal: terminal == Terminal::Shared && io::stderr().is_terminal(), shown: String::new() }
    }

    pub(super) fn show(&mut self, text: &str) {
        if self.is_terminal && self.shown != text {
            self.shown = text.into();
            // A terminal that has gone away is no reason to fail.
            _ = write!(io::stderr(), "{ERASE_LINE}{text}");
        }
    }

    pub(super) fn clear(&mut self) {
        self.show("");
    }
}

impl Drop for ProgressLine {
    fn drop(&mut self) {
        self.clear();
    }
}
