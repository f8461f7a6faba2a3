//! [`Certificate`]: the server's certificate, which can be replaced while it runs.

use crate::BoxError;
use crate::expiry::{Reminder, Validity};
use informer_runtime::__private::default_crypto_provider;
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};
use tokio::sync::watch;

const RELOAD_INTERVAL: Duration = Duration::from_secs(5);

/// The certificate for the next connection.
pub(crate) type Certificate = watch::Receiver<Loaded>;

/// A certificate chain that matches its key.
pub(crate) struct Loaded {
    pub(crate) config: Arc<ServerConfig>,
    /// `None` if the dates cannot be read.
    pub(crate) validity: Option<Validity>,
}

/// A certificate chain and its key, as PEM.
#[derive(PartialEq, Eq)]
pub(crate) struct Pair {
    pub(crate) chain: Vec<u8>,
    pub(crate) key: Vec<u8>,
}

/// Reads `tls.crt` and `tls.key`, and starts a task that follows their changes and warns of their expiry.
pub(crate) fn follow(folder: PathBuf) -> Result<Certificate, BoxError> {
    let first = Pair::read(&folder)?;
    let (sender, certificate) = watch::channel(first.load()?);
    tokio::spawn(async move {
        let mut last = Ok(first);
        let mut reminder = Reminder::default();
        loop {
            let now = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
            let validity = sender.borrow().validity;
            if let Some(warning) = validity.and_then(|validity| reminder.due(validity, now)) {
                tracing::warn!("{warning}");
            }
            tokio::time::sleep(RELOAD_INTERVAL).await;
            let pair = Pair::read(&folder);
            if pair == last {
                continue;
            }
            match pair.as_ref().map_err(String::clone).and_then(Pair::load) {
                Ok(loaded) => {
                    sender.send_replace(loaded);
                    tracing::info!("serving a new certificate");
                }
                Err(error) => tracing::warn!("{error}; the last good certificate stays in use"),
            }
            last = pair;
        }
    });
    Ok(certificate)
}

impl Pair {
    fn read(folder: &Path) -> Result<Pair, String> {
        let read = |name| {
            let file = folder.join(name);
            std::fs::read(&file).map_err(|error| format!("cannot read {}: {error}", file.display()))
        };
        Ok(Pair { chain: read("tls.crt")?, key: read("tls.key")? })
    }

    pub(crate) fn load(&self) -> Result<Loaded, String> {
        let chain = certificates(&self.chain).ok_or("tls.crt has no valid PEM certificate")?;
        let key = PrivateKeyDer::from_pem_slice(&self.key).map_err(|_| "tls.key has no valid, unencrypted PEM key")?;
        let validity = Validity::of(&chain);
        let config = ServerConfig::builder_with_provider(default_crypto_provider())
            .with_safe_default_protocol_versions()
            .and_then(|builder| builder.with_no_client_auth().with_single_cert(chain, key))
            .map_err(|error| format!("tls.crt and tls.key cannot be used together: {error}"))?;
        if validity.is_none() {
            tracing::warn!("cannot read the dates in tls.crt, so nothing will warn of its expiry");
        }
        Ok(Loaded { config: Arc::new(config), validity })
    }
}

/// `None` if there is none, or one is malformed.
pub(crate) fn certificates(pem: &[u8]) -> Option<Vec<CertificateDer<'static>>> {
    CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>().ok().filter(|chain| !chain.is_empty())
}
