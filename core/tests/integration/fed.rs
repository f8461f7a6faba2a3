//! Compares a manually populated informer with a map: the contents of its store and its handlers' notifications.

use informer_core::__private::informer::Fed;
use informer_core::decode::{Guard, NoGuard};
use informer_core::fifo::QueueKind;
use informer_core::informer::Change;
use informer_core::informer::{HandlerId, Informer, InformerConfig, Input, Notice, Output};
use informer_core::listener::{Delivery, Notification, Overflow, Ring};
use informer_core::reflector::Phase;
use informer_core::store::{IndexDef, Store};
use informer_core::time::{Duration, Time};
use informer_core::{Key, Obj, Resource, Uid, Version};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The name, uid and version of an object. Its value is the version.
type Spec = (u8, u8, u32);

fn object((name, uid, version): Spec) -> Obj<u32> {
    let version_text = if version == 0 { String::new() } else { version.to_string() };
    let key = Key::new("ns", &format!("n{name}"));
    let uid = Uid::new(&format!("u{uid}"));
    Obj::new(key, uid, Version::new(&version_text), version)
}

/// A handler and its view, against which it checks each notification.
struct Handler {
    id: HandlerId,
    ring: Ring<u32>,
    attached: bool,
    synced: bool,
    has: BTreeMap<String, Obj<u32>>,
}

impl Handler {
    fn new(id: u64, overflow: Overflow) -> Self {
        Handler { id: HandlerId(id), ring: Ring::new(overflow), attached: false, synced: false, has: BTreeMap::new() }
    }

    /// Takes up to `most` notifications and describes them.
    fn take(&mut self, most: usize) -> Vec<String> {
        let mut reported = Vec::new();
        while reported.len() < most {
            match self.ring.pop() {
                Some(Delivery::Notification(notification)) => {
                    self.follow(&notification);
                    reported.push(notification.to_string());
                }
                Some(Delivery::Synced) => assert!(!std::mem::replace(&mut self.synced, true), "synced once"),
                Some(_) => unreachable!("there are two kinds of deliveries"),
                None => break,
            }
        }
        reported
    }

    fn follow(&mut self, notification: &Notification<u32>) {
        let key = notification.key().as_str().to_string();
        match notification {
            Notification::Added { object, initial, .. } => {
                assert_eq!(*initial, !self.synced, "exactly the adds before the sync are initial");
                assert!(
                    self.has.insert(key, object.clone()).is_none(),
                    "{notification} for a key that the handler has"
                );
            }
            Notification::Updated { old, new, .. } => {
                let had = self.has.insert(key, new.clone()).expect("update of an unknown key");
                assert!(Obj::ptr_eq(&had, old), "{notification}: old must be the last delivered object");
                assert_eq!(old.uid(), new.uid(), "{notification} must not change the uid");
            }
            Notification::Deleted { old, .. } => {
                let had = self.has.remove(&key).expect("deletion of an unknown key");
                assert!(Obj::ptr_eq(&had, old), "{notification}: old must be the last delivered object");
            }
            _ => unreachable!("there are three kinds of notifications"),
        }
    }
}

/// A single-threaded driver for an informer, its store and its handlers.
struct Driver {
    machine: Informer<u32>,
    store: Store<u32>,
    handlers: Vec<Handler>,
    notices: Vec<String>,
    unwanted: Vec<String>,
    now: Time,
}

impl Driver {
    fn new(queue: QueueKind) -> Self {
        let mut config = InformerConfig::new(Resource::namespaced("example.com", "v1", "lights", "Light"));
        config.fed = true;
        config.queue = queue;
        let mut store = Store::new(7);
        store.add_index(IndexDef::new("parity", |n| if **n % 2 == 0 { "even" } else { "odd" })).unwrap();
        let machine = Informer::new(config, 7);
        Driver { machine, store, handlers: Vec::new(), notices: Vec::new(), unwanted: Vec::new(), now: Time::ZERO }
    }

    fn add(&mut self, overflow: Overflow, resync: Option<Duration>) -> usize {
        let at = self.handlers.len();
        self.handlers.push(Handler::new(at as u64, overflow));
        self.input(Input::AddHandler { id: HandlerId(at as u64), resync });
        at
    }

    fn input(&mut self, input: Input<'_, u32>) {
        self.machine.handle(self.now, input);
        self.drain();
    }

