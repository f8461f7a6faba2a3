//! TLS with the API server: the rustls configuration, certificate reloading, and error messages.
//!
//! The server's certificate is checked against the configured CA, or against the system roots if there is none.

mod client;
mod constraints;
mod diagnose;
pub(crate) mod provider;
mod reload;
mod verify;

pub use crate::client::config::{TlsFiles, TlsSettings};
pub use client::{client_config, server_name};
pub(crate) use client::{identity, with_certificate};
pub use diagnose::explain;
pub(crate) use diagnose::is_certificate_error;
pub use reload::TlsSource;
