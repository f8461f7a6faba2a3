//! TLS settings: whom to trust, and which client certificate to present.

use super::Secret;
use rustls::crypto::CryptoProvider;
use std::fmt;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::path::PathBuf;
use std::sync::Arc;

/// How the server is verified, and which client certificate is presented. Certificates and keys are PEM.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct TlsSettings {
    /// The trusted certificates. Without these or a CA file, the system roots are trusted.
    pub ca: Option<Vec<u8>>,
    /// The client certificate, followed by its intermediates.
    pub client_cert: Option<Vec<u8>>,
    /// The client's private key: PKCS #8, PKCS #1 or SEC1, not encrypted.
    pub client_key: Option<Secret>,
    /// The name to expect in the server's certificate, if not the host of the address.
    pub server_name: Option<String>,
    /// Accept any server certificate. Anyone on the network path can then pose as the server.
    pub insecure: bool,
    /// Files to reload the certificates and key from.
    pub files: TlsFiles,
    pub(crate) provider: Option<Provider>,
    /// Trust the system roots in addition to `ca`.
    pub(crate) add_system_roots: bool,
}

/// PEM files that are reloaded when they change. A file overrides the inline value, which is used while the file is
/// unreadable.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
#[non_exhaustive]
pub struct TlsFiles {
    /// The file for [`TlsSettings::ca`].
    pub ca: Option<PathBuf>,
    /// The file for [`TlsSettings::client_cert`].
    pub client_cert: Option<PathBuf>,
    /// The file for [`TlsSettings::client_key`].
    pub client_key: Option<PathBuf>,
}

impl fmt::Debug for TlsSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let size = |pem: &Option<Vec<u8>>| pem.as_ref().map(|pem| format!("{} bytes", pem.len()));
        f.debug_struct("TlsSettings")
            .field("ca", &size(&self.ca))
            .field("client_cert", &size(&self.client_cert))
            .field("client_key", &self.client_key)
            .field("server_name", &self.server_name)
            .field("insecure", &self.insecure)
            .field("files", &self.files)
            .finish()
    }
}

/// A rustls crypto provider that is marked as unwind safe, so that the settings stay so. That holds because it is never
/// mutated.
#[derive(Clone)]
pub(crate) struct Provider(pub(crate) Arc<CryptoProvider>);

impl UnwindSafe for Provider {}
impl RefUnwindSafe for Provider {}
