//! Starting, using and stopping a factory leaks no memory, as counted by the allocator.
#![cfg(target_os = "linux")]

#[path = "../../../runtime/tests/heap/churn.rs"]
mod churn;
#[path = "../../../runtime/tests/heap/mod.rs"]
mod heap;

use heap::*;
use informer_tokio::handlers::{HandlerOptions, ItemOptions, Registration};
use informer_tokio::monitoring::Phase;
use informer_tokio::objects::{Uid, Version};
use informer_tokio::sources::{Change, FedSpec};
use informer_tokio::{self as adapter, *};
use std::time::Duration;
use test_support::asynchronous;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{mpsc, watch};

fn client(url: &str) -> Client {
    Client::connect(Config::from_url(url).unwrap()).unwrap()
}

fn widgets() -> InformerSpec<Widget> {
    InformerSpec::new().tuning(tuning())
}

/// Idle threads of the blocking pool and of handlers end at once, so waiting for them ensures that their memory has been
/// freed.
fn runtime() -> Runtime {
    let idle_timeout = *informer_tokio::__private::HANDLER_IDLE_TIMEOUT.get_or_init(|| Duration::from_millis(1));
    Builder::new_multi_thread().worker_threads(2).thread_keep_alive(idle_timeout).enable_all().build().unwrap()
}

/// Runs many callbacks at once. Their pool lasts as long as the process, and its tables keep their peak size.
async fn grow_handler_pool() {
    const HANDLERS: usize = 32;
    let factory = Factory::offline();
    let (lights, feeder) = factory.fed(FedSpec::<u32>::of("lights.v1.example.com".parse().unwrap())).unwrap();
    feeder.list([Obj::new(key("a"), Uid::new("a"), Version::new("1"), 1)], Version::new("1")).unwrap();
    let all_running = std::sync::Arc::new(std::sync::Barrier::new(HANDLERS));
    let handlers = [(); HANDLERS].map(|()| {
        let all_running = all_running.clone();
        lights.handle(move |_| _ = all_running.wait())
    });
    factory.start();
    for handler in handlers {
        assert!(handler.synced().await);
    }
    factory.stop(PATIENCE).await.unwrap();
}

/// Checks that `cycle` leaks nothing, both with a new runtime each time and in one long-lived runtime.
fn cycles_leave_nothing(cycle: impl AsyncFn()) {
    runtime().block_on(grow_handler_pool());
    leaves_nothing(|| runtime().block_on(cycle()));
    let runtime = runtime();
    let threads = threads();
    does_not_grow(|| {
        runtime.block_on(cycle());
        eventually("the threads have ended", || heap::threads() <= threads);
    });
}

/// Fails an item's first attempt and acknowledges the second.
async fn retry_once(mut items: ItemStream<Widget>) {
    while let Some(item) = items.next().await {
        if item.attempt() == 1 { item.retry("later") } else { item.done() }
    }
}

/// A reconcile that succeeds at the third attempt.
async fn succeed_at_third_attempt(_: Key, cx: Context<Widget>) -> Result<Outcome, ReconcileError> {
    if cx.attempt() < 3 { Err("not yet".into()) } else { Ok(Outcome::done()) }
}

/// Uses every feature at once.
async fn use_everything(url: &str) {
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
    let (sender, mut keys) = mpsc::unbounded_channel();
    let callback = all.handle(move |event| sender.send(event.object().key().to_key()).unwrap());
    all.handle_async(|_| async {});
    all.handle_filtered(HandlerOptions::default(), |widget| widget.size % 2 == 0, |_| {});
    let mut events = all.events();
    let items = all.items(ItemOptions::default().limiter(soon()));
    let consumers =
        [tokio::spawn(async move { while events.next().await.is_some() {} }), tokio::spawn(retry_once(items))];
    let running =
        Controller::new(all.clone()).owns(&maps).rate_limiter(soon().into()).workers(2).start(succeed_at_third_attempt);
    factory.start();
    factory.synced(PATIENCE).await.unwrap();

    let own = all.own_writes();
    let before = all.lister().snapshot();
    for n in 0..4 {
        let name = format!("w{n}");
        let made = factory.client().api::<Widget>().create("ns", &Widget::new(&name, n)).await.unwrap();
        own.put(Obj::of(made.clone()).unwrap()).unwrap();
        all.at_least(&version(&made), PATIENCE).await.unwrap();
        leased.wait_for(&key(&name), &version(&made), PATIENCE).await.unwrap();
    }
    let pages = all.lister().pages(2);
    assert_eq!((pages.iter().count(), before.len(), sizes.get(&3).len(), by_label.get("3").len()), (2, 0, 1, 1));
    all.remove_index("letters").unwrap();
    let late = all.handle(|_| {});
    assert!(late.synced().await);
    late.remove();
    all.index("late", |widget| widget.metadata.name.clone());
    drop(leased);

    for n in 0..4 {
        _ = factory.client().api::<Widget>().delete(&key(&format!("w{n}")), DeleteOptions::default()).await.unwrap();
    }
    asynchronous::eventually("the objects are deleted", || all.lister().is_empty()).await;
    own.settle();
    assert!(callback.synced().await && keys.recv().await.is_some());
    maps.stop(PATIENCE).await.unwrap();
    factory.stop(PATIENCE).await.unwrap();
    running.wait(PATIENCE).await.unwrap();
    for consumer in consumers {
        consumer.await.unwrap();
    }
}

