//! Shuttle tests of [`Channel`]: nothing is delivered twice, out of order or after a removal, and no wait hangs.
//!
//! Each `detects_*` test plants a bug, and asserts that shuttle finds it as a failed assertion or a deadlock.

use super::channel::NOTHING_BORROWED;
use super::{BorrowedDelivery, Channel, Deliveries, HandlerOptions, Next, Pushed, Registration};
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::base::sync::{Arc, Signal};
use crate::informers::cache::store::SharedStore;
use crate::informers::handler::CommitInfo;
use crate::schedules::{assert_finds_bug, check_sampled};
use informer_core::fifo::InOrderQueue;
use informer_core::informer::HandlerId;
use informer_core::listener::{Batch, Cause, Notification, Overflow, Recreated};
use informer_core::wire::ItemKind;
use informer_core::{Key, Obj, Uid, Version};
use shuttle::thread::spawn;
use std::collections::BTreeMap;

fn object(n: u32) -> Obj<u32> {
    Obj::new(Key::new("", &format!("o{n}")), Uid::new("u"), Version::new(&format!("{n}")), n)
}

/// A batch that adds these objects.
fn added<const N: usize>(numbers: [u32; N]) -> Batch<u32> {
    let added = |n| Notification::Added { object: object(n), initial: false, cause: Cause::Watch };
    Batch::from(Vec::from(numbers.map(added)))
}

/// A batch that updates each named object from the previous number to the given one.
fn updated<const N: usize>(steps: [(&str, u32); N]) -> Batch<u32> {
    let updated = |(name, to): (&str, u32)| {
        let at = |n: u32| Obj::new(Key::new("", name), Uid::new("u"), Version::new(&format!("{n}")), n);
        Notification::Updated { old: at(to - 1), new: at(to), cause: Cause::Watch }
    };
    Batch::from(Vec::from(steps.map(updated)))
}

fn channel() -> (Arc<Channel<u32>>, Deliveries<u32>) {
    channel_with(Overflow::default(), Arc::default())
}

/// Creates a channel that notifies `room` when its ring has room again.
fn channel_with(overflow: Overflow, room: Arc<Signal>) -> (Arc<Channel<u32>>, Deliveries<u32>) {
    let options = HandlerOptions { overflow, ..HandlerOptions::named("h") };
    let channel = Arc::new(Channel::new(HandlerId(1), &options, Arc::default(), Box::new(move |_| room.notify())));
    (Arc::clone(&channel), Deliveries::new(channel))
}

/// Pushes a batch and wakes the handler, as a driver does before it waits.
fn feed(channel: &Channel<u32>, batch: &Batch<u32>) -> Pushed {
    let pushed = channel.push(batch, CommitInfo::default());
    channel.wake();
    pushed
}

/// The value of the delivered object, or `None` for the end of the initial state.
fn number(delivery: &BorrowedDelivery<'_, u32>) -> Option<u32> {
    if let BorrowedDelivery::Notification(delivered) = delivery { Some(**delivered.object()) } else { None }
}

/// Waits for the next delivery.
fn next(deliveries: &mut Deliveries<u32>) -> Option<u32> {
    number(&deliveries.next_blocking().expect("it is not closed"))
}

/// Collects deliveries until the handler is closed.
fn all(deliveries: &mut Deliveries<u32>) -> Vec<u32> {
    let mut all = Vec::new();
    while let Some(delivery) = deliveries.next_blocking() {
        all.extend(number(&delivery));
    }
    all
}

#[test]
fn pushed_notifications_are_delivered_once_and_in_order() {
    check_sampled(|| {
        let (channel, mut deliveries) = channel();
        let driver = spawn(move || {
            assert_eq!(feed(&channel, &added([1])), Pushed::Kept);
            assert_eq!(channel.push(&added([2, 3]), CommitInfo::default()), Pushed::Kept);
            assert_eq!(feed(&channel, &added([4])), Pushed::Kept);
        });
        let got: Vec<_> = (0..4).map(|_| next(&mut deliveries)).collect();
        assert_eq!(got, [Some(1), Some(2), Some(3), Some(4)]);
        driver.join().unwrap();
        assert!(matches!(deliveries.try_next(), Next::Empty(_)));
    });
}

