//! [`Informers`]: the leader's caches, as the machine reads them. Watch events update them between its steps.

use super::app::{FINALIZER, MANAGER, RETIRED_FINALIZER, Release, is_member, parents};
use super::server::{Id, Kind};
use super::world::Setup;
use crate::Readiness;
use crate::children::{DistantChild, ownerless_index_value};
use crate::children::{ImmutableField, Parent, is_child_of, is_prunable_child_of, shared_managers};
use crate::readiness::{Clocks, Judge, ReadinessMemory};
use crate::reconcile::{Cached, Caches, ChildCache, ChildState, Claim, ClaimCache, Failure, FleetCache, KeyAndObject};
use crate::reconcile::{
    EventTicket, EventTurns, Pace, Permit, Policy, Rules, SharedPace, Unwanted, dynamic, input_version,
};
use crate::rollout::is_restored_child_of;
use crate::rollout::{Census, ParentCache, ROLLOUT_FIELDS, Rollout, RolloutRules, RolloutState, Slots};
use crate::volumes::is_stateful_set;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use informer_core::object::{DynamicObject, Key, Meta, Obj, Object, Resource, Version};
use informer_core::time::{Duration, Time};
use serde_json::Value;
use std::prelude::rust_2024::*;
use std::sync::{Mutex, MutexGuard};

/// The index value of the children without an owner.
const ORPHAN: &str = "orphan";

/// The label of the objects that [`Setup::has_filter`] leaves out.
pub(super) const HIDDEN: &str = "hidden";

/// The Unix time at [`Time::ZERO`]. Near the epoch, every small counter would be the current time.
const EPOCH: Duration = Duration::from_secs(1_800_000_000);

pub(super) fn unix_time(now: Time) -> Duration {
    EPOCH + now.since(Time::ZERO)
}

pub(super) struct Informers {
    setup: Setup,
    rules: Rules,
    pub(super) rollout: RolloutRules,
    slots: Mutex<Slots>,
    caches: [Cache; Kind::ALL.len()],
    pace: Mutex<Pace>,
    event_turns: Mutex<EventTurns>,
    host: Arc<Mutex<Host>>,
}

/// What the caches need of their controller.
#[derive(Default)]
struct Host {
    now: Time,
    /// The parents to run when a child's readiness is due to change.
    timers: BTreeSet<(Key, Duration)>,
    /// The objects that the running reconcile has asked to watch.
    watches: BTreeSet<Id>,
}

impl Host {
    fn clocks(&self) -> Clocks {
        Clocks { now: self.now, unix: unix_time(self.now) }
    }
}

pub(super) struct Cache {
    kind: Kind,
    resource: Resource,
    parents: Resource,
    is_filtered: bool,
    allows_distant: bool,
    contents: Mutex<Contents>,
    readiness: Mutex<ReadinessMemory>,
    host: Arc<Mutex<Host>>,
}

#[derive(Default)]
struct Contents {
    /// Each object with its index values.
    objects: BTreeMap<Key, (Obj<DynamicObject>, Vec<String>)>,
    index: BTreeMap<String, BTreeSet<Key>>,
    /// The parents to run when an object changes.
    watchers: BTreeMap<Key, BTreeSet<Key>>,
}

impl Informers {
    pub(super) fn new(setup: Setup, release: Release) -> Self {
        let mut policy = Policy {
            ready_type: Some("Ready".into()),
            owns_condition: true,
            has_own_kind: setup.has_own_kind,
            finalizer: setup.has_finalizer.then(|| FINALIZER.into()),
            skips_timer_reconciles: setup.skips_timer_reconciles,
            prunable: vec![Kind::Engine.resource()],
            prunes_other_namespaces: setup.prunes_other_namespaces,
            retired_finalizers: Vec::from_iter(setup.has_retired_finalizer.then(|| RETIRED_FINALIZER.into())),
            cleanup_deadline: setup.cleanup_deadline,
            ..Policy::default()
        };
        let declared = if setup.may_prune_databases { &mut policy.prunable } else { &mut policy.data_kinds };
        declared.push(Kind::Database.resource());
        policy.prunable.extend(setup.may_prune_secrets.then(|| Kind::Secret.resource()));
        let mut rollout = Rollout::new(release.revision);
        if let Some(count) = setup.max_parents {
            rollout = rollout.max_parents(count);
        }
        if setup.replaces_stuck_pods {
            rollout = rollout.replace_stuck_pods();
        }
        let rules = Rules::new(parents(setup.is_cluster_scoped), Some(policy));
        let host = Arc::default();
        let cache = |kind: Kind| Cache {
            kind,
            resource: if kind == Kind::Parent { rules.parents.clone() } else { kind.resource() },
            parents: rules.parents.clone(),
            is_filtered: setup.has_filter,
            allows_distant: setup.has_distant_children
                && matches!(kind, Kind::Secret | Kind::Service | Kind::ClusterRole | Kind::Database),
            contents: Mutex::default(),
            readiness: Mutex::default(),
            host: Arc::clone(&host),
        };
        Informers {
            setup,
            caches: Kind::ALL.map(cache),
            rules,
            rollout: RolloutRules::new(rollout),
            slots: Mutex::default(),
            pace: Mutex::default(),
            event_turns: Mutex::default(),
            host,
        }
    }