#[test]
fn all_features_together_leak_no_memory_thread_or_socket() {
    alone(|url| cycles_leave_nothing(async || use_everything(url).await));
}

#[test]
fn stop_during_a_list_leaks_nothing() {
    alone(|_| {
        // This server accepts connections and never responds.
        let (listener, address) = listen();
        let url = format!("http://{address}");
        cycles_leave_nothing(async || {
            let factory = Factory::new(client(&url));
            let all = factory.informer_with(widgets());
            all.handle(|_| {});
            factory.start();
            let accepted = tokio::task::block_in_place(|| listener.accept());
            drop(accepted.map(|(mut socket, _)| std::io::Read::read(&mut socket, &mut [0]).unwrap()));
            factory.stop(PATIENCE).await.unwrap();
        });
    });
}

#[test]
fn stop_during_a_backoff_leaks_nothing() {
    alone(|url| {
        cycles_leave_nothing(async || {
            let factory = Factory::new(client(url));
            let mut tuning = tuning();
            (tuning.backoff, tuning.backoff_cap) = (PATIENCE, PATIENCE);
            let nothings = InformerSpec::<DynamicObject>::of("nothings.v1.example.com".parse().unwrap()).tuning(tuning);
            let nothings = factory.informer_with(nothings);
            nothings.handle(|_| {});
            factory.start();
            asynchronous::eventually("a request fails", || nothings.last_failure().is_some()).await;
            factory.stop(PATIENCE).await.unwrap();
        });
    });
}

#[test]
fn stop_with_stalled_handlers_leaks_nothing() {
    alone(|url| {
        runtime().block_on(client(url).api::<Widget>().create("ns", &Widget::new("w", 1))).unwrap();
        cycles_leave_nothing(async || {
            let factory = Factory::new(client(url));
            let all = factory.informer_with(widgets());
            let (called, mut calls) = mpsc::unbounded_channel();
            let (release, held) = watch::channel(());
            let calls_too = called.clone();
            let held_too = held.clone();
            all.handle(move |_| {
                called.send(()).unwrap();
                tokio::runtime::Handle::current().block_on(held.clone().changed()).unwrap_err();
            });
            all.handle_async(move |_| {
                calls_too.send(()).unwrap();
                let mut held = held_too.clone();
                async move {
                    held.changed().await.unwrap_err();
                }
            });
            factory.start();
            for _ in 0..2 {
                calls.recv().await.unwrap();
            }
            assert!(matches!(factory.stop(Duration::from_millis(1)).await, Err(Error::StillRunning(_))));
            drop(release);
            factory.stop(PATIENCE).await.unwrap();
        });
    });
}

#[test]
fn manually_populated_informers_leak_nothing() {
    alone(|_| {
        cycles_leave_nothing(async || {
            let factory = Factory::offline();
            let (lights, feeder) = factory.fed(FedSpec::<u32>::of("lights.v1.example.com".parse().unwrap())).unwrap();
            let light = |name: &str, n: u32| Obj::new(key(name), Uid::new(name), Version::new(&n.to_string()), n);
            lights.index("n", |n| **n);
            lights.handle(|_| {});
            let mut events = lights.events();
            factory.start();
            feeder.list([light("a", 1), light("b", 2)], Version::new("2")).unwrap();
            feeder.apply(Change::Applied(light("a", 3))).unwrap();
            feeder.delete(&key("b")).unwrap();
            for _ in 0..4 {
                assert!(events.next().await.is_some());
            }
            factory.stop(PATIENCE).await.unwrap();
        });
    });
}

/// Adds a handler of each kind to a running informer, and removes them.
async fn add_and_remove_handlers(informer: &Informer<Widget>) {
    for handler in [informer.handle(|_| {}), informer.handle_async(|_| async {})] {
        assert!(handler.synced().await);
        handler.remove();
        asynchronous::eventually("the handler has ended", || handler.is_finished()).await;
    }
}

