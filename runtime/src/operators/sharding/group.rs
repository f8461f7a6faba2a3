//! [`ShardGroup`]: this replica's membership and shards of one sharded controller.
//!
//! Each replica announces itself with a *member Lease*, and each shard has a Lease too. The poller lists all of them,
//! and the core's [`Assignment`] divides the shards among the members. For each shard that is assigned to this replica,
//! the group keeps a [`Slot`], which campaigns for the shard's Lease and then runs the shard.
//!
//! A replica that cannot work stays out of the group, so that its shards go to the others. The states are:
//!
//! | State | LastDelivered by | Meaning |
//! |---|---|---|
//! | *Yielding* | `is_yielding` | It lacks a permission or a CRD, so it does not begin to join. |
//! | Joining | `member_election` | It campaigns for its member Lease. |
//! | Member | `has_member_lease` | It has acquired that Lease. |
//! | *Withdrawn* | [`Ability::Withdrawn`] | It has released that Lease, because no shard has synced here, and one keeps failing. |
//!
//! A replica does not yield if a list shows no other member. A withdrawn one joins again once that shard has synced.

use super::host::{ManagedFactory, ShardHost};
use super::options::Sharding;
use super::poller::{GROUP_LABEL, LeasePoller};
use super::slot::{ShardFailure, Slot};
use super::sources::unsynced_informers;
use super::withdrawal::Withdrawal;
use crate::base::clock::random_seed;
use crate::base::guard;
use crate::base::sync::Arc;
use crate::client::config::Config;
use crate::informers::factory::{FactoryCore, FactoryOptions};
use crate::informers::informer::shard_setup::ShardSetup;
use crate::operators::controller::SyncLimits;
use crate::operators::leader::Elector;
use informer_core::selector::{LabelSelector, Shard, ShardBy};
use informer_core::time::{Duration, Time};
use informer_core::{Escaped, Key, Resource};
use informer_operator::__private::leader::is_alone;
use informer_operator::__private::needs::Needs;
use informer_operator::__private::sharding::Assignment;
use informer_operator::leader::Input;
use std::collections::BTreeMap;
use std::mem;

/// Each shard costs a watch, a Lease renewal per retry period, and workers. One replica may have to run them all.
const MAX_SHARDS: u16 = 256;

/// One shard as this replica sees it, for metrics and the status page.
#[derive(Clone)]
#[cfg_attr(not(feature = "http-server"), allow(dead_code))]
pub(crate) struct ShardStatus {
    pub(crate) group: Key,
    pub(crate) index: u16,
    pub(crate) holder: Option<String>,
    pub(crate) state: &'static str,
    pub(crate) is_running: bool,
    /// The server has shown that this replica may list and update the group's Leases.
    pub(crate) can_take_part: bool,
    /// If another replica holds the shard and keeps it: when the list that showed this was sent.
    pub(crate) elsewhere_at: Option<Time>,
    /// The last failed request that keeps this replica from holding the shard.
    pub(crate) error: Option<String>,
}

pub(crate) struct ShardGroup {
    /// The resource of the parents.
    resource: Resource,
    host: Box<dyn ShardHost>,
    poller: Arc<LeasePoller>,
    has_spawned_poller: bool,
    identity: String,
    shards: Vec<Shard>,
    /// By the shard's index: those that are assigned to this replica, and those that it is still handing over.
    slots: BTreeMap<u16, Slot>,
    member_election: Option<Arc<Elector>>,
    /// `member_election` has acquired its Lease. Stays true until another election replaces it.
    has_member_lease: bool,
    is_yielding: bool,
    /// The server has shown that this replica may list and update the Leases. Stays true through later outages.
    has_lease_permissions: bool,
    ability: Ability,
    /// When the list of Leases was sent that `run` has last acted on. Zero before the first.
    listed_at: Time,
}

/// What is known about whether this replica can run a shard. Its readiness depends on that.
enum Ability {
    Unknown,
    /// It has joined the group and got no shard, so it cannot find out.
    Untestable,
    /// A shard has synced here. Stays so through later outages.
    Proven,
    /// It has left the group. The factory of the failed shard keeps trying to sync, and then this becomes `Unknown`.
    Withdrawn(Withdrawal),
}

