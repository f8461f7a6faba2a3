//! Setting an option on a socket that the peer may have reset.

use std::io::{self, ErrorKind};

/// Ignores the `EINVAL` with which macOS rejects every socket option after a reset.
///
/// Such a socket needs no timeout, because it no longer blocks. The next read returns the remaining data or the real error.
pub fn unless_reset(set_option: io::Result<()>) -> io::Result<()> {
    match set_option {
        Err(error) if cfg!(unix) && error.raw_os_error().is_some() && error.kind() == ErrorKind::InvalidInput => Ok(()),
        result => result,
    }
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn only_einval_from_the_system_is_ignored() {
        const EBADF: i32 = 9;
        const EINVAL: i32 = 22;
        assert!(unless_reset(Err(io::Error::from_raw_os_error(EINVAL))).is_ok());
        assert!(unless_reset(Err(io::Error::from_raw_os_error(EBADF))).is_err());
        // std rejects a timeout of zero in this way.
        assert!(unless_reset(Err(ErrorKind::InvalidInput.into())).is_err());
    }
}
