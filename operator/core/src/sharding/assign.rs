//! Spreads shards over replicas by rendezvous hashing with a bounded load.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use informer_core::rng::Rng;

/// Returns each shard's replica. Loads differ by at most one, and most shards stay when a replica joins or leaves.
pub(super) fn assign<'a>(shards: u16, replicas: &BTreeSet<&'a str>) -> BTreeMap<u16, &'a str> {
    let rank = |shard: u16| replicas.iter().map(move |name| (Rng::derive(shard.into(), name).next(), shard, *name));
    let mut ranked: Vec<_> = (0..shards).flat_map(rank).collect();
    ranked.sort_unstable();
    let mut owners = BTreeMap::new();
    let mut loads = BTreeMap::new();
    let share = usize::from(shards) / replicas.len().max(1);
    for limit in [share, share + 1] {
        for &(_, shard, replica) in &ranked {
            let load = loads.entry(replica).or_insert(0);
            if *load < limit && !owners.contains_key(&shard) {
                owners.insert(shard, replica);
                *load += 1;
            }
        }
    }
    owners
}
