//! [`LeaseSearch`]: finds out whether a Lease in another namespace has a live holder.
//!
//! Wall clocks may differ, so only a change shows that a holder is alive. The Leases are listed until one changes, or
//! until each has stayed unchanged for its duration.

use super::Record;
use alloc::collections::BTreeMap;
use informer_core::object::{Key, Version};
use informer_core::time::{Duration, Time};

/// A Lease that has expired this long ago by our wall clock is not waited for. It would delay every start.
const MAX_CLOCK_OFFSET: Duration = Duration::from_secs(3600);

/// One Lease in a list.
pub struct ListedLease {
    /// Its namespace and name.
    pub key: Key,
    /// Its holder and duration.
    pub record: Record,
    /// How long ago `spec.renewTime` was by our wall clock, or zero if that is unknown or in the future.
    pub age: Duration,
}

/// What the lists so far have shown.
#[derive(Debug, PartialEq, Eq)]
pub enum Holders {
    /// This Lease was renewed or acquired.
    Alive(Key),
    /// List again.
    Unknown,
    /// Each Lease is released or has expired.
    Gone,
}

/// The held Leases, with the version and time at which each was first seen.
#[derive(Default)]
pub struct LeaseSearch(BTreeMap<Key, (Version, Time)>);

impl LeaseSearch {
    /// Takes the next list.
    pub fn listed(&mut self, now: Time, leases: impl IntoIterator<Item = ListedLease>) -> Holders {
        let mut holders = Holders::Gone;
        for ListedLease { key, record, age } in leases {
            if record.holder.is_empty() || age > record.duration.saturating_add(MAX_CLOCK_OFFSET) {
                continue;
            }
            let (version, since) = self.0.entry(key.clone()).or_insert_with(|| (record.version.clone(), now));
            if *version != record.version {
                return Holders::Alive(key);
            }
            if now.since(*since) < record.duration {
                holders = Holders::Unknown;
            }
        }
        holders
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(search: &mut LeaseSearch, second: u64, holder: &str, version: &str, age: u64) -> Holders {
        let record =
            Record { version: Version::new(version), holder: holder.into(), duration: Duration::from_secs(15) };
        let lease = ListedLease { key: Key::new("ops", "lease"), record, age: Duration::from_secs(age) };
        search.listed(Time::from_millis(second * 1000), [lease])
    }

    #[test]
    fn renewal_shows_a_live_holder_even_if_its_clock_is_behind() {
        let mut search = LeaseSearch::default();
        assert_eq!(list(&mut search, 0, "a", "1", 600), Holders::Unknown);
        assert_eq!(list(&mut search, 2, "a", "2", 600), Holders::Alive(Key::new("ops", "lease")));
    }

    #[test]
    fn released_and_expired_leases_have_no_holder() {
        let mut search = LeaseSearch::default();
        let unchanged = [0, 14, 15].map(|second| list(&mut search, second, "a", "1", second));
        assert_eq!(unchanged, [Holders::Unknown, Holders::Unknown, Holders::Gone]);
        assert_eq!(list(&mut search, 16, "", "2", 0), Holders::Gone);
        assert_eq!(list(&mut LeaseSearch::default(), 0, "a", "1", 86_400), Holders::Gone);
    }
}
