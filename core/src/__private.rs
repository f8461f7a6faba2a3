//! Plumbing between this project's crates. It is not public API, and can change in any release.

/// The workers and metrics of a work queue.
pub mod queue {
    pub use crate::listener::object_change::of_quarantine;
    pub use crate::queue::debounce::end_bursts;
    pub use crate::queue::ending::{AttemptEnd, end_attempt};
    pub use crate::queue::flush::{FlushId, begin_flush, end_flush, failing_keys, has_complete_flush, is_flushed};
    pub use crate::queue::limiter::Tokens;
    pub use crate::queue::successes::{AddMark, add_for_change, is_covered, mark_add};

    use crate::queue::{Ticket, WorkQueue};
    use crate::time::Time;
    use core::hash::Hash;

    /// Makes [`is_unfinished`] include the keys that the shutdown drops or rejects.
    pub fn remember_dropped_keys<K: Clone + Eq + Hash>(queue: &mut WorkQueue<K>) {
        queue.remember_dropped_keys();
    }

    /// True if the workers have not finished with the key. `is_cached` says whether it has an object.
    pub fn is_unfinished<K: Clone + Eq + Hash>(queue: &WorkQueue<K>, key: &K, is_cached: bool) -> bool {
        queue.is_unfinished(key, is_cached)
    }

    /// Makes every delayed key ready now.
    pub fn skip_delays<K>(queue: &mut WorkQueue<K>, now: Time) {
        queue.skip_delays_until(now, Time::from_nanos(u64::MAX));
    }

    /// When the key of a new ticket became ready.
    pub fn queued_at<K>(queue: &WorkQueue<K>, ticket: &Ticket) -> Time {
        queue.queued_at(ticket)
    }
}

/// Acknowledged streams.
pub mod acked {
    pub use crate::controller::acked::{Acknowledged, InFlight};

    use crate::controller::acked;
    use crate::object::{Key, Obj};
    use crate::time::Time;

    /// True if the stream has not finished with the changes of `key`.
    pub fn is_unfinished<T>(stream: &Acknowledged<T>, key: &Key) -> bool {
        acked::is_unfinished(stream, key)
    }

    /// Every object that the item holds.
    pub fn objects_of_item<T>(item: &InFlight<T>) -> [Option<Obj<T>>; 2] {
        acked::objects_of_item(item)
    }

    /// Enqueues the delivered keys whose add and delete the ring has cancelled.
    pub fn enqueue_hidden_deletions<T>(stream: &mut Acknowledged<T>, now: Time, is_cached: &dyn Fn(&Key) -> bool) {
        acked::enqueue_hidden_deletions(stream, now, is_cached);
    }
}

/// What is known about API groups.
pub mod groups {
    pub use crate::object::resource::is_built_in_group;
}

/// The objects that a saved state keeps for consumers that have not finished with their changes.
pub mod saved {
    pub use crate::store::checkpoint::history::history;
    pub use crate::store::checkpoint::unfinished::{ChangeKind, ConsumerId, EarlierObjects, Unfinished};

    use crate::event::Notification;
    use crate::listener::Ring;
    use crate::object::Obj;
    use crate::store::checkpoint::Saved;
    use alloc::vec::Vec;

    /// Adds those of the `earlier` objects to a state that it does not have already.
    pub fn with_earlier<T>(saved: Saved<T>, earlier: Vec<Obj<T>>) -> Saved<T> {
        saved.with_earlier(earlier)
    }

    /// Removes the earlier objects from a state, which leaves those that were cached.
    pub fn take_earlier<T>(saved: &mut Saved<T>) -> Vec<Obj<T>> {
        saved.take_earlier()
    }

    /// Queues the result of [`history`], before the ring's initial state.
    pub fn push_history<T>(ring: &mut Ring<T>, history: Vec<Notification<T>>) {
        ring.push_history(history);
    }
}

/// What an operator's scheduling needs of a controller.
pub mod controller {
    pub use crate::controller::dispatch::{
        FOLLOW_UP_SOURCE, follow_up_after, is_queued, next_timer, pending_follow_ups,
    };
    pub use crate::controller::dispatch::{cancel_delay, enqueue_after, forget_key, retain_queued, skip_delays_until};
    pub use crate::controller::outcome::{describe_failure, message_mut};

    use crate::controller::{Controller, Run, Verdict};
    use crate::object::Key;
    use crate::queue::Priority;
    use crate::time::Time;

    /// Starts the run of the next key that passes `may_run`, and leaves the keys below the priority `lowest` in the queue.
    pub fn next_at_least(
        controller: &mut Controller,
        now: Time,
        lowest: Priority,
        may_run: impl FnMut(&Key, u16) -> bool,
    ) -> Option<Run> {
        controller.next_at_least(now, lowest, may_run)
    }

    /// Returns a key that has not passed `may_run` to the queue.
    pub fn return_held(controller: &mut Controller, now: Time, key: Key, trigger: u16) -> bool {
        controller.return_held(now, key, trigger)
    }

    /// Enqueues a key with normal priority, for an event whose debounce began when it `arrived`.
    pub fn enqueue_event_since(controller: &mut Controller, now: Time, arrived: Time, key: Key, trigger: u16) {
        controller.enqueue_event_since(now, arrived, key, Priority::Normal, trigger);
    }

    /// Makes the next run of this key wait with the backlog.
    pub fn demote(controller: &mut Controller, run: &Run) {
        controller.demote(run);
    }

    /// The priority with which the key of `run` has waited.
    pub fn priority_of(run: &Run) -> Priority {
        run.priority
    }

