//! [`Rules`]: how the reconciles of one controller differ from those of another.

use crate::children::{Retention, is_built_in_group};
use crate::installation::Installation;
use crate::readiness::{Judge, ReadinessRule};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use informer_core::object::{Key, Resource};
use informer_core::time::Duration;
use serde_json::Value;

/// The settings of a `Reconciler`. The adapters' type of that name documents them.
#[derive(Default)]
pub struct Policy {
    /// The type of the condition that the library writes; `None` if it writes none.
    pub ready_type: Option<String>,
    /// That condition is this controller's, because the user has named it or has shown that the kind is the program's.
    pub owns_condition: bool,
    /// The parents' kind is the program's own, so only the deletion of a parent runs its cleanup.
    pub has_own_kind: bool,
    /// `status.observedGeneration` is another controller's.
    pub leaves_generation: bool,
    /// The controller has `Controller::only`.
    pub has_only: bool,
    /// The kinds that may be pruned although they hold data.
    pub prunable: Vec<Resource>,
    /// The kinds that the user has said to hold data. They are not pruned, even if they are `prunable` too.
    pub data_kinds: Vec<Resource>,
    /// The reconciler goes on after each failed apply, so what it has not stated in other namespaces is unwanted.
    pub prunes_other_namespaces: bool,
    /// After a complete reconcile, all of the library's own timers start a [`FollowUp`](super::FollowUp).
    pub skips_timer_reconciles: bool,
    /// The finalizer that the cleanup belongs to.
    pub finalizer: Option<String>,
    /// The controller may have a finalizer, although it does not see every parent.
    pub allows_hidden_parents: bool,
    /// Finalizers of earlier releases.
    pub retired_finalizers: Vec<String>,
    /// When a cleanup gives up, counted from the start of the deletion.
    pub cleanup_deadline: Option<Duration>,
}

impl Policy {
    pub(super) fn may_prune(&self, resource: &Resource) -> bool {
        includes(&self.prunable, resource) && !includes(&self.data_kinds, resource)
    }

    /// True if deleting `child` can delete data, whether or not [`may_prune`](Self::may_prune) allows that.
    pub(super) fn holds_data(&self, resource: &Resource, child: &Value) -> bool {
        includes(&self.data_kinds, resource) || Retention::of_child(resource, child) == Retention::HoldsData
    }

    /// Checks that the user has said whether an unwanted child of this kind may be deleted.
    ///
    /// # Errors
    ///
    /// If it is a custom kind, of which the library cannot know that. The message says what to declare. Also if the kind
    /// holds data and `allows_distant` children, whose passwords would be swept without them.
    pub fn check_children(&self, kind: &Resource, allows_distant: bool) -> Result<(), String> {
        if allows_distant && includes(&self.data_kinds, kind) {
            return Err(format!(
                "{kind} hold data, so they cannot be outside their parent's namespace; declare them with \
                 Controller::manages_kind, or make the parents' kind cluster-scoped"
            ));
        }
        if is_built_in_group(&kind.group) || includes(&self.prunable, kind) || includes(&self.data_kinds, kind) {
            return Ok(());
        }
        Err(format!(
            "it manages the custom kind {kind}, and nothing shows whether deleting such a child deletes data. Call \
             Reconciler::may_prune to delete one that is no longer applied, or Reconciler::holds_data to keep it; only \
             Child::outlive_parent keeps it after its parent. For \
             a DynamicObject, use may_prune_resource or holds_data_resource. If you only set shared fields on that \
             kind, either will do"
        ))
    }

    /// Notes that the kind of the `parents` is the program's own. A built-in kind never is.
    pub fn claim_kind(&mut self, parents: &Resource) {
        self.has_own_kind = !is_built_in_group(&parents.group);
        self.owns_condition |= self.has_own_kind;
    }

