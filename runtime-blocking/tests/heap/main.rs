//! Starting, using and stopping a factory leaks no memory, as counted by the allocator.
#![cfg(target_os = "linux")]

#[path = "../../../runtime/tests/heap/churn.rs"]
mod churn;
#[path = "../../../runtime/tests/heap/mod.rs"]
mod heap;

use heap::*;
use informer_blocking::handlers::{HandlerOptions, Item, ItemOptions, Registration};
use informer_blocking::monitoring::Phase;
use informer_blocking::objects::{Uid, Version};
use informer_blocking::sources::{Change, FedSpec};
use informer_blocking::{self as adapter, *};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

fn client(url: &str) -> Client {
    Client::connect(Config::from_url(url).unwrap()).unwrap()
}

fn widgets() -> InformerSpec<Widget> {
    InformerSpec::new().tuning(tuning())
}

/// Fails an item's first attempt and acknowledges the second.
fn retry_once(item: Item<Widget>) {
    if item.attempt() == 1 { item.retry("later") } else { item.done() }
}

/// A reconcile that succeeds at the third attempt.
fn succeed_at_third_attempt(_: Key, cx: Context<Widget>) -> Result<Outcome, ReconcileError> {
    if cx.attempt() < 3 { Err("not yet".into()) } else { Ok(Outcome::done()) }
}

/// Uses every feature at once.
fn use_everything(url: &str) {
    let factory = Factory::new(client(url));
    let all = factory.informer_with(widgets());
    let maps = factory.informer_of::<DynamicObject>("configmaps".parse().unwrap());
    let leased = factory.lease(widgets().namespace("ns")).unwrap();

    // Indexes of each kind. Some are removed while the informer runs.
    let sizes = all.index("size", |widget| widget.size);
    all.index("letters", |widget| widget.metadata.name.chars().map(String::from).collect::<Vec<_>>());
    all.index("large", |widget| (widget.size > 1).then_some(true));
    let by_label = all.label_index("size");

    // Handlers of each kind.
    let (sender, keys) = mpsc::channel();
    let callback = all.handle(move |event| sender.send(event.object().key().to_key()).unwrap());
    all.handle_filtered(HandlerOptions::default(), |widget| widget.size % 2 == 0, |_| {});
    let events = all.events();
    let items = all.items(ItemOptions::default().limiter(soon()));
    let consumers = [thread::spawn(move || events.count()), thread::spawn(move || items.map(retry_once).count())];
    let running =
        Controller::new(all.clone()).owns(&maps).rate_limiter(soon().into()).workers(2).start(succeed_at_third_attempt);
    factory.start();
    factory.synced(PATIENCE).unwrap();

    let own = all.own_writes();
    let before = all.lister().snapshot();
    for n in 0..4 {
        let name = format!("w{n}");
        let made = factory.client().api::<Widget>().create("ns", &Widget::new(&name, n)).unwrap();
        own.put(Obj::of(made.clone()).unwrap()).unwrap();
        all.at_least(&version(&made), PATIENCE).unwrap();
        leased.wait_for(&key(&name), &version(&made), PATIENCE).unwrap();
    }
    let pages = all.lister().pages(2);
    assert_eq!((pages.iter().count(), before.len(), sizes.get(&3).len(), by_label.get("3").len()), (2, 0, 1, 1));
    all.remove_index("letters").unwrap();
    let late = all.handle(|_| {});
    assert!(late.wait_synced(PATIENCE).unwrap());
    late.remove();
    all.index("late", |widget| widget.metadata.name.clone());
    drop(leased);

    for n in 0..4 {
        _ = factory.client().api::<Widget>().delete(&key(&format!("w{n}")), DeleteOptions::default()).unwrap();
    }
    eventually("the objects are deleted", || all.lister().is_empty());
    own.settle();
    assert!(callback.wait_synced(PATIENCE).unwrap() && keys.recv().is_ok());
    maps.stop(PATIENCE).unwrap();
    factory.stop(PATIENCE).unwrap();
    running.wait(PATIENCE).unwrap();
    consumers.into_iter().for_each(|consumer| _ = consumer.join().unwrap());
}

