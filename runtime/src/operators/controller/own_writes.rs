//! [`ExpectedWrite`]: how to recognise a reconciler's write in one cache.
//!
//! A key is held until each cache that should show its writes does. Any one of these proves that a write has arrived:
//!
//! - the cache has reached the version in the response;
//! - the cache lacks an object that the write has deleted, or has taken out of the cache's selectors;
//! - after an eviction, the cache lacks the Pod, or shows that it is being deleted;
//! - after a binding, the cache has passed the version of the Pod that the binding has replaced;
//! - the cache has caught up with a [`Round`] that began after the write, so it was compared with the server.
//!
//! The key also stops waiting if the write cannot arrive. The core's `Admission` decides when to ask a cache to catch
//! up.

use crate::base::error::Lagging;
use crate::base::sync::{Arc, Weak};
use crate::client::api::{Binding, WriteOutcome, WriteTarget, Written};
use crate::informers::informer::{AnyCache, ChangeListener, Ending, Round};
use informer_core::selector::{FieldSelector, LabelSelector};
use informer_core::{Key, Uid, Version};
use informer_operator::__private::controller::ExpectedEvent;

/// The caches of a controller's sources.
pub(super) struct Sources {
    /// Those from before its start, with its declared reads. The primary cache comes first.
    pub(super) declared: Vec<Arc<dyn AnyCache>>,
    pub(super) added: Vec<Arc<dyn AnyCache>>,
}

/// What a cache is to a controller.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    /// A declared read, or any source that is not one of the next two.
    Source,
    /// An added source of a member cluster. After a timeout, the key goes on without it.
    Member,
    /// An added source of another factory, which is not declared as a member.
    OtherFactory,
    /// Another informer of the controller's factory, which it may never read.
    Unrelated,
}

impl Sources {
    fn role_of(&self, cache: &Arc<dyn AnyCache>) -> Role {
        let is_among = |caches: &[Arc<dyn AnyCache>]| caches.iter().any(|source| Arc::ptr_eq(source, cache));
        let factory = cache.shared();
        if is_among(&self.declared) {
            Role::Source
        } else if !is_among(&self.added) {
            Role::Unrelated
        } else if cache.namespaces().is_some() {
            // Even in a member cluster, the key must not go on without an informer of several namespaces. That can
            // catch up while the write's namespace is forbidden, and would then be readable without the write.
            Role::Source
        } else if factory.operator.is_member {
            Role::Member
        } else if self.declared.first().is_some_and(|primary| factory.may_be_undeclared_member_of(primary.shared())) {
            Role::OtherFactory
        } else {
            Role::Source
        }
    }
}

/// A write that one cache is expected to show, and the ways to recognise its arrival.
pub(super) struct ExpectedWrite {
    cache: Weak<dyn AnyCache>,
    role: Role,
    /// The write may not have been applied, so it may have no event.
    is_outcome_unknown: bool,
    changed: Changed,
    /// The cache has the write once it has caught up with this round. It begins with the write's response. In two
    /// cases that would prove nothing, so it is `None` until [`catch_up`](Self::catch_up) begins one:
    ///
    /// - The cache is manually populated, and so counts as caught up with every round.
    /// - The write's outcome is unknown, so the server may still apply it.
    round: Option<Round>,
}

/// What a write has changed, as far as its response shows.
enum Changed {
    /// Any objects in this namespace.
    Namespace(String),
    Object {
        key: Key,
        /// The version that the cache will reach.
        version: Option<Version>,
        /// Set if the object will leave the cache.
        removal: Option<Removal>,
    },
    /// A Pod was evicted, and the response has no version.
    Evicted(Key),
    /// A Pod was bound.
    Bound {
        binding: Binding,
        /// The cache selects by Node, so it lacks the Pod until the binding arrives.
        enters: bool,
    },
}

/// An object is deleted, or no longer matches a cache's selectors.
struct Removal {
    /// If it is known, another object with the same key does not count.
    uid: Option<Uid>,
}

/// A cache that lacks a write.
pub(super) struct LaggingCache {
    pub(super) api_version: String,
    pub(super) lag: Lagging,
    /// The write may not have been applied, so its absence says nothing about the cache.
    pub(super) is_outcome_unknown: bool,
    /// Its server, if `FactoryOptions::member_cluster` would release the key.
    pub(super) undeclared_member: Option<Arc<str>>,
}

