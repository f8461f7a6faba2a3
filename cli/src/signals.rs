//! The signals that control the command. Windows has only Ctrl-C.

use signal_hook::consts::{SIGINT, SIGTERM};
use std::io;

/// The signals that stop a command.
pub(crate) const STOP: &[i32] = &[SIGINT, SIGTERM];

/// The signals that make `watch` print a summary and continue.
pub(crate) const SUMMARY: &[i32] = &[
    #[cfg(unix)]
    signal_hook::consts::SIGUSR1,
];

/// Installs handlers, and returns the signals as they arrive.
#[cfg(unix)]
pub(crate) fn receive(signals: &[i32]) -> io::Result<impl Iterator<Item = i32> + use<>> {
    let mut signals = signal_hook::iterator::Signals::new(signals)?;
    Ok(std::iter::repeat_with(move || signals.wait()).flatten())
}

/// Installs handlers, and returns the signals as they arrive. On Windows, signal-hook can only set a flag.
#[cfg(windows)]
pub(crate) fn receive(signals: &[i32]) -> io::Result<impl Iterator<Item = i32> + use<>> {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    const POLL: Duration = Duration::from_millis(100);

    let received = Arc::new(AtomicUsize::new(0));
    for &signal in signals {
        signal_hook::flag::register_usize(signal, Arc::clone(&received), signal as usize)?;
    }
    let poll = move || {
        std::thread::sleep(POLL);
        received.swap(0, Ordering::SeqCst) as i32
    };
    Ok(std::iter::repeat_with(poll).filter(|signal| *signal != 0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_raised_signal_is_received() {
        let all = [STOP, SUMMARY].concat();
        let mut received = receive(&all).unwrap();
        for signal in all {
            signal_hook::low_level::raise(signal).unwrap();
            assert_eq!(received.next(), Some(signal));
        }
    }
}
