//! Applies and prunes children.
//!
//! After any sequence of specs, and of edits by others, an exact part equals that of a new parent with the last spec,
//! or `Ready` says why not. Released fields and the values that the server allocates are exempt.
//!
//! [`Apply`] is the state machine of one call. It asks [`step`] which write, if any, the stored object needs.
//! [`leftover`] decides about the children that are no longer applied.
//!
//! A write to the child has the version that it was decided on as a precondition. The TTL of a finished Job, and the
//! notes on the parent, have only a uid. Every delete is a [`Deletion`], which takes a proof.
//!
//! | Term | Meaning |
//! |---|---|
//! | [exact] part | A part in which others may add nothing. What they have added there is removed. |
//! | [implied] field | A field that the server derives from another one, but only while it is unset |
//! | [marker] | The annotation `informer-child`, which names a child's parent, field manager and content hash |
//! | [distant] child | A child of a namespaced parent outside that parent's namespace |
//! | [note] | An annotation of the parent, with what must be known about a child when that does not exist |
//! | released field | A field that is left to other clients. Its value is [carried](carry) over to a new object. |
//! | [tracking] key | A deployer's label or annotation on the parent. A child that has it too has [inherited] it. |
//! | stated, live | The child as we want it, which [render] may adjust, and as the server or the cache has it |

mod annotations;
mod apply;
mod bodies;
mod candidates;
mod carry;
mod child;
mod churn;
mod clone;
mod coverage;
mod created;
mod deletion;
mod desired;
mod distant;
mod drift;
mod escalation;
mod exact;
mod fight;
mod former_parent;
mod immutable;
mod implied;
mod inherited;
mod known_fields;
mod leftover;
mod marker;
mod memory;
mod note;
mod ownerless;
mod ownership;
mod parent;
mod policy;
mod refusal;
mod relation;
mod release;
mod render;
mod rendered;
mod repair;
mod restore;
mod retention;
mod rival;
mod secret;
mod selector;
mod shared;
mod step;
#[cfg(test)]
mod tests;
mod tracking;
mod unset_labels;
mod withdrawal;
mod zero_replicas;

pub(crate) use apply::{Alteration, Applied, ApplyEvent, ApplyFailure, ChildObject};
pub use apply::{Apply, ApplyMode, PatchFormat, PlannedWrite, Purpose, Setting};
pub use apply::{ApplyRequest, ApplyResponse, ApplyStep, CacheEntry};
pub use candidates::can_be_child;
pub use child::{Child, Dependents, IntoChild};
pub(crate) use churn::{Churn, Stability};
pub(crate) use coverage::count_owned_fields;
pub(crate) use created::CreatedChildren;
pub use deletion::Deletion;
pub(crate) use deletion::Proof;
pub use desired::Desired;
pub(super) use distant::distant_parent;
pub use distant::{DistantChild, NAMESPACES, check_distant_kind, distant_index_value};
pub(crate) use fight::Rewrites;
pub(super) use former_parent::parent_name;
pub use former_parent::unlocated_parent;
pub use immutable::table::built_in_immutable_fields;
pub use immutable::{ImmutableField, immutable_fields_in_schema};
pub(crate) use informer_core::__private::groups::is_built_in_group;
pub(crate) use leftover::{Leftover, Prunable};
pub(super) use marker::{OWN_ANNOTATIONS, content_hash};
pub use marker::{is_child_of, is_prunable_child_of};
pub use memory::ChildMemory;
pub(super) use note::NOTE_PREFIX;
pub(crate) use note::{Note, PERMISSION};
pub use ownerless::ownerless_index_value;
pub(crate) use parent::ConfirmedParent;
pub use parent::Parent;
pub use refusal::Refusal;
pub(crate) use restore::restoration;
pub(crate) use retention::{
    Retention, is_workload, may_name, mentioned_secrets, mentions, names_configuration, required_secrets, requires,
};
pub(crate) use rival::Rival;
pub use secret::note_secrets;
pub(crate) use selector::pod_selector;
pub(crate) use shared::{SharedFields, SharedStep};
pub use shared::{is_shared, shared_managers};
pub(crate) use step::Stored;
pub(crate) use withdrawal::{abandonment, emptying, refuses_only_nulls, refuses_own_field, refuses_stated_field};
