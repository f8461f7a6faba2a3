//! Where the bearer token of a request comes from.
//!
//! The token is read at the start of each request, so a change does not interrupt open streams. A file is read at most
//! every [`TOKEN_FILE_PERIOD`], because the kubelet replaces tokens long before they expire, and again after a 401.

#[cfg(all(test, shuttle))]
mod schedules;

use super::secret::Secret;
use crate::base::error::{ConfigError, ConfigErrorKind};
use crate::base::sync::{Arc, Mutex};
use crate::client::config::file;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// How long the content of a token file is cached. client-go uses 50 s.
pub const TOKEN_FILE_PERIOD: Duration = Duration::from_secs(60);

/// A cached token that expires within this time may have expired when the caller goes on to use it.
#[cfg(feature = "async")]
const EXPIRY_MARGIN: Duration = Duration::from_secs(1);

/// Where the bearer token comes from.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub enum TokenSource {
    /// No token. Requests are anonymous, or use a client certificate, a password or a plugin.
    #[default]
    None,
    /// A token that never changes.
    Fixed(Secret),
    /// A token that your code replaces at run time.
    Shared(TokenCell),
    /// A token in a file that another process updates.
    File(TokenFile),
}

impl TokenSource {
    /// A token that is read from `path`, as [`TokenFile::new`].
    pub fn file(path: impl Into<PathBuf>) -> Self {
        TokenSource::File(TokenFile::new(path))
    }

    /// The token to send now, if any. Pass `force` after a 401, to read a file again immediately.
    ///
    /// # Errors
    ///
    /// The token file is unreadable or empty, and either `force` is set or no earlier token is cached.
    pub fn current(&self, force: bool) -> Result<Option<Secret>, ConfigError> {
        match self {
            TokenSource::None => Ok(None),
            TokenSource::Fixed(token) => Ok(Some(token.clone())),
            TokenSource::Shared(cell) => Ok(cell.get()),
            TokenSource::File(file) => file.current_at(Instant::now(), force).map(Some),
        }
    }

    /// True if a call of [`current`](Self::current) right after `now` may read a file.
    #[cfg(feature = "async")]
    pub(crate) fn may_read_file(&self, now: Instant, force: bool) -> bool {
        let TokenSource::File(file) = self else { return false };
        force || file.fresh_token(now + EXPIRY_MARGIN).is_none()
    }
}

/// A token that can be replaced while informers run; clones share it.
///
/// ```
/// # use informer_runtime::client::config::{Config, TokenCell};
/// let cell = TokenCell::new("first");
/// let config = Config::from_url("https://10.0.0.1")?.with_token_source(cell.clone());
/// cell.set("second");
/// assert_eq!(config.authorization(false)?.unwrap().expose(), "Bearer second");
/// # Ok::<(), informer_runtime::client::config::ConfigError>(())
/// ```
#[derive(Clone, Debug, Default)]
pub struct TokenCell(Arc<Mutex<Option<Secret>>>);

impl TokenCell {
    /// A cell that holds `token`. [`TokenCell::default`] holds none: requests are anonymous until one is set.
    pub fn new(token: impl Into<Secret>) -> Self {
        TokenCell(Arc::new(Mutex::new(Some(token.into()))))
    }

    /// Replaces the token: requests that start from now on carry it.
    pub fn set(&self, token: impl Into<Secret>) {
        let old = self.0.lock().replace(token.into());
        drop(old);
    }

    /// The current token.
    pub fn get(&self) -> Option<Secret> {
        self.0.lock().clone()
    }
}

impl From<TokenCell> for TokenSource {
    fn from(cell: TokenCell) -> Self {
        TokenSource::Shared(cell)
    }
}

/// A token file. Clones share the cached token.
#[derive(Clone)]
pub struct TokenFile {
    path: PathBuf,
    last: Arc<Mutex<Option<CachedToken>>>,
}

/// The token that was last read from a file.
struct CachedToken {
    token: Secret,
    /// When the read started. `None` for a fallback token, which is used only while the file cannot be read.
    at: Option<Instant>,
}

impl TokenFile {
    /// The file at `path`. It is read on first use, and surrounding whitespace is removed.
    pub fn new(path: impl Into<PathBuf>) -> Self {
        TokenFile { path: path.into(), last: Arc::default() }
    }

    /// As [`new`](Self::new), with a token to use until the file can be read (kubeconfigs may give both).
    pub fn with_fallback(path: impl Into<PathBuf>, token: impl Into<Secret>) -> Self {
        let last = Some(CachedToken { token: token.into(), at: None });
        TokenFile { path: path.into(), last: Arc::new(Mutex::new(last)) }
    }

    /// Where the token is read from.
    pub fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn make_path_absolute(&mut self) {
        self.path = file::absolute(&self.path);
    }

    /// Returns the token at `now`. A failed read falls back to the cached token, because the file may be in the middle
    /// of an update, unless `force` says that the server rejected that token.
    fn current_at(&self, now: Instant, force: bool) -> Result<Secret, ConfigError> {
        self.current_by(now, force, TokenFile::read)
    }

    /// Returns the cached token, or calls `read` if that is too old or `force` is set.
    fn current_by(
        &self,
        now: Instant,
        force: bool,
        read: impl FnOnce(&Self) -> Result<Secret, ConfigError>,
    ) -> Result<Secret, ConfigError> {
        if !force && let Some(token) = self.fresh_token(now) {
            return Ok(token);
        }
        // Read outside the lock, so that a hanging network mount does not block callers that have a cached token.
        let read = read(self);
        let mut last = self.last.lock();
        match (read, &*last) {
            // A read that started after ours wins. Otherwise our result could bring a rejected token back.
            (_, Some(CachedToken { token, at: Some(at) })) if *at > now => Ok(token.clone()),
            (Ok(token), _) => {
                let old = last.replace(CachedToken { token: token.clone(), at: Some(now) });
                drop(last);
                drop(old);
                Ok(token)
            }
            (Err(_), Some(last)) if !force => Ok(last.token.clone()),
            (Err(error), _) => Err(error),
        }
    }

