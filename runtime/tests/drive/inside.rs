//! Re-entrant calls from each kind of user callback: those that could deadlock are refused, and the others work.
//!
//! Each case runs on its own thread, which arms a callback, triggers it, and records the outcome of the calls. The
//! timeout on that thread only turns a hang into a failure.

use super::*;
use informer_core::informer::Change;
use informer_core::{LossyObjectMeta, Uid, Version};
use informer_runtime::base::error::Refusal;
use informer_runtime::informers::cache::mutation_detector::MutationCheck;
use informer_runtime::informers::informer::manual::{FedSpec, Feeder};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::mpsc::channel;

/// The name of a callback, and the calls to make inside it.
type Armed = (&'static str, Box<dyn FnOnce()>);

thread_local! {
    static ARMED: RefCell<Option<Armed>> = const { RefCell::new(None) };
}

/// Called from the user callback `place`. Makes the armed calls once, if they are armed for that callback.
fn on_callback(place: &'static str) {
    // `ARMED` may already be destroyed: an exiting thread drops calls that were never made.
    let call = ARMED.try_with(|armed| armed.borrow_mut().take_if(|(waits, _)| *waits == place)).ok().flatten();
    if let Some((_, call)) = call {
        call();
    }
}

/// A type that calls [`on_callback`] from every method that a user can implement.
#[derive(serde::Deserialize)]
struct Instrumented {
    metadata: LossyObjectMeta,
}

impl Object for Instrumented {
    type Meta = LossyObjectMeta;

    fn resource() -> Resource {
        pods()
    }

    fn metadata(&self) -> &LossyObjectMeta {
        on_callback("labels");
        &self.metadata
    }

    fn decode(json: &[u8], _: &Resource) -> Result<Self, DecodeError> {
        on_callback("decoder");
        serde_json::from_slice(json).map_err(|error| DecodeError::new(error.to_string()))
    }

    fn is_same(&self, _: &Self) -> bool {
        on_callback("comparison");
        false
    }
}

impl Drop for Instrumented {
    fn drop(&mut self) {
        on_callback("drop");
    }
}

/// A value for closures to capture.
struct Captured;

impl Drop for Captured {
    fn drop(&mut self) {
        on_callback("drop of what a closure captured");
    }
}

/// A manually populated informer and its feeder.
#[derive(Clone)]
struct Fed {
    informer: InformerHandle<Instrumented>,
    feeder: Arc<Feeder<Instrumented>>,
}

impl Fed {
    fn new(factory: &FactoryCore, name: &'static str) -> Self {
        let spec = FedSpec::<Instrumented>::of(Resource::namespaced("example.com", "v1", name, "Light"));
        let check = MutationCheck::new(|_: &Instrumented| {
            on_callback("mutation check");
            0
        });
        let (informer, feeder) = factory.fed(spec.check_mutations(check)).unwrap();
        informer.index("old", |_| 0);
        Fed { informer, feeder: Arc::new(feeder) }
    }
}

fn instrumented(name: &str, version: &str) -> Obj<Instrumented> {
    let value = serde_json::from_str(&object(name, version, "x")).unwrap();
    Obj::new(Key::new("web", name), Uid::new(&format!("u-{name}")), Version::new(version), value)
}

struct World {
    factory: Arc<FactoryCore>,
    driver: TestDriver,
    server: InformerHandle<Instrumented>,
    fed: Fed,
    other: Fed,
}

impl World {
    fn new(transforms: bool) -> Self {
        let observer = Arc::new(|observed: &Observed<'_>| {
            if let Observed::Notice { subject, notice: Notice::Phase(_) } = observed {
                on_callback(if *subject == "pods" { "observer of a server's" } else { "observer of a fed one" });
            }
        });
        let mut options = FactoryOptions::observed(observer);
        options.decode_threads = Some(0);
        options.wall_clock = Some(Arc::new(|| {
            on_callback("wall clock");
            Duration::from_secs(1_790_000_000)
        }));
        let factory = Arc::new(factory_with(options));
        let spec = InformerSpec::of(pods()).strategy(ListStrategy::Paged);
        let transform = |instrumented: Instrumented| {
            on_callback("transform");
            Ok(instrumented)
        };
        // Transformed objects are not compared, so the transform is optional.
        let spec = if transforms { spec.transform(transform) } else { spec };
        let server = factory.informer(spec).unwrap();
        server.index("old", |_| 0);
        let driver = TestDriver::take(&factory);
        let fed = Fed::new(&factory, "lights");
        let other = Fed::new(&factory, "lamps");
        other.feeder.list([instrumented("a", "1")], Version::new("1")).unwrap();
        World { factory, driver, server, fed, other }
    }

    /// Creates a world whose informers all have their first list.
    fn running(transforms: bool) -> Self {
        let mut world = World::new(transforms);
        world.driver.list(&["a", "b"]);
        world.fed.feeder.list([instrumented("a", "1"), instrumented("b", "1")], Version::new("1")).unwrap();
        world
    }

    /// Returns a closure that makes every call and records whether each was refused.
    fn calls(&self, outcomes: &Arc<Mutex<BTreeMap<&'static str, Outcome>>>) -> Box<dyn FnOnce()> {
        let World { factory, server, fed, other, .. } = self;
        let factory = Arc::clone(factory);
        let server = server.clone();
        let fed = fed.clone();
        let other = other.clone();
        let spare = Fed::new(&factory, "spares");
        let (handler, _deliveries) = other.informer.channel(HandlerOptions::default());
        let outcomes = Arc::clone(outcomes);
        Box::new(move || {
            let refused = |outcome: Result<(), Error>| Outcome::of(outcome);
            let add = |informer: &InformerHandle<Instrumented>| {
                refused(informer.try_index("new", |_| 0).map(drop))
                    .and(refused(informer.try_label_index("l").map(drop)))
            };
            let remove = |informer: &InformerHandle<Instrumented>| refused(informer.remove_index("old"));
            let feed = |fed: &Fed| {
                let change = || Change::Applied(instrumented("c", "7"));
                refused(fed.feeder.apply(change()).map_err(Error::from))
                    .and(refused(fed.feeder.apply_all([change()]).map_err(Error::from)))
                    .and(refused(fed.feeder.delete(&key("c")).map_err(Error::from)))
                    .and(refused(fed.feeder.list([instrumented("d", "8")], Version::new("8")).map_err(Error::from)))
            };
            let read = |informer: &InformerHandle<Instrumented>| {
                let lister = informer.lister();
                let objects = lister.list().len();
                assert_eq!((lister.snapshot().iter().count(), lister.pages(1).len()), (objects, objects));
                assert_eq!(lister.get(&key("a")).is_some(), objects > 0 && lister.len() == objects);
                assert!(informer.by_index("old").try_get("0").is_ok_and(|all| all.len() == objects));
                assert_eq!(informer.own_writes().list().len(), objects);
                informer.catch_up_to(&Version::new(&lister.version())).check().is_ok_and(|found| found.is_ok())
            };
            let later = || Version::new("999");
            let all = [
                ("read", Outcome::expected([&server, &fed.informer, &other.informer].into_iter().all(read))),
                ("feed its own", feed(&fed)),
                ("feed another", feed(&other)),
                ("add indexes to a server's", add(&server)),
                ("add indexes to a fed one", add(&fed.informer)),
                ("add indexes to another", add(&other.informer)),
                ("take indexes away", remove(&server).and(remove(&fed.informer)).and(remove(&other.informer))),
                (
                    "wait for a version",
                    refused(server.wait_at_least(&later(), Duration::ZERO).map(drop))
                        .and(refused(other.informer.wait_for(&key("a"), &later(), Duration::ZERO).map(drop))),
                ),
                (
                    "wait for what blocks",
                    refused(factory.wait_synced(Duration::ZERO))
                        .and(refused(handler.wait_synced(Duration::ZERO).map(drop)))
                        .and(refused(fed.feeder.wait_room(Duration::ZERO))),
                ),
                ("add and remove handlers", {
                    let (late, _deliveries) = server.channel(HandlerOptions::default());
                    late.remove();
                    let (late, _deliveries) = fed.informer.channel(HandlerOptions::default());
                    late.remove();
                    handler.remove();
                    Outcome::expected(handler.was_removed())
                }),
                (
                    "ask for informers",
                    refused(
                        factory
                            .fed(FedSpec::<Instrumented>::of(Resource::namespaced("", "v1", "news", "New")))
                            .map(drop),
                    ),
                ),
                ("stop one", {
                    server.refresh();
                    spare.informer.request_stop();
                    Outcome::expected(spare.informer.is_stopped())
                }),
            ];
            *outcomes.lock() = all.into_iter().collect();
        })
    }
}