#[test]
fn all_features_together_leak_no_memory_thread_or_socket() {
    alone(|url| leaves_nothing(|| use_everything(url)));
}

#[test]
fn stop_during_a_list_leaks_nothing() {
    alone(|_| {
        // This server accepts connections and never responds.
        let (listener, address) = listen();
        let url = format!("http://{address}");
        leaves_nothing(|| {
            let factory = Factory::new(client(&url));
            let all = factory.informer_with(widgets());
            all.handle(|_| {});
            factory.start();
            drop(listener.accept().map(|(mut socket, _)| std::io::Read::read(&mut socket, &mut [0]).unwrap()));
            factory.stop(PATIENCE).unwrap();
        });
    });
}

#[test]
fn stop_during_a_backoff_leaks_nothing() {
    alone(|url| {
        leaves_nothing(|| {
            let factory = Factory::new(client(url));
            let mut tuning = tuning();
            (tuning.backoff, tuning.backoff_cap) = (PATIENCE, PATIENCE);
            let nothings = InformerSpec::<DynamicObject>::of("nothings.v1.example.com".parse().unwrap()).tuning(tuning);
            let nothings = factory.informer_with(nothings);
            nothings.handle(|_| {});
            factory.start();
            eventually("a request fails", || nothings.last_failure().is_some());
            factory.stop(PATIENCE).unwrap();
        });
    });
}

#[test]
fn stop_with_a_stalled_handler_leaks_nothing() {
    alone(|url| {
        client(url).api::<Widget>().create("ns", &Widget::new("w", 1)).unwrap();
        leaves_nothing(|| {
            let factory = Factory::new(client(url));
            let all = factory.informer_with(widgets());
            let (release, held) = mpsc::channel::<()>();
            let (called, is_called) = mpsc::channel();
            all.handle(move |_| {
                called.send(()).unwrap();
                held.recv().unwrap_err();
            });
            factory.start();
            is_called.recv().unwrap();
            assert!(matches!(factory.stop(Duration::from_millis(1)), Err(Error::StillRunning(_))));
            drop(release);
            factory.stop(PATIENCE).unwrap();
        });
    });
}

#[test]
fn manually_populated_informers_leak_nothing() {
    alone(|_| {
        leaves_nothing(|| {
            let factory = Factory::offline();
            let (lights, feeder) = factory.fed(FedSpec::<u32>::of("lights.v1.example.com".parse().unwrap())).unwrap();
            let light = |name: &str, n: u32| Obj::new(key(name), Uid::new(name), Version::new(&n.to_string()), n);
            lights.index("n", |n| **n);
            lights.handle(|_| {});
            let events = lights.events();
            factory.start();
            feeder.list([light("a", 1), light("b", 2)], Version::new("2")).unwrap();
            feeder.apply(Change::Applied(light("a", 3))).unwrap();
            feeder.delete(&key("b")).unwrap();
            assert_eq!(events.take(4).count(), 4);
            factory.stop(PATIENCE).unwrap();
        });
    });
}

/// Adds a handler to a running informer, and removes it.
fn add_and_remove_handlers(informer: &Informer<Widget>) {
    let handler = informer.handle(|_| {});
    assert!(handler.wait_synced(PATIENCE).unwrap());
    handler.remove();
    handler.wait_finished().unwrap();
}

