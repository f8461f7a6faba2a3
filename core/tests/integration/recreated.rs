//! Random histories with missed deletions and recreations, from the store's commits to the handlers' notifications.
//! Compares them with a plain map, for handlers that keep up and for handlers whose changes are coalesced.

use informer_core::fifo::InOrderQueue;
use informer_core::listener::{Batch, Delivery, Notification, Overflow, Recreated, Ring};
use informer_core::store::{Commit, Store};
use informer_core::wire::ItemKind;
use informer_core::{Key, Obj, Uid, Version};
use proptest::prelude::*;
use std::collections::BTreeMap;

/// What happens to a key.
#[derive(Clone, Copy, Debug)]
enum Action {
    /// It is created, or updated under the same uid.
    Put,
    Gone,
    /// It is recreated with a new uid.
    Recreate,
}

#[derive(Clone, Debug)]
enum Op {
    /// Missed changes, followed by a relist.
    List(Vec<(u8, Action)>),
    /// One watch event. For a recreation, the deletion is missed.
    Event(u8, Action),
    /// The slow handlers take this many notifications.
    Take(usize),
}

fn action() -> impl Strategy<Value = Action> {
    prop_oneof![3 => Just(Action::Put), 2 => Just(Action::Gone), 3 => Just(Action::Recreate)]
}

fn ops() -> impl Strategy<Value = Vec<Op>> {
    let unseen = prop::collection::vec((0u8..4, action()), 0..6);
    let op = prop_oneof![
        2 => unseen.prop_map(Op::List),
        3 => (0u8..4, action()).prop_map(|(key, action)| Op::Event(key, action)),
        2 => (0usize..5).prop_map(Op::Take),
    ];
    prop::collection::vec(op, 1..60)
}

/// Uid and version.
type Incarnation = (u32, u32);
type Live = BTreeMap<u8, Incarnation>;

fn object(key: u8, (uid, version): Incarnation) -> Obj<()> {
    let key = Key::new("ns", &format!("k{key}"));
    let uid = Uid::new(&uid.to_string());
    Obj::new(key, uid, Version::new(&version.to_string()), ())
}

fn happen(live: &mut Live, now: u32, key: u8, action: Action) {
    match (action, live.get_mut(&key)) {
        (Action::Put, Some((_, version))) => *version = now,
        (Action::Put | Action::Recreate, _) => _ = live.insert(key, (now, now)),
        (Action::Gone, _) => _ = live.remove(&key),
    }
}

/// The notifications that a prompt handler receives when `before` becomes `after`, in key order.
fn expected(recreated: Recreated, before: &Live, after: &Live, end_was_seen: Option<u32>) -> Vec<String> {
    let mut delivered = Vec::new();
    for key in 0..4 {
        match (before.get(&key), after.get(&key)) {
            (None, None) => {}
            (None, Some((_, new))) => delivered.push(format!("added ns/k{key}@{new}")),
            (Some((_, old)), None) => delivered.push(match end_was_seen {
                Some(end) => format!("deleted ns/k{key}@{end}"),
                None => format!("deleted ns/k{key}@{old} (final state unknown)"),
            }),
            (Some(old), Some(new)) if old == new => {}
            (Some((uid, old)), Some((same, new))) if uid == same => {
                delivered.push(format!("updated ns/k{key}@{new} (was {old})"));
            }
            (Some((_, old)), Some((_, new))) if recreated == Recreated::Flagged => {
                delivered.push(format!("updated ns/k{key}@{new} (was {old}, recreated)"));
            }
            (Some((_, old)), Some((_, new))) => delivered
                .extend([format!("deleted ns/k{key}@{old} (final state unknown)"), format!("added ns/k{key}@{new}")]),
        }
    }
    delivered
}

fn drain(ring: &mut Ring<()>, most: usize) -> Vec<Notification<()>> {
    let delivered = std::iter::from_fn(|| ring.pop())
        .filter_map(|delivery| if let Delivery::Notification(delivered) = delivery { Some(delivered) } else { None });
    delivered.take(most).collect()
}

/// A slow handler and its view.
struct SlowHandler {
    recreated: Recreated,
    ring: Ring<()>,
    has: BTreeMap<String, (String, String)>,
}