/// The result of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Outcome {
    Done,
    /// Holds the callback that the error names.
    Refused(String),
}

impl Outcome {
    /// The outcome of a call that returns no `Result`.
    fn expected(done: bool) -> Self {
        if done { Outcome::Done } else { Outcome::Refused("nowhere: it had no effect".into()) }
    }

    fn of(outcome: Result<(), Error>) -> Self {
        match outcome {
            Ok(()) | Err(Error::Behind(_) | Error::NotSynced(_)) => Outcome::Done,
            Err(Error::WouldDeadlock { place, .. }) => Outcome::Refused(place.to_string()),
            Err(Error::NotFed { why: Refusal::Inside { place }, .. }) => Outcome::Refused(place),
            Err(error) => panic!("{error}"),
        }
    }

    /// Combines two outcomes, which must be equal.
    fn and(self, other: Outcome) -> Outcome {
        assert_eq!(self, other);
        self
    }
}

/// The calls that a callback may not make. Each level includes the previous ones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Refuses {
    /// User code that runs outside any callback.
    Nothing,
    /// A handler may not make blocking waits.
    Blocking,
    /// Code that an informer waits for may not wait for a version either.
    Waiting,
    Feeding,
    Changing,
}

impl Refuses {
    fn refuses(self, call: &str) -> bool {
        let from = match call {
            "wait for what blocks" => Refuses::Blocking,
            "wait for a version" => Refuses::Waiting,
            "feed its own" | "feed another" => Refuses::Feeding,
            "add indexes to a server's"
            | "add indexes to a fed one"
            | "add indexes to another"
            | "take indexes away" => Refuses::Changing,
            _ => return false,
        };
        self >= from
    }
}

