//! Acting as another user.

use super::credential_error;
use crate::base::error::ConfigError;
use crate::client::config::RESERVED;
use http::{HeaderName, HeaderValue};
use percent_encoding::utf8_percent_encode;
use std::collections::BTreeMap;

/// The user to act as, like `kubectl --as`. The authenticated user needs the `impersonate` permission.
///
/// ```
/// # use informer_runtime::client::config::{Config, Impersonation};
/// let mut auditor = Impersonation::new("auditor");
/// auditor.groups.push("readers".into());
/// let config = Config::from_url("https://10.0.0.1")?.with_impersonation(auditor);
/// # Ok::<(), informer_runtime::client::config::ConfigError>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[doc(alias = "ImpersonationConfig")]
pub struct Impersonation {
    /// The username (`as` in a kubeconfig). It must not be empty.
    pub user: String,
    /// The user's UID (`as-uid`).
    pub uid: Option<String>,
    /// The user's groups (`as-groups`).
    pub groups: Vec<String>,
    /// Extra fields for the authorizer (`as-user-extra`).
    pub extra: BTreeMap<String, Vec<String>>,
}

impl Impersonation {
    /// Acts as `user`, without a UID, groups or extra fields.
    pub fn new(user: impl Into<String>) -> Self {
        Impersonation { user: user.into(), uid: None, groups: Vec::new(), extra: BTreeMap::new() }
    }

    pub(crate) fn headers(&self) -> Result<Vec<(HeaderName, HeaderValue)>, ConfigError> {
        // The server ignores an empty header, and would run the request with our own rights.
        if self.user.trim().is_empty() {
            return Err(credential_error("impersonation needs a username; set `as`"));
        }
        let mut fields = vec![("user".to_owned(), &self.user)];
        fields.extend(self.uid.iter().map(|uid| ("uid".to_owned(), uid)));
        fields.extend(self.groups.iter().map(|group| ("group".to_owned(), group)));
        // The key becomes part of a header name, which the server percent-decodes.
        for (key, values) in &self.extra {
            fields.extend(values.iter().map(|value| (format!("extra-{}", utf8_percent_encode(key, RESERVED)), value)));
        }
        let header = |(name, value): (String, &String)| {
            let header = HeaderName::try_from(format!("impersonate-{name}"))
                .ok()
                .zip(HeaderValue::from_bytes(value.as_bytes()).ok());
            header.ok_or_else(|| credential_error(format!("the impersonated {name} is not valid in an HTTP header")))
        };
        fields.into_iter().map(header).collect()
    }
}
