//! Captures the warnings of this process.

use std::io::{self, Write};
use std::sync::{Mutex, Once};
use tracing_subscriber::filter::LevelFilter;

/// The warnings of all tests, so each test has its own revisions or namespace.
static LOG: Mutex<String> = Mutex::new(String::new());

struct Log;

impl Write for Log {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        LOG.lock().unwrap().push_str(&String::from_utf8_lossy(bytes));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(crate) fn capture_warnings() {
    static START: Once = Once::new();
    START.call_once(|| tracing_subscriber::fmt().with_max_level(LevelFilter::WARN).with_writer(|| Log).init());
}

pub(crate) fn count(warning: &str) -> usize {
    LOG.lock().unwrap().matches(warning).count()
}

pub(crate) fn lines_with(words: &[&str]) -> Vec<String> {
    LOG.lock().unwrap().lines().filter(|line| words.iter().all(|word| line.contains(word))).map(String::from).collect()
}
