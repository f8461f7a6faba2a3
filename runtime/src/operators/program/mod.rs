//! [`Program`]: the settings and CRDs of an `Operator`, which are the same on every runtime.
//!
//! An adapter's `Operator` is a `Program`, plus functions that set up the controllers. Its builder methods fill in the
//! program, which then provides:
//!
//! - [`Program::placement`]: the settings that each controller is set up with;
//! - [`Program::manager_options`]: the manager's election, and the permissions and CRDs that it checks;
//! - [`Program::definitions_for`]: the CRDs to install, with the schema of the library's status.
//!
//! With the feature `main`, the submodules add the command line, the logging and the manifests of `Operator::main`.

#[cfg(feature = "main")]
mod alerts;
#[cfg(feature = "main")]
mod command_line;
#[cfg(feature = "main")]
mod empty_values;
#[cfg(feature = "main")]
mod flag_names;
mod heartbeat;
#[cfg(feature = "main")]
mod invocation;
#[cfg(feature = "main")]
#[cfg(feature = "main")]
mod logging;
#[cfg(feature = "main")]
mod manifests;
#[cfg(feature = "main")]
mod own_flags;
#[cfg(feature = "main")]
mod policies;
#[cfg(feature = "main")]
mod protection;
#[cfg(feature = "main")]
mod webhooks;
#[cfg(feature = "main")]
mod yaml;

#[cfg(feature = "main")]
pub use flag_names::FlagNames;
#[cfg(feature = "async")]
pub(crate) use heartbeat::Heartbeat;
pub use heartbeat::heartbeat;
#[cfg(feature = "main")]
pub use invocation::{Invocation, NoFlags, Step};
#[cfg(feature = "main")]
pub use manifests::{ManifestOptions, crds, crds_with, manifests};
#[cfg(feature = "main")]
pub use webhooks::{AnyWebhooks, Installation, ServeOptions, WEBHOOK_PORT};

use crate::base::error::Error;
use crate::client::config::Config;
use crate::informers::informer::namespaces::checked_names;
use crate::operators::leader::LeaderElection;
use crate::operators::manager::lifecycle::exploration::AnyManager;
use crate::operators::manager::{ManagerCore, ManagerError, ManagerOptions};
use informer_core::__private::decode::{Probe, probe};
use informer_core::{Object, Resource};
use informer_operator::__private::needs::mark_release;
use informer_operator::__private::status::complete_definition;
use informer_operator::Need;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;

type AdjustOptions = Arc<dyn Fn(ManagerOptions) -> ManagerOptions + Send + Sync>;

type AdjustConfig = Arc<dyn Fn(Config) -> Config + Send + Sync>;

/// An operator without its controllers. The adapters' `Operator` documents the fields.
#[derive(Clone)]
pub struct Program {
    /// The default of the field manager, the Lease and the source of Events.
    pub name: String,
    /// For `--version`, and to recognize the CRDs of a later release.
    pub version: String,
    /// Where the parents and their related objects are.
    pub namespaces: Watched,
    /// False after `without_leader_election`.
    pub has_election: bool,
    /// The arguments of `Operator::options`. They are applied in order, after the defaults.
    pub adjustments: Vec<AdjustOptions>,
    /// The arguments of `Operator::config`, in order.
    pub config_adjustments: Vec<AdjustConfig>,
    /// The resources that have a controller.
    parents: Vec<ParentKind>,
    /// The arguments of `Operator::need`: the permissions of direct API calls.
    pub needed: Vec<Need>,
    /// The arguments of `Operator::waive`: permissions that are neither checked nor printed.
    pub waived: Vec<Need>,
    /// A sharded controller runs as an ordinary one, on all parents. The test kit's explorer sets this.
    pub ignores_shards: bool,
    /// Set by `informer-webhook`.
    #[cfg(feature = "main")]
    pub webhooks: Option<Arc<dyn AnyWebhooks>>,
    /// The command `crds` leaves out `Operator::setup`, which may need what only the operator's Pod has.
    skips_setup: bool,
    /// The arguments of `Operator::crd`, which cannot fail. An invalid one is reported when the CRDs are used.
    definitions: Vec<Result<Value, String>>,
}