/// The ring recalls the borrowed batch and coalesces it with new ones. Each `old` must be the last delivered object.
#[test]
fn coalescing_during_delivery_neither_loses_nor_repeats_a_change() {
    check_sampled(|| {
        let (channel, mut deliveries) = channel_with(Overflow::Coalesce { limit: 1 }, Arc::default());
        let driver = spawn(move || {
            feed(&channel, &updated([("a", 1), ("b", 1)]));
            feed(&channel, &updated([("a", 2)]));
            feed(&channel, &updated([("b", 2), ("a", 3)]));
        });
        let mut delivered = BTreeMap::from([("a".to_string(), 0), ("b".to_string(), 0)]);
        while delivered.values().sum::<u32>() < 5 {
            let Some(BorrowedDelivery::Notification(Notification::Updated { old, new, .. })) =
                deliveries.next_blocking()
            else {
                panic!("expected an update");
            };
            let before = delivered.insert(new.key().as_str().to_string(), **new);
            assert_eq!(before, Some(**old), "the one that was delivered before");
        }
        driver.join().unwrap();
        assert_eq!(delivered.into_values().collect::<Vec<_>>(), [3, 2]);
        assert!(matches!(deliveries.try_next(), Next::Empty(_)));
    });
}

/// One claim covers both the delete and the add of a flagged recreation, so a recall takes both or neither.
#[test]
fn flagged_recreation_stays_one_update_when_recalled_and_coalesced() {
    /// A batch in which these objects get new uids.
    fn recreated<const N: usize>(steps: [(&str, u32); N]) -> Batch<u32> {
        let recreated = |(name, to): (&str, u32)| {
            let at = |n: u32| Obj::new(Key::new("", name), Uid::new(&format!("{n}")), Version::new(&format!("{n}")), n);
            let old = at(to - 1);
            let cause = Cause::Relist;
            let deleted = Notification::Deleted { object: old.clone(), old, cause, final_state_known: false };
            [deleted, Notification::Added { object: at(to), initial: false, cause }]
        };
        Batch::from(steps.into_iter().flat_map(recreated).collect::<Vec<_>>())
    }

    check_sampled(|| {
        let overflow = Overflow::Coalesce { limit: 2 };
        let options = HandlerOptions { overflow, ..HandlerOptions::named("h") }.with_recreated(Recreated::Flagged);
        let channel = Arc::new(Channel::new(HandlerId(1), &options, Arc::default(), Box::new(|_| {})));
        let mut deliveries = Deliveries::new(Arc::clone(&channel));
        let driver = spawn(move || {
            feed(&channel, &recreated([("a", 1), ("b", 1)]));
            feed(&channel, &recreated([("a", 2)]));
            feed(&channel, &recreated([("b", 2), ("a", 3)]));
        });
        let mut delivered = BTreeMap::from([("a".to_string(), 0), ("b".to_string(), 0)]);
        while delivered.values().sum::<u32>() < 5 {
            let Some(BorrowedDelivery::Notification(notification @ Notification::Updated { old, new, .. })) =
                deliveries.next_blocking()
            else {
                panic!("expected an update");
            };
            assert!(notification.is_recreation());
            let before = delivered.insert(new.key().as_str().to_string(), **new);
            assert_eq!(before, Some(**old), "the one that was delivered before");
        }
        driver.join().unwrap();
        assert_eq!(delivered.into_values().collect::<Vec<_>>(), [3, 2]);
        assert!(matches!(deliveries.try_next(), Next::Empty(_)));
    });
}

#[test]
fn drain_returns_after_everything_before_the_seal_is_processed() {
    check_sampled(|| {
        let drain_requested = Arc::new(Signal::new());
        let (channel, mut deliveries) = channel_with(Overflow::Unbounded, Arc::clone(&drain_requested));
        channel.mark_synced(None, |_| {});
        let closed = Arc::clone(&channel);
        let registration = Registration::new(channel.clone(), Arc::new(move |_| closed.close()), None);
        let driver = spawn(move || {
            feed(&channel, &added([1, 2]));
            channel.push(&added([3]), CommitInfo::default());
            drain_requested.wait_past(0, None);
            channel.seal();
            feed(&channel, &added([4]));
        });
        let handler = spawn(move || all(&mut deliveries));
        assert!(registration.drain(std::time::Duration::MAX).unwrap());
        assert_eq!(handler.join().unwrap(), [1, 2, 3]);
        driver.join().unwrap();
    });
}