    #[allow(clippy::wildcard_enum_match_arm)] // any other output is a failure
    fn drain(&mut self) {
        loop {
            match self.machine.poll_output() {
                Output::Commit(commit) => {
                    let mut done = self.store.commit(commit);
                    for handler in self.handlers.iter_mut().filter(|handler| handler.attached) {
                        done.notifications.iter().for_each(|reported| handler.ring.push(reported.clone()));
                        if handler.ring.is_full() {
                            self.machine.handle(self.now, Input::Backlog { id: handler.id, full: true });
                        }
                    }
                    done.notifications.clear();
                    self.machine.handle(self.now, Input::Committed(done.into_receipt()));
                }
                Output::Attach(id) => {
                    let snapshot = self.store.snapshot();
                    let handler = &mut self.handlers[id.0 as usize];
                    handler.attached = true;
                    handler.ring.replay(snapshot);
                }
                Output::Resync(id) => {
                    let snapshot = self.store.snapshot();
                    self.handlers[id.0 as usize].ring.resync(snapshot);
                }
                Output::Notice(Notice::Failure(failure)) => self.notices.push(failure.message),
                Output::Notice(notice) => self.notices.push(format!("{notice:?}")),
                Output::Wait(_) => return,
                Output::Unwanted(objects) => self.unwanted.extend(objects.iter().map(|object| format!("{object:?}"))),
                Output::Send(request) => panic!("{} was sent", request.target()),
                _ => panic!("unexpected output from a manually populated informer"),
            }
        }
    }

    /// Lets a handler take notifications, and reports its backlog to the informer.
    fn take(&mut self, handler: usize, most: usize) -> Vec<String> {
        let reported = self.handlers[handler].take(most);
        let id = self.handlers[handler].id;
        let full = self.handlers[handler].ring.is_full();
        self.input(Input::Backlog { id, full });
        reported
    }

    fn stored(&self) -> BTreeMap<String, Obj<u32>> {
        self.store.iter().map(|object| (object.key().as_str().to_string(), object.clone())).collect()
    }

    fn lines(&self) -> Vec<String> {
        self.stored().values().map(|object| format!("{object:?}")).collect()
    }
}

/// A list that was probed and indexed, as a runtime does it.
fn prepared_list(driver: &Driver, specs: &[Spec], version: &str) -> Input<'static, u32> {
    let mut fed = Fed::list(specs.iter().copied().map(object), Version::new(version));
    fed.probe(&driver.store);
    fed.index(&driver.store.indexers(), &NoGuard);
    Input::Fed(fed)
}

fn list(specs: &[Spec], version: &str) -> Input<'static, u32> {
    Input::Fed(Fed::list(specs.iter().copied().map(object), Version::new(version)))
}

/// Probed and indexed changes, in a reused buffer.
fn prepared_changes(driver: &mut Driver, changes: impl IntoIterator<Item = Change<u32>>) -> Input<'static, u32> {
    let mut fed = driver.machine.changes(changes);
    fed.probe(&driver.store);
    fed.index(&driver.store.indexers(), &NoGuard);
    Input::Fed(fed)
}

fn changes(changes: impl IntoIterator<Item = Change<u32>>) -> Input<'static, u32> {
    Input::Fed(Fed::changes(changes))
}

/// What happens to one name.
#[derive(Clone, Copy, Debug)]
enum Fate {
    /// A new object with the same uid and version.
    Same,
    Newer,
    Recreated,
    Gone,
    /// Deleted, with only the key known.
    Vanished,
}

#[derive(Clone, Debug)]
enum Step {
    List(Vec<(u8, Fate)>),
    Changes(Vec<(u8, Fate)>),
    /// A handler takes this many notifications.
    Take(u8, u8),
    /// A handler is added after the sync.
    Add,
    Tick,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let fate =
        prop_oneof![Just(Fate::Same), Just(Fate::Newer), Just(Fate::Recreated), Just(Fate::Gone), Just(Fate::Vanished)];
    let fates = prop::collection::vec((0..6_u8, fate), 0..90);
    let step = prop_oneof![
        2 => fates.clone().prop_map(Step::List),
        6 => fates.prop_map(Step::Changes),
        4 => (any::<u8>(), any::<u8>()).prop_map(|(handler, most)| Step::Take(handler, most)),
        1 => Just(Step::Add),
        1 => Just(Step::Tick),
    ];
    prop::collection::vec(step, 1..40)
}