impl ShardGroup {
    pub(crate) fn new(
        Sharding { election, shards, by }: Sharding,
        resource: &Resource,
        host: Box<dyn ShardHost>,
        factory: &FactoryCore,
    ) -> Result<Self, String> {
        let (group, identity, timing) = election.resolve(&factory.config().namespace)?;
        if !(1..=MAX_SHARDS).contains(&shards) {
            return Err(format!("the number of shards must be between 1 and {MAX_SHARDS}, not {shards}"));
        }
        if by == ShardBy::Namespace && !resource.namespaced {
            return Err(format!("{resource} cannot be sharded by namespace, because the resource is cluster-scoped"));
        }
        if factory.config().refuses_declarations() {
            return Err("the client is offline".into());
        }
        let assignment = Assignment::new(group.name(), by, shards, &identity);
        Ok(ShardGroup {
            resource: resource.clone(),
            host,
            poller: Arc::new(LeasePoller::new(group, timing, assignment, factory)?),
            has_spawned_poller: false,
            identity,
            shards: Shard::all(by, shards).collect(),
            slots: BTreeMap::new(),
            member_election: None,
            is_yielding: false,
            has_member_lease: false,
            has_lease_permissions: false,
            ability: Ability::Unknown,
            listed_at: Time::ZERO,
        })
    }

    pub(crate) fn key(&self) -> &Key {
        &self.poller.group
    }

    /// Matches the Leases of this group.
    pub(crate) fn lease_selector(&self) -> LabelSelector {
        self.poller.selector.clone()
    }

    pub(crate) fn resource(&self) -> &Resource {
        &self.resource
    }

    /// Starts and stops shards to match the assignment. Call it whenever the manager's `factory` signals a change.
    ///
    /// `has_failed_check` is true while the replica lacks a permission or a CRD.
    pub(crate) fn run(&mut self, factory: &FactoryCore, drain_timeout: Duration, has_failed_check: bool) {
        if !mem::replace(&mut self.has_spawned_poller, true) {
            self.host.spawn_poller(Arc::clone(&self.poller));
        }
        self.update_membership(factory, has_failed_check);

        let earlier_list = self.listed_at;
        let assigned = self.read_assignment();
        let is_new_list = self.listed_at != earlier_list;

        // Hand over the shards that are no longer assigned, and forget those that have ended.
        let now = || factory.clock().now();
        self.slots.retain(|_, slot| {
            if !assigned.contains(&slot.shard) {
                slot.leave(now(), drain_timeout);
            }
            !slot.poll_end(now(), drain_timeout)
        });

        // Campaign for the assigned ones, and start them.
        for shard in assigned {
            let Some(slot) = self.slots.get_mut(&shard.index()) else {
                let lease = self.poller.assignment.lock().shard_lease(shard);
                let elector = self.campaign(self.candidate(&lease, factory).rejoining(factory.operator.rejoins));
                self.slots.insert(shard.index(), Slot::new(shard, elector, factory.operator.rejoins));
                continue;
            };
            // These Leases have no watch, so the list stands in. An empty holder makes the candidate try at once.
            if is_new_list && self.poller.assignment.lock().is_released(slot.elector.key().name()) {
                slot.elector.handle(Input::Watched(""));
            }
            slot.advance_startup(now, &self.poller, &*self.host);
        }
    }

    fn update_membership(&mut self, factory: &FactoryCore, has_failed_check: bool) {
        if self.withdrawal().is_some_and(Withdrawal::poll_end) {
            self.ability = Ability::Unknown;
            self.member_election.take_if(|member| member.has_ended());
        }
        self.is_yielding =
            has_failed_check && self.member_election.is_none() && !is_alone(&self.poller.assignment.lock());
        if !self.stays_out() {
            self.join(factory);
        }
    }

    fn stays_out(&self) -> bool {
        self.is_withdrawn() || self.is_yielding
    }

    /// Returns this replica's shards in the last list of the Leases, and notes what that list shows about the replica.
    fn read_assignment(&mut self) -> Vec<Shard> {
        let assignment = self.poller.assignment.lock();
        self.listed_at = assignment.listed_at();
        let mut assigned = self.shards.clone();
        assigned.retain(|shard| assignment.is_assigned(*shard) && !self.stays_out());
        let is_member =
            self.member_election.as_ref().is_some_and(|member| assignment.holder(member.key().name()).is_some());
        drop(assignment);

        if matches!(self.ability, Ability::Unknown) && is_member && assigned.is_empty() {
            self.ability = Ability::Untestable;
        }
        let has_listed = self.listed_at > Time::ZERO;
        self.has_lease_permissions |=
            has_listed && self.member_election.as_ref().is_some_and(|member| member.can_take_part());
        assigned
    }