    /// The cached token, unless it is too old at `now`.
    fn fresh_token(&self, now: Instant) -> Option<Secret> {
        let last = self.last.lock();
        let cached = last.as_ref()?;
        (now.saturating_duration_since(cached.at?) < TOKEN_FILE_PERIOD).then(|| cached.token.clone())
    }

    fn read(&self) -> Result<Secret, ConfigError> {
        let place = || format!("token file {:?}", self.path);
        let fail = |message| ConfigError::new(ConfigErrorKind::Credential, message).at(place());
        let bytes = file::read(&self.path, file::MAX_CREDENTIAL_FILE).map_err(|error| error.at("token file"))?;
        let text = String::from_utf8(bytes).map_err(|_| fail("is not text; put the bare token in it"))?;
        match text.trim() {
            "" => Err(fail("is empty; put the bare token in it")),
            token => Ok(Secret::new(token)),
        }
    }
}

impl fmt::Debug for TokenFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TokenFile").field(&self.path).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::config::scratch::Scratch;

    #[test]
    fn token_file_is_cached_for_one_minute() {
        let dir = Scratch::new();
        let file = TokenFile::new(dir.write("token", "one\n"));
        let start = Instant::now();
        assert_eq!(file.current_at(start, false).unwrap().expose(), "one");
        dir.write("token", "two\n");
        let soon = start + TOKEN_FILE_PERIOD - Duration::from_nanos(1);
        assert_eq!(file.current_at(soon, false).unwrap().expose(), "one");
        assert_eq!(file.clone().current_at(start + TOKEN_FILE_PERIOD, false).unwrap().expose(), "two");
        dir.write("token", "three\n");
        assert_eq!(file.current_at(start + TOKEN_FILE_PERIOD, false).unwrap().expose(), "two", "clones share the read");
    }

    #[test]
    #[cfg(feature = "async")]
    fn token_file_may_be_read_unless_a_fresh_token_is_cached() {
        let dir = Scratch::new();
        let file = TokenFile::with_fallback(dir.write("token", "one"), "fallback");
        let source = TokenSource::File(file.clone());
        let start = Instant::now();
        assert!(source.may_read_file(start, false), "a fallback is not fresh");
        file.current_at(start, false).unwrap();
        assert!(!source.may_read_file(start, false) && source.may_read_file(start, true));
        assert!(source.may_read_file(start + TOKEN_FILE_PERIOD - EXPIRY_MARGIN, false));
        assert!(!TokenSource::None.may_read_file(start, true));
    }

    #[test]
    fn forced_refresh_rereads_the_token_file() {
        let dir = Scratch::new();
        let source = TokenSource::file(dir.write("token", "one"));
        assert_eq!(source.current(false).unwrap().unwrap().expose(), "one");
        dir.write("token", "two");
        assert_eq!(source.current(false).unwrap().unwrap().expose(), "one");
        assert_eq!(source.current(true).unwrap().unwrap().expose(), "two");
    }

    #[test]
    fn cached_token_covers_an_unreadable_file_unless_it_was_rejected() {
        let dir = Scratch::new();
        let path = dir.write("token", "one");
        let file = TokenFile::new(&path);
        let start = Instant::now();
        assert_eq!(file.current_at(start, false).unwrap().expose(), "one");
        std::fs::remove_file(&path).unwrap();
        assert_eq!(file.current_at(start + 2 * TOKEN_FILE_PERIOD, false).unwrap().expose(), "one");
        let error = file.current_at(start, true).unwrap_err().to_string();
        assert!(error.starts_with("token file: cannot read ") && error.contains("check the path"), "{error}");
    }

    /// Regression test for a kube-rs bug: its client hung because it held a lock while it reloaded the token.
    #[cfg(unix)]
    #[test]
    fn slow_token_reload_does_not_block_cached_reads() {
        let dir = Scratch::new();
        let path = dir.write("token", "one");
        let file = TokenFile::new(&path);
        let start = Instant::now();
        assert_eq!(file.current_at(start, false).unwrap().expose(), "one");
        std::fs::remove_file(&path).unwrap();
        // Opening a pipe waits for a writer.
        assert!(std::process::Command::new("mkfifo").arg(&path).status().unwrap().success());
        let hanging = file.clone();
        let reader = std::thread::spawn(move || hanging.current_at(start + TOKEN_FILE_PERIOD, false));
        // This would block if the read held the lock.
        assert_eq!(file.current_at(start, false).unwrap().expose(), "one");
        std::fs::write(&path, "two").unwrap();
        assert_eq!(reader.join().unwrap().unwrap().expose(), "two");
    }

    #[test]
    fn empty_token_file_error_names_the_file() {
        let dir = Scratch::new();
        let path = dir.write("token", " \n");
        let error = TokenSource::file(&path).current(false).unwrap_err();
        assert_eq!(error.kind(), ConfigErrorKind::Credential);
        assert_eq!(error.to_string(), format!("token file {path:?}: is empty; put the bare token in it"));
    }

    #[test]
    fn fallback_token_is_used_only_while_the_file_is_unreadable() {
        let dir = Scratch::new();
        let path = dir.path().join("late");
        let source = TokenSource::File(TokenFile::with_fallback(&path, "spare"));
        assert_eq!(source.current(false).unwrap().unwrap().expose(), "spare");
        dir.write("late", "from the file");
        assert_eq!(source.current(false).unwrap().unwrap().expose(), "from the file");
    }
}
