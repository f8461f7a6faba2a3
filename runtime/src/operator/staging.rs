//! [`Staging`]: a controller's rollout, counted from an index of its parents.

use super::kinds::{Cached, KeyAndObject};
use crate::cache::lister::{Index, Lister};
use crate::clock::system_wall_clock;
use crate::informer::InformerHandle;
use crate::sync::Mutex;
use informer_core::__private::{ParentCache, Phase, ROLLOUT_FIELDS, RolloutRules, RolloutState, Slots};
use informer_core::controller::Rollout;
use informer_core::object::Meta;
use informer_core::{Key, Obj, Object, Resource, Version};
use serde::Serialize;
use serde_json::Value;

pub(crate) struct Staging {
    pub(crate) rules: RolloutRules,
    pub(crate) slots: Mutex<Slots>,
    parents: Box<dyn Parents>,
}

/// The cache of the parents, without its object type.
trait Parents: Send + Sync {
    fn get(&self, key: &Key) -> Option<Box<dyn Cached>>;
    /// Those that are not being deleted.
    fn in_phase(&self, phase: Phase) -> Vec<KeyAndObject>;
    #[cfg(feature = "metrics")]
    fn count(&self, phase: Phase) -> usize;
    /// What the cache would keep of this object's [`ROLLOUT_FIELDS`].
    fn as_cached(&self, object: &Value) -> Option<Value>;
}

struct Indexed<T> {
    resource: Resource,
    lister: Lister<T>,
    by_phase: Index<T, String>,
}

impl<T: Object + Serialize> Parents for Indexed<T> {
    fn get(&self, key: &Key) -> Option<Box<dyn Cached>> {
        Some(Box::new(self.lister.get(key)?))
    }

    fn in_phase(&self, phase: Phase) -> Vec<KeyAndObject> {
        self.by_phase
            .get(phase.name())
            .iter()
            .map(|parent| (parent.key().to_key(), Box::new(parent.clone()) as _))
            .collect()
    }

    #[cfg(feature = "metrics")]
    fn count(&self, phase: Phase) -> usize {
        self.by_phase.count(phase.name())
    }

    fn as_cached(&self, object: &Value) -> Option<Value> {
        Obj::of(T::decode(object.to_string().as_bytes(), &self.resource).ok()?)?.masked(ROLLOUT_FIELDS).ok()
    }
}

impl Staging {
    pub(crate) fn new<T: Object + Serialize>(informer: &InformerHandle<T>, rollout: Rollout) -> Self {
        let rules = RolloutRules::new(rollout);
        let name = format!("informer:rollout:{}:{}", rules.condition_type(), rules.revision());
        let indexing = rules.clone();
        let phase = move |parent: &Obj<T>| {
            let state = parent.masked(ROLLOUT_FIELDS).ok().and_then(|parent| indexing.state(&parent));
            (!parent.metadata().is_terminating()).then(|| indexing.counted_phase(state.as_ref()).name().to_string())
        };
        // This fails if an earlier controller of the informer has added the same index.
        _ = informer.try_index(&name, phase);
        let parents = Indexed {
            resource: informer.resource().clone(),
            lister: informer.lister(),
            by_phase: informer.by_index(&name),
        };
        Staging { slots: Mutex::new(Slots::new(rules.max_parents())), rules, parents: Box::new(parents) }
    }

    /// True if the type of the parents can hold `state`, which `parent` has. The slots are counted from the cache.
    pub(super) fn can_cache(&self, parent: &Value, state: &RolloutState) -> bool {
        self.parents.as_cached(parent).is_none_or(|cached| state.is_kept_in(self.rules.state(&cached).as_ref()))
    }

    #[cfg(feature = "metrics")]
    pub(crate) fn count(&self, phase: Phase) -> usize {
        self.parents.count(phase)
    }

    pub(crate) fn changing(&self, phase: Phase) -> impl Iterator<Item = (Key, RolloutState)> {
        let parents = self.parents.in_phase(phase).into_iter();
        parents.filter_map(|(key, parent)| Some((key, self.rules.state(&parent.masked(ROLLOUT_FIELDS).ok()?)?)))
    }
}

impl ParentCache for Staging {
    fn version(&self, key: &Key, uid: &str) -> Option<Version> {
        let parent = self.parents.get(key)?;
        let (cached_uid, version) = parent.identity();
        (cached_uid == informer_core::Uid::new(uid)).then(|| version.to_version())
    }

    fn holders(&self) -> Vec<Key> {
        let now = system_wall_clock();
        let repairing = self.changing(Phase::Repairing).filter(|(_, state)| self.rules.slot_time(state, now).is_some());
        let progressing = self.parents.in_phase(Phase::Progressing).into_iter().map(|(key, _)| key);
        progressing.chain(repairing.map(|(key, _)| key)).collect()
    }
}
