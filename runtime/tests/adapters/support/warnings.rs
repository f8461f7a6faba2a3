//! Collects the warnings of the whole test process.

use super::Log;
use std::io::{self, Write};
use std::sync::LazyLock;

static WARNINGS: LazyLock<Log> = LazyLock::new(|| {
    let log = Log::default();
    let writer = log.clone();
    tracing_subscriber::fmt()
        .with_ansi(false)
        .with_max_level(tracing::Level::WARN)
        .with_writer(move || writer.clone())
        .init();
    log
});

impl Write for Log {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.add(String::from_utf8_lossy(line));
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The warnings since the first call that contain `text`.
pub(crate) fn warnings_with(text: &str) -> Vec<String> {
    WARNINGS.lines().into_iter().filter(|line| line.contains(text)).collect()
}
