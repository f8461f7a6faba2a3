//! [`Fleet`]: the parents of a controller's rollout, counted from an index of its cache.
//!
//! The core's rules decide. `Fleet` gives them the cache and the shared [`Slots`], and remembers what two warnings
//! need: that a release adds a kind of children, and that an old replica undoes a newer release.

use super::kinds::ChildKind;
use super::run::{AnyParent, Membership};
use crate::base::clock::system_wall_clock;
use crate::base::error::Error;
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::base::sync::{Arc, Mutex};
use crate::informers::cache::lister::{Index, Lister};
use crate::informers::informer::InformerHandle;
use informer_core::__private::decode::{Misfits, decode_parent};
use informer_core::object::Meta;
use informer_core::store::IndexError;
use informer_core::{Key, Obj, Object, Resource, Version};
use informer_operator::__private::reconcile::{Cached, ChildCache, Failure, FleetCache};
use informer_operator::__private::rollout::{
    Census, ParentCache, ROLLOUT_FIELDS, RolloutPhase, RolloutRules, RolloutState, Slots,
};
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicUsize;

pub(crate) struct Fleet {
    pub(crate) rules: RolloutRules,
    pub(crate) slots: Mutex<Slots>,
    /// The term of leadership that `slots` belong to.
    term: Mutex<Option<u64>>,
    parents: Box<dyn Parents>,
    /// This process has seen a rollout from its revision to another.
    is_superseded: AtomicBool,
    has_warned_of_downgrade: AtomicBool,
    /// The kinds of which this process has created a child, by their index.
    kinds: Mutex<BTreeMap<usize, Novelty>>,
}

/// Whether the previous release has a kind of children. Only the children that it has left can show that.
#[derive(Clone, Copy, PartialEq)]
enum Novelty {
    /// Some parent had such a child before this process created one.
    InUse,
    /// No parent had one.
    New,
    /// It is new, and that was reported.
    Reported,
}

/// The cache of the parents, without its object type.
trait Parents: Send + Sync {
    fn get(&self, key: &Key) -> Option<Arc<dyn AnyParent>>;
    /// The parents with this value in the index. None of them is being deleted.
    fn indexed(&self, value: &str) -> Vec<(Key, Box<dyn Cached>)>;
    fn count(&self, value: &str) -> usize;
    /// What the cache would keep of this object's [`ROLLOUT_FIELDS`].
    fn as_cached(&self, object: &Value) -> Option<Value>;
}

/// The cache of parents of the type `T`.
struct Indexed<T> {
    resource: Resource,
    lister: Lister<T>,
    index: Index<T, String>,
}

impl<T: Object + Serialize> Parents for Indexed<T> {
    fn get(&self, key: &Key) -> Option<Arc<dyn AnyParent>> {
        Some(Arc::new(self.lister.get(key)?))
    }

    fn indexed(&self, value: &str) -> Vec<(Key, Box<dyn Cached>)> {
        self.index.get(value).iter().map(|parent| (parent.key().to_key(), Box::new(parent.clone()) as _)).collect()
    }

    fn count(&self, value: &str) -> usize {
        self.index.count(value)
    }

    fn as_cached(&self, object: &Value) -> Option<Value> {
        let parent = decode_parent::<T>(object.to_string().as_bytes(), &self.resource, Misfits::Ignore).ok()?;
        Obj::of(parent)?.masked(ROLLOUT_FIELDS).ok()
    }
}

impl Fleet {
    /// Adds the rollout's index to `informer`. `only` is the argument of `Controller::only`.
    pub(crate) fn new<T: Object + Serialize>(
        informer: &InformerHandle<T>,
        rules: RolloutRules,
        only: Option<Membership<T>>,
    ) -> Self {
        let mut name =
            format!("informer:rollout:{}:{}:{:?}", rules.condition_type(), rules.revision(), rules.repair_timeout());
        // Controllers that select different parents need different indexes, and their functions cannot be compared.
        if only.is_some() {
            static SELECTIONS: AtomicUsize = AtomicUsize::new(0);
            name = format!("{name}:{}", SELECTIONS.fetch_add(1, Ordering::Relaxed));
        }

        let indexing = rules.clone();
        let values = move |parent: &Obj<T>| {
            let is_leaving = parent.metadata().is_terminating() || only.as_ref().is_some_and(|only| !only(parent));
            if is_leaving {
                Vec::new()
            } else {
                indexing.index_values(&parent.masked(ROLLOUT_FIELDS).unwrap_or_default())
            }
        };
        match informer.try_index(&name, values) {
            // An earlier controller of the informer may have added the same index.
            Ok(_) | Err(Error::Index(IndexError::Exists(_))) => {}
            Err(error) => panic!("the rollout cannot count its parents: {error}"),
        }

        let parents = Indexed {
            resource: informer.resource().clone(),
            lister: informer.lister(),
            index: informer.by_index(&name),
        };
        Fleet {
            rules,
            slots: Mutex::default(),
            term: Mutex::default(),
            parents: Box::new(parents),
            is_superseded: AtomicBool::new(false),
            has_warned_of_downgrade: AtomicBool::new(false),
            kinds: Mutex::default(),
        }
    }