impl ExpectedWrite {
    /// Describes how a write will show in `cache`. Returns `None` if it cannot affect that cache.
    pub(super) fn new(
        cache: &Arc<dyn AnyCache>,
        sources: &Sources,
        target: &WriteTarget,
        outcome: &WriteOutcome,
    ) -> Option<(Self, ExpectedEvent)> {
        let resource = &cache.scope().resource;
        let status = cache.status();
        let is_affected = (&*resource.group, &*resource.plural) == (&*target.group, &*target.plural)
            && cache.shared().server == target.server
            && cache.covers(&target.namespace)
            && status.lifecycle.has_started();
        if !is_affected {
            return None;
        }
        let round_at_response = (!status.is_manual).then(Round::now);
        let role = sources.role_of(cache);
        let some_objects = || Changed::Namespace(target.namespace.clone());
        let (changed, event) = match outcome {
            WriteOutcome::NotApplied => return None,
            WriteOutcome::Unknown => (some_objects(), ExpectedEvent::Uncertain),
            WriteOutcome::Applied(None) if let Some(binding) = &target.binding => Changed::bound(&**cache, binding)?,
            WriteOutcome::Applied(None) => (some_objects(), ExpectedEvent::Unrecognisable),
            WriteOutcome::Applied(Some(written)) => Changed::written(&**cache, written)?,
        };
        let is_outcome_unknown = matches!(outcome, WriteOutcome::Unknown);
        let round = if is_outcome_unknown { None } else { round_at_response };
        Some((ExpectedWrite { cache: Arc::downgrade(cache), role, is_outcome_unknown, changed, round }, event))
    }

    /// True if the key need not wait for this write any longer. Otherwise `listener` is notified when that may have
    /// changed.
    pub(super) fn is_settled(&self, listener: &Arc<ChangeListener>) -> bool {
        let Some(cache) = self.cache.upgrade() else { return true };
        if !self.is_awaited_in(&*cache) {
            return true;
        }
        // The cache may change before the listener is in place, so it is checked again.
        cache.status().freshness.listen(listener);
        !self.is_awaited_in(&*cache)
    }

