//! Plumbing between this project's crates. It is not public API, and can change in any release.

/// Applying and pruning children.
pub mod children {
    pub use crate::children::{
        Apply, ApplyMode, ApplyRequest, ApplyResponse, ApplyStep, CacheEntry, ChildMemory, Deletion, Dependents,
        Desired, DistantChild, ImmutableField, NAMESPACES, Parent, PatchFormat, PlannedWrite, Purpose, Refusal,
        Setting, built_in_immutable_fields, can_be_child, check_distant_kind, distant_index_value,
        immutable_fields_in_schema, is_child_of, is_prunable_child_of, is_shared, note_secrets, ownerless_index_value,
        shared_managers, unlocated_parent,
    };
}

/// Admission of keys, backoff, echoes and tracked reads.
pub mod controller {
    pub use crate::controller::admission::{
        Admission, Caches, Conditions, EarlyRuns, ExpectedEvent, HoldReason, KeyEvent, Rerun,
    };
    pub use crate::controller::backoff::Backoff;
    pub use crate::controller::concurrency::Concurrency;
    pub use crate::controller::dependencies::{Dependencies, Query};
    pub use crate::controller::echoes::{Echoes, ParentUpdate, ParentWrite, StatusChange, StatusLoop};
}

/// The terms of a leader or a shard.
pub mod leader {
    pub use crate::leader::elsewhere::{Holders, LeaseSearch, ListedLease};
    pub use crate::leader::term::{ABORT_TIMEOUT, Activity, Holder, Term, TermAction, TermState};
    pub use crate::sharding::members::is_alone;
    pub use crate::sharding::outage::list_failed;
}

/// The permissions and CRDs that an operator needs.
pub mod needs {
    pub use crate::needs::{
        Access, ControllerUse, Differences, ExpectedVersion, Findings, KindUse, Needs, Permission, PolicyRule,
        RELEASE_PREFIX, Reason, RulesReview, Served, Severity, StatusUse, Suspect, Usage, mark_release, roles,
    };
}

/// Plans.
pub mod plan {
    pub use crate::plan::{
        Effect, ObjectName, Planner, mark_if_changed, restore_preconditions, restrict_status, restrict_warning,
    };
}

/// The readiness of children.
pub mod readiness {
    pub use crate::readiness::{
        Clocks, Judge, READINESS_FIELDS, RECONCILE_FAILED, ReadinessMemory, ReadinessRule, StatusSchema,
        check_status_is_unread, differs_only_in_status,
    };
}

/// The state machine of a reconcile.
pub mod reconcile {
    pub use crate::reconcile::*;
}

/// Rollouts.
pub mod rollout {
    pub use crate::rollout::{
        CREATION_NOTE, Census, ParentCache, ROLLOUT_ANNOTATION, ROLLOUT_FIELDS, RolloutEnding, RolloutPhase,
        RolloutRules, RolloutState, Slots, is_restored_child_of, restored_index_query, restored_index_values,
    };
}

/// A parent's status.
pub mod status {
    pub use crate::status::{StatusReport, complete_definition, status_manager};
}

/// The versions of a CRD, and what their schemas prune.
pub mod versions {
    pub use crate::pruning::{IMPLICIT_MEMBERS, Member, Place};
    pub use crate::unconverted::check_unconverted_versions;
}

/// The assignment of shards to replicas.
pub mod sharding {
    pub use crate::sharding::*;
}