proptest! {
    #![proptest_config(crate::tests::cases(256))]

    #[test]
    fn store_and_handlers_match_the_source(steps in steps(), per_key in any::<bool>()) {
        let queue = if per_key { QueueKind::DeltaFifo } else { QueueKind::InOrder };
        let mut driver = Driver::new(queue);
        driver.add(Overflow::Unbounded, None);
        driver.add(Overflow::Coalesce { limit: 3 }, Some(Duration::from_secs(1)));
        driver.add(Overflow::Pause { limit: 4 }, None);
        driver.input(list(&[(0, 0, 1), (1, 0, 2)], "2"));
        let mut world: BTreeMap<u8, (u8, u32)> = BTreeMap::from([(0, (0, 1)), (1, (0, 2))]);
        let mut version = 2_u32;
        let mut incarnation = 0_u8;
        for step in steps {
            match step {
                Step::List(_) | Step::Changes(_) if driver.machine.is_held_up() => {}
                Step::List(fates) => {
                    let before = world.clone();
                    let fates = BTreeMap::from_iter(fates.into_iter().map(|(n, f)| (n, f as u8)));
                    world.clear();
                    for (name, fate) in &fates {
                        version += 1;
                        match (*fate, before.get(name)) {
                            (0, Some(same)) => _ = world.insert(*name, *same),
                            (1, Some((uid, _))) => _ = world.insert(*name, (*uid, version)),
                            (3 | 4, _) => {}
                            _ => {
                                incarnation = incarnation.wrapping_add(1);
                                world.insert(*name, (incarnation, version));
                            }
                        }
                    }
                    driver.take(0, usize::MAX);
                    let specs: Vec<_> = world.iter().map(|(name, (uid, version))| (*name, *uid, *version)).collect();
                    let input = if per_key { list(&specs, &version.to_string()) } else { prepared_list(&driver, &specs, &version.to_string()) };
                    driver.input(input);
                    let reported: BTreeSet<_> = driver.take(0, usize::MAX).iter().map(|line| line.split(['@', '/']).nth(1).unwrap().to_string()).collect();
                    let changed = (0..6).filter(|name| before.get(name) != world.get(name)).map(|name| format!("n{name}"));
                    prop_assert_eq!(reported, changed.collect::<BTreeSet<_>>(), "only changed objects are reported");
                }
                Step::Changes(fates) => {
                    let mut reported = Vec::new();
                    for (name, fate) in fates {
                        version += 1;
                        match (fate, world.get(&name).copied()) {
                            (Fate::Gone, had) => {
                                let uid = had.map_or(0, |(uid, _)| uid);
                                world.remove(&name);
                                reported.push(Change::Deleted(object((name, uid, version))));
                            }
                            (Fate::Vanished, _) => {
                                world.remove(&name);
                                reported.push(Change::DeletedKey(Key::new("ns", &format!("n{name}"))));
                            }
                            (Fate::Same | Fate::Newer, Some((uid, _))) => {
                                world.insert(name, (uid, version));
                                reported.push(Change::Applied(object((name, uid, version))));
                            }
                            (Fate::Same | Fate::Newer | Fate::Recreated, _) => {
                                incarnation = incarnation.wrapping_add(1);
                                world.insert(name, (incarnation, version));
                                reported.push(Change::Applied(object((name, incarnation, version))));
                            }
                        }
                    }
                    let prepared = reported.len() % 2 == 0;
                    let input = if prepared { prepared_changes(&mut driver, reported) } else { changes(reported) };
                    driver.input(input);
                }
                Step::Take(handler, most) => {
                    let handler = usize::from(handler) % driver.handlers.len();
                    driver.take(handler, usize::from(most));
                }
                Step::Add => _ = driver.add(Overflow::default(), None),
                Step::Tick => {
                    driver.now = driver.now + Duration::from_secs(1);
                    driver.input(Input::Tick);
                }
            }
            if !driver.machine.is_held_up() {
                let wanted: Vec<_> = world.iter().map(|(name, (uid, version))| format!("{:?}", object((*name, *uid, *version)))).collect();
                prop_assert_eq!(driver.lines(), wanted, "the store matches the source");
                let odd = driver.store.by_index("parity", "odd").map_or(0, |found| found.len());
                prop_assert_eq!(odd, world.values().filter(|(_, version)| version % 2 == 1).count());
            }
        }
        // Drain the handler that applies backpressure until all changes are committed.
        while driver.machine.is_held_up() {
            driver.take(2, 1);
        }
        let stored = driver.stored();
        for at in 0..driver.handlers.len() {
            driver.take(at, usize::MAX);
            let has: Vec<_> = driver.handlers[at].has.values().map(|object| format!("{object:?}")).collect();
            let wanted: Vec<_> = stored.values().map(|object| format!("{object:?}")).collect();
            prop_assert_eq!(has, wanted, "handler {} has followed", at);
            prop_assert!(driver.handlers[at].synced);
        }
        prop_assert_eq!(driver.machine.stats().requests, 0);
    }
}

