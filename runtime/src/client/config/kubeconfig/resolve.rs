//! Turns the cluster and user of a context into a [`Config`].

use super::schema::{AuthProvider, Cluster, Exec, User, given};
use crate::base::error::{ConfigError, ConfigErrorKind};
use crate::base::sync::Mutex;
use crate::client::config::auth::{self, InteractiveMode, Oidc, OidcState, Plugin, PluginKind};
use crate::client::config::file::{self, absolute};
use crate::client::config::{
    BasicAuth, Config, Endpoint, Impersonation, Scheme, Secret, TlsFiles, TlsSettings, TokenFile, TokenSource,
};
use base64::{DecodeError, Engine};
use serde_json::{Value, json};
use std::path::Path;

/// Parses the field `server`. Like client-go, it drops a query and a fragment.
pub(super) fn parse_server(url: &str, scheme: Scheme) -> Result<Endpoint, ConfigError> {
    let without_query = url.split(['?', '#']).next().unwrap_or(url);
    // The cut may have split a password. The error for the whole URL does not quote it.
    Endpoint::parse_with(without_query, Some(scheme)).or_else(|_| Endpoint::parse_with(url, Some(scheme)))
}

impl Cluster {
    /// An anonymous configuration for this cluster, which is defined in `file`.
    pub(super) fn resolve(&self, file: &Path, origin: String) -> Result<Config, ConfigError> {
        let folder = folder_of(file);
        let Some(server) = given(self.server.clone()) else {
            let message = "field server: is not set; write https://host:port";
            return Err(ConfigError::new(ConfigErrorKind::Field, message));
        };
        let insecure = self.insecure_skip_tls_verify.unwrap_or(false);
        let ca_data = given(self.certificate_authority_data.clone());
        let ca_path = given(self.certificate_authority.clone());
        let scheme = if insecure || ca_data.is_some() || ca_path.is_some() { Scheme::Https } else { Scheme::Http };
        let server = parse_server(&server, scheme).map_err(|error| error.at("field server"))?;
        let ca = if server.is_tls() {
            bytes_of("certificate-authority", ca_data.as_deref(), ca_path.as_deref(), folder)?
        } else {
            None
        };
        if insecure && ca.is_some() {
            let message = "fields certificate-authority and insecure-skip-tls-verify contradict each other; remove one";
            return Err(ConfigError::new(ConfigErrorKind::Field, message));
        }
        let server_name = given(self.tls_server_name.clone());
        let files = TlsFiles {
            // Inline data overrides a path, and is never reloaded.
            ca: ca_path.filter(|_| ca.is_some() && ca_data.is_none()).map(|path| folder.join(path)),
            ..TlsFiles::default()
        };
        let tls = TlsSettings { ca, server_name, insecure, files, ..TlsSettings::default() };
        let disable_compression = self.disable_compression.unwrap_or(false);
        let config = Config { tls, disable_compression, ..Config::new(server, origin) };
        match self.proxy_url.as_ref().filter(|url| !url.is_empty()) {
            Some(url) => config.with_proxy(url.expose()).map_err(|error| error.at("field proxy-url")),
            None => Ok(config),
        }
    }

    /// The `spec.cluster` that an exec plugin can ask for.
    fn exec_info(&self, ca: Option<&[u8]>) -> Value {
        let mut extensions = self.extensions.iter().flatten().flatten();
        let extension = extensions.find(|entry| entry.name.as_deref() == Some("client.authentication.k8s.io/exec"));
        let fields = [
            ("server", json!(self.server)),
            ("tls-server-name", json!(self.tls_server_name)),
            ("insecure-skip-tls-verify", json!(self.insecure_skip_tls_verify)),
            ("certificate-authority-data", json!(ca.map(|ca| base64::prelude::BASE64_STANDARD.encode(ca)))),
            ("proxy-url", json!(self.proxy_url.as_ref().map(Secret::expose))),
            ("disable-compression", json!(self.disable_compression)),
            ("config", json!(extension.map(|entry| &entry.extension))),
        ];
        fields.into_iter().filter(|(_, value)| !value.is_null()).collect()
    }
}