/// Triggers a callback, and calls `arm` just before.
type Trigger = fn(&mut World, &dyn Fn(&World));

/// Each callback, what is refused in it, a description of the case, and its trigger.
const PLACES: [(&str, Refuses, &str, Trigger); 22] = [
    ("index function", Refuses::Changing, "while it is filled", |world, arm| {
        arm(world);
        world.fed.informer.index("loud", |_| on_callback_then_zero("index function"));
    }),
    ("index function", Refuses::Changing, "while a server's is filled", |world, arm| {
        arm(world);
        world.server.index("loud", |_| on_callback_then_zero("index function"));
    }),
    ("index function", Refuses::Changing, "for what is fed", |world, arm| {
        world.fed.informer.index("loud", |_| on_callback_then_zero("index function"));
        arm(world);
        world.fed.feeder.apply(Change::Applied(instrumented("a", "2"))).unwrap();
    }),
    ("index function", Refuses::Changing, "for what is decoded", |world, arm| {
        world.server.index("loud", |_| on_callback_then_zero("index function"));
        arm(world);
        world.driver.watch("MODIFIED", "a", 6, "");
    }),
    ("labels", Refuses::Changing, "while their index is filled", |world, arm| {
        arm(world);
        world.fed.informer.label_index("other");
    }),
    ("labels", Refuses::Feeding, "for what is fed", |world, arm| {
        world.fed.informer.label_index("other");
        arm(world);
        world.fed.feeder.apply(Change::Applied(instrumented("a", "2"))).unwrap();
    }),
    ("comparison", Refuses::Changing, "after the server was rolled back", |world, arm| {
        arm(world);
        world.driver.set_back("3", &[object("a", "5", "restored"), object("b", "5", "")]);
    }),
    ("decoder", Refuses::Waiting, "of an event", |world, arm| {
        arm(world);
        world.driver.watch("MODIFIED", "a", 6, "");
    }),
    ("transform", Refuses::Waiting, "of an event", |world, arm| {
        arm(world);
        world.driver.watch("MODIFIED", "a", 6, "");
    }),
    ("wall clock", Refuses::Waiting, "of a server's", |world, arm| {
        arm(world);
        world.driver.process(IoEvent::Tick);
    }),
    ("wall clock", Refuses::Feeding, "of a fed one", |world, arm| {
        arm(world);
        world.fed.feeder.apply(Change::Applied(instrumented("a", "2"))).unwrap();
    }),
    ("observer of a server's", Refuses::Waiting, "at a stop", |world, arm| {
        arm(world);
        world.driver.process(IoEvent::Stop);
    }),
    ("observer of a fed one", Refuses::Feeding, "at the first list", |world, arm| {
        let third = Fed::new(&world.factory, "lanterns");
        arm(world);
        third.feeder.list([], Version::new("1")).unwrap();
    }),
    ("mutation check", Refuses::Feeding, "of what is fed", |world, arm| {
        arm(world);
        world.fed.feeder.apply(Change::Applied(instrumented("a", "2"))).unwrap();
    }),
    ("drop", Refuses::Feeding, "of what was replaced", |world, arm| {
        arm(world);
        world.fed.feeder.apply(Change::Applied(instrumented("a", "2"))).unwrap();
    }),
    ("drop", Refuses::Waiting, "of what an event replaced", |world, arm| {
        arm(world);
        world.driver.watch("MODIFIED", "a", 6, "");
        world.driver.watch("MODIFIED", "a", 7, "");
    }),
    ("drop of what a closure captured", Refuses::Nothing, "when its index is taken away", |world, arm| {
        let captured = Captured;
        world.fed.informer.index("loud", move |_| std::mem::size_of_val(&captured));
        arm(world);
        world.fed.informer.remove_index("loud").unwrap();
    }),
    ("drop of what a closure captured", Refuses::Nothing, "when its index is there already", |world, arm| {
        let captured = Captured;
        arm(world);
        let twice = world.fed.informer.try_index("old", move |_| std::mem::size_of_val(&captured));
        assert!(matches!(twice, Err(Error::Index(_))));
    }),
    ("drop of what a closure captured", Refuses::Nothing, "when its index cannot be filled", |world, arm| {
        let captured = Captured;
        arm(world);
        let panics = world.fed.informer.try_index("loud", move |_| {
            if std::mem::size_of_val(&captured) == 0 {
                std::panic::resume_unwind(Box::new("on purpose")); // without a line on stderr
            }
            0
        });
        assert!(matches!(panics, Err(Error::Index(_))));
    }),
    ("handler", Refuses::Blocking, "of a fed one", |world, arm| {
        let (_, mut handler) = world.fed.informer.handler(HandlerOptions::default(), |_| on_callback("handler"));
        world.fed.feeder.apply(Change::Applied(instrumented("a", "2"))).unwrap();
        arm(world);
        run(&mut handler);
    }),
    ("handler", Refuses::Blocking, "that is full and has its informer wait", |world, arm| {
        let options = HandlerOptions::default().with_overflow(Overflow::Pause { limit: 1 });
        let (_, mut handler) = world.server.handler(options, |_| on_callback("handler"));
        world.driver.watch_all(&[("MODIFIED", "a", 6, ""), ("MODIFIED", "a", 7, ""), ("MODIFIED", "a", 8, "")]);
        arm(world);
        run(&mut handler);
    }),
    ("filter", Refuses::Blocking, "of a handler", |world, arm| {
        let keep = |_: &Obj<Instrumented>| on_callback_then_zero("filter") == 0;
        let filtered = informer_runtime::informers::events::filtered(keep, |_: &Notification<Instrumented>| {});
        let (_, mut handler) = world.fed.informer.handler(HandlerOptions::default(), filtered);
        world.fed.feeder.apply(Change::Applied(instrumented("a", "2"))).unwrap();
        arm(world);
        run(&mut handler);
    }),
];