    /// True if the run has not failed.
    pub fn is_success(verdict: &Verdict) -> bool {
        verdict.is_success()
    }
}

/// The conditions of a status.
pub mod conditions {
    use crate::object::Condition;

    /// True if [`Condition::absent`] has made it.
    pub fn is_absent(condition: &Condition) -> bool {
        condition.is_absent
    }

    /// The OpenAPI schema of a condition.
    pub fn condition_schema() -> serde_json::Value {
        Condition::schema()
    }
}

/// Decoding of objects.
pub mod decode {
    pub use crate::decode::codec::{
        IsTerminating, JsonOf, decode_as_parents, filter_mut, index_undecodable, is_terminating_of, json_of,
        keep_secret_values, secret_values, value_bytes,
    };
    pub use crate::decode::filter::{Encoded, Filter};
    pub use crate::decode::job::fresh_objects;
    pub use crate::decode::parent::{
        IGNORE_MISFITS, Misfits, Probe, Variants, accepts_status, approximate_parent, decode_parent,
        decode_status_fields, probe, probe_object,
    };
    pub use crate::object::field_set::with_empty_field_sets;
    pub use crate::object::json::decode_json;
    pub use crate::store::quarantine::{guessed_values, guessed_values_of_change};
}

/// What error messages may say, and what error responses mean.
pub mod errors {
    pub use crate::controller::outcome::failure_cause;
    pub use crate::escape::shorten;
    pub use crate::redact::secrets::FetchedSecrets;
    pub use crate::redact::sources::describe_with_sources;
    pub use crate::redact::{MessageOrigin, describe_json_error, redact};
    pub use crate::wire::status::{REJECTED_WITH_500, UNKNOWN_VERSION, may_be_applied};
}

/// Namespace sets, relists, indexes and versions.
pub mod informer {
    pub use crate::event::objects_of;
    pub use crate::informer::any_machine::AnyMachine;
    pub use crate::informer::manual::Fed;
    pub use crate::informer::namespaces::MultiNamespace;
    pub use crate::informer::namespaces::plumbing::{NamespacesExt, cluster_wide_with_fallback};
    pub use crate::informer::registry::by_type_id::ByTypeId;
    pub use crate::informer::untyped::ControlInput;
    pub use crate::object::identity::{PLACEHOLDER_PREFIX, stored_version};
    pub use crate::reflector::awaiting_install::DiscoveryCache;
    pub use crate::reflector::failure::BUFFERING_ADVICE;
    pub use crate::reflector::probe_budget::{ProbeBudget, SharedProbeBudget};
    pub use crate::reflector::progress::is_headway;
    pub use crate::reflector::rollback::{Relist, Rollbacks};
    pub use crate::reflector::tuning::tune_for_custom_source;
    pub use crate::store::commit::{changes_namespaces, grow_key_table, left_out, outgrows_key_table};
    pub use crate::store::index::build::{has_label_index, namespaced_store};
    pub use crate::store::lookup::{permanent_cause, unknown_cause};
}

/// JSON numbers that do not depend on serde_json's features.
pub mod number {
    pub use crate::object::number::{PlainNumber, PlainValue, canonical, parse_value, serialize_members};
}

/// Paged lists.
pub mod pages {
    pub use crate::wire::page_chain::{MAX_PAGES, PageChain};
}

/// Parsers of the API's dates and quantities.
pub mod parse {
    pub use crate::wire::date::parse_timestamp;
    pub use crate::wire::quantity::{canonical_quantity, quantity};
}

/// Paths into the schemas of the built-in kinds.
pub mod pointers {
    pub use crate::object::protobuf::pointer::{Mismatch, first_mismatch};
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

/// Updates that change only what the program has changed.
pub mod update {
    pub use crate::decode::update::{CachedCopy, Update, subresource_to_read, version_of};
    pub use crate::object::update_body::BodyKind;
}

/// When to refresh a credential.
pub mod credentials {
    pub use crate::credentials::*;
}

/// Filtered handlers, and borrowing from a ring.
pub mod listener {
    pub use crate::listener::cursor::Cursor;
    pub use crate::listener::filter::Filter;
    pub use crate::listener::last_delivered::LastDelivered;
    pub use crate::listener::ring::Turn;
}

/// Reads that leave the store's lock early.
pub mod lister {
    pub use crate::lister::selection::{Detached, HANDLES_AT_ONCE, Selection};
}

/// A client's own writes, over a cache that lacks them.
pub mod overlay {
    pub use crate::lister::overlay::{How, MAX_ENTRIES, Overlay, Standing};
}

/// Which informers a factory shares.
pub mod registry {
    pub use crate::informer::registry::{Fingerprint, Registry, Scope};
}

/// Indexes that are built or dropped outside the store's lock.
pub mod store {
    pub use crate::store::index::{IndexBuild, PreparedIndex, RemovedIndex};

    use crate::object::Obj;
    use crate::store::Indexers;

    /// Passes the values that the index `name` has for `object` to `found`.
    pub fn index_values<T>(indexers: &Indexers<T>, name: &str, object: &Obj<T>, found: &mut dyn FnMut(&str)) {
        indexers.visit_values(name, object, found);
    }
}

/// Encodings that the simulator and the client share.
pub mod wire {
    pub use crate::wire::crc32::Crc32;
    pub use crate::wire::date::{rfc3339, rfc3339_seconds};
    pub use crate::wire::gzip::{Gunzip, GzipError};
    pub use crate::wire::percent::{percent_decode, query_pairs};
    pub use crate::wire::status::standard_reason;
}