impl User {
    /// Adds the user called `name`, who is defined in `file`, to the configuration of `cluster`.
    pub(super) fn resolve(
        mut self,
        name: &str,
        file: &Path,
        cluster: &Cluster,
        config: &mut Config,
    ) -> Result<(), ConfigError> {
        config.impersonation = self.take_impersonation();
        config.impersonation.as_ref().map(Impersonation::headers).transpose()?;
        // Like client-go, read no credentials for a server without TLS.
        if !config.server.is_tls() {
            return Ok(());
        }
        let source = match (self.exec.take(), self.auth_provider.take()) {
            (None, None) => None,
            (Some(exec), None) => {
                let exec = exec.resolve(folder_of(file), cluster.exec_info(config.tls.ca.as_deref()));
                Some(PluginKind::Exec(exec.map_err(|error| error.at("field exec"))?))
            }
            (None, Some(provider)) => {
                Some(PluginKind::Oidc(provider.resolve(file, name).map_err(|error| error.at("field auth-provider"))?))
            }
            (Some(_), Some(_)) => return Err(invalid("has both exec and auth-provider; keep one")),
        };
        config.plugin = source.map(Plugin::new);
        config.exit_guard = config.plugin.as_ref().and_then(Plugin::exit_guard);
        self.static_credentials(folder_of(file), config)
    }

    fn take_impersonation(&mut self) -> Option<Impersonation> {
        let extra = self.as_user_extra.take().into_iter().flatten();
        let impersonation = Impersonation {
            user: self.r#as.take().unwrap_or_default(),
            uid: given(self.as_uid.take()),
            groups: self.as_groups.take().unwrap_or_default(),
            extra: extra.map(|(key, values)| (key, values.unwrap_or_default())).collect(),
        };
        (impersonation != Impersonation::new("")).then_some(impersonation)
    }

    /// Copies the user's credentials that need no plugin into `config`. Relative paths start at `folder`.
    fn static_credentials(self, folder: &Path, config: &mut Config) -> Result<(), ConfigError> {
        let fail = |message| Err(invalid(message));
        let token = self.token.map(|token| Secret::new(token.expose().trim())).filter(|token| !token.is_empty());
        config.token = match (given(self.token_file).map(|path| folder.join(path)), token) {
            (Some(path), Some(token)) => TokenSource::File(TokenFile::with_fallback(path, token)),
            (Some(path), None) => TokenSource::file(path),
            (None, Some(token)) => TokenSource::Fixed(token),
            (None, None) => TokenSource::None,
        };
        let password = self.password.filter(|password| !password.is_empty());
        config.basic = match (given(self.username), password) {
            (None, None) => None,
            (None, Some(_)) => return fail("field password: there is no username for it; set username or remove it"),
            (Some(username), password) => {
                Some(BasicAuth { username, password: password.unwrap_or_else(|| Secret::new("")) })
            }
        };
        if config.basic.is_some() && !matches!(config.token, TokenSource::None) {
            return fail("has both a token and a username; keep one");
        }

        let certificate_data = given(self.client_certificate_data);
        let certificate_path = given(self.client_certificate);
        let certificate =
            bytes_of("client-certificate", certificate_data.as_deref(), certificate_path.as_deref(), folder)?;
        // A key that is left over beside another credential is not used.
        if certificate.is_none()
            && (config.plugin.is_some() || config.basic.is_some() || !matches!(config.token, TokenSource::None))
        {
            return Ok(());
        }
        let key_data = self.client_key_data.filter(|data| !data.is_empty());
        let key_path = given(self.client_key);
        let key = bytes_of("client-key", key_data.as_ref().map(Secret::expose), key_path.as_deref(), folder)?;
        match (&certificate, &key) {
            (Some(_), None) => {
                return fail("has a client-certificate and no client-key; add client-key or client-key-data");
            }
            (None, Some(_)) => {
                return fail(
                    "has a client-key and no client-certificate; add client-certificate or client-certificate-data",
                );
            }
            (Some(_), Some(_)) | (None, None) => {}
        }
        let file = |path: Option<String>| path.map(|path| folder.join(path));
        config.tls.files.client_cert = file(certificate_path).filter(|_| certificate_data.is_none());
        config.tls.files.client_key = file(key_path).filter(|_| key_data.is_none());
        config.tls.client_cert = certificate;
        config.tls.client_key = match key.map(String::from_utf8) {
            None => None,
            Some(Ok(text)) => Some(Secret::new(text)),
            // Do not keep the UTF-8 error as a source: it contains the key.
            Some(Err(_)) => {
                return fail("field client-key: is not PEM (DER?); convert it with `openssl pkey -inform der`");
            }
        };
        Ok(())
    }
}