fn on_callback_then_zero(place: &'static str) -> u32 {
    on_callback(place);
    0
}

#[test]
fn reentrant_calls_succeed_or_are_refused_and_never_deadlock() {
    for (place, refuses, when, trigger) in PLACES {
        let (done, is_done) = channel();
        let thread = std::thread::spawn(move || {
            let outcomes = Arc::default();
            let mut world = World::running(place == "transform");
            let arm = |world: &World| {
                let calls = world.calls(&outcomes);
                ARMED.set(Some((place, calls)));
            };
            trigger(&mut world, &arm);
            // Nothing is stuck afterwards, and the refused calls work outside the callback.
            let change = || Change::Applied(instrumented("z", "99"));
            world.fed.feeder.apply(change()).unwrap();
            world.other.feeder.apply(change()).unwrap();
            for informer in [&world.server, &world.fed.informer, &world.other.informer] {
                informer.index("afterwards", |_| 0);
            }
            assert!(world.fed.informer.lister().get(&key("z")).is_some());
            let outcomes = std::mem::take(&mut *outcomes.lock());
            done.send(outcomes).unwrap();
        });
        let outcomes = match is_done.recv_timeout(Duration::from_secs(120)) {
            Ok(outcomes) => outcomes,
            Err(_) if thread.is_finished() => panic!("{place}, {when}: {:?}", thread.join()),
            Err(_) => panic!("{place}, {when}: it waits for itself"),
        };
        thread.join().unwrap();
        assert_eq!(outcomes.len(), 12, "{place}, {when}: it ran, and made all its calls");
        for (call, outcome) in outcomes {
            let refused = matches!(&outcome, Outcome::Refused(place) if !place.is_empty());
            assert_eq!(refused, refuses.refuses(call), "{place}, {when}: {call}: {outcome:?}");
        }
    }
}

