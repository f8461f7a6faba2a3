//! [`ExpectedWrite`]: how to recognise a reconciler's write in one cache.

use crate::api::{WriteOutcome, WriteTarget, Written};
use crate::error::Lagging;
use crate::informer::{AnyCache, ChangeListener, Ending, Round};
use crate::sync::atomic::Ordering;
use crate::sync::{Arc, Weak};
use informer_core::__private::controller::Evidence;
use informer_core::selector::{FieldSelector, LabelSelector};
use informer_core::{Key, Uid, Version};

/// The caches of a controller's sources.
pub(super) struct Sources {
    /// Those from before its start, with its declared reads. The primary cache comes first.
    pub(super) declared: Vec<Arc<dyn AnyCache>>,
    pub(super) added: Vec<Arc<dyn AnyCache>>,
}

/// What a cache is to a controller.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    /// A source or a declared read, apart from the next two.
    Source,
    /// An added source of a member cluster.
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
            // It catches up without its forbidden namespaces, so it would become readable without the write.
            Role::Source
        } else if factory.is_member {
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
    /// Has an empty name if the write was not to one known object.
    key: Key,
    /// Each of the following proves the arrival on its own.
    version: Option<Version>,
    absence: Option<Option<Uid>>,
    round: Option<Round>,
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
    ) -> Option<(Self, Evidence)> {
        let resource = &cache.scope().resource;
        let status = cache.status();
        let is_affected = (&*resource.group, &*resource.plural) == (&*target.group, &*target.plural)
            && cache.shared().server == target.server
            && cache.covers(&target.namespace)
            && status.started.load(Ordering::Acquire);
        if !is_affected {
            return None;
        }
        // A manually populated cache has caught up with every round, so it gets none before the timeout.
        let round = (!status.is_manual).then(Round::now);
        let key = Key::new(&target.namespace, "");
        let is_outcome_unknown = matches!(outcome, WriteOutcome::Unknown);
        let expected = ExpectedWrite {
            cache: Arc::downgrade(cache),
            role: sources.role_of(cache),
            is_outcome_unknown,
            key,
            version: None,
            absence: None,
            round,
        };
        let written = match outcome {
            WriteOutcome::NotApplied => return None,
            WriteOutcome::Unknown => return Some((ExpectedWrite { round: None, ..expected }, Evidence::Unknown)),
            WriteOutcome::Applied(None) => return Some((expected, Evidence::Applied)),
            WriteOutcome::Applied(Some(written)) => written,
        };
        let key = written.key.clone();
        let uid = written.uid.as_ref().map(ToString::to_string);
        if cache.shard().and_then(|shard| shard.contains(key.namespace(), key.name(), uid.as_deref())) == Some(false) {
            return None;
        }
        // The response to a delete may carry the version from before it.
        let version = written.version.clone().filter(|version| !written.is_gone && version.is_decimal());
        let selected = selects(&**cache, written);
        let absence = (written.is_gone || selected == Some(false)).then(|| written.uid.clone());
        let evidence = match (&absence, &version, selected) {
            (Some(_), ..) | (None, Some(_), Some(_)) => Evidence::Event,
            (None, Some(_), None) => Evidence::MaybeFiltered,
            (None, None, _) => Evidence::Applied,
        };
        Some((ExpectedWrite { key, version, absence, ..expected }, evidence))
    }

    /// True if the cache shows the write, or is gone. Otherwise `listener` is notified when that may have changed.
    pub(super) fn has_arrived(&self, listener: &Arc<ChangeListener>) -> bool {
        let Some(cache) = self.cache.upgrade() else { return true };
        self.is_in(&cache) || {
            cache.status().freshness.listen(listener);
            self.is_in(&cache)
        }
    }

    fn is_in(&self, cache: &Arc<dyn AnyCache>) -> bool {
        let namespace = self.key.namespace();
        self.version.as_ref().is_some_and(|version| cache.has_version(&self.key, version))
            || self.absence.as_ref().is_some_and(|uid| !cache.has_object(&self.key, uid.as_ref()))
            || self.round.is_some_and(|round| cache.has_caught_up_in(namespace, round))
            || !cache.covers(namespace)
            || cache.status().cannot_sync()
            || cache.status().was_never_authenticated()
            || (self.role == Role::Unrelated && cache.status().is_unserved())
            || cache.status().ending() == Some(Ending::Requested)
    }

    /// Describes the cache, if it lacks the write.
    pub(super) fn lagging_cache(&self) -> Option<LaggingCache> {
        self.cache.upgrade().filter(|cache| !self.is_in(cache)).map(|cache| LaggingCache {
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

    pub(super) fn catch_up(&mut self) {
        if let Some(cache) = self.cache.upgrade() {
            cache.request_catch_up_in(self.key.namespace(), *self.round.get_or_insert_with(Round::now));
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
