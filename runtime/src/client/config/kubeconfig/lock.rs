//! The two locks on a kubeconfig whose OIDC tokens are refreshed.
//!
//! kubectl's lock file stays behind if its owner is killed, and then blocks every later write. So it covers only the
//! write, and an advisory lock of the operating system covers the requests to the issuer.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// How long to wait for another process's refresh. That takes up to three requests: the discovery document, and a token
/// request for each of the two ways to send the client's credentials.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(120);
/// How long to wait for kubectl's lock, which it holds for one write.
const WRITE_TIMEOUT: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(20);

/// Excludes other refreshes by this library, through any link to the file, until the result is dropped.
///
/// It excludes nothing on Windows, if the file cannot be opened, or on a file system without locks.
pub(crate) fn lock_for_refresh(path: &Path) -> io::Result<Option<File>> {
    // On Windows the lock would also keep everyone from reading the file.
    let file = cfg!(unix).then(|| File::open(path).ok()).flatten();
    // Any other error means that the file system has no locks, so the refresh goes ahead without one.
    let try_acquire = |file: &File| !matches!(file.try_lock(), Err(TryLockError::WouldBlock));
    if !wait_until(REFRESH_TIMEOUT, || file.as_ref().is_none_or(try_acquire)) {
        return Err(io::Error::other("another process is still refreshing the tokens"));
    }
    // kubectl may be saving new tokens right now. A timeout is ignored on purpose: a stale lock file must not prevent
    // the refresh, and the save reports it.
    wait_until(WRITE_TIMEOUT, || !lock_path(path).exists());
    Ok(file)
}

/// kubectl's lock: an empty file beside the path as given, even if that is a symbolic link.
pub(super) struct WriteLock(PathBuf);

impl WriteLock {
    /// Creates the lock file, waiting briefly if it exists.
    ///
    /// Returns `None` if the folder is not writable. The kubeconfig itself may still be, and the caller may then write it
    /// unlocked: kubectl cannot create its lock there either, so it does not write.
    pub(super) fn acquire(path: &Path) -> io::Result<Option<Self>> {
        let path = lock_path(path);
        let mut result = Ok(());
        let is_free = wait_until(WRITE_TIMEOUT, || {
            result = File::create_new(&path).map(drop);
            !matches!(&result, Err(error) if error.kind() == ErrorKind::AlreadyExists)
        });
        if !is_free {
            return Err(io::Error::other(format!("{path:?} exists; remove it if kubectl is not running")));
        }
        match result {
            Ok(()) => Ok(Some(WriteLock(path))),
            Err(error) if matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem) => {
                Ok(None)
            }
            Err(error) => Err(io::Error::new(error.kind(), format!("cannot create {path:?}: {error}"))),
        }
    }
}

impl Drop for WriteLock {
    fn drop(&mut self) {
        _ = fs::remove_file(&self.0);
    }
}

fn lock_path(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".lock");
    name.into()
}

/// Polls `is_done`. Returns false on timeout.
fn wait_until(timeout: Duration, mut is_done: impl FnMut() -> bool) -> bool {
    let started = Instant::now();
    while !is_done() {
        if started.elapsed() >= timeout {
            return false;
        }
        std::thread::sleep(POLL);
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_lock_reports_an_error_that_is_not_about_permissions() {
        let folder = tempfile::tempdir().unwrap();
        let result = WriteLock::acquire(&folder.path().join("missing").join("config"));
        assert_eq!(result.err().map(|error| error.kind()), Some(ErrorKind::NotFound));
    }
}
