//! Plumbing between this project's crates. It is not public API, and can change in any release.

/// Applying and pruning children.
pub mod children {
    pub use crate::operator::children::{
        Apply, ApplyMode, ApplyRequest, ApplyResponse, ApplyStep, CacheEntry, ChildMemory, Deletion, Dependents,
        Desired, ImmutableField, Parent, PatchFormat, PlannedWrite, Purpose, Refusal, Setting,
        built_in_immutable_fields, can_be_child, immutable_fields_in_schema, is_child_of, is_prunable_child_of,
        is_shared, shared_managers, unlocated_parent,
    };
}

/// The workers and metrics of a work queue.
pub mod queue {
    pub use crate::queue::ending::{AttemptEnd, end_attempt};

    use crate::queue::{Ticket, WorkQueue};
    use crate::time::Time;

    /// When the key of a new ticket became ready.
    pub fn queued_at<K>(queue: &WorkQueue<K>, ticket: &Ticket) -> Time {
        queue.queued_at(ticket)
    }
}

/// The deletions for which an acknowledged stream needs more than its notifications.
pub mod acked {
    use crate::controller::acked::{self, Acknowledged};
    use crate::event::Notification;
    use crate::object::Key;
    use crate::time::Time;

    /// Records a notification of a preloaded informer, whose initial objects count as delivered.
    pub fn tell_preloaded<T>(stream: &mut Acknowledged<T>, now: Time, notification: &Notification<T>) {
        acked::tell_preloaded(stream, now, notification);
    }

    /// Enqueues the delivered keys whose add and delete the ring has cancelled.
    pub fn enqueue_hidden_deletions<T>(stream: &mut Acknowledged<T>, now: Time, is_cached: &dyn Fn(&Key) -> bool) {
        acked::enqueue_hidden_deletions(stream, now, is_cached);
    }
}

/// Admission of keys, backoff, echoes and tracked reads.
pub mod controller {
    pub use crate::controller::admission::{
        Admission, Caches, Conditions, EarlyRuns, ExpectedEvent, HoldReason, KeyEvent, Rerun,
    };
    pub use crate::controller::backoff::Backoff;
    pub use crate::controller::concurrency::{Capacity, Concurrency, MANY_RUNS, QueueWait, RunId};
    pub use crate::controller::dependencies::{Dependencies, Query, index_values};
    pub use crate::controller::dispatch::{FOLLOW_UP_SOURCE, follow_up_after, next_timer, pending_follow_ups};
    pub use crate::controller::dispatch::{cancel_delay, enqueue_after, forget_key, retain_queued, skip_delays_until};
    pub use crate::controller::echoes::{Echoes, ParentUpdate, ParentWrite, StatusChange, StatusLoop};
    pub use crate::controller::ending::failure_cause;
    pub use crate::controller::outcome::{describe_failure, message_mut};
}

/// Decoding of objects.
pub mod decode {
    pub use crate::decode::codec::{decode_as_parents, filter_mut, is_saved_in_part, value_bytes};
    pub use crate::decode::filter::{Encoded, Filter};
    pub use crate::decode::job::fresh_objects;
    pub use crate::decode::parent::{
        Misfits, Probe, Variants, approximate_parent, check_parent, decode_parent, decode_status_fields, probe,
    };
    pub use crate::object::json::decode_json;
}

/// What error messages may say, and what error responses mean.
pub mod errors {
    pub use crate::redact::sources::describe_with_sources;
    pub use crate::redact::{MessageOrigin, redact};
    pub use crate::wire::status::may_be_applied;
}

/// Namespace sets, relists, indexes and versions.
pub mod informer {
    pub use crate::event::objects_of;
    pub use crate::informer::any_machine::AnyMachine;
    pub use crate::informer::namespaces::plumbing::{NamespacesExt, cluster_wide_with_fallback};
    pub use crate::informer::registry::by_type_id::ByTypeId;
    pub use crate::informer::untyped::ControlInput;
    pub use crate::object::identity::stored_version;
    pub use crate::reflector::awaiting_install::DiscoveryCache;
    pub use crate::reflector::failure::BUFFERING_ADVICE;
    pub use crate::reflector::probe_budget::{ProbeBudget, SharedProbeBudget};
    pub use crate::reflector::rollback::{Relist, Rollbacks};
    pub use crate::reflector::tuning::tune_for_custom_source;
    pub use crate::store::commit::{changes_namespaces, grow_key_table, left_out, outgrows_key_table};
    pub use crate::store::index::build::{has_label_index, namespaced_store};
}

/// The terms of a leader or a shard.
pub mod leader {
    pub use crate::leader::term::{ABORT_TIMEOUT, Activity, Holder, Term, TermAction, TermState};
    pub use crate::sharding::members::is_alone;
    pub use crate::sharding::outage::list_failed;
}

/// The permissions and CRDs that an operator needs.
pub mod needs {
    pub use crate::operator::needs::{
        Access, ControllerUse, Differences, ExpectedVersion, Findings, KindUse, Needs, Permission, PolicyRule, Reason,
        RulesReview, Served, Severity, StatusUse, Suspect, Usage, mark_release, roles,
    };
}

/// JSON numbers that do not depend on serde_json's features.
pub mod number {
    pub use crate::object::number::{PlainValue, canonical, parse_value};
}

/// Parsers of the API's dates and quantities.
pub mod parse {
    pub use crate::wire::date::parse_timestamp;
    pub use crate::wire::quantity::{canonical_quantity, quantity};
}

/// Projections.
pub mod projection {
    pub use crate::decode::codec::{projection_of, rewrites_json};
    pub use crate::decode::job::decode_unchanged_again;
    pub use crate::decode::projection::{decode, decode_protobuf};
    pub use crate::object::no_metadata::NoMetadata;
    pub use crate::object::projection::{AddTheFieldMetadataOrDeclareWithoutMetadata, Projection, protobuf_schema};
    pub use crate::object::protobuf::{FieldReport, UnknownField};
}

/// Plans.
pub mod plan {
    pub use crate::operator::plan::{
        Effect, Ending, ObjectName, Planner, mark_if_changed, restore_preconditions, restrict_status, restrict_warning,
    };
}

/// The readiness of children.
pub mod readiness {
    pub use crate::operator::readiness::{
        Clocks, Judge, READINESS_FIELDS, RECONCILE_FAILED, ReadinessMemory, ReadinessRule, StatusSchema,
    };
}

/// The state machine of a reconcile.
pub mod reconcile {
    pub use crate::reconcile::*;
}

/// Rollouts.
pub mod rollout {
    pub use crate::operator::rollout::{
        CREATION_NOTE, Census, Gating, ParentCache, ROLLOUT_ANNOTATION, ROLLOUT_FIELDS, RolloutEnding, RolloutPhase,
        RolloutRules, RolloutState, Slots, is_restored_child_of, restored_index_query, restored_index_values,
    };
}

/// A parent's status.
pub mod status {
    pub use crate::operator::status::{StatusReport, StatusUpdate, complete_definition, status_manager};
}