    /// Call it before each reconcile. `parents` returns the keys that a new leader reconciles.
    pub(crate) fn enter_term(&self, term: u64, parents: impl FnOnce() -> Vec<Key>) {
        let mut current = self.term.lock();
        if current.is_none_or(|current| current < term) {
            let parents = parents();
            self.slots.lock().begin_term(system_wall_clock(), parents);
            *current = Some(term);
        }
    }

    /// The counts of the parents, as the core's rules read them.
    pub(crate) fn census(&self) -> Census<'_> {
        Census { rules: &self.rules, cache: self, now: system_wall_clock() }
    }

    /// The parents with this value in the index, such as the name of a phase.
    #[cfg(feature = "metrics")]
    pub(crate) fn states(&self, value: &str) -> impl Iterator<Item = (Key, RolloutState)> {
        let parents = self.parents.indexed(value).into_iter();
        parents.filter_map(|(key, parent)| Some((key, self.rules.state(&parent.masked(ROLLOUT_FIELDS).ok()?)?)))
    }

    /// Notices, on a standby, that the parents go from this revision to another.
    pub(crate) fn watch_revision(&self, key: &Key) {
        let revision = self.rules.revision();
        if self.state(key).is_some_and(|state| state.completed == revision && state.target != revision) {
            self.is_superseded.store(true, Ordering::Relaxed);
        }
    }

    /// Call it before a child of the kind with this `index` is created. `is_upgrade` says that its parent comes from
    /// another revision.
    ///
    /// If v2 adds an Ingress that no parent had under v1, this returns true once: for the first Ingress of an upgrade.
    pub(super) fn is_new_kind(&self, index: usize, kind: &ChildKind, manager: &str, is_upgrade: bool) -> bool {
        let mut kinds = self.kinds.lock();
        let novelty = match kinds.get(&index) {
            Some(novelty) => *novelty,
            None if self.has_child_of(kind, manager) => Novelty::InUse,
            None => Novelty::New,
        };
        let is_first_report = is_upgrade && novelty == Novelty::New;
        kinds.insert(index, if is_first_report { Novelty::Reported } else { novelty });
        is_first_report
    }

    /// True if any parent in the rollout has a child of this kind.
    fn has_child_of(&self, kind: &ChildKind, manager: &str) -> bool {
        let mut parents = RolloutPhase::ALL.into_iter().flat_map(|phase| self.parents.indexed(phase.name()));
        parents.any(|(_, parent)| {
            kind.children(&parent.identity().0.to_string(), manager).is_ok_and(|all| !all.is_empty())
        })
    }

    /// Returns a warning the first time that this revision takes a parent back from a later one. `left` is the revision
    /// that the parent has left.
    pub(super) fn downgrade_warning(&self, left: &str) -> Option<String> {
        let revision = self.rules.revision();
        let is_later = self.rules.is_older_than(left) || self.is_superseded.load(Ordering::Relaxed);
        (is_later && !self.has_warned_of_downgrade.swap(true, Ordering::Relaxed)).then(|| {
            let later = informer_core::Escaped(left);
            format!("takes its parents back from revision {later} to {revision}; unless this is a rollback, stop this old replica")
        })
    }
}

impl FleetCache for Fleet {
    fn rules(&self) -> &RolloutRules {
        &self.rules
    }

    fn fields(&self, key: &Key) -> Result<Option<Value>, Failure> {
        self.parents.get(key).map(|parent| parent.masked(ROLLOUT_FIELDS)).transpose()
    }

    fn can_cache(&self, parent: &Value, state: &RolloutState) -> bool {
        self.parents.as_cached(parent).is_none_or(|cached| state.is_kept_in(self.rules.state(&cached).as_ref()))
    }

    fn with_slots(&self, access: &mut dyn FnMut(&mut Slots, &dyn ParentCache)) {
        access(&mut self.slots.lock(), self);
    }
}

impl ParentCache for Fleet {
    fn version(&self, key: &Key, uid: &str) -> Option<Version> {
        let parent = self.parents.get(key)?;
        let (cached_uid, version) = parent.identity();
        (cached_uid == informer_core::Uid::new(uid)).then(|| version.to_version())
    }

    fn count(&self, value: &str) -> usize {
        self.parents.count(value)
    }

    fn keys(&self, value: &str) -> Vec<Key> {
        self.parents.indexed(value).into_iter().map(|(key, _)| key).collect()
    }
}
