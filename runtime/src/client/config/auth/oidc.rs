//! The settings and tokens of the `oidc` auth provider.

use super::{Secret, credential_error};
use crate::base::error::ConfigError;
use crate::base::sync::Mutex;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use informer_core::time::{Duration, Time};
use std::path::PathBuf;
use std::sync::{Arc, LazyLock, Weak};

/// The `oidc` auth provider of one kubeconfig user.
pub(crate) struct Oidc {
    pub(crate) issuer: String,
    pub(crate) client_id: String,
    pub(crate) client_secret: Option<Secret>,
    /// The issuer's CA; the system roots if `None`.
    pub(crate) ca: Option<Vec<u8>>,
    /// The kubeconfig and the user in it that hold the tokens.
    pub(crate) file: PathBuf,
    pub(crate) user: String,
    pub(crate) state: Arc<Mutex<OidcState>>,
}

/// The tokens in use, and those in the kubeconfig.
pub(crate) struct OidcState {
    pub(crate) current: OidcTokens,
    /// What the file held when it was last read. Older than `current` if the file is read-only.
    pub(crate) saved: OidcTokens,
}

impl OidcState {
    /// One state for all `Config`s that loaded the same tokens, which cannot share new ones through a read-only file.
    pub(crate) fn shared(file: PathBuf, user: &str, tokens: OidcTokens) -> Arc<Mutex<Self>> {
        type Entry = ((PathBuf, String, OidcTokens), Weak<Mutex<OidcState>>);
        static STATES: LazyLock<Mutex<Vec<Entry>>> = LazyLock::new(Mutex::default);

        let login = (file, user.to_owned(), tokens.clone());
        let mut states = STATES.lock();
        states.retain(|(_, state)| state.strong_count() > 0);
        states.iter().find(|(other, _)| *other == login).and_then(|(_, state)| state.upgrade()).unwrap_or_else(|| {
            let state = Arc::new(Mutex::new(OidcState { current: tokens.clone(), saved: tokens }));
            states.push((login, Arc::downgrade(&state)));
            state
        })
    }
}

/// An ID token and a refresh token.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct OidcTokens {
    pub(crate) id: Option<Secret>,
    pub(crate) refresh: Option<Secret>,
}

impl OidcTokens {
    /// The `exp` claim of the ID token, or zero without a token. The API server verifies the signature.
    pub(crate) fn expires(&self) -> Result<Time, ConfigError> {
        let Some(token) = &self.id else { return Ok(Time::ZERO) };
        let claim = || {
            let payload =
                BASE64_URL_SAFE_NO_PAD.decode(token.expose().split('.').nth(1)?.trim_end_matches('=')).ok()?;
            let claims: serde_json::Value = serde_json::from_slice(&payload).ok()?;
            Some(Time::ZERO + Duration::try_from_secs_f64(claims["exp"].as_f64()?).ok()?)
        };
        claim().ok_or_else(|| credential_error("the id-token is not a JWT with an expiry; log in again"))
    }
}
