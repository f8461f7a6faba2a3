//! What an operator's commands need of `informer-webhook`, and what they give it.

use super::flag_names::FlagNames;
use super::manifests::{ManifestOptions, account};
use super::{Program, Watched};
use crate::client::config::Config;
use crate::operators::manager::task::BoxError;
use informer_operator::Need;
use serde_json::Value;
use std::any::Any;
use std::net::SocketAddr;
use std::path::PathBuf;

/// The port of the webhooks in a Pod.
pub const WEBHOOK_PORT: u16 = 9443;

/// An operator's webhooks.
pub trait AnyWebhooks: Any + Send + Sync {
    /// The permissions of their ServiceAccount, in an operator with these CRDs.
    fn needs(&self, definitions: &[Value]) -> Vec<Need>;
    /// The warnings of the command `check` about the installed server `name`. It blocks.
    fn check(&self, config: Config, name: &str, definitions: &[Value]) -> Result<Vec<String>, BoxError>;
    /// The operator's CRDs, with their conversion.
    fn definitions(&self, installation: &Installation) -> Result<Vec<Value>, BoxError>;
    /// Their other objects. `deployment` is like the operator's, but has their name and command.
    fn objects(&self, installation: &Installation, deployment: Value) -> Result<Vec<Value>, BoxError>;
    /// Blocks until the server has stopped.
    fn serve(&self, options: ServeOptions) -> Result<(), BoxError>;
}

/// Where the webhooks are installed.
pub struct Installation {
    /// The name of the server's objects.
    pub name: String,
    /// Where the operator runs.
    pub namespace: Option<String>,
    /// The operator's namespaces. `None` means all.
    pub watched: Option<Vec<String>>,
    /// The PEM certificates that the API server is to trust. `None` leaves them to cert-manager.
    pub ca_bundle: Option<Vec<u8>>,
    /// The operator's CRDs.
    pub definitions: Vec<Value>,
    /// The server's ServiceAccount, roles and bindings.
    pub account: Vec<Value>,
    /// The server gets a PodDisruptionBudget.
    pub has_budget: bool,
    /// How flags are written in messages.
    pub flag_names: FlagNames,
}

/// The settings of the command `webhooks`.
pub struct ServeOptions {
    /// The name of the server's Service.
    pub name: String,
    /// That of `--listen`.
    pub address: Option<SocketAddr>,
    /// That of `--cert-dir`.
    pub certificate_folder: Option<PathBuf>,
    /// Only functions that read from the API server need it.
    pub config: Result<Config, BoxError>,
    /// The operator's CRDs.
    pub definitions: Vec<Value>,
}

impl Installation {
    /// The installation of the webhooks of `program`.
    ///
    /// # Errors
    ///
    /// If a name or a need is invalid.
    pub fn new(program: &Program, options: &ManifestOptions, definitions: Vec<Value>) -> Result<Self, BoxError> {
        let name = server_name(program);
        let watched = match &program.namespaces {
            Watched::All => None,
            Watched::Own => Some(Vec::from_iter(options.namespace.clone())),
            Watched::Named(names) => Some(names.clone()),
        };
        Ok(Installation {
            account: account(program, options, &name, watched.as_deref())?,
            name,
            namespace: options.namespace.clone(),
            watched,
            ca_bundle: options.webhook_ca.clone(),
            has_budget: options.has_webhook_budget,
            flag_names: options.flag_names.clone(),
            definitions,
        })
    }
}

/// The name of the server's objects. That of a Service has no dots.
pub(super) fn server_name(program: &Program) -> String {
    format!("{}-webhooks", program.name.replace('.', "-"))
}