    pub(super) fn cache(&self, kind: Kind) -> &Cache {
        &self.caches[kind as usize]
    }

    pub(super) fn now(&self) -> Time {
        self.host.lock().unwrap().now
    }

    pub(super) fn set_time(&self, now: Time) {
        self.host.lock().unwrap().now = now;
    }

    pub(super) fn take_watches(&self) -> BTreeSet<Id> {
        core::mem::take(&mut self.host.lock().unwrap().watches)
    }

    pub(super) fn take_timers(&self) -> BTreeSet<(Key, Duration)> {
        core::mem::take(&mut self.host.lock().unwrap().timers)
    }

    pub(super) fn slots(&self) -> MutexGuard<'_, Slots> {
        self.slots.lock().unwrap()
    }

    pub(super) fn census(&self) -> Census<'_> {
        Census { rules: &self.rollout, cache: self.cache(Kind::Parent), now: unix_time(self.now()) }
    }

    /// Stores the state of an object, which is null after its deletion. Returns the earlier one.
    pub(super) fn store(&self, id: &Id, json: &Value) -> Option<Obj<DynamicObject>> {
        let cache = self.cache(id.kind);
        let mut contents = cache.contents();
        let earlier = contents.objects.remove(&id.key);
        for value in earlier.iter().flat_map(|(_, values)| values) {
            contents.index.get_mut(value).unwrap().remove(&id.key);
        }
        let is_hidden = cache.is_filtered && json["metadata"]["labels"][HIDDEN].is_string();
        if !json.is_null() && !is_hidden {
            let object = dynamic(&serde_json::to_vec(json).unwrap(), &cache.resource).unwrap();
            let values = self.index_values(id.kind, json, &object);
            for value in &values {
                contents.index.entry(value.clone()).or_default().insert(id.key.clone());
            }
            contents.objects.insert(id.key.clone(), (object, values));
        }
        earlier.map(|(object, _)| object)
    }

    /// The parent that `child` names, if it is a distant child. It may be null.
    pub(super) fn distant_parent(&self, kind: Kind, child: &Value) -> Option<Key> {
        let cache = Some(self.cache(kind)).filter(|cache| cache.allows_distant && !child.is_null())?;
        let child = dynamic(&serde_json::to_vec(child).unwrap(), &cache.resource).unwrap();
        DistantChild::of(child.metadata())?.parent(&self.rules.parents, MANAGER)
    }

    fn index_values(&self, kind: Kind, json: &Value, object: &Obj<DynamicObject>) -> Vec<String> {
        if kind == Kind::Parent {
            let is_leaving = object.metadata().is_terminating() || !is_member(json);
            return if is_leaving { Vec::new() } else { self.rollout.index_values(json) };
        }
        let mut values = shared_managers(object);
        if let Some(distant) = DistantChild::of(object.metadata()) {
            values.extend(distant.index_values());
        } else if let Some(owner) = object.metadata().owners().find(|owner| owner.controller) {
            values.push(owner.uid.to_string());
        } else {
            values.extend(is_prunable_child_of(object.metadata(), None).then(|| ORPHAN.into()));
            values.extend(ownerless_index_value(object.key().namespace(), object.metadata()));
        }
        values
    }
}

impl Cache {
    pub(super) fn object(&self, key: &Key) -> Option<Obj<DynamicObject>> {
        self.contents().objects.get(key).map(|(object, _)| object.clone())
    }