impl Exec {
    /// Validates an `exec` section, and converts it to the plugin's settings.
    fn resolve(self, folder: &Path, cluster: Value) -> Result<auth::Exec, ConfigError> {
        let api_version = self.api_version.unwrap_or_default();
        if !matches!(api_version.strip_prefix("client.authentication.k8s.io/"), Some("v1" | "v1beta1")) {
            let message = "apiVersion must be client.authentication.k8s.io/v1 or client.authentication.k8s.io/v1beta1; \
                           update the tool that wrote this kubeconfig and run it again";
            return Err(ConfigError::new(ConfigErrorKind::Unsupported, message));
        }
        let command = given(self.command).ok_or_else(|| invalid("command is not set"))?;
        let interactive = match self.interactive_mode.as_deref() {
            None | Some("" | "IfAvailable") => InteractiveMode::IfAvailable,
            Some("Never") => InteractiveMode::Never,
            Some("Always") => InteractiveMode::Always,
            Some(_) => return Err(invalid("interactiveMode must be Never, IfAvailable or Always")),
        };
        let env = self.env.into_iter().flatten().flatten();
        let env: Option<_> = env.map(|entry| Some((given(entry.name)?, entry.value.unwrap_or_default()))).collect();
        Ok(auth::Exec {
            api_version,
            // A bare name is looked up in PATH.
            command: if command.contains(std::path::is_separator) {
                absolute(&folder.join(command))
            } else {
                command.into()
            },
            args: self.args.into_iter().flatten().map(Option::unwrap_or_default).collect(),
            env: env.ok_or_else(|| invalid("an entry of env has no name"))?,
            install_hint: given(self.install_hint),
            interactive,
            cluster: (self.provide_cluster_info == Some(true)).then_some(cluster),
            captured: Mutex::default(),
        })
    }
}

impl AuthProvider {
    /// Validates the `auth-provider` section of `user` in `file`. Only `oidc` is supported.
    fn resolve(&self, file: &Path, user: &str) -> Result<Oidc, ConfigError> {
        let name = self.name.as_deref().unwrap_or_default();
        if name != "oidc" {
            let plugin = match name {
                "gcp" => "the exec plugin gke-gcloud-auth-plugin",
                "azure" => "the exec plugin kubelogin",
                _ => "an exec plugin",
            };
            let message = format!("{name:?} is not supported, only \"oidc\" is; use {plugin}");
            return Err(ConfigError::new(ConfigErrorKind::Unsupported, message));
        }
        let required = |key| self.get(key).map(str::to_owned).ok_or_else(|| invalid(&format!("config has no {key}")));
        let ca = "idp-certificate-authority";
        Ok(Oidc {
            issuer: required("idp-issuer-url")?,
            client_id: required("client-id")?,
            client_secret: self.get("client-secret").map(Secret::new),
            // kubectl resolves this one path against the working directory.
            ca: bytes_of(ca, self.get("idp-certificate-authority-data"), self.get(ca), Path::new(""))?,
            file: absolute(file),
            user: user.to_owned(),
            state: OidcState::shared(absolute(file), user, self.tokens()),
        })
    }
}

fn invalid(message: &str) -> ConfigError {
    ConfigError::new(ConfigErrorKind::Field, message)
}

fn folder_of(file: &Path) -> &Path {
    file.parent().unwrap_or(Path::new(""))
}

/// Decodes the inline `<field>-data`, or else reads the file that `field` names, if either is set.
fn bytes_of(
    field: &str,
    data: Option<&str>,
    path: Option<&str>,
    folder: &Path,
) -> Result<Option<Vec<u8>>, ConfigError> {
    if let Some(data) = data {
        let dense: String = data.chars().filter(|c| !c.is_ascii_whitespace()).collect();
        // Do not keep the decoder's error as a source: it shows a byte of what may be a key.
        let decoded = base64::engine::general_purpose::STANDARD.decode(dense);
        return decoded.map(Some).map_err(|error| {
            let what = match error {
                DecodeError::InvalidByte(at, _) => format!("character {at}, white space not counted, is wrong"),
                DecodeError::InvalidLength(_) | DecodeError::InvalidLastSymbol { .. } | DecodeError::InvalidPadding => {
                    "it is cut off or badly padded".to_owned()
                }
            };
            let message = format!("field {field}-data: is not base64 ({what}); encode the PEM file with `base64 -w0`");
            ConfigError::new(ConfigErrorKind::Field, message)
        });
    }
    let Some(path) = path else { return Ok(None) };
    file::read(&folder.join(path), file::MAX_CREDENTIAL_FILE)
        .map(Some)
        .map_err(|error| error.at(format!("field {field}")))
}