/// The parents of one controller.
#[derive(Clone)]
struct ParentKind {
    resource: Resource,
    /// Checks whether a JSON document fits the controller's Rust type.
    probe: Probe,
}

/// The namespaces of an operator.
#[derive(Clone)]
pub enum Watched {
    /// The whole cluster.
    All,
    /// The namespace of the operator's Pod, or of its kubeconfig context.
    Own,
    /// These namespaces. [`Program::placement`] validates them.
    Named(Vec<String>),
}

/// The settings of a [`Program`] that each controller of one manager is set up with.
#[derive(Clone)]
pub struct Placement {
    /// The operator's name.
    pub name: String,
    /// The namespaces to watch. `None` means the whole cluster.
    pub namespaces: Option<BTreeSet<String>>,
    /// The kinds of parents whose CRDs the operator declares. Their `Ready` is certainly not another controller's.
    pub own_parents: Vec<Resource>,
    /// A sharded controller runs as an ordinary one, on all parents.
    pub ignores_shards: bool,
    /// The functions of `Operator::setup` are not called.
    pub skips_setup: bool,
}

impl Program {
    /// An operator with the defaults.
    pub fn new(name: &str, version: &str) -> Self {
        Program {
            name: name.into(),
            version: version.into(),
            namespaces: Watched::All,
            has_election: true,
            adjustments: Vec::new(),
            config_adjustments: Vec::new(),
            parents: Vec::new(),
            needed: Vec::new(),
            waived: Vec::new(),
            ignores_shards: false,
            #[cfg(feature = "main")]
            webhooks: None,
            skips_setup: false,
            definitions: Vec::new(),
        }
    }

    /// Records that a controller reconciles `resource` as the type `T`.
    pub fn add_parents<T: Object>(&mut self, resource: Resource) {
        self.parents.push(ParentKind { resource, probe: probe::<T> });
    }

    /// Adds a CustomResourceDefinition.
    pub fn add_definition(&mut self, definition: &dyn erased_serde::Serialize) {
        let parsed = match serde_json::to_value(definition) {
            Ok(definition) if is_definition(&definition) => Ok(definition),
            Ok(_) => Err("it is not a CustomResourceDefinition with spec.versions".into()),
            Err(error) => Err(error.to_string()),
        };
        self.definitions.push(parsed);
    }

    /// The CRDs. Those of parents get the status subresource, the schema of the conditions, and printer columns.
    ///
    /// # Errors
    ///
    /// If an argument of `Operator::crd` was not a CRD.
    pub fn definitions(&self) -> Result<Vec<Value>, Error> {
        self.completed_definitions(&[])
    }

    /// The CRDs to install: [`definitions`](Self::definitions), with a default status for the parents whose
    /// `observedGeneration` a controller of `manager` writes, if their schema and type accept one. Deployers would take
    /// a parent without a status for ready.
    ///
    /// # Errors
    ///
    /// If a CRD or a declaration is invalid.
    pub fn definitions_for(&self, manager: &mut ManagerCore) -> Result<Vec<Value>, Error> {
        let needs = manager.declare_needs().map_err(|error| Error::InvalidSpec(error.to_string()))?;
        self.completed_definitions(&needs.observed_parents)
    }

