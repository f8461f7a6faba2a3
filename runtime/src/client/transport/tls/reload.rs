//! [`TlsSource`]: rebuilds the rustls configuration when certificate files change.
//!
//! ```text
//! new connection ──► stat ── unchanged ──► the loaded configuration
//!                      └─ changed, or TLS failed ──► read ── valid ──► a new configuration
//!                                                      └─ invalid ──► the old one; the next TLS error says why
//! ```
//!
//! CAs and certificates are replaced while programs run: by the kubelet (the service account's `ca.crt`), by
//! cert-manager, and by `kubeadm certs renew`. The check costs one `stat` per file for each new connection; established
//! connections are not affected. A half-written file, or a certificate whose key has not been replaced yet, is ignored
//! until the set is valid. No lock is held while files are read.
//!
//! ```
//! use informer_runtime::client::config::{Config, HttpVersion};
//! use informer_runtime::client::transport::tls::TlsSource;
//!
//! let config = Config::from_url("https://10.0.0.1:6443")?.with_ca_file("/nonexistent/ca.crt");
//! let error = TlsSource::new(&config, HttpVersion::Auto).unwrap_err().to_string();
//! assert!(error.starts_with("server https://10.0.0.1:6443: certificate-authority: cannot read"), "{error}");
//! # Ok::<(), informer_runtime::client::config::ConfigError>(())
//! ```

#[cfg(all(test, shuttle))]
mod schedules;

use super::client::{client_config, fail};
use super::diagnose::explain;
use crate::base::observe::tracing;
use crate::base::sync::{Arc, Mutex};
use crate::client::config::{
    Config, ConfigError, HttpVersion, MAX_CREDENTIAL_FILE, Secret, TlsFiles, TlsSettings, read_file,
};
use std::error::Error;
use std::fmt;
use std::path::Path;
use std::time::{Instant, SystemTime};

/// The TLS configuration for one server, kept up to date with its certificate files.
pub struct TlsSource {
    settings: TlsSettings,
    version: HttpVersion,
    origin: String,
    state: Mutex<State>,
}

/// The current configuration, and what decides when its files are read again.
struct State {
    config: Arc<rustls::ClientConfig>,
    /// The files' metadata just before `config` was read from them.
    stamps: Stamps,
    /// When that read started. Of two overlapping reads, the one that started later wins.
    read: Instant,
    /// When TLS last failed. Files that were not read since then are read again, even if their metadata is unchanged.
    suspected: Option<Instant>,
    /// Why the changed files could not be loaded.
    reload_error: Option<ConfigError>,
}

impl TlsSource {
    /// Loads the TLS configuration, or returns `None` for a server without TLS. `version` is the HTTP version to offer.
    ///
    /// # Errors
    ///
    /// As [`client_config`], or a file cannot be read and `config` holds no earlier copy of it. The message starts with
    /// the origin of `config`.
    pub fn new(config: &Config, version: HttpVersion) -> Result<Option<Self>, ConfigError> {
        if !config.server.is_tls() {
            return Ok(None);
        }
        let settings = config.tls.clone();
        let began = Instant::now();
        let stamps = stamps(&settings.files);
        let built = read(&settings).and_then(|read| client_config(&read, version));
        let (built, reload_error) = match built {
            Ok(built) => (built, None),
            // Fall back to the contents that were read with the kubeconfig, if there are any.
            Err(error) => match client_config(&settings, version) {
                Ok(built) if settings.files != TlsFiles::default() => (built, Some(error)),
                _ => return Err(error.at(&config.origin)),
            },
        };
        let stamps = if reload_error.is_none() { stamps } else { Stamps::default() };
        let state = State { config: built, stamps, read: began, suspected: None, reload_error };
        Ok(Some(TlsSource { settings, version, origin: config.origin.clone(), state: Mutex::new(state) }))
    }

    /// True if [`current`](Self::current) may read files, and so block.
    pub fn reads_files(&self) -> bool {
        self.settings.files != TlsFiles::default()
    }

    /// Returns the configuration for a new connection, after reloading changed files.
    pub fn current(&self) -> Arc<rustls::ClientConfig> {
        if !self.reads_files() {
            return self.loaded();
        }
        // Stat before reading, so that a change during the read is detected next time.
        let stamps = stamps(&self.settings.files);
        self.current_by(stamps, || read(&self.settings).and_then(|read| client_config(&read, self.version)))
    }

    /// The configuration as last loaded. Reads no file.
    pub(crate) fn loaded(&self) -> Arc<rustls::ClientConfig> {
        Arc::clone(&self.state.lock().config)
    }

