//! Coalesces two undelivered changes to one key. Add, update and delete stay in order, and `old` remains the object
//! that the handler last saw.
//!
//! | waits | comes | becomes |
//! |---|---|---|
//! | added | updated | added, with the newer object |
//! | added | deleted | nothing: the place is kept for the key |
//! | nothing | added | added |
//! | updated | updated | updated, from the older `old` to the newer object |
//! | updated | deleted | deleted, with the older `old`; of the incarnation of that |
//! | deleted | added | both: they are two incarnations |
//!
//! No other two can meet, for a handler is told added → updated* → deleted of each key.
//!
//! An update from one incarnation to another, which a handler can [ask for](super::Recreated), is an update here: of what a
//! handler was not told it needs no incarnation in between, and its `old` says which one it has.

use super::Notification;
use super::entry::Entry;

pub(super) enum Joined<T> {
    /// One entry, in the place of the earlier one.
    One(Entry<T>),
    /// The empty place of a key was filled again.
    Refilled(Entry<T>),
    /// The earlier entry stays; the later one is appended.
    Two(Entry<T>, Notification<T>),
}

/// Merges a change into the last open entry of its key, so that what the handler sees is legal and ends the same.
pub(super) fn join<T>(before: Entry<T>, after: Notification<T>) -> Joined<T> {
    use Notification::{Added, Deleted, Updated};
    match (before, after) {
        (Entry::Nothing(_), after) => {
            debug_assert!(matches!(after, Added { .. }), "after a deletion comes an addition (I11)");
            Joined::Refilled(Entry::Change(after))
        }
        (Entry::Change(Added { initial, cause, .. }), Updated { new, .. }) => {
            Joined::One(Entry::Change(Added { object: new, initial, cause }))
        }
        (Entry::Change(Added { object, .. }), Deleted { .. }) => Joined::One(Entry::Nothing(object.key().to_key())),
        (Entry::Change(Updated { old, .. }), Updated { new, cause, .. }) => {
            Joined::One(Entry::Change(Updated { old, new, cause }))
        }
        (Entry::Change(Updated { old, .. }), Deleted { object, cause, final_state_known, .. }) => {
            // With an unknown final state `object` is the last one that the informer knew: newer than what the
            // handler saw, and still the best there is.
            Joined::One(Entry::Change(Notification::ended(old, object, cause, final_state_known)))
        }
        (before @ Entry::Change(Deleted { .. }), after @ Added { .. }) => Joined::Two(before, after),
        (before @ Entry::Change(Added { .. } | Updated { .. }), after @ Added { .. })
        | (before @ Entry::Change(Deleted { .. }), after @ (Updated { .. } | Deleted { .. }))
        | (before @ (Entry::Batch { .. } | Entry::Replay(_) | Entry::Resync(_) | Entry::Synced), after) => {
            debug_assert!(false, "{after} cannot follow what waits of its key (I11), or that is no change of one key");
            // Told as it came: a handler that hears too much is better off than one that misses a change.
            Joined::Two(before, after)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listener::Cause;
    use crate::object::{Key, Obj, Uid, Version};
    use std::panic::catch_unwind;
    use std::string::{String, ToString};
    use std::{format, vec};

    fn change(kind: &str, version: u32) -> Notification<u32> {
        let object =
            |version: u32| Obj::new(Key::new("ns", "a"), Uid::new("u"), Version::new(&version.to_string()), version);
        let (old, new, cause) = (object(version - 1), object(version), Cause::Watch);
        match kind {
            "added" => Notification::Added { object: new, initial: false, cause },
            "updated" => Notification::Updated { old, new, cause },
            _ => Notification::Deleted { object: new, old, cause, final_state_known: true },
        }
    }

    fn shown(joined: &Joined<u32>) -> String {
        let entry = |entry: &Entry<u32>| match entry {
            Entry::Change(change) => change.to_string(),
            Entry::Nothing(_) => "nothing".to_string(),
            Entry::Batch { .. } | Entry::Replay(_) | Entry::Resync(_) | Entry::Synced => unreachable!("not of one key"),
        };
        match joined {
            Joined::One(one) => entry(one),
            Joined::Refilled(one) => format!("{} in its place", entry(one)),
            Joined::Two(before, after) => format!("{}, {after}", entry(before)),
        }
    }

    #[test]
    fn two_changes_of_a_key_become_what_the_table_says_and_no_other_two_can_be() {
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
                let waits = if before == "nothing" {
                    Entry::Nothing(Key::new("ns", "a"))
                } else {
                    Entry::Change(change(before, 2))
                };
                shown(&join(waits, change(after, 3)))
            });
            match becomes {
                Some(becomes) => assert_eq!(joined.unwrap(), becomes, "{after} after {before}"),
                None if cfg!(debug_assertions) => assert!(joined.is_err(), "{after} after {before} cannot be"),
                None => assert_eq!(joined.unwrap(), format!("{}, {}", change(before, 2), change(after, 3))),
            }
        }
    }
}