impl SlowHandler {
    fn new(recreated: Recreated, limit: usize) -> Self {
        let ring = Ring::new(Overflow::Coalesce { limit }).with_recreated(recreated);
        SlowHandler { recreated, ring, has: BTreeMap::new() }
    }

    /// Takes up to `most` notifications, and checks each against the view.
    fn take(&mut self, most: usize) {
        for delivered in drain(&mut self.ring, most) {
            let of = |object: &Obj<()>| (object.uid().to_string(), object.version().to_string());
            let had = if matches!(delivered, Notification::Deleted { .. }) {
                self.has.remove(&delivered.key().to_string())
            } else {
                self.has.insert(delivered.key().to_string(), of(delivered.object()))
            };
            assert_eq!(had, delivered.old().map(of), "{delivered}: old must be the last delivered object");
            let is_another = had.is_some_and(|(uid, _)| uid != delivered.object().uid().to_string());
            assert_eq!(
                delivered.is_recreation(),
                is_another,
                "{delivered:?} to {:?}: a changed uid must be flagged",
                self.recreated
            );
            assert!(
                !is_another || self.recreated == Recreated::Flagged,
                "{delivered}: only a Flagged handler may see a uid change"
            );
        }
    }
}

proptest! {
    #![proptest_config(crate::tests::cases(256))]

    #[test]
    fn missed_recreations_keep_every_handlers_sequence_valid(limit in 1usize..6, ops in ops()) {
        let forms = [Recreated::Split, Recreated::Flagged];
        let mut prompt = forms.map(|recreated| (recreated, Ring::new(Overflow::Unbounded).with_recreated(recreated)));
        let mut slow = forms.map(|recreated| SlowHandler::new(recreated, limit));
        let mut store = Store::new(7);
        let mut queue = InOrderQueue::default();
        let mut live = Live::new();
        // The first list, so that none of what follows is the initial state.
        queue.push_list([], Version::new("1"), &store);
        drop(store.commit(queue.pop().unwrap()));
        for (op, now) in ops.into_iter().chain([Op::List(Vec::new())]).zip(2..) {
            let before = live.clone();
            let mut end = None;
            let commit: Option<Commit<()>> = match op {
                Op::List(unseen) => {
                    unseen.into_iter().for_each(|(key, action)| happen(&mut live, now, key, action));
                    let objects = live.iter().map(|(key, is)| object(*key, *is));
                    queue.push_list(objects, Version::new(&now.to_string()), &store);
                    queue.pop()
                }
                Op::Event(key, action) => {
                    happen(&mut live, now, key, action);
                    let event = match (before.get(&key), live.get(&key)) {
                        (None, None) => None,
                        (Some((uid, _)), None) => {
                            end = Some(now);
                            Some((ItemKind::Deleted, (*uid, now)))
                        }
                        (None, Some(is)) => Some((ItemKind::Added, *is)),
                        (Some(_), Some(is)) => Some((ItemKind::Modified, *is)),
                    };
                    event.and_then(|(kind, is)| {
                        queue.push_event(kind, object(key, is));
                        queue.pop()
                    })
                }
                Op::Take(most) => {
                    slow.iter_mut().for_each(|handler| handler.take(most));
                    None
                }
            };
            let delivered = commit.map(|commit| store.commit(commit).notifications).unwrap_or_default();
            let batch = Batch::from(delivered);
            for (recreated, ring) in &mut prompt {
                ring.push_batch(&batch);
                let mut delivered: Vec<_> = drain(ring, usize::MAX).iter().map(ToString::to_string).collect();
                // A list's order across keys is unspecified, so sort by key. The sort is stable.
                delivered.sort_by_key(|line| line.split(['/', '@']).nth(1).map(ToString::to_string));
                prop_assert_eq!(delivered, expected(*recreated, &before, &live, end));
            }
            for handler in &mut slow {
                handler.ring.push_batch(&batch);
                prop_assert!(handler.ring.len() <= limit + 2 * 4, "bounded by the keys, whatever happens to them");
            }
        }
        for handler in &mut slow {
            handler.take(usize::MAX);
            let want: BTreeMap<_, _> = live
                .iter()
                .map(|(key, (uid, version))| (format!("ns/k{key}"), (uid.to_string(), version.to_string())))
                .collect();
            prop_assert_eq!(&handler.has, &want);
        }
    }
}