    pub(super) fn watchers(&self, key: &Key) -> BTreeSet<Key> {
        self.contents().watchers.get(key).cloned().unwrap_or_default()
    }

    fn contents(&self) -> MutexGuard<'_, Contents> {
        self.contents.lock().unwrap()
    }

    fn judge(&self) -> Judge<'_> {
        Judge::new(&self.resource, None, Some(MANAGER))
    }

    /// Judges a child by its status, and sets a timer if that verdict is due to change.
    fn examine(&self, child: &ChildState) -> Result<Readiness, Failure> {
        let judge = self.judge();
        let object = child.masked(judge.fields())?.unwrap();
        let mut host = self.host.lock().unwrap();
        let judgement = self.readiness.lock().unwrap().conclude(&child.id.key, judge.examine(&object), host.clocks());
        if let Some(delay) = judgement.recheck_after {
            host.timers.extend(Judge::parent_of(&child.id.key, &object, &self.parents).map(|parent| (parent, delay)));
        }
        Ok(judgement.readiness)
    }

    fn indexed(&self, value: &str, is_selected: impl Fn(&Obj<DynamicObject>) -> bool) -> Vec<KeyAndObject> {
        let objects = self.keys(value).into_iter().filter_map(|key| self.object(&key)).filter(is_selected);
        objects.map(|object| (object.key().to_key(), Box::new(object) as _)).collect()
    }
}

impl Caches for Informers {
    fn rules(&self) -> &Rules {
        &self.rules
    }
    fn kind(&self, index: usize) -> &dyn ChildCache {
        &self.caches[index]
    }
    fn kind_count(&self) -> usize {
        if self.setup.is_scripted {
            return Kind::Parent as usize;
        }
        Kind::Database as usize + usize::from(self.setup.has_databases)
    }
    fn fleet(&self) -> Option<&dyn FleetCache> {
        self.setup.has_rollout.then_some(self as _)
    }
    fn watch_input(&self, parent: &Key, _: &str, key: &Key) -> Option<String> {
        let secrets = self.cache(Kind::Secret);
        secrets.watch(parent, key);
        input_version(&secrets.resource, secrets.object(key))
    }
    fn claims(&self, kind: usize) -> Option<&dyn ClaimCache> {
        is_stateful_set(&self.caches[kind].resource).then_some(self.cache(Kind::Claim) as _)
    }
    fn pace(&self) -> Option<&dyn SharedPace> {
        self.setup.diagnoses.then_some(self as _)
    }
    fn install_changes(&self) -> u64 {
        0
    }
    fn parent_lists(&self) -> u64 {
        1
    }
    fn are_parents_absent(&self) -> bool {
        false
    }
}

impl SharedPace for Informers {
    fn request(&self, since_reservation: Option<Duration>) -> Permit {
        self.pace.lock().unwrap().request(self.now(), since_reservation)
    }
    fn request_events(&self, ticket: &EventTicket) -> Option<Duration> {
        self.event_turns.lock().unwrap().request(self.now(), ticket)
    }
}

impl FleetCache for Informers {
    fn rules(&self) -> &RolloutRules {
        &self.rollout
    }
    fn fields(&self, key: &Key) -> Result<Option<Value>, Failure> {
        self.cache(Kind::Parent).object(key).map(|parent| parent.masked(ROLLOUT_FIELDS)).transpose()
    }
    fn can_cache(&self, _: &Value, _: &RolloutState) -> bool {
        true
    }
    fn with_slots(&self, access: &mut dyn FnMut(&mut Slots, &dyn ParentCache)) {
        access(&mut self.slots(), self.cache(Kind::Parent));
    }
}

impl ParentCache for Cache {
    fn version(&self, key: &Key, uid: &str) -> Option<Version> {
        self.object(key).filter(|parent| parent.uid() == *uid).map(|parent| parent.version().to_version())
    }
    fn count(&self, value: &str) -> usize {
        self.contents().index.get(value).map_or(0, BTreeSet::len)
    }
    fn keys(&self, value: &str) -> Vec<Key> {
        self.contents().index.get(value).into_iter().flatten().cloned().collect()
    }
}