    fn is_awaited_in(&self, cache: &(dyn AnyCache + 'static)) -> bool {
        !self.has_arrived(cache) && !self.cannot_arrive(cache)
    }

    fn has_arrived(&self, cache: &(dyn AnyCache + 'static)) -> bool {
        let shows_object = match &self.changed {
            Changed::Namespace(_) => false,
            Changed::Evicted(key) => !cache.has_object(key, None) || cache.shows_termination(key),
            // The cache's progress is read first, so the object that is read next cannot be from before that version.
            Changed::Bound { binding: Binding { key, version, .. }, enters } => {
                cache.has_version(key, version)
                    && match cache.version_of(key) {
                        Some(cached) => cached != *version,
                        None => !enters && !cache.has_object(key, None),
                    }
            }
            Changed::Object { key, version, removal } => {
                version.as_ref().is_some_and(|version| cache.has_version(key, version))
                    || removal.as_ref().is_some_and(|removal| !cache.has_object(key, removal.uid.as_ref()))
            }
        };
        shows_object || self.round.is_some_and(|round| cache.has_caught_up_in(self.changed.namespace(), round))
    }

    /// True if the cache no longer watches the namespace, has never listed because of a 401, 403 or 404, or was
    /// stopped. For an unrelated cache, a 404 after its first list counts too.
    fn cannot_arrive(&self, cache: &(dyn AnyCache + 'static)) -> bool {
        let status = cache.status();
        !cache.covers(self.changed.namespace())
            || status.cannot_sync()
            || status.was_never_authenticated()
            || (self.role == Role::Unrelated && status.is_unserved())
            || status.lifecycle.ending() == Some(Ending::Requested)
    }

    /// Describes the cache, if it lacks the write.
    pub(super) fn lagging_cache(&self) -> Option<LaggingCache> {
        self.cache.upgrade().filter(|cache| self.is_awaited_in(&**cache)).map(|cache| LaggingCache {
            api_version: cache.scope().resource.api_version().to_string(),
            lag: cache.status().describe_lag(),
            is_outcome_unknown: self.is_outcome_unknown,
            undeclared_member: (self.role == Role::OtherFactory).then(|| Arc::clone(&cache.shared().server)),
        })
    }

    pub(super) fn is_to_member(&self) -> bool {
        self.role == Role::Member
    }

    /// Marks the cache as behind until it has this write. Returns the cache if it was not behind before.
    pub(super) fn mark_behind(&self) -> Option<Arc<dyn AnyCache>> {
        let cache = self.cache.upgrade()?;
        let was_behind = cache.status().freshness.is_skipped();
        cache.fail_early_readers();
        cache.skip(self.round.unwrap_or_else(Round::now));
        (!was_behind).then_some(cache)
    }

    /// Asks the cache to compare itself with the server.
    pub(super) fn catch_up(&mut self) {
        if let Some(cache) = self.cache.upgrade() {
            cache.request_catch_up_in(self.changed.namespace(), *self.round.get_or_insert_with(Round::now));
        }
    }
}

impl Changed {
    /// How the object in a response will show in `cache`. `None` if it belongs to another shard.
    fn written(cache: &dyn AnyCache, written: &Written) -> Option<(Self, ExpectedEvent)> {
        let key = written.key.clone();
        let uid = written.uid.as_ref().map(ToString::to_string);
        if cache.shard().and_then(|shard| shard.contains(key.namespace(), key.name(), uid.as_deref())) == Some(false) {
            return None;
        }
        // The response to a delete may carry the version from before it.
        let version = written.version.clone().filter(|version| !written.is_gone && version.is_decimal());
        let selected = selects(cache, written);
        let removal = (written.is_gone || selected == Some(false)).then(|| Removal { uid: written.uid.clone() });
        let event = if removal.is_some() {
            ExpectedEvent::Recognisable
        } else if version.is_none() && written.is_delete {
            // A cached type may lack the deletion timestamp.
            return Some((Changed::Evicted(key), ExpectedEvent::MaybeFiltered));
        } else if version.is_none() {
            ExpectedEvent::Unrecognisable
        } else if selected.is_none() {
            ExpectedEvent::MaybeFiltered
        } else {
            ExpectedEvent::Recognisable
        };
        Some((Changed::Object { key, version, removal }, event))
    }

    /// How a binding will show in `cache`. `None` if the cache selects the Pod neither before nor after it.
    fn bound(cache: &dyn AnyCache, binding: &Binding) -> Option<(Self, ExpectedEvent)> {
        let selector = cache.scope().field_selector.as_ref().and_then(|text| text.parse::<FieldSelector>().ok());
        let selects_on = |node: &str| {
            let terms = selector.iter().flat_map(FieldSelector::requirements);
            terms
                .filter(|term| term.field() == "spec.nodeName")
                .all(|term| (term.value() == node) == term.is_equality())
        };
        let enters = !selects_on("");
        if enters && !selects_on(&binding.node) {
            return None;
        }
        Some((Changed::Bound { binding: binding.clone(), enters }, ExpectedEvent::MaybeFiltered))
    }

    fn namespace(&self) -> &str {
        match self {
            Changed::Namespace(namespace) => namespace,
            Changed::Object { key, .. }
            | Changed::Evicted(key)
            | Changed::Bound { binding: Binding { key, .. }, .. } => key.namespace(),
        }
    }
}

/// Whether the cache's selectors match the written object; `None` if the response does not show that.
fn selects(cache: &dyn AnyCache, written: &Written) -> Option<bool> {
    let by_labels = cache.scope().label_selector.as_ref().map(|selector| {
        let labels = written.labels.as_ref()?;
        Some(selector.parse::<LabelSelector>().ok()?.matches_labels(|name| labels.get(name)))
    });
    let by_fields = cache.scope().field_selector.as_ref().map(|selector| {
        let field = |name: &str| match name {
            "metadata.name" => Some(written.key.name()),
            "metadata.namespace" => Some(written.key.namespace()),
            _ => None,
        };
        let selector = selector.parse::<FieldSelector>().ok()?;
        let is_known = selector.requirements().all(|requirement| field(requirement.field()).is_some());
        is_known.then(|| selector.matches(field))
    });
    match (by_labels.unwrap_or(Some(true)), by_fields.unwrap_or(Some(true))) {
        (Some(false), _) | (_, Some(false)) => Some(false),
        (labels, fields) => labels.and(fields),
    }
}