/// One informer outlives many objects, index values and queue keys with new names, and many own writes, handlers,
/// indexes, failures and quarantined objects.
#[test]
fn informer_memory_does_not_grow_under_churn() {
    alone(|url| {
        let factory = Factory::new(client(url));
        let all = factory.informer_with(widgets());
        all.index("name", |widget| widget.metadata.name.clone());
        all.index("parts", |widget| [&widget.metadata.name, &widget.metadata.uid].map(String::clone).to_vec());
        all.label_index("size");
        all.handle_filtered(HandlerOptions::default(), |widget| widget.size % 2 == 0, |_| {});
        let items = all.items(ItemOptions::default().limiter(soon()));
        let source = items.source().clone();
        thread::spawn(move || items.for_each(retry_once));
        let running =
            Controller::new(all.clone()).rate_limiter(soon().into()).workers(2).start(succeed_at_third_attempt);
        factory.start();
        factory.synced(PATIENCE).unwrap();
        let own = all.own_writes();
        let mut n = 10_000;
        let threads = threads();
        does_not_grow(|| {
            n += 1;
            let (good, bad) = (format!("w{n}"), format!("b{n}"));
            let made = factory.client().api::<Widget>().create("ns", &Widget::new(&good, n)).unwrap();
            own.put(Obj::of(made.clone()).unwrap()).unwrap();
            all.at_least(&version(&made), PATIENCE).unwrap();
            factory.client().api_of::<DynamicObject>(Widget::resource()).create("ns", &unreadable(&bad)).unwrap();
            eventually("the object is quarantined", || {
                all.read(|store| store.quarantined_key(&format!("ns/{bad}")).is_some())
            });
            add_and_remove_handlers(&all);
            all.index("late", |widget| widget.size);
            all.remove_index("late").unwrap();
            for name in [good, bad] {
                let api = factory.client().api_of::<DynamicObject>(Widget::resource());
                _ = api.delete(&key(&name), DeleteOptions::default()).unwrap();
            }
            eventually("the objects are deleted", || {
                all.read(|store| store.is_empty() && store.quarantined().count() == 0)
            });
            own.settle();
            let torn = factory.client().api::<Widget>().create("ns", &Widget::new(TEAR, 0)).unwrap();
            eventually("the watch is interrupted", || factory.client().api::<Widget>().get(&key(TEAR)).is_err());
            all.refresh();
            all.at_least(&version(&torn), PATIENCE).unwrap();
            eventually("the watch is reopened", || all.phase() == Phase::Watching && all.lister().is_empty());
            eventually("nothing is pending", || running.is_idle() && source.waiting() == 0);
            eventually("the handler is removed", || heap::threads() <= threads);
        });
        factory.stop(PATIENCE).unwrap();
    });
}

/// One factory outlives many informers, leases and controllers, both before and after its start.
#[test]
fn factory_memory_does_not_grow_under_churn() {
    alone(|url| {
        for started in [false, true] {
            let factory = Factory::new(client(url));
            let maps = factory.informer_of::<DynamicObject>("configmaps".parse().unwrap());
            if started {
                factory.start();
                factory.synced(PATIENCE).unwrap();
            }
            let threads = threads();
            does_not_grow(|| {
                let one = factory.informer_with(widgets());
                let leased = factory.lease(widgets().namespace("ns")).unwrap();
                let events = (one.events(), leased.events(), maps.events());
                let handlers = [one.handle(|_| {}), leased.handle(|_| {}), maps.handle(|_| {})];
                let running = Controller::new(one.clone()).owns(&maps).start(succeed_at_third_attempt);
                if started {
                    factory.start();
                    factory.synced(PATIENCE).unwrap();
                }
                handlers.iter().for_each(Registration::remove);
                drop((events, leased));
                running.stop();
                one.stop(PATIENCE).unwrap();
                running.wait(PATIENCE).unwrap();
                eventually("the threads have ended", || heap::threads() <= threads);
            });
            factory.stop(PATIENCE).unwrap();
        }
    });
}

#[test]
fn watch_takes_one_descriptor() {
    alone(|url| {
        let before = descriptors();
        let factory = Factory::new(Client::connect(Config::from_url(url).unwrap()).unwrap());
        for number in 0..20 {
            factory.informer_with(InformerSpec::<Widget>::new().namespace(&format!("ns-{number}")));
        }
        factory.start();
        factory.synced(PATIENCE).unwrap();
        assert_eq!(descriptors() - before, 20);
    });
}

/// How the churn test runs on this adapter.
struct Executor;

impl Executor {
    fn start() -> Self {
        Executor
    }

    fn enter(&self) -> impl Sized {}

    fn wait<T>(&self, call: T) -> T {
        call
    }

    fn ready<T>(value: T) -> T {
        value
    }
}