#[test]
fn first_list_syncs_and_enters_watching() {
    let mut driver = Driver::new(QueueKind::InOrder);
    let handler = driver.add(Overflow::default(), None);
    driver.input(Input::Start);
    driver.input(Input::Refresh);
    assert_eq!((driver.machine.phase(), driver.machine.has_synced()), (Phase::Idle, false));
    driver.input(list(&[], "7"));
    assert_eq!((driver.machine.phase(), driver.machine.has_synced()), (Phase::Watching, true));
    assert_eq!(driver.notices, ["Phase(Watching)", "Synced"]);
    assert!(driver.take(handler, 9).is_empty() && driver.handlers[handler].synced, "an empty list syncs the handler");
    assert_eq!(driver.store.version().as_str(), "7");
    driver.input(Input::Refresh);
    assert_eq!(driver.machine.stats().requests, 0);
}

#[test]
fn list_deletes_missing_objects_and_keeps_unchanged_ones() {
    let mut driver = Driver::new(QueueKind::InOrder);
    let handler = driver.add(Overflow::default(), None);
    driver.input(list(&[(1, 1, 1), (2, 1, 2), (3, 1, 3)], "3"));
    assert_eq!(driver.take(handler, 9).len(), 3);
    let kept = driver.store.get("ns/n1").unwrap().clone();
    driver.input(list(&[(1, 1, 1), (3, 2, 5), (4, 1, 4)], "5"));
    assert_eq!(
        driver.take(handler, 9),
        [
            "deleted ns/n2@2 (final state unknown)",
            "deleted ns/n3@3 (final state unknown)",
            "added ns/n3@5",
            "added ns/n4@4"
        ]
    );
    assert!(Obj::ptr_eq(&kept, driver.store.get("ns/n1").unwrap()), "the same version is the same object");
}

#[test]
fn list_is_compared_with_the_store_at_commit_time() {
    let mut driver = Driver::new(QueueKind::InOrder);
    let handler = driver.add(Overflow::default(), None);
    driver.input(list(&[(1, 1, 1), (2, 1, 2)], "2"));
    driver.take(handler, 9);
    // The outputs are polled late, so the list is queued behind changes to the keys that it contains.
    let gone =
        [Change::Deleted(object((1, 1, 3))), Change::Deleted(object((2, 1, 4))), Change::Applied(object((5, 1, 5)))];
    driver.machine.handle(driver.now, changes(gone));
    driver.machine.handle(driver.now, list(&[(2, 1, 2), (5, 1, 5)], "6"));
    driver.machine.handle(driver.now, changes([Change::Applied(object((2, 1, 7)))]));
    driver.drain();
    assert_eq!(
        driver.take(handler, 9),
        ["deleted ns/n1@3", "deleted ns/n2@4", "added ns/n5@5", "added ns/n2@2", "updated ns/n2@7 (was 2)"]
    );
    assert_eq!(driver.lines(), ["ns/n2@7", "ns/n5@5"]);
}

#[test]
fn unversioned_object_is_accepted_and_never_unchanged() {
    let mut driver = Driver::new(QueueKind::InOrder);
    let handler = driver.add(Overflow::default(), None);
    driver.input(list(&[(1, 1, 0)], ""));
    driver.take(handler, 9);
    driver.input(list(&[(1, 1, 0)], ""));
    driver.input(changes([Change::Applied(object((2, 1, 0)))]));
    assert_eq!(driver.take(handler, 9), ["updated ns/n1@ (was )", "added ns/n2@"]);
    assert!(driver.store.version().is_empty());
}

#[test]
fn last_duplicate_in_a_list_wins() {
    let mut driver = Driver::new(QueueKind::InOrder);
    let handler = driver.add(Overflow::default(), None);
    driver.input(list(&[(1, 1, 1), (1, 1, 2)], "2"));
    assert_eq!((driver.lines(), driver.take(handler, 9)), (vec!["ns/n1@2".into()], vec!["added ns/n1@2".into()]));
    driver.input(list(&[(2, 1, 3), (1, 1, 4), (2, 1, 5), (1, 1, 6)], "6"));
    assert_eq!(driver.take(handler, 9), ["added ns/n2@5", "updated ns/n1@6 (was 2)"], "each once, in its first place");
}