#[test]
fn reading_pending_does_not_disturb_delivery() {
    check_sampled(|| {
        let (channel, mut deliveries) = channel();
        feed(&channel, &added([1, 2, 3]));
        let registration = Registration::new(channel, Arc::new(|_| {}), None);
        let counter = registration.clone();
        let counter = spawn(move || {
            let counts = [counter.pending(), counter.pending()];
            assert!(counts[0] <= 3 && counts[1] <= counts[0], "without pushes the count cannot grow: {counts:?}");
        });
        let got: Vec<_> = (0..3).map(|_| next(&mut deliveries)).collect();
        assert_eq!(got, [Some(1), Some(2), Some(3)]);
        assert_eq!(registration.pending(), 0, "pending() accounts for the handler's position");
        counter.join().unwrap();
        assert!(matches!(deliveries.try_next(), Next::Empty(_)));
    });
}

/// Waits as a paused driver does.
fn wait_for_room(channel: &Channel<u32>, room: &Signal) {
    loop {
        let seen = room.generation();
        if !channel.is_full() {
            return;
        }
        room.wait_past(seen, None);
    }
}

#[test]
fn paused_driver_is_notified_of_room_and_nothing_is_lost() {
    check_sampled(|| {
        let room = Arc::new(Signal::new());
        let (channel, mut deliveries) = channel_with(Overflow::Pause { limit: 1 }, Arc::clone(&room));
        let driver = spawn(move || {
            for batch in [added([1, 2, 3]), added([4]), added([5, 6, 7])] {
                feed(&channel, &batch);
                wait_for_room(&channel, &room);
            }
            channel.close();
        });
        let got: Vec<_> = (0..5).map(|_| next(&mut deliveries)).collect();
        assert_eq!(got, [1, 2, 3, 4, 5].map(Some));
        let rest = all(&mut deliveries);
        assert!([6, 7].starts_with(&rest), "{rest:?} before the close");
        driver.join().unwrap();
    });
}

#[test]
fn disconnected_handler_receives_a_prefix() {
    check_sampled(|| {
        let (channel, mut deliveries) = channel_with(Overflow::Disconnect { limit: 1 }, Arc::default());
        let driver = spawn(move || {
            let fallen = [added([1, 2]), added([3]), added([4])]
                .iter()
                .any(|batch| feed(&channel, batch) == Pushed::Disconnected);
            if fallen {
                channel.disconnect()
            } else {
                channel.close()
            }
            assert_eq!(channel.shared.removed.load(Ordering::Acquire), fallen);
        });
        let got = all(&mut deliveries);
        assert_eq!(got, (1..=got.len() as u32).collect::<Vec<_>>());
        driver.join().unwrap();
    });
}

#[test]
fn handler_closed_during_pushes_receives_a_prefix() {
    check_sampled(|| {
        let (channel, mut deliveries) = channel();
        let closer = Arc::clone(&channel);
        let driver = spawn(move || {
            for batch in [added([1, 2]), added([3])] {
                assert_eq!(feed(&channel, &batch), Pushed::Kept, "a closed handler cannot overflow");
            }
        });
        let closer = spawn(move || closer.close());
        let got = all(&mut deliveries);
        assert_eq!(got, (1..=got.len() as u32).collect::<Vec<_>>());
        driver.join().unwrap();
        closer.join().unwrap();
        assert!(!deliveries.channel.buffer.lock().ring.has_work(), "a closed ring stays empty");
    });
}

/// This covers both the ring and the borrowed batch.
#[test]
fn nothing_is_delivered_after_close_returns() {
    check_sampled(|| {
        let (channel, mut deliveries) = channel();
        feed(&channel, &added([1, 2, 3]));
        feed(&channel, &added([4]));
        let returned = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&returned);
        let closer = spawn(move || {
            channel.close();
            flag.store(true, Ordering::Release);
        });
        loop {
            let late = returned.load(Ordering::Acquire);
            match deliveries.try_next() {
                Next::Delivery(_) => assert!(!late, "taken after the close"),
                Next::Empty(seen) => assert!(deliveries.signal().wait_past(seen, None)),
                Next::Closed => break,
            }
        }
        closer.join().unwrap();
    });
}