    /// True once a shard has synced in this replica, or the group has no shard for it.
    pub(crate) fn can_work(&self) -> bool {
        matches!(self.ability, Ability::Untestable | Ability::Proven)
    }

    pub(crate) fn is_withdrawn(&self) -> bool {
        self.withdrawal().is_some()
    }

    fn withdrawal(&self) -> Option<&Withdrawal> {
        match &self.ability {
            Ability::Withdrawn(withdrawal) => Some(withdrawal),
            Ability::Unknown | Ability::Untestable | Ability::Proven => None,
        }
    }

    /// Learns from the first shards whether this replica can run any, and leaves the group if it cannot.
    fn test_ability(&mut self, now: Time, limits: SyncLimits) {
        if matches!(self.ability, Ability::Proven | Ability::Withdrawn(_)) {
            return;
        }
        if self.slots.values().any(|slot| slot.can_work(limits)) {
            self.ability = Ability::Proven;
        } else if let Some(withdrawal) = self.slots.values_mut().find_map(|slot| slot.withdraw(limits)) {
            let cause = unsynced_informers(withdrawal.factory.core()).next().map(|lag| lag.to_string());
            let message =
                format!("leaving the shards of {} to other replicas: {}", self.key(), cause.unwrap_or_default());
            _ = guard::call(|| tracing::warn!("{}", Escaped(&message)));
            self.ability = Ability::Withdrawn(withdrawal);
            if let Some(member) = &self.member_election {
                member.handle(Input::Release);
            }
            for slot in self.slots.values_mut() {
                slot.leave(now, limits.timeout);
            }
        }
    }

    /// What the Leases and the controller of a shard need.
    pub(crate) fn declare(&self, manager: &FactoryCore) -> Needs {
        let mut needs = Needs::new(&manager.config().namespace);
        needs.add_shards(self.key());
        self.inspect_declaration(manager, |factory| {
            factory.check_fit_for(self.shards[0]);
            factory.add_needs(&mut needs);
        });
        needs
    }

    /// Sets the controller up on a factory that has no server, and passes that to `inspect`.
    pub(crate) fn inspect_declaration<R>(&self, manager: &FactoryCore, inspect: impl FnOnce(&FactoryCore) -> R) -> R {
        let config = Config::for_declarations(&manager.config().namespace);
        let options = FactoryOptions { defaults: manager.shared().defaults.clone(), ..FactoryOptions::default() };
        // It takes the place of the manager's factory, and gets the informers that all shards share.
        let shared = FactoryCore::new(config.clone(), options.clone());
        let factory = ShardSetup::run(|| self.host.declare_shard(config, shared.adopt_as_shard(options)));
        let result = inspect(factory.core());
        factory.request_stop();
        shared.request_stop();
        result
    }

    /// Starts every shard without a Lease, for a plan. The caller stops them.
    pub(crate) fn start_all(&self) -> Vec<Arc<dyn ManagedFactory>> {
        self.shards.iter().map(|shard| ShardSetup::run(|| self.host.start_shard(*shard, Arc::new(|| true)))).collect()
    }

    /// Campaigns for a member Lease unless an election is running, and notes when that has acquired its Lease.
    fn join(&mut self, factory: &FactoryCore) {
        let Some(Ok(held_until)) = self.member_election.as_ref().map(|member| member.check()) else {
            // There is no election yet, or it has ended.
            return self.start_member_election(factory);
        };
        if held_until.is_some() && !self.has_member_lease {
            self.has_member_lease = true;
            // The replica gets its shards from the first list that shows its Lease.
            self.poller.list_now();
        }
    }

    fn start_member_election(&mut self, factory: &FactoryCore) {
        let lease = self.poller.assignment.lock().member_lease(random_seed());
        let mut candidate = self.candidate(&lease, factory);
        // Creating a Lease does not show that it may be updated, so a dry run tests that.
        if !self.has_lease_permissions {
            candidate = candidate.checking_permission();
        }
        self.member_election = Some(self.campaign(candidate));
        self.has_member_lease = false;
    }