#[test]
fn deletion_by_key_reports_cached_object_and_keeps_store_version() {
    for queue in [QueueKind::InOrder, QueueKind::DeltaFifo] {
        let mut driver = Driver::new(queue);
        let handler = driver.add(Overflow::default(), None);
        driver.input(list(&[(1, 1, 1), (2, 1, 2)], "2"));
        driver.take(handler, 9);
        let vanished = |name: &str| Change::DeletedKey(Key::new("ns", name));
        driver.input(changes([vanished("n1"), vanished("n1"), vanished("n7"), vanished("")]));
        assert_eq!(driver.take(handler, 9), ["deleted ns/n1@1 (final state unknown)"]);
        assert_eq!((driver.lines(), driver.store.version().as_str()), (vec!["ns/n2@2".to_string()], "2"));
        // The source may add the same uid again.
        driver.input(changes([vanished("n2"), Change::Applied(object((2, 1, 2)))]));
        assert_eq!(driver.take(handler, 9), ["deleted ns/n2@2 (final state unknown)", "added ns/n2@2"]);
        assert_eq!((driver.notices.len(), driver.unwanted.len()), (2, 0), "{:?}", driver.notices);
    }
}

#[test]
fn a_deletion_of_a_key_ends_its_quarantine() {
    let mut driver = Driver::new(QueueKind::InOrder);
    driver.store.add_index(IndexDef::new("picky", |_| -> &str { panic!("a panic that belongs to the test") })).unwrap();
    let mut bad = Fed::list([object((1, 1, 1))], Version::new("1"));
    bad.index(&driver.store.indexers(), &Catch);
    driver.input(Input::Fed(bad));
    assert!(driver.store.quarantined_key("ns/n1").is_some());
    driver.input(changes([Change::DeletedKey(Key::new("ns", "n1"))]));
    assert!(driver.store.quarantined().next().is_none());
}

#[test]
fn change_to_an_older_version_is_applied() {
    let mut driver = Driver::new(QueueKind::InOrder);
    let handler = driver.add(Overflow::default(), None);
    driver.input(list(&[(1, 1, 5)], "5"));
    driver.take(handler, 9);
    driver.input(changes([Change::Applied(object((1, 1, 3))), Change::Applied(object((1, 1, 3)))]));
    assert_eq!(driver.take(handler, 9), ["updated ns/n1@3 (was 5)", "updated ns/n1@3 (was 3)"]);
    assert_eq!((driver.lines(), driver.store.version().as_str()), (vec!["ns/n1@3".to_string()], "3"));
}

#[test]
fn nameless_object_is_rejected_and_reported() {
    let mut driver = Driver::new(QueueKind::InOrder);
    let nameless = |key| Obj::new(key, Uid::new("u"), Version::new("3"), 3);
    let objects = [object((1, 1, 1)), nameless(Key::new("ns", "")), nameless(Key::new("", ""))];
    driver.input(Input::Fed(Fed::list(objects, Version::new("3"))));
    assert_eq!(driver.lines(), ["ns/n1@1"]);
    let message = "an object without a readable name at version 3 cannot be used: it has no name";
    assert_eq!(driver.notices, [message, message, "Phase(Watching)", "Synced"]);
    assert_eq!(driver.unwanted, ["ns/@3", "@3"], "the driver drops them");
}

/// A guard that catches panics, as a runtime's does.
struct Catch;

impl Guard for Catch {
    fn run(&self, work: &mut dyn FnMut()) -> Result<(), String> {
        std::panic::catch_unwind(std::panic::AssertUnwindSafe(work)).map_err(|_| "on purpose".to_string())
    }
}

