//! [`UntilShutdown`]: reads that another thread can end on every system.

use std::io::{self, ErrorKind, Read};
use std::net::TcpStream;
use std::time::Duration;

/// How often a blocked read checks for a shutdown on Windows.
const SHUTDOWN_POLL: Duration = Duration::from_millis(50);

/// Reads a socket without a timeout, until the peer closes it or another thread shuts it down.
///
/// On Windows, `shutdown` ends later reads but does not wake a blocked one, so this polls there.
#[derive(Debug)]
pub struct UntilShutdown<'a>(pub &'a TcpStream);

impl Read for UntilShutdown<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if cfg!(windows) {
            self.0.set_read_timeout(Some(SHUTDOWN_POLL))?;
            // A read that times out on Windows can lose data. A peek consumes none.
            while self.0.peek(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::TimedOut) {}
        }
        self.0.read(buffer)
    }
}