    fn candidate(&self, lease: &str, factory: &FactoryCore) -> Elector {
        let election = self.poller.assignment.lock().election(lease, self.poller.timing, random_seed());
        let elector = Elector::of(Key::new(self.key().namespace(), lease), self.identity.clone(), election, factory);
        elector.with_label(GROUP_LABEL, self.key().name())
    }

    fn campaign(&self, candidate: Elector) -> Arc<Elector> {
        let elector = Arc::new(candidate);
        self.host.spawn_election(Arc::clone(&elector));
        elector
    }

    /// Leaves the group and hands all shards over. Call it until [`has_ended`](Self::has_ended).
    pub(crate) fn drain(&mut self, now: Time, timeout: Duration) {
        self.stop_polling();
        if let Some(member) = &self.member_election {
            member.handle(Input::Release);
        }
        self.slots.retain(|_, slot| {
            slot.leave(now, timeout);
            !slot.poll_end(now, timeout)
        });
    }

    pub(crate) fn abort(&mut self, now: Time) {
        self.stop_polling();
        if let Some(member) = &self.member_election {
            member.handle(Input::Abandon);
        }
        for slot in self.slots.values_mut() {
            slot.abort(now);
            slot.elector.handle(Input::Abandon);
        }
    }

    /// Stops the requests that decide whether this replica takes a shard.
    fn stop_polling(&self) {
        self.poller.stop();
        if let Some(withdrawal) = self.withdrawal() {
            withdrawal.stop();
        }
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.slots.is_empty()
            && self.withdrawal().is_none_or(Withdrawal::has_stopped)
            && self.member_election.as_ref().is_none_or(|member| member.has_ended())
    }

    /// True while a shard waits for its caches or for its work to end, which nothing signals.
    pub(crate) fn needs_polling(&self) -> bool {
        self.slots.values().any(|slot| slot.needs_polling()) || self.withdrawal().is_some_and(Withdrawal::is_stopping)
    }

    /// The factories of the shards that may still have work running.
    pub(crate) fn factories(&self) -> impl Iterator<Item = &Arc<dyn ManagedFactory>> {
        let withdrawal = self.withdrawal().filter(|withdrawal| !withdrawal.has_stopped());
        let withdrawn = withdrawal.map(|withdrawal| &withdrawal.factory);
        self.slots.values().flat_map(|slot| &slot.factory).chain(withdrawn)
    }

    pub(crate) fn supervise(&mut self, now: Time, limits: SyncLimits, has_failed_check: bool) -> Option<ShardFailure> {
        self.test_ability(now, limits);
        // While the check of needs fails, the sync timeout of a withdrawn replica starts over. The cause is known and
        // logged, a restart would not cure it, and no shard waits for this replica.
        if has_failed_check && let Ability::Withdrawn(withdrawal) = &mut self.ability {
            withdrawal.since = now;
        }
        if let Some(failed) = self.withdrawal().and_then(|withdrawal| withdrawal.failed_informer(now, limits)) {
            return Some(ShardFailure::Informer(failed));
        }
        self.slots.values_mut().find_map(|slot| slot.supervise(now, limits))
    }

    pub(crate) fn statuses(&self) -> impl Iterator<Item = ShardStatus> {
        let group_error = self.poller.list_error.lock().clone().or_else(|| self.member_election.as_ref()?.last_error());
        self.shards.iter().map(move |shard| {
            let slot = self.slots.get(&shard.index());
            let state = match slot {
                None if self.is_withdrawn() => "left to other replicas, because a source does not sync",
                None if self.is_yielding => "left to other replicas, because a permission or a CRD is missing",
                None | Some(_) => slot.and_then(Slot::describe).unwrap_or("not assigned"),
            };
            let is_running = slot.is_some_and(Slot::is_running);
            let error = slot.and_then(|slot| slot.elector.last_error()).or_else(|| group_error.clone());
            let assignment = self.poller.assignment.lock();
            let holder = assignment.holder(&assignment.shard_lease(*shard)).map(String::from);
            let elsewhere_at = (slot.is_none() && holder.is_some() && self.has_member_lease).then_some(self.listed_at);
            let group = self.key().clone();
            let can_take_part = self.has_lease_permissions;
            ShardStatus { group, index: shard.index(), holder, state, is_running, can_take_part, elsewhere_at, error }
        })
    }
}