#[test]
fn index_panic_quarantines_object_and_keeps_last_good_version() {
    let mut driver = Driver::new(QueueKind::InOrder);
    let picky = |n: &Obj<u32>| {
        assert_ne!(**n % 10, 9, "a panic that belongs to the test");
        "good"
    };
    driver.store.add_index(IndexDef::new("picky", picky)).unwrap();
    let handler = driver.add(Overflow::default(), None);
    driver.input(list(&[(1, 1, 1), (2, 1, 2)], "2"));
    driver.take(handler, 9);
    let mut bad = Fed::changes([Change::Applied(object((1, 1, 9))), Change::Applied(object((2, 1, 10)))]);
    bad.index(&driver.store.indexers(), &Catch);
    driver.input(Input::Fed(bad));
    let mut bad = Fed::list([object((1, 1, 9)), object((2, 1, 10)), object((3, 1, 19))], Version::new("19"));
    bad.index(&driver.store.indexers(), &Catch);
    driver.input(Input::Fed(bad));
    assert_eq!(driver.take(handler, 9), ["updated ns/n2@10 (was 2)"]);
    assert_eq!(driver.lines(), ["ns/n1@1", "ns/n2@10"], "a quarantined object counts as present");
    assert!(driver.store.is_stale_key("ns/n1") && driver.store.quarantined_key("ns/n3").is_some());
    let panicked = |key: &str| format!("{key} cannot be used: the function of index \"picky\" panicked: on purpose");
    assert_eq!(
        driver.notices[2..],
        [panicked("ns/n1 at version 9"), panicked("ns/n3 at version 19")],
        "once per version"
    );
    // Listing the good version again replaces the stale object and ends its quarantine.
    driver.input(list(&[(1, 1, 1), (2, 1, 10)], "20"));
    assert_eq!(driver.take(handler, 9), ["updated ns/n1@1 (was 1)"]);
    assert!(!driver.store.is_stale_key("ns/n1") && driver.store.quarantined().next().is_none());
}

#[test]
fn input_after_stop_changes_nothing() {
    let mut driver = Driver::new(QueueKind::InOrder);
    driver.input(list(&[(1, 1, 1)], "1"));
    driver.input(Input::Stop);
    driver.input(changes([Change::Applied(object((2, 1, 2)))]));
    driver.input(list(&[], "3"));
    assert_eq!((driver.lines(), driver.machine.phase()), (vec!["ns/n1@1".to_string()], Phase::Stopped));
    assert_eq!(driver.unwanted, ["ns/n2@2"], "the driver drops them");
}

#[test]
#[should_panic(expected = "the first Input::Fed must be a list, which may be empty; got 1 changes")]
fn changes_before_first_list_panic() {
    Driver::new(QueueKind::InOrder).input(changes([Change::Applied(object((1, 1, 1)))]));
}

#[test]
#[should_panic(expected = "cannot feed an informer while a handler is full")]
fn feeding_past_a_full_handler_panics() {
    let mut driver = Driver::new(QueueKind::InOrder);
    driver.add(Overflow::Pause { limit: 1 }, None);
    driver.input(list(&[], "1"));
    driver.input(changes((2..9).map(|version| Change::Applied(object((1, 1, version))))));
    assert!(driver.machine.is_held_up());
    driver.input(changes([Change::Applied(object((1, 1, 9)))]));
}

#[test]
#[should_panic(expected = "Input::Fed requires InformerConfig::fed")]
fn feeding_a_server_backed_informer_panics() {
    let config = InformerConfig::new(Resource::namespaced("", "v1", "pods", "Pod"));
    Informer::<u32>::new(config, 7).handle(Time::ZERO, list(&[], "1"));
}

#[test]
fn index_functions_run_only_for_new_and_changed_objects() {
    let calls = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&calls);
    let mut driver = Driver::new(QueueKind::InOrder);
    let count = move |_: &Obj<u32>| {
        counted.fetch_add(1, Ordering::Relaxed);
        "x"
    };
    driver.store.add_index(IndexDef::new("counted", count)).unwrap();
    let calls = || calls.swap(0, Ordering::Relaxed);
    let prepared = |driver: &Driver, mut fed: Fed<u32>| {
        fed.probe(&driver.store);
        fed.index(&driver.store.indexers(), &NoGuard);
        Input::Fed(fed)
    };
    driver.input(list(&[(1, 1, 1), (2, 1, 2)], "2"));
    assert_eq!(calls(), 2, "the commit indexes an unprepared list");
    let change = prepared(&driver, Fed::changes([Change::Applied(object((3, 1, 3)))]));
    assert_eq!(calls(), 1);
    driver.input(change);
    let again = Fed::list([(1, 1, 1), (2, 1, 2), (3, 1, 4)].map(object), Version::new("4"));
    let again = prepared(&driver, again);
    assert_eq!(calls(), 1);
    // An object that was unchanged at the probe changes before the list is committed.
    driver.input(changes([Change::Applied(object((1, 1, 5)))]));
    assert_eq!(calls(), 1);
    driver.input(again);
    assert_eq!(calls(), 1);
    assert_eq!(driver.lines(), ["ns/n1@1", "ns/n2@2", "ns/n3@4"]);
    assert_eq!(driver.store.by_index("counted", "x").unwrap().len(), 3);
}