    /// The library writes the `status.observedGeneration` of `observed_parents`.
    fn completed_definitions(&self, observed_parents: &[Resource]) -> Result<Vec<Value>, Error> {
        let mut definitions = Vec::new();
        for definition in self.definitions.iter().cloned() {
            let mut definition =
                definition.map_err(|why| Error::InvalidSpec(format!("invalid argument of Operator::crd: {why}")))?;
            let is_defined = |kind: &Resource| defines(&definition, kind);
            let parents = self.parents.iter().filter(|parent| is_defined(&parent.resource));
            let probes = Vec::from_iter(parents.map(|parent| parent.probe));
            if !probes.is_empty() {
                let has_observed_generation = observed_parents.iter().any(is_defined);
                complete_definition(&mut definition, has_observed_generation, &probes);
            }
            definitions.push(definition);
        }
        Ok(definitions)
    }

    /// Writes the operator's name and version into the CRDs, so that a replica recognizes those of a later release.
    /// The test kit installs them without, because each update of a CRD ends the watches of its kind.
    fn with_release_mark(&self, mut definitions: Vec<Value>) -> Vec<Value> {
        for definition in &mut definitions {
            mark_release(definition, &self.name, &self.version);
        }
        definitions
    }

    /// The options of the operator's manager, with its needs.
    ///
    /// # Errors
    ///
    /// If an argument of `Operator::crd` was not a CRD.
    pub fn manager_options(&self, placement: &Placement) -> Result<ManagerOptions, ManagerError> {
        let mut options = self.options();
        let needs = &mut options.needs;
        needs.needed.extend_from_slice(&self.needed);
        needs.waived.extend_from_slice(&self.waived);
        let definitions = self.definitions().map_err(|error| ManagerError::InvalidOptions(error.to_string()))?;
        needs.definitions.extend(self.with_release_mark(definitions));
        needs.namespaces.clone_from(&placement.namespaces);
        Ok(options)
    }

    fn options(&self) -> ManagerOptions {
        let mut options = ManagerOptions::new().standby_on_lease_loss().check_needs(true);
        if self.has_election {
            options = options.leader_election(LeaderElection::new(&self.name));
        }
        for adjust in &self.adjustments {
            options = adjust(options);
        }
        options.without_unused_endpoints()
    }

    /// Resolves the settings for a client with this configuration.
    ///
    /// # Errors
    ///
    /// If a namespace is invalid, or the list of them is empty.
    pub fn placement(&self, config: &Config) -> Result<Placement, ManagerError> {
        let names = match &self.namespaces {
            Watched::All => None,
            Watched::Own => Some(vec![config.namespace.clone()]),
            Watched::Named(names) if names.is_empty() => {
                return Err(ManagerError::InvalidOptions("the list of namespaces is empty".into()));
            }
            Watched::Named(names) => Some(names.clone()),
        };
        let namespaces = names.map(checked_names).transpose();
        let is_own = |kind: &&Resource| self.definitions.iter().flatten().any(|definition| defines(definition, kind));
        Ok(Placement {
            own_parents: self.parents.iter().map(|it| &it.resource).filter(is_own).cloned().collect(),
            name: self.name.clone(),
            namespaces: namespaces.map_err(|error| ManagerError::InvalidOptions(error.to_string()))?,
            ignores_shards: self.ignores_shards,
            skips_setup: self.skips_setup,
        })
    }
}

/// The `Operator` of any runtime, for `informer-testkit` and the manifests.
pub trait AnyOperator: Clone + 'static {
    /// The runtime's `Manager`.
    type Manager: AnyManager;

    /// Its settings.
    fn program(&mut self) -> &mut Program;
    /// Calls `Client::connect`.
    fn connect(config: Config) -> Result<<Self::Manager as AnyManager>::Client, Error>;
    /// Calls `Operator::manager`.
    fn build(&self, client: <Self::Manager as AnyManager>::Client) -> Result<Self::Manager, ManagerError>;
}

fn is_definition(object: &Value) -> bool {
    object["kind"] == "CustomResourceDefinition" && object["spec"]["versions"].is_array()
}

fn defines(definition: &Value, kind: &Resource) -> bool {
    definition["spec"]["group"] == *kind.group && definition["spec"]["names"]["plural"] == *kind.plural
}
