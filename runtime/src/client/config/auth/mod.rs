//! Credentials: tokens, passwords, exec plugins, the `oidc` auth provider, and impersonation.

mod exec;
mod impersonation;
mod oidc;
mod plugin;
mod process;
mod secret;
mod token;

pub(crate) use exec::{Exec, InteractiveMode};
pub use impersonation::Impersonation;
pub(crate) use oidc::{Oidc, OidcState, OidcTokens};
pub(crate) use plugin::{Credential, ExitGuard, Pending, Plugin, PluginKind, now};
pub(crate) use process::Terminal;
pub use secret::Secret;
pub use token::{TOKEN_FILE_PERIOD, TokenCell, TokenFile, TokenSource};

use crate::base::error::{ConfigError, ConfigErrorKind};
use base64::prelude::{BASE64_STANDARD, Engine};

/// A username and password for HTTP basic authentication.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct BasicAuth {
    /// The username. It must not contain a colon.
    pub username: String,
    /// The password.
    pub password: Secret,
}

impl BasicAuth {
    /// The header value, `Basic …`.
    pub(crate) fn header(&self) -> Secret {
        format!("Basic {}", BASE64_STANDARD.encode(format!("{}:{}", self.username, self.password.expose()))).into()
    }
}

/// The header value for a token, `Bearer …`.
pub(crate) fn bearer(token: &Secret) -> Result<Secret, ConfigError> {
    // A line break would let a token inject headers.
    match token.expose().bytes().position(|byte| !byte.is_ascii_graphic()) {
        _ if token.is_empty() => Err(credential_error("the token is empty; set a token or remove the setting")),
        Some(at) => Err(credential_error(format!(
            "the token cannot be sent: byte {at} is not visible ASCII; use the token alone"
        ))),
        None => Ok(format!("Bearer {}", token.expose()).into()),
    }
}

pub(crate) fn credential_error(message: impl Into<String>) -> ConfigError {
    ConfigError::new(ConfigErrorKind::Credential, message)
}
