//! [`Rules`]: how the reconciles of one controller differ from those of another.

use crate::decode::parent::Misfits;
use crate::object::{Key, Resource};
use crate::operator::children::is_built_in_group;
use crate::operator::volumes::is_stateful_set;
use crate::time::Duration;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// The settings of a `Reconciler`. The adapters' type of that name documents them.
#[derive(Default)]
pub struct Policy {
    /// The type of the condition that the library writes; `None` if it writes none.
    pub ready_type: Option<String>,
    /// That condition is certainly this controller's, because the user has named it or has declared the parents' CRD.
    pub owns_condition: bool,
    /// The kinds that may be pruned although they hold data.
    pub prunable: Vec<Resource>,
    /// The reconciler goes on after each failed apply, so what it has not stated in other namespaces is unwanted.
    pub prunes_other_namespaces: bool,
    /// After a complete reconcile, the library's own timers start a [`FollowUp`](super::FollowUp).
    pub skips_timer_reconciles: bool,
    /// What becomes of a stored status value that does not fit its type.
    pub misfits: Misfits,
    /// The finalizer that the cleanup belongs to.
    pub finalizer: Option<String>,
    /// Finalizers of earlier releases.
    pub retired_finalizers: Vec<String>,
    /// When a cleanup gives up, counted from the start of the deletion.
    pub cleanup_deadline: Option<Duration>,
}

impl Policy {
    pub(super) fn may_prune(&self, resource: &Resource) -> bool {
        self.prunable.iter().any(|allowed| allowed.group == resource.group && allowed.plural == resource.plural)
    }

    /// The controller's finalizers, current and retired.
    pub fn finalizers(&self) -> impl Iterator<Item = &String> {
        self.finalizer.iter().chain(&self.retired_finalizers)
    }
}

/// How a controller was declared. Both forms use the same procedures.
///
/// | Subject | `Reconciler` | `Older` |
/// |---|---|---|
/// | Pruning | follows the reconciler's return | is a call of `prune_children` |
/// | The status | is reported, and written at the end | is a call of `set_status`, which states all fields |
/// | The rollout is asked | before a child is written or pruned | by `may_roll_out`, and for changes after that |
/// | A child that holds data | is neither pruned nor created twice, unless the user allows it | is like any other |
/// | A child that differs in each run | fails the call after some runs | is written each time |
/// | Shared fields that differ in each run | fail the call after some runs | do so too |
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Form {
    /// The controller was started with `Controller::reconcile`.
    Reconciler,
    /// Any other controller. Its function makes each call itself.
    Older,
}

impl Form {
    /// True for [`Form::Reconciler`].
    pub fn is_reconciler(self) -> bool {
        self == Form::Reconciler
    }
}

/// The rules of one controller.
pub struct Rules {
    /// The resource of the parents.
    pub parents: Resource,
    /// How the controller was declared.
    pub form: Form,
    /// The settings of a `Reconciler`. They are empty in the older form.
    pub policy: Policy,
    /// `status.observedGeneration` is this controller's.
    pub writes_generation: bool,
    /// The Lease that distinguishes this installation of the operator from another.
    pub lease: Option<Key>,
}

impl Rules {
    /// The rules of a `Reconciler`, or without a `policy` those of the older form.
    pub fn new(parents: Resource, policy: Option<Policy>, writes_generation: bool) -> Self {
        let form = if policy.is_some() { Form::Reconciler } else { Form::Older };
        Rules { parents, form, policy: policy.unwrap_or_default(), writes_generation, lease: None }
    }

    /// True if a controller with this kind of children needs a cache of claims.
    pub fn watches_claims_of(&self, children: &Resource) -> bool {
        self.form.is_reconciler() && is_stateful_set(children)
    }

    /// True if each reconcile ends with a write of the condition `Ready`. That of a built-in kind is the cluster's.
    pub fn writes_ready(&self) -> bool {
        self.policy.ready_type.is_some() && (self.policy.owns_condition || !is_built_in_group(&self.parents.group))
    }

    /// True if the parents may be another operator's, whose `Ready` then stays as it is.
    pub(super) fn yields_ready(&self) -> bool {
        self.writes_ready() && !self.policy.owns_condition
    }

    /// The type of the condition that says whether a parent is ready.
    pub(super) fn ready_type(&self) -> &str {
        self.policy.ready_type.as_deref().unwrap_or("Ready")
    }

    /// The type of the condition that warns about a parent's data.
    pub(super) fn data_intact_type(&self) -> String {
        let ready_type = self.ready_type();
        format!("{}DataIntact", ready_type.strip_suffix("Ready").unwrap_or(ready_type))
    }
}
