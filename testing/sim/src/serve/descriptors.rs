//! Makes room for the sockets of tests that run in parallel.

/// The default of Linux, which is enough. macOS has 256.
const SUFFICIENT: u64 = 1024;

/// The most that every version of macOS allows.
const RAISED: u64 = 10_240;

/// Raises a low soft limit on open files, as far as the hard limit allows.
///
/// Both ends of each connection are in a test's process, so a dozen tests at once need more than 256 descriptors.
pub(super) fn raise_low_limit() {
    if rlimit::Resource::NOFILE.get().is_ok_and(|(soft, _hard)| soft < SUFFICIENT) {
        // After an error the server still works, with fewer connections.
        _ = rlimit::increase_nofile_limit(RAISED);
    }
}
