//! [`Shard`]: selects the objects whose hash is in one of several equal ranges.

use crate::escape::shorten;
use crate::fnv::fnv1a;
use crate::rng::Rng;
use alloc::format;
use alloc::string::String;
use core::fmt;
use core::str::FromStr;

/// What decides the shard of an object. See the example on `Sharding`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum ShardBy {
    /// The namespace and the name. Objects spread evenly, but the API server cannot filter them.
    #[default]
    Key,
    /// The namespace. The API server can filter. Its hash usually puts namespaces that differ only in their last two
    /// characters into one shard.
    Namespace,
    /// The UID. Objects spread evenly and the API server can filter, but a recreated object may be in another shard.
    ///
    /// A key is therefore reconciled only while its object exists, so cleanup needs a finalizer. A reconcile that is
    /// running when its object is deleted can overlap with that of a new object of the same name.
    Uid,
}

impl fmt::Display for ShardBy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ShardBy::Key => "key",
            ShardBy::Namespace => "namespace",
            ShardBy::Uid => "uid",
        })
    }
}

/// One shard of a collection, for `InformerSpec::shard`.
///
/// ```
/// use informer_core::selector::Shard;
///
/// assert_eq!("3/4".parse(), Shard::new(3, 4));
/// assert!(Shard::new(4, 4).is_err());
/// ```
// The hashes must never change, because replicas of different versions share Leases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Shard {
    by: ShardBy,
    index: u16,
    count: u16,
}

impl Shard {
    /// Shard number `index` of `count`, counted from 0. The [UID](ShardBy::Uid) decides which objects it has.
    ///
    /// # Errors
    ///
    /// Unless `index` is below `count`.
    pub fn new(index: u16, count: u16) -> Result<Shard, ShardError> {
        if index >= count {
            return Err(ShardError(format!("{index}/{count}")));
        }
        Ok(Shard { by: ShardBy::Uid, index, count })
    }

    /// Sets what decides the shard of an object. All shards of a collection need the same.
    #[must_use]
    pub fn by(self, by: ShardBy) -> Shard {
        Shard { by, ..self }
    }

    /// The `count` shards of a collection. Every object is in exactly one.
    pub fn all(by: ShardBy, count: u16) -> impl Iterator<Item = Shard> {
        (0..count).map(move |index| Shard { by, index, count })
    }

    /// The shard's number, from 0.
    pub fn index(&self) -> u16 {
        self.index
    }

    /// Whether the object is in this shard, or `None` if that depends on a UID that is not given.
    pub fn contains(&self, namespace: &str, name: &str, uid: Option<&str>) -> Option<bool> {
        let hash = match self.by {
            // The last bytes barely affect the high bits of FNV-1a, and names often differ only there.
            ShardBy::Key => Rng::new(fnv1a(&[namespace, "/", name])).next(),
            ShardBy::Namespace => fnv1a(&[namespace]),
            ShardBy::Uid => fnv1a(&[uid?]),
        };
        Some((u128::from(hash) * u128::from(self.count)) >> 64 == u128::from(self.index))
    }

    /// The `shardSelector` parameter, if one can express this shard. A server without `ShardedListAndWatch` ignores it.
    pub(crate) fn to_query(self) -> Option<String> {
        let Shard { by, index, count } = self;
        let [start, end] = [index, index + 1].map(|index| (u128::from(index) << 64).div_ceil(count.into()));
        (by != ShardBy::Key).then(|| format!("shardRange(object.metadata.{by}, '0x{start:016x}', '0x{end:016x}')"))
    }
}

/// As in `shard-0`, or with `{:#}` as in `shard 0/4`.
impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Shard { index, count, .. } = self;
        if f.alternate() { write!(f, "shard {index}/{count}") } else { write!(f, "shard-{index}") }
    }
}

/// Parses `INDEX/COUNT`, as in `0/4`.
impl FromStr for Shard {
    type Err = ShardError;

    fn from_str(text: &str) -> Result<Shard, ShardError> {
        let numbers = text.split_once('/').and_then(|(index, count)| index.parse().ok().zip(count.parse().ok()));
        let (index, count) = numbers.ok_or_else(|| ShardError(text.into()))?;
        Shard::new(index, count)
    }
}

/// An invalid index or count of a [`Shard`].
#[derive(Clone, PartialEq, Eq)]
pub struct ShardError(String);

impl fmt::Display for ShardError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "invalid shard {:?}: expected INDEX/COUNT, as in 0/4 to 3/4, with a count of at most 65535",
            shorten(&self.0)
        )
    }
}

crate::debug_is_display!(ShardError);

impl core::error::Error for ShardError {}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    #[test]
    fn selectors_cover_the_servers_hash_space() {
        let expected = [
            "shardRange(object.metadata.uid, '0x0000000000000000', '0x5555555555555556')",
            "shardRange(object.metadata.uid, '0x5555555555555556', '0xaaaaaaaaaaaaaaab')",
            "shardRange(object.metadata.uid, '0xaaaaaaaaaaaaaaab', '0x10000000000000000')",
        ];
        assert_eq!(Shard::all(ShardBy::Uid, 3).filter_map(Shard::to_query).collect::<Vec<_>>(), expected);
        assert_eq!(Shard::all(ShardBy::Key, 3).find_map(Shard::to_query), None);
    }

    #[test]
    fn numbered_names_spread_evenly_and_keep_their_shards() {
        let size =
            |shard: Shard| (0..400).filter(|n| shard.contains("web", &format!("app-{n}"), None).unwrap()).count();
        assert_eq!(Shard::all(ShardBy::Key, 4).map(size).collect::<Vec<_>>(), [105, 88, 104, 103]);
    }
}
