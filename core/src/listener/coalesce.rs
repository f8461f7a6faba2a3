//! Coalesces two undelivered changes to one key. Add, update and delete stay in order, and `old` remains the object
//! that the handler last saw.
//!
//! | buffered | new | result |
//! |---|---|---|
//! | added | updated | added, with the newer object |
//! | added | deleted | nothing, but the key keeps its position |
//! | nothing | added | added |
//! | updated | updated | updated, from the older `old` to the newer object |
//! | updated | deleted | deleted, with the older `old` and its uid |
//! | deleted | added | both, because they are different objects |
//!
//! No other pair can occur, because each key's notifications follow the pattern added → updated* → deleted.
//!
//! A [flagged recreation](super::Recreated) is coalesced like any other update. The handler does not need intermediate
//! uids that it never saw, and `old` identifies the object that it has.

use super::entry::RingEntry;
use super::{Cause, Notification};

/// The result of coalescing a new change with a key's last buffered one.
pub(super) enum Joined<T> {
    /// One entry replaces the earlier one.
    One(RingEntry<T>),
    /// The change fills the key's `RingEntry::Nothing` placeholder.
    Refilled(RingEntry<T>),
    /// The earlier entry stays; the later one is appended.
    Two(RingEntry<T>, Notification<T>),
}

/// Coalesces a change into its key's last buffered entry. The handler still sees a valid sequence with the same end
/// state.
pub(super) fn join<T>(before: RingEntry<T>, after: Notification<T>) -> Joined<T> {
    use Notification::{Added, Deleted, Updated};
    match (before, after) {
        (RingEntry::Nothing(_), after) => {
            debug_assert!(matches!(after, Added { .. }), "only an add can follow a delete");
            Joined::Refilled(RingEntry::Change(after))
        }
        (RingEntry::Change(Added { initial, cause, .. }), Updated { new, .. }) => {
            Joined::One(RingEntry::Change(Added { object: new, initial, cause }))
        }
        (RingEntry::Change(Added { object, .. }), Deleted { .. }) => {
            Joined::One(RingEntry::Nothing(object.key().to_key()))
        }
        (RingEntry::Change(Updated { old, cause: earlier, .. }), Updated { new, cause, .. }) => {
            // A resync must not make a change look like a repeat, which handlers skip.
            let cause = if cause == Cause::Resync { earlier } else { cause };
            Joined::One(RingEntry::Change(Updated { old, new, cause }))
        }
        (RingEntry::Change(Updated { old, .. }), Deleted { object, cause, final_state_known, .. }) => {
            // If the final state is unknown, `object` is the last state that the informer knew. That is still newer
            // than what the handler saw.
            Joined::One(RingEntry::Change(Notification::ended(old, object, cause, final_state_known)))
        }
        (before @ RingEntry::Change(Deleted { .. }), after @ Added { .. }) => Joined::Two(before, after),
        (before @ RingEntry::Change(Added { .. } | Updated { .. }), after @ Added { .. })
        | (before @ RingEntry::Change(Deleted { .. }), after @ (Updated { .. } | Deleted { .. }))
        | (
            before @ (RingEntry::Batch { .. }
            | RingEntry::History(_)
            | RingEntry::Replay(_)
            | RingEntry::Resync(_)
            | RingEntry::Synced),
            after,
        ) => {
            debug_assert!(false, "{after} cannot follow the buffered entry for its key");
            // In release builds, deliver both: an extra notification is safer than a missed change.
            Joined::Two(before, after)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::object::{Key, Obj, Uid, Version};
    use std::panic::catch_unwind;
    use std::string::{String, ToString};
    use std::{format, vec};

    fn change(kind: &str, version: u32) -> Notification<u32> {
        let object =
            |version: u32| Obj::new(Key::new("ns", "a"), Uid::new("u"), Version::new(&version.to_string()), version);
        let old = object(version - 1);
        let new = object(version);
        let cause = Cause::Watch;
        match kind {
            "added" => Notification::Added { object: new, initial: false, cause },
            "updated" => Notification::Updated { old, new, cause },
            _ => Notification::Deleted { object: new, old, cause, final_state_known: true },
        }
    }

    fn describe(joined: &Joined<u32>) -> String {
        let entry = |entry: &RingEntry<u32>| match entry {
            RingEntry::Change(change) => change.to_string(),
            RingEntry::Nothing(_) => "nothing".to_string(),
            RingEntry::Batch { .. }
            | RingEntry::History(_)
            | RingEntry::Replay(_)
            | RingEntry::Resync(_)
            | RingEntry::Synced => {
                unreachable!("not a single-key entry")
            }
        };
        match joined {
            Joined::One(one) => entry(one),
            Joined::Refilled(one) => format!("{} in its place", entry(one)),
            Joined::Two(before, after) => format!("{}, {after}", entry(before)),
        }
    }

    #[test]
    fn pairs_coalesce_as_documented_and_others_are_rejected() {
        let wanted = vec![
            ("added", "updated", Some("added ns/a@3")),
            ("added", "deleted", Some("nothing")),
            ("nothing", "added", Some("added ns/a@3 in its place")),
            ("updated", "updated", Some("updated ns/a@3 (was 1)")),
            ("updated", "deleted", Some("deleted ns/a@3")),
            ("deleted", "added", Some("deleted ns/a@2, added ns/a@3")),
            ("added", "added", None),
            ("updated", "added", None),
            ("deleted", "updated", None),
            ("deleted", "deleted", None),
        ];
        for (before, after, becomes) in wanted {
            let joined = catch_unwind(|| {
                let buffered = if before == "nothing" {
                    RingEntry::Nothing(Key::new("ns", "a"))
                } else {
                    RingEntry::Change(change(before, 2))
                };
                describe(&join(buffered, change(after, 3)))
            });
            match becomes {
                Some(becomes) => assert_eq!(joined.unwrap(), becomes, "{after} after {before}"),
                None if cfg!(debug_assertions) => assert!(joined.is_err(), "{after} after {before} must be rejected"),
                None => assert_eq!(joined.unwrap(), format!("{}, {}", change(before, 2), change(after, 3))),
            }
        }
    }
}