/// The removal may happen in the middle of a batch.
#[test]
fn handler_can_remove_itself() {
    check_sampled(|| {
        let (channel, mut deliveries) = channel();
        let held = Arc::downgrade(&channel);
        let driver = Arc::clone(&channel);
        let remove = move |_| held.upgrade().into_iter().for_each(|channel| channel.close());
        let registration = Registration::new(channel, Arc::new(remove), None);
        let driver = spawn(move || {
            for batch in [added([1, 2]), added([3])] {
                assert_eq!(feed(&driver, &batch), Pushed::Kept);
            }
        });
        let mut calls = 0;
        while deliveries.next_blocking().is_some() {
            calls += 1;
            registration.remove();
        }
        assert_eq!((calls, registration.was_removed()), (1, true));
        driver.join().unwrap();
        drop(deliveries);
        assert!(registration.is_finished());
    });
}

/// The handler is attached between two commits. It sees each object once, from the snapshot or from a later commit.
#[test]
fn handler_added_after_sync_gets_the_snapshot_and_later_changes() {
    check_sampled(|| {
        let (channel, mut deliveries) = channel();
        let driver = spawn(move || {
            let store = SharedStore::new(&"numbers".into(), 7);
            let commit = |n| {
                let mut queue = InOrderQueue::default();
                queue.push_event(ItemKind::Added, object(n));
                Batch::from(store.commit(queue.pop().unwrap()).notifications)
            };
            drop([commit(1), commit(2)]);
            channel.replay(store.snapshot());
            feed(&channel, &commit(3));
            channel.resync(store.snapshot());
            feed(&channel, &commit(4));
        });
        let mut got: Vec<_> = (0..8).map(|_| next(&mut deliveries)).collect();
        driver.join().unwrap();
        assert!(matches!(deliveries.try_next(), Next::Empty(_)));
        // The order within a snapshot is unspecified.
        got[..2].sort_unstable();
        got[4..7].sort_unstable();
        assert_eq!(got[..4], [Some(1), Some(2), None, Some(3)], "snapshot, synced marker, next change");
        assert_eq!(got[4..], [1, 2, 3, 4].map(Some), "resync, next change");
    });
}

/// Waits for the handler as a controller waits for its sources.
fn wait(registration: &Registration, signal: &Signal) {
    loop {
        let seen = signal.generation();
        if registration.has_synced() || registration.is_finished() {
            return;
        }
        signal.wait_past(seen, None);
    }
}

#[test]
fn listener_is_notified_when_the_handler_syncs() {
    check_sampled(|| {
        let (channel, deliveries) = channel();
        let registration = Registration::new(channel, Arc::new(|_| {}), None);
        let handler = spawn(move || deliveries.synced(None, |_| {}));
        let signal = Arc::new(Signal::new());
        registration.add_listener(Arc::clone(&signal));
        wait(&registration, &signal);
        handler.join().unwrap();
    });
}

#[test]
fn listener_is_notified_when_the_handler_ends_unsynced() {
    check_sampled(|| {
        let (channel, deliveries) = channel();
        let registration = Registration::new(channel, Arc::new(|_| {}), None);
        let handler = spawn(move || drop(deliveries));
        let signal = Arc::new(Signal::new());
        registration.add_listener(Arc::clone(&signal));
        wait(&registration, &signal);
        handler.join().unwrap();
    });
}

#[test]
fn detects_generation_read_after_the_empty_check() {
    assert_finds_bug(|| {
        let (channel, mut deliveries) = channel();
        let driver = spawn(move || feed(&channel, &added([1])));
        while !matches!(deliveries.try_next(), Next::Delivery(_)) {
            let seen = deliveries.signal().generation();
            deliveries.signal().wait_past(seen, None);
        }
        driver.join().unwrap();
    });
}

#[test]
fn detects_wake_before_push() {
    assert_finds_bug(|| {
        let (channel, mut deliveries) = channel();
        let driver = spawn(move || {
            channel.wake();
            channel.push(&added([1]), CommitInfo::default());
        });
        assert_eq!(next(&mut deliveries), Some(1));
        driver.join().unwrap();
    });
}

/// Reading the generation early does not help, because the driver notifies only a parked handler.
#[test]
fn detects_parking_after_releasing_the_lock() {
    assert_finds_bug(|| {
        let (channel, deliveries) = channel();
        let driver = spawn(move || feed(&channel, &added([1])));
        let channel = &deliveries.channel;
        loop {
            let seen = channel.signal.generation();
            if channel.buffer.lock().ring.turn().is_some() {
                break;
            }
            channel.buffer.lock().parked = true;
            channel.signal.wait_past(seen, None);
        }
        driver.join().unwrap();
    });
}