#[test]
fn refusal_names_the_informer_and_the_callback() {
    let world = World::running(false);
    let outcomes: Arc<Mutex<Vec<String>>> = Arc::default();
    let inside = world.other.informer.clone();
    let fed = world.fed.clone();
    let seen = Arc::clone(&outcomes);
    let ask = move || {
        let fed = fed.feeder.apply(Change::Applied(instrumented("a", "2"))).unwrap_err();
        seen.lock().extend([inside.try_index("new", |_| 0).unwrap_err().to_string(), fed.to_string()]);
    };
    ARMED.set(Some(("labels", Box::new(ask))));
    world.other.informer.label_index("other");
    let place =
        "inside an index function or other code that the cache of lamps.example.com calls while an index is filled";
    assert_eq!(
        *outcomes.lock(),
        [
            format!("adding an index was called {place}, and would wait for itself: call it from elsewhere"),
            format!(
                "lights.example.com: an informer was fed {place}, and might wait for itself: feed it from a handler or another thread"
            ),
        ]
    );
}

#[test]
#[should_panic(expected = "adding an index was called inside an index function")]
fn infallible_index_panics_where_try_index_is_refused() {
    let world = World::running(false);
    let inside = world.fed.informer.clone();
    let panics = move || _ = inside.index("new", |_| 0);
    ARMED.set(Some(("index function", Box::new(panics))));
    world.fed.informer.index("loud", |_| on_callback_then_zero("index function"));
}

#[test]
fn read_closure_is_refused_calls_that_need_the_write_lock() {
    let world = World::running(false);
    for informer in [&world.server, &world.fed.informer] {
        informer.read(|_| {
            for refused in [
                informer.try_index("new", |_| 0).map(drop),
                informer.remove_index("old"),
                world.fed.feeder.apply(Change::Applied(instrumented("a", "2"))).map_err(Error::from),
                world.other.feeder.list([], Version::new("2")).map_err(Error::from),
            ] {
                let Outcome::Refused(place) = Outcome::of(refused) else { panic!("it would wait for itself") };
                assert!(place.starts_with("a closure that reads the cache of "), "{place}");
            }
        });
    }
}
