//! Reads small files, with a size limit.

use crate::base::error::{ConfigError, ConfigErrorKind};
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

/// The size limit of a kubeconfig, in bytes. It fits thousands of clusters with inline certificates.
pub const MAX_KUBECONFIG: u64 = 16 * 1024 * 1024;

/// The size limit of a certificate, key or token file, in bytes: four times a bundle of all public CAs.
pub const MAX_CREDENTIAL_FILE: u64 = 1024 * 1024;

/// Reads a whole file of at most `limit` bytes. Errors name the file.
pub(crate) fn read(path: &Path, limit: u64) -> Result<Vec<u8>, ConfigError> {
    let fail = |error: std::io::Error| {
        let kind = error.kind();
        let hint = if kind == std::io::ErrorKind::NotFound {
            "; check the path"
        } else if kind == std::io::ErrorKind::PermissionDenied {
            "; give this user the right to read it"
        } else {
            ""
        };
        ConfigError::new(ConfigErrorKind::File, format!("cannot read {path:?}: {error}{hint}"))
    };
    let mut bytes = Vec::new();
    File::open(path).and_then(|file| file.take(limit + 1).read_to_end(&mut bytes)).map_err(fail)?;
    if bytes.len() as u64 > limit {
        let message = format!("{path:?} is larger than {limit} bytes; is it the right file?");
        return Err(ConfigError::new(ConfigErrorKind::File, message));
    }
    Ok(bytes)
}

/// Resolves `path` against the working directory, which may change before the path is used.
pub(super) fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}
