//! Decides which shards of a controller a replica runs, from repeated lists of the controller's Leases.
//!
//! A *layout* is a shard count and a [`ShardBy`]. Each replica renews a Lease `<layout>-member-<random>`, and campaigns for
//! the Lease `<layout>-shard-<index>` of each shard that is assigned to it. Membership only guides the assignment. Mutual
//! exclusion rests on two rules:
//!
//! - Within a layout, an [`Election`] gives a shard at most one holder.
//! - A holder starts only after a list, sent after it acquired the Lease, shows no held shard of another layout. Of two
//!   holders with different layouts, the later one therefore sees the earlier one.

mod assign;
pub(crate) mod members;
pub(crate) mod outage;
#[cfg(test)]
mod tests;

use crate::leader::{Election, Record, Timing};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use informer_core::selector::{Shard, ShardBy};
use informer_core::time::Time;

/// One replica's view of a sharded controller.
#[derive(Debug)]
pub struct Assignment {
    layout: String,
    shards: u16,
    identity: String,
    /// The Leases in the last list, by name.
    leases: BTreeMap<String, SeenLease>,
    /// When the last list was sent.
    listed_at: Time,
    /// When the first of the consecutive failed lists was sent.
    failing_since: Option<Time>,
    assigned: BTreeSet<u16>,
}

/// The last listed state of a Lease.
#[derive(Debug)]
struct SeenLease {
    record: Record,
    /// When this version was first received.
    since: Time,
}

impl Assignment {
    /// Creates the view of the replica `identity`, which has no shards until a list shows it as a member.
    pub fn new(group: &str, by: ShardBy, shards: u16, identity: &str) -> Self {
        Assignment {
            layout: format!("{group}-{by}-{shards}"),
            shards,
            identity: identity.into(),
            leases: BTreeMap::new(),
            listed_at: Time::ZERO,
            failing_since: None,
            assigned: BTreeSet::new(),
        }
    }

    /// The name of a shard's Lease.
    pub fn shard_lease(&self, shard: Shard) -> String {
        format!("{}-shard-{}", self.layout, shard.index())
    }

    /// A name for this replica's member Lease.
    pub fn member_lease(&self, random: u64) -> String {
        format!("{}-member-{random:016x}", self.layout)
    }

    /// Takes a consistent list of the group's Leases, by name. The layout with the most live members gets to run.
    pub fn listed(&mut self, sent: Time, received: Time, leases: impl IntoIterator<Item = (String, Record)>) {
        let mut known = core::mem::take(&mut self.leases);
        if let Some(outage) = self.failing_since.take().map(|since| received.since(since)) {
            for (_, lease) in known.iter_mut().filter(|(name, _)| layout_of(name, "member").is_some()) {
                lease.since = lease.since + outage;
            }
        }
        for (name, record) in leases {
            let unchanged = known.remove(&name).filter(|old| old.record == record);
            self.leases.insert(name, unchanged.unwrap_or(SeenLease { record, since: received }));
        }
        self.listed_at = sent;
        let mut layouts = BTreeMap::<_, BTreeSet<_>>::new();
        for (_, layout, holder) in self.leases_of("member") {
            layouts.entry(layout).or_default().extend(holder);
        }
        let largest = layouts.into_iter().max_by_key(|(_, members)| members.len());
        let (_, members) = largest.filter(|(layout, _)| *layout == self.layout).unwrap_or_default();
        let owners = assign::assign(self.shards, &members).into_iter();
        self.assigned = owners.filter(|(_, owner)| *owner == self.identity).map(|(shard, _)| shard).collect();
    }

    /// When the last successful list was sent.
    pub fn listed_at(&self) -> Time {
        self.listed_at
    }

    /// True if this replica should hold the shard.
    pub fn is_assigned(&self, shard: Shard) -> bool {
        self.assigned.contains(&shard.index())
    }

    /// True if a shard whose Lease this replica has held since `acquired` may start.
    pub fn may_start(&self, acquired: Time) -> bool {
        self.listed_at > acquired
            && self.leases_of("shard").all(|(_, layout, holder)| layout == self.layout || holder.is_none())
    }

    /// True if the last list showed this Lease as released.
    pub fn is_released(&self, lease: &str) -> bool {
        self.leases.get(lease).is_some_and(|lease| lease.record.holder.is_empty())
    }

    /// The unexpired holder of a Lease in the last list.
    pub fn holder(&self, lease: &str) -> Option<&str> {
        let SeenLease { record, since } = self.leases.get(lease)?;
        (!record.holder.is_empty() && self.listed_at < *since + record.duration).then_some(&record.holder)
    }

    /// Creates a candidate for a Lease. The time for which lists have shown it unchanged counts towards its expiry.
    pub fn election(&self, lease: &str, timing: Timing, seed: u64) -> Election {
        let mut election = Election::new(&self.identity, timing, seed);
        if let Some(SeenLease { record, since }) = self.leases.get(lease) {
            election.observe(*since, Some(record.clone()));
        }
        election
    }

    /// The member Leases that were released or have expired, and can be deleted.
    pub fn departed(&self) -> impl Iterator<Item = &str> {
        self.leases_of("member").filter(|(.., holder)| holder.is_none()).map(|(name, ..)| name)
    }

    /// The name, layout and unexpired holder of each Lease with this role.
    fn leases_of(&self, role: &'static str) -> impl Iterator<Item = (&str, &str, Option<&str>)> {
        self.leases.keys().filter_map(move |name| Some((name.as_str(), layout_of(name, role)?, self.holder(name))))
    }
}

/// The layout in the name of a Lease, if that has this role.
fn layout_of<'a>(lease: &'a str, role: &str) -> Option<&'a str> {
    let (layout, its_role) = lease.rsplit_once('-')?.0.rsplit_once('-')?;
    (its_role == role).then_some(layout)
}