#[test]
fn detects_non_atomic_claim() {
    assert_finds_bug(|| {
        let (channel, mut deliveries) = channel_with(Overflow::Coalesce { limit: 1 }, Arc::default());
        feed(&channel, &added([1, 2]));
        assert_eq!(next(&mut deliveries), Some(1));
        let driver = spawn(move || feed(&channel, &added([3])));
        let walk = deliveries.cursor.as_mut().unwrap();
        let from = walk.place();
        let to = walk.advance().unwrap();
        let position = &deliveries.channel.position;
        let mut got = Vec::new();
        if position.load(Ordering::Acquire) == from {
            position.store(to, Ordering::Release);
            got.push(Some(2));
        }
        while got.last() != Some(&Some(3)) {
            got.push(next(&mut deliveries));
        }
        driver.join().unwrap();
        assert_eq!(got, [Some(2), Some(3)]);
    });
}

#[test]
fn detects_non_atomic_recall() {
    assert_finds_bug(|| {
        let (channel, mut deliveries) = channel();
        feed(&channel, &added([1, 2]));
        assert_eq!(next(&mut deliveries), Some(1));
        let driver = spawn(move || {
            let mut buffer = channel.buffer.lock();
            let place = channel.position.load(Ordering::Acquire);
            channel.position.store(NOTHING_BORROWED, Ordering::Release);
            buffer.ring.recall(place);
        });
        assert_eq!(next(&mut deliveries), Some(2));
        driver.join().unwrap();
        assert!(matches!(deliveries.try_next(), Next::Empty(_)), "delivered twice");
    });
}

#[test]
fn detects_room_reported_too_early() {
    assert_finds_bug(|| {
        let (channel, mut deliveries) = channel_with(Overflow::Pause { limit: 1 }, Arc::default());
        assert_eq!(feed(&channel, &added([1, 2, 3])), Pushed::Full);
        let room = Arc::new(Signal::new());
        let notifier = Arc::clone(&room);
        let driver = spawn(move || wait_for_room(&channel, &room));
        for n in 1..=3 {
            notifier.notify();
            assert_eq!(next(&mut deliveries), Some(n));
        }
        driver.join().unwrap();
    });
}

#[test]
fn detects_close_without_notify() {
    assert_finds_bug(|| {
        let (channel, mut deliveries) = channel();
        let closer = spawn(move || {
            let _buffer = channel.buffer.lock();
            channel.shared.closed.store(true, Ordering::Release);
        });
        assert_eq!(all(&mut deliveries), [0; 0]);
        closer.join().unwrap();
    });
}

#[test]
fn detects_close_without_the_lock() {
    assert_finds_bug(|| {
        let (channel, deliveries) = channel();
        feed(&channel, &added([1]));
        let returned = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&returned);
        let closer = spawn(move || {
            channel.shared.closed.store(true, Ordering::Release);
            flag.store(true, Ordering::Release);
        });
        // Like `try_next`, but checks the flag before taking the lock.
        let open = !deliveries.channel.shared.closed.load(Ordering::Acquire);
        let late = returned.load(Ordering::Acquire);
        let taken = open && deliveries.channel.buffer.lock().ring.turn().is_some();
        assert!(!(taken && late), "taken after the close");
        closer.join().unwrap();
    });
}

#[test]
fn detects_close_without_recall() {
    assert_finds_bug(|| {
        let (channel, mut deliveries) = channel();
        feed(&channel, &added([1, 2]));
        assert_eq!(next(&mut deliveries), Some(1));
        let returned = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&returned);
        let closer = spawn(move || {
            let buffer = channel.buffer.lock();
            channel.shared.closed.store(true, Ordering::Release);
            drop(buffer);
            flag.store(true, Ordering::Release);
        });
        let late = returned.load(Ordering::Acquire);
        let taken = matches!(deliveries.try_next(), Next::Delivery(_));
        assert!(!(taken && late), "taken after the close");
        closer.join().unwrap();
    });
}

#[test]
fn detects_sync_check_before_listener_registration() {
    assert_finds_bug(|| {
        let (channel, deliveries) = channel();
        let registration = Registration::new(channel, Arc::new(|_| {}), None);
        // Return `deliveries`, because dropping it would notify a second time.
        let handler = spawn(move || {
            deliveries.synced(None, |_| {});
            deliveries
        });
        let signal = Arc::new(Signal::new());
        if !registration.has_synced() {
            registration.add_listener(Arc::clone(&signal));
            signal.wait_past(0, None);
        }
        drop(handler.join().unwrap());
    });
}
