//! Plumbing between this project's crates. It is not public API, and can change in any release.

pub use crate::controller::admission::{Admission, Caches, Conditions, DropReason, Evidence, HoldReason, KeyEvent};
pub use crate::controller::admission::{EarlyRuns, Rerun};
pub use crate::controller::backoff::Backoff;
pub use crate::controller::dependencies::{Dependencies, Query, index_values};
pub use crate::controller::dispatch::{cancel_delay, enqueue_after, skip_delays_until};
pub use crate::controller::echoes::{Echoes, ParentUpdate, ParentWrite};
pub use crate::controller::ending::{AfterCleanup, Conclusion, ReconcileFacts, failure_cause};
pub use crate::controller::outcome::describe_failure;
pub use crate::decode::codec::decode_as_parents;
pub use crate::decode::parent::{Probe, decode_parent, decode_status_fields, probe};
pub use crate::escape::ShellWord;
pub use crate::informer::namespaces::plumbing::{MachineExt, NamespaceRounds, cluster_wide_with_fallback};
pub use crate::leader::term::{ABORT_TIMEOUT, Activity, Holder, Term, TermAction, TermState};
pub use crate::object::json::decode_json;
pub use crate::operator::children::{
    Alteration, Churn, Retention, Rewrites, Rival, is_workload, requires, restoration,
};
pub use crate::operator::children::{Applied, Apply, ApplyEvent, ApplyFailure, ApplyMode, ApplyRequest, ApplyResponse};
pub use crate::operator::children::{ApplyStep, CacheEntry, ChildObject, PatchFormat, PlannedWrite, Purpose, Setting};
pub use crate::operator::children::{
    ChildMemory, ConfirmedParent, CreatedChildren, Deletion, Dependents, Desired, Leftover, Note, Notes,
};
pub use crate::operator::children::{ImmutableField, built_in_immutable_fields, immutable_fields_in_schema};
pub use crate::operator::children::{
    Parent, Proof, Refusal, Stored, is_child_of, is_prunable_child_of, unlocated_parent,
};
pub use crate::operator::field_mask::FieldMask;
pub use crate::operator::needs::{Access, ControllerUse, ExpectedVersion, Findings, KindUse, Needs, Permission};
pub use crate::operator::needs::{PolicyRule, Reason, RulesReview, Served, Severity, StatusUse, roles};
pub use crate::operator::plan::{Effect, Ending, ObjectName, Planner, restrict_status, restrict_warning};
pub use crate::operator::plan::{mark_if_changed, restore_preconditions, stored_version};
pub use crate::operator::readiness::{Clocks, Judge, Judgement, ReadinessMemory, StatusSchema};
pub use crate::operator::readiness::{
    CombinedReadiness, NOT_APPLIED, READINESS_FIELDS, RECONCILE_FAILED, ReadinessRule,
};
pub use crate::operator::rollout::{CREATION_NOTE, HELD, ROLLOUT_ANNOTATION, ROLLOUT_CHILD_FIELDS, ROLLOUT_FIELDS};
pub use crate::operator::rollout::{Candidate, ChildWrite, Decision, RolloutEnding, RolloutEvent, StoredChild};
pub use crate::operator::rollout::{ParentCache, RolloutPhase, RolloutRules, RolloutState, Slots, StuckPod};
pub use crate::operator::rollout::{
    child_id, is_restored_child_of, restored_index_query, restored_index_values, stuck_pod_selector,
};
pub use crate::operator::status::status_manager;
pub use crate::operator::status::{
    DroppedFields, MigrationStep, ParentMigration, ProgressDelay, StatusFight, StatusReport, StatusTurn,
    complete_definition,
};
pub use crate::operator::status::{StatedFields, StatusDigest, StatusSource, StatusStep, StatusUpdate, StatusWrite};
pub use crate::redact::{MessageOrigin, redact};
pub use crate::reflector::awaiting_install::DiscoveryCache;
pub use crate::reflector::rollback::{Relist, Rollbacks};
pub use crate::sharding::outage::list_failed;
pub use crate::store::index::build::has_label_index;
pub use crate::wire::status::may_be_applied;

/// The state machine of a reconcile.
pub mod reconcile {
    pub use crate::reconcile::*;
}
