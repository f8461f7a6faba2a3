//! Fetches the credentials of a [`Config`]. This is above `config` because it needs TLS, and for OIDC an HTTP client.

use super::{oidc, tls};
use crate::client::config::auth::{Credential, Pending, Plugin, PluginKind, bearer};
use crate::client::config::{Config, ConfigError, Secret};
use std::sync::Arc;

impl Config {
    /// The `Authorization` header for a request that starts now: `Bearer …`, `Basic …`, or none.
    ///
    /// Pass `refresh` after a 401, to read the token file or run the plugin again. This call blocks while either happens.
    ///
    /// # Errors
    ///
    /// The token file cannot be read, the plugin fails, or the token or username is not valid in a header.
    pub fn authorization(&self, refresh: bool) -> Result<Option<Secret>, ConfigError> {
        if let (true, Some(plugin)) = (refresh, self.active_plugin()) {
            plugin.rejected(None);
        }
        let Some(pending) = self.request_credential() else { return self.static_authorization(refresh) };
        let header = pending.wait(None).and_then(|credential| credential.token.as_ref().map(bearer).transpose());
        header.map_err(|error| error.at(&self.origin))
    }

    /// Asks for the plugin's credential, and starts a fetch on its own thread if one is due. Does not block.
    pub(super) fn request_credential(&self) -> Option<Pending<'_>> {
        let plugin = self.active_plugin()?;
        Some(plugin.request(|| {
            let config = Config { plugin: None, exit_guard: None, ..self.clone() };
            move |plugin: &Arc<Plugin>| fetch(&config, plugin)
        }))
    }
}

fn fetch(config: &Config, plugin: &Arc<Plugin>) -> Result<Credential, ConfigError> {
    let credential = match &plugin.source {
        PluginKind::Oidc(settings) => oidc::fetch(config, settings)?,
        PluginKind::Exec(exec) => {
            // This thread holds the last reference once every client and configuration is dropped.
            let output = exec.run(config.exec_timeout, config.terminal, || Arc::strong_count(plugin) == 1)?;
            let certificate = output.certificate.map(|(chain, key)| tls::identity(&config.tls, chain.as_bytes(), &key));
            Credential::new(output.token, certificate.transpose()?, output.expires)
        }
    };
    // An unusable token is never sent, so no 401 would ever evict it from the cache.
    credential.token.as_ref().map(bearer).transpose()?;
    Ok(credential)
}