    /// Checks that the `Ready` of the `parents` is this controller's, if it is to write that.
    ///
    /// # Errors
    ///
    /// If they may be of another operator's kind. The message says what to declare.
    pub fn check_parents(&self, parents: &Resource) -> Result<(), String> {
        if self.ready_type.is_none() || self.owns_condition || is_built_in_group(&parents.group) {
            return Ok(());
        }
        Err(format!(
            "nothing shows that {parents} is this program's own kind, so the condition Ready may be another \
             operator's. If the kind is yours, call Reconciler::owns_status, or use Operator::crd with \
             Operator::controller. Otherwise call Reconciler::without_status or Reconciler::condition_type"
        ))
    }

    /// True if a parent that `Controller::only` rejects can have something to lose.
    pub fn tears_down(&self, has_children: bool) -> bool {
        self.has_only && (has_children || self.finalizers().next().is_some())
    }

    /// True if a leaving parent has to keep its finalizer for a later cleanup, because it is still alive.
    pub fn defers_cleanup(&self, is_terminating: bool) -> bool {
        self.has_own_kind && self.finalizer.is_some() && !is_terminating
    }

    /// The controller's finalizers, current and retired.
    pub fn finalizers(&self) -> impl Iterator<Item = &String> {
        self.finalizer.iter().chain(&self.retired_finalizers)
    }
}

fn includes(kinds: &[Resource], resource: &Resource) -> bool {
    kinds.iter().any(|kind| kind.group == resource.group && kind.plural == resource.plural)
}

/// The rules of one controller.
pub struct Rules {
    /// The resource of the parents.
    pub parents: Resource,
    /// The controller was started with `Controller::reconcile`. Any other reconciles by key, and has rules only for
    /// its reads.
    pub has_reconciler: bool,
    /// The settings of a `Reconciler`. They are empty for a controller that reconciles by key.
    pub policy: Policy,
    /// The Lease that distinguishes this installation of the operator from another.
    pub lease: Option<Key>,
    /// Set if the controller records its installation on its parents.
    pub installation: Option<Installation>,
}

impl Rules {
    /// The rules of a `Reconciler`, or without a `policy` those of a controller that reconciles by key.
    pub fn new(parents: Resource, policy: Option<Policy>) -> Self {
        Rules {
            parents,
            has_reconciler: policy.is_some(),
            policy: policy.unwrap_or_default(),
            lease: None,
            installation: None,
        }
    }

    /// True if a write of `Ready` also sets `status.observedGeneration`.
    pub fn writes_generation(&self) -> bool {
        !self.policy.leaves_generation
    }

    /// True if each reconcile ends with a write of the condition `Ready`. That of a built-in kind is the cluster's.
    pub fn writes_ready(&self) -> bool {
        self.policy.ready_type.is_some() && (self.policy.owns_condition || !is_built_in_group(&self.parents.group))
    }

    /// What needs the readiness of every child, if anything does.
    pub(super) fn readiness_reader(&self, has_rollout: bool) -> Option<&'static str> {
        if has_rollout { Some("its rollout") } else { self.writes_ready().then_some("the condition Ready") }
    }

    /// Checks that a kind of children can be cached as metadata only. `rule` is the user's for its readiness.
    ///
    /// # Errors
    ///
    /// If each complete reconcile would need the status of such a child. A custom kind passes unless it is known to have
    /// a status, because only its schema shows that.
    pub fn check_metadata_only(
        &self,
        kind: &Resource,
        rule: Option<&ReadinessRule>,
        has_rollout: bool,
    ) -> Result<(), String> {
        let judge = Judge::new(kind, rule, None);
        let reads_status = !judge.is_ready_without_status() && !judge.uses_schema();
        let Some(reader) = self.readiness_reader(has_rollout).filter(|_| reads_status) else { return Ok(()) };
        let alternative = if has_rollout { "" } else { ", or call Reconciler::without_status" };
        Err(format!(
            "it caches only metadata of {kind}, but {reader} needs their status; declare them with \
             Controller::manages_kind{alternative}"
        ))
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