impl ClaimCache for Cache {
    fn get(&self, parent: &Key, claim: &Key) -> Option<Claim> {
        self.watch(parent, claim);
        Claim::read(&self.object(claim)?.masked(Claim::FIELDS).unwrap())
    }
    fn is_loading(&self, _: &str) -> bool {
        false
    }
}

impl ChildCache for Cache {
    fn resource(&self) -> &Resource {
        &self.resource
    }
    fn get(&self, key: &Key) -> Option<Box<dyn Cached>> {
        Some(Box::new(self.object(key)?))
    }
    fn children(&self, parent_uid: &str, manager: &str) -> Result<Vec<KeyAndObject>, Failure> {
        Ok(self.indexed(parent_uid, |child| is_child_of(child.metadata(), manager)))
    }
    fn orphans(&self, parent: &Key, _: &str) -> Result<Vec<KeyAndObject>, Failure> {
        Ok(self.indexed(ORPHAN, |child| is_restored_child_of(parent.borrowed(), child.key())))
    }
    fn possible_children(&self, parent: &Parent, namespaces: &BTreeSet<&str>) -> Result<BTreeSet<Key>, Failure> {
        let queries = parent.index_queries(namespaces);
        let children = queries.iter().flat_map(|it| self.indexed(it, |child| parent.may_have(child.metadata())));
        Ok(children.map(|(key, _)| key).collect())
    }
    fn unwanted(&self, parent: &Parent, is_wanted: &dyn Fn(&Key) -> bool) -> Result<Vec<Unwanted>, Failure> {
        let controlled = self.indexed(&parent.reference.uid, |child| !parent.leaves(child.metadata()));
        let unwanted = controlled.into_iter().filter(|(key, _)| !is_wanted(key));
        Ok(unwanted
            .map(|(key, child)| Unwanted { key, uid: child.identity().0.to_string(), cached: Some(child) })
            .collect())
    }
    fn allows_distant(&self) -> bool {
        self.allows_distant
    }
    fn distant(&self, index_value: &str, is_wanted: &dyn Fn(&Key) -> bool) -> Result<Vec<Unwanted>, Failure> {
        let unwanted = self.indexed(index_value, |child| !is_wanted(&child.key().to_key())).into_iter();
        Ok(unwanted
            .map(|(key, child)| Unwanted { key, uid: child.identity().0.to_string(), cached: Some(child) })
            .collect())
    }
    fn shared(&self, manager: &str) -> Result<Vec<Key>, Failure> {
        Ok(self.keys(manager))
    }
    fn watch(&self, parent: &Key, child: &Key) {
        self.host.lock().unwrap().watches.insert(Id { kind: self.kind, key: child.clone() });
        self.contents().watchers.entry(child.clone()).or_default().insert(parent.clone());
    }
    fn readiness(&self, child: &ChildState) -> Result<Readiness, Failure> {
        Ok(match &child.readiness {
            Some(known) => known.clone(),
            None if child.is_contested => Readiness::in_progress("Contested", "another client keeps changing it"),
            None if self.judge().is_ready_without_status() => Readiness::ready(),
            None => self.examine(child)?,
        })
    }
    fn final_readiness(&self, child: &ChildState) -> Option<Readiness> {
        self.judge().is_final().then(|| self.readiness(child).ok())?
    }
    fn can_share(&self, _: &Key) -> bool {
        true
    }
    fn covers(&self, _: &str) -> bool {
        true
    }
    fn label_selector(&self) -> Option<&str> {
        None
    }
    fn field_selector(&self) -> Option<&str> {
        None
    }
    fn is_filtered(&self) -> bool {
        self.is_filtered
    }
    fn is_absent(&self) -> bool {
        false
    }
    fn is_metadata_only(&self) -> bool {
        false
    }
    fn lists(&self) -> u64 {
        1
    }
    fn is_undecodable(&self, _: &Key) -> bool {
        false
    }
    fn changed(&self, child: &ChildState) {
        let judge = self.judge();
        if judge.can_settle() {
            let written = judge.write_time(&child.masked(judge.fields()).unwrap().unwrap());
            self.readiness.lock().unwrap().wrote(&child.id.key, written, self.host.lock().unwrap().clocks());
        }
    }
    fn is_schema_due(&self, _: Time) -> bool {
        false
    }
    fn immutable_fields(&self) -> Option<Vec<ImmutableField>> {
        None
    }
}
