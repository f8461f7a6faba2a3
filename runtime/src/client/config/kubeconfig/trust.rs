//! [`Trust`]: what a kubeconfig may make this process do.

use super::resolve::parse_server;
use super::schema::{Cluster, User};
use crate::base::error::{ConfigError, ConfigErrorKind};
use crate::client::config::Scheme;

/// The origin of a kubeconfig, which limits what it may refer to.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Trust {
    /// A string that may hold only inline data.
    Inline,
    /// A string that may also name local files and programs.
    Local,
    /// A file, which an auth provider can also write its new tokens to.
    File,
}

impl Trust {
    /// Call it before the cluster is resolved, which reads its files.
    pub(super) fn check_cluster(self, cluster: &Cluster) -> Result<(), ConfigError> {
        self.check_file("certificate-authority", &cluster.certificate_authority, "certificate-authority-data")?;
        let server = cluster.server.as_deref().and_then(|server| parse_server(server, Scheme::Https).ok());
        self.check_local(
            server.is_some_and(|server| server.unix_socket().is_some()),
            "server",
            "a Unix socket",
            "an https URL",
        )
    }

    /// Call it before the user is resolved, which reads its files.
    pub(super) fn check_user(self, user: &User) -> Result<(), ConfigError> {
        if user.auth_provider.is_some() && self != Trust::File {
            let message = "field auth-provider: needs a file to save refreshed tokens in; use a token, or, if you trust this \
                           kubeconfig, write it to a file and call Config::from_kubeconfig";
            return Err(ConfigError::new(ConfigErrorKind::Unsupported, message));
        }
        self.check_local(user.exec.is_some(), "exec", "a program", "token or client-certificate-data")?;
        self.check_file("client-certificate", &user.client_certificate, "client-certificate-data")?;
        self.check_file("client-key", &user.client_key, "client-key-data")?;
        self.check_file("tokenFile", &user.token_file, "token")
    }

    fn check_file(self, field: &str, path: &Option<String>, instead: &str) -> Result<(), ConfigError> {
        self.check_local(path.as_ref().is_some_and(|path| !path.is_empty()), field, "a file", instead)
    }

    fn check_local(self, is_set: bool, field: &str, what: &str, instead: &str) -> Result<(), ConfigError> {
        if !is_set || self != Trust::Inline {
            return Ok(());
        }
        let message = format!(
            "field {field}: names {what} on this machine, which is not allowed; use {instead}, or, if you trust this \
             kubeconfig, call Config::from_trusted_kubeconfig_str"
        );
        Err(ConfigError::new(ConfigErrorKind::Unsupported, message))
    }
}
