//! Detects a closed standard output without writing to it.
//!
//! `informer watch … | head -1` then exits at once and not at the next event.

/// Calls `on_closed` on a new thread when the reader closes standard output. It is never called for a file, or on a system
/// that cannot report that; the next write then fails instead.
#[cfg(unix)]
pub(crate) fn when_closed(on_closed: impl FnOnce() + Send + 'static) {
    use rustix::event::{PollFd, PollFlags, poll};
    use rustix::io::Errno;

    std::thread::spawn(move || {
        let stdout = std::io::stdout();
        // Linux always reports errors and hang-ups, but macOS watches a descriptor only if an event is requested.
        let mut ends = [PollFd::new(&stdout, PollFlags::HUP)];
        loop {
            match poll(&mut ends, None) {
                Err(Errno::INTR) => {}
                Ok(_) if ends[0].revents().intersects(PollFlags::ERR | PollFlags::HUP) => return on_closed(),
                // This kind of file cannot be polled.
                Ok(_) | Err(_) => return,
            }
        }
    });
}

/// Does nothing on this system. The next write detects the closed pipe.
#[cfg(not(unix))]
pub(crate) fn when_closed(_on_closed: impl FnOnce() + Send + 'static) {}