    /// Returns the current configuration. It is first rebuilt with `read`, outside the lock, if the files' `stamps`
    /// have changed or TLS has failed since the last read. If that fails, the old one stays.
    fn current_by(
        &self,
        stamps: Stamps,
        read: impl FnOnce() -> Result<Arc<rustls::ClientConfig>, ConfigError>,
    ) -> Arc<rustls::ClientConfig> {
        let began = Instant::now();
        {
            let state = self.state.lock();
            if state.stamps == stamps && state.suspected.is_none_or(|suspected| suspected < state.read) {
                return Arc::clone(&state.config);
            }
        }
        let built = read();
        let mut state = self.state.lock();
        match built {
            _ if state.read > began => Arc::clone(&state.config),
            Ok(config) => {
                let new = State { config, stamps, read: began, suspected: state.suspected, reload_error: None };
                let old = std::mem::replace(&mut *state, new);
                let config = Arc::clone(&state.config);
                drop(state);
                drop(old);
                config
            }
            Err(error) => {
                // `stamps` stays: the next connection tries again.
                let error = error.at(&self.origin);
                tracing::credentials(&error);
                state.reload_error = Some(error);
                Arc::clone(&state.config)
            }
        }
    }

    /// Forces the next connection to reload the files, changed or not. Call it when the server has rejected their
    /// contents.
    pub fn suspect(&self) {
        self.state.lock().suspected = Some(Instant::now());
    }

    /// Describes a TLS failure in one line, as [`explain`] does, and adds the last reload error. Also forces a
    /// reload, like [`suspect`](Self::suspect).
    pub fn failed(&self, error: &(dyn Error + 'static)) -> String {
        let mut state = self.state.lock();
        state.suspected = Some(Instant::now());
        match &state.reload_error {
            None => explain(error),
            Some(reload_error) => format!("{} (older files are in use: {reload_error})", explain(error)),
        }
    }
}

impl Config {
    /// The rustls configuration for this server, or `None` for http. It offers only `http/1.1`, reads certificate files once,
    /// and does not include a client certificate from an exec plugin.
    ///
    /// # Errors
    ///
    /// A certificate or key cannot be read or used. The message names the kubeconfig field.
    pub fn tls_config(&self) -> Result<Option<Arc<rustls::ClientConfig>>, ConfigError> {
        Ok(TlsSource::new(self, HttpVersion::Http1)?.map(|source| source.current()))
    }
}

impl fmt::Debug for TlsSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TlsSource").field("settings", &self.settings).finish_non_exhaustive()
    }
}

/// Returns `settings` with the current contents of its files.
fn read(settings: &TlsSettings) -> Result<TlsSettings, ConfigError> {
    let bytes = |field: &str, path: &Path| read_file(path, MAX_CREDENTIAL_FILE).map_err(|error| error.at(field));
    let mut read = settings.clone();
    if let Some(path) = &settings.files.ca {
        read.ca = Some(bytes("certificate-authority", path)?);
    }
    if let Some(path) = &settings.files.client_cert {
        read.client_cert = Some(bytes("client-certificate", path)?);
    }
    if let Some(path) = &settings.files.client_key {
        // Do not keep the UTF-8 error as a source: it contains the key.
        let text = String::from_utf8(bytes("client-key", path)?)
            .map_err(|_| fail("client-key: is not PEM (DER?); convert it with `openssl pkey -inform der`"))?;
        read.client_key = Some(Secret::new(text));
    }
    Ok(read)
}

/// The metadata of the CA, certificate and key files; `None` for a missing file.
type Stamps = [Option<Stamp>; 3];

/// The time and size detect a rewritten file. The identity detects a replaced one.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Stamp {
    modified: Option<SystemTime>,
    len: u64,
    /// The device, inode and ctime (seconds and nanoseconds).
    #[cfg(unix)]
    identity: (u64, u64, i64, i64),
}

fn stamps(files: &TlsFiles) -> Stamps {
    [&files.ca, &files.client_cert, &files.client_key].map(|path| path.as_deref().and_then(stamp))
}

fn stamp(path: &Path) -> Option<Stamp> {
    #[cfg(unix)]
    use std::os::unix::fs::MetadataExt;
    // Follow symlinks, because a mounted volume is updated by swapping them.
    let found = std::fs::metadata(path).ok()?;
    Some(Stamp {
        modified: found.modified().ok(),
        len: found.len(),
        #[cfg(unix)]
        identity: (found.dev(), found.ino(), found.ctime(), found.ctime_nsec()),
    })
}