/// One informer outlives many objects, index values and queue keys with new names, and many own writes, handlers,
/// indexes, failures and quarantined objects.
#[test]
fn informer_memory_does_not_grow_under_churn() {
    alone(|url| {
        let runtime = runtime();
        let _inside = runtime.enter();
        let factory = Factory::new(client(url));
        let all = factory.informer_with(widgets());
        all.index("name", |widget| widget.metadata.name.clone());
        all.index("parts", |widget| [&widget.metadata.name, &widget.metadata.uid].map(String::clone).to_vec());
        all.label_index("size");
        all.handle_filtered(HandlerOptions::default(), |widget| widget.size % 2 == 0, |_| {});
        let items = all.items(ItemOptions::default().limiter(soon()));
        let source = items.source().clone();
        runtime.spawn(retry_once(items));
        let running =
            Controller::new(all.clone()).rate_limiter(soon().into()).workers(2).start(succeed_at_third_attempt);
        factory.start();
        runtime.block_on(factory.synced(PATIENCE)).unwrap();
        let own = all.own_writes();
        let mut n = 10_000;
        let threads = threads();
        let round = async |n: u32| {
            let (good, bad) = (format!("w{n}"), format!("b{n}"));
            let api = factory.client().api_of::<DynamicObject>(Widget::resource());
            let made = factory.client().api::<Widget>().create("ns", &Widget::new(&good, n)).await.unwrap();
            own.put(Obj::of(made.clone()).unwrap()).unwrap();
            all.at_least(&version(&made), PATIENCE).await.unwrap();
            api.create("ns", &unreadable(&bad)).await.unwrap();
            let in_quarantine = || all.read(|store| store.quarantined_key(&format!("ns/{bad}")).is_some());
            asynchronous::eventually("the object is quarantined", in_quarantine).await;
            add_and_remove_handlers(&all).await;
            all.index("late", |widget| widget.size);
            all.remove_index("late").unwrap();
            for name in [&good, &bad] {
                _ = api.delete(&key(name), DeleteOptions::default()).await.unwrap();
            }
            asynchronous::eventually("the objects are deleted", || {
                all.read(|store| store.is_empty() && store.quarantined().count() == 0)
            })
            .await;
            own.settle();
            let torn = factory.client().api::<Widget>().create("ns", &Widget::new(TEAR, 0)).await.unwrap();
            while api.get(&key(TEAR)).await.is_ok() {}
            all.refresh();
            all.at_least(&version(&torn), PATIENCE).await.unwrap();
            asynchronous::eventually("the watch is reopened", || {
                all.phase() == Phase::Watching && all.lister().is_empty()
            })
            .await;
            asynchronous::eventually("nothing is pending", || running.is_idle() && source.waiting() == 0).await;
        };
        does_not_grow(|| {
            n += 1;
            runtime.block_on(round(n));
            eventually("the threads have ended", || heap::threads() <= threads);
        });
        runtime.block_on(factory.stop(PATIENCE)).unwrap();
    });
}

/// One factory outlives many informers, leases and controllers, both before and after its start.
#[test]
fn factory_memory_does_not_grow_under_churn() {
    alone(|url| {
        for started in [false, true] {
            let runtime = runtime();
            let _inside = runtime.enter();
            let factory = Factory::new(client(url));
            let maps = factory.informer_of::<DynamicObject>("configmaps".parse().unwrap());
            if started {
                factory.start();
                runtime.block_on(factory.synced(PATIENCE)).unwrap();
            }
            let threads = threads();
            let round = async || {
                let one = factory.informer_with(widgets());
                let leased = factory.lease(widgets().namespace("ns")).unwrap();
                let events = (one.events(), leased.events(), maps.events());
                let handlers =
                    [one.handle(|_| {}), leased.handle(|_| {}), maps.handle(|_| {}), maps.handle_async(|_| async {})];
                let running = Controller::new(one.clone()).owns(&maps).start(succeed_at_third_attempt);
                if started {
                    factory.start();
                    factory.synced(PATIENCE).await.unwrap();
                }
                handlers.iter().for_each(Registration::remove);
                drop((events, leased));
                running.stop();
                one.stop(PATIENCE).await.unwrap();
                running.wait(PATIENCE).await.unwrap();
            };
            does_not_grow(|| {
                runtime.block_on(round());
                eventually("the threads have ended", || heap::threads() <= threads);
            });
            runtime.block_on(factory.stop(PATIENCE)).unwrap();
        }
    });
}

/// How the churn test runs on this adapter.
struct Executor(Runtime);

impl Executor {
    fn start() -> Self {
        Executor(runtime())
    }

    fn enter(&self) -> impl Sized {
        self.0.enter()
    }

    fn wait<T>(&self, call: impl Future<Output = T>) -> T {
        self.0.block_on(call)
    }

    async fn ready<T>(value: T) -> T {
        value
    }
}
