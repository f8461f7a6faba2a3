//! Configuration errors.

use std::error::Error;
use std::fmt;
use std::sync::Arc;

/// The category of a [`ConfigError`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum ConfigErrorKind {
    /// No kubeconfig or service account was found.
    NotFound,
    /// A file could not be read.
    File,
    /// A kubeconfig is not YAML or JSON of the expected shape.
    Syntax,
    /// A field is invalid, or refers to an entry that does not exist.
    Field,
    /// The configuration needs a feature that is unsupported or forbidden.
    Unsupported,
    /// The URL of the server or proxy is invalid.
    Url,
    /// A certificate or key cannot be used.
    Tls,
    /// A token or password cannot be used or obtained.
    Credential,
}

/// An unusable configuration. The message is one line with the location, the problem and a fix, and shows no secret.
#[derive(Clone)]
pub struct ConfigError {
    kind: ConfigErrorKind,
    message: String,
    source: Option<Arc<dyn Error + Send + Sync>>,
}

impl ConfigError {
    pub(crate) fn new(kind: ConfigErrorKind, message: impl Into<String>) -> Self {
        ConfigError { kind, message: message.into(), source: None }
    }

    /// Error reporters print `source` after the message, so it must neither contain a secret nor repeat the message.
    pub(crate) fn caused_by(mut self, source: impl Error + Send + Sync + 'static) -> Self {
        self.source = Some(Arc::new(source));
        self
    }

    /// Prefixes the message with a location, such as `kubeconfig "a": user "b"`.
    pub(crate) fn at(mut self, place: impl fmt::Display) -> Self {
        self.message = format!("{place}: {}", self.message);
        self
    }

    /// The category of this error.
    pub fn kind(&self) -> ConfigErrorKind {
        self.kind
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&informer_core::__private::errors::shorten(&self.message))
    }
}

informer_core::debug_is_display!(ConfigError);

impl Error for ConfigError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        self.source.as_ref().map(|source| &**source as &(dyn Error + 'static))
    }
}
