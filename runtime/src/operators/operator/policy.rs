//! [`Policy`]: how the library ends the reconciles of one controller.

use informer_core::Resource;
use informer_core::time::Duration;

/// The settings of a `Reconciler`. The adapters' type of that name documents them.
pub struct Policy {
    /// The type of the condition that the library writes; `None` if it writes no status.
    pub ready_type: Option<String>,
    /// The kinds that may be pruned although they hold data.
    pub prunable: Vec<Resource>,
    /// The finalizer that the cleanup belongs to.
    pub finalizer: Option<String>,
    /// Finalizers of earlier releases.
    pub retired_finalizers: Vec<String>,
    /// When a cleanup gives up, counted from the start of the deletion.
    pub cleanup_deadline: Option<Duration>,
    /// The client's default namespace, for an Event that the parent's no longer accepts.
    pub(crate) own_namespace: String,
}

impl Default for Policy {
    fn default() -> Self {
        Policy {
            ready_type: Some("Ready".into()),
            prunable: Vec::new(),
            finalizer: None,
            retired_finalizers: Vec::new(),
            cleanup_deadline: None,
            own_namespace: String::new(),
        }
    }
}

impl Policy {
    /// The controller's finalizers, current and retired.
    pub(super) fn finalizers(&self) -> impl Iterator<Item = &String> {
        self.finalizer.iter().chain(&self.retired_finalizers)
    }
}
