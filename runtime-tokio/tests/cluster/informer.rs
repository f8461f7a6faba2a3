//! Caches, handlers, indexes, listers.

use crate::support::*;
use informer_sim::Config as SimConfig;
use informer_tokio::handlers::HandlerOptions;
use informer_tokio::monitoring::Observed;
use informer_tokio::{DynamicObject, Error, Factory, FactoryOptions, InformerSpec, Resource};
use std::sync::{Arc, mpsc};
use std::time::Duration;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gzipped_list_of_a_thousand_objects_is_cached_and_indexed() {
    let served = serve_with(SimConfig { gzip: true, ..SimConfig::default() }, "127.0.0.1:0", &["configmaps=1000:600"]);
    let factory = factory(&served);
    let maps = factory.informer::<ConfigMap>();
    let by_name = maps.index("name", |map| vec![map.key().name().to_string()]);
    factory.start();
    factory.synced(LONG).await.unwrap();
    let lister = maps.lister();
    assert_eq!(lister.len(), 1000);
    let spaces = maps.by_index("namespace").values();
    assert_eq!(spaces.iter().map(|ns| lister.namespace(ns).list().len()).sum::<usize>(), 1000);
    let some = &lister.list()[17];
    assert!(by_name.get(some.key().name()).iter().any(|object| object.key() == some.key()));
    factory.stop(STOP).await.unwrap();
    assert_eq!(lister.len(), 1000, "the cache can be read after the stop");
}

#[tokio::test(start_paused = true)]
async fn large_streaming_list_syncs_on_a_clock_that_never_advances() {
    // A blocking task keeps the clock from advancing. Its timeout ends a list that hangs.
    let (_hold, released) = std::sync::mpsc::channel::<()>();
    tokio::task::spawn_blocking(move || released.recv_timeout(LONG));
    let started = tokio::time::Instant::now();
    let served = serve_with(SimConfig::default(), "127.0.0.1:0", &["pods=200:6900"]);
    let factory = factory(&served);
    let pods = factory.informer_of::<DynamicObject>(Resource::namespaced("", "v1", "pods", "Pod"));
    factory.start();
    factory.synced(LONG).await.unwrap();
    assert_eq!((pods.lister().len(), tokio::time::Instant::now()), (200, started));
}

#[tokio::test]
#[ignore = "heavy"]
async fn heavy_list_of_twenty_megabytes_syncs_on_one_thread() {
    let served = serve_with(SimConfig::default(), "127.0.0.1:0", &["pods=3000:6900"]);
    let factory = factory(&served);
    let pods = factory.informer_of::<DynamicObject>(Resource::namespaced("", "v1", "pods", "Pod"));
    factory.start();
    factory.synced(LONG).await.unwrap();
    assert_eq!(pods.lister().len(), 3000);
    factory.stop(STOP).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plain_and_async_handlers_see_every_change_in_order() {
    let served = serve();
    put(&served, "web/a", "1");
    let factory = factory(&served);
    let maps = factory.informer::<ConfigMap>();
    let sync = Log::default();
    let task = Log::default();
    let logging_options = |log: &Log| {
        let log = log.clone();
        let mut options = HandlerOptions::default();
        options.on_synced = Some(Arc::new(move || log.add("synced")));
        options
    };
    let first = maps.handle_with(logging_options(&sync), sync.handler());
    let log = task.clone();
    let second = maps.handle_async_with(logging_options(&task), move |event| {
        let log = log.clone();
        async move {
            tokio::task::yield_now().await;
            log.add(line(&event));
        }
    });
    factory.start();
    assert!(first.synced().await && second.synced().await);
    put(&served, "web/a", "2");
    put(&served, "web/b", "1");
    put(&served, "web/a", "3");
    delete(&served, "web/a");
    put(&served, "web/a", "4");
    let expected = ["*web/a=1", "synced", "web/a=1>2", "+web/b=1", "web/a=2>3", "-web/a=3", "+web/a=4"];
    assert_eq!(sync.until(7).await, expected);
    assert_eq!(task.until(7).await, expected);
    factory.stop(STOP).await.unwrap();
}

#[tokio::test]
async fn informer_is_shared_and_different_options_are_a_conflict() {
    let served = serve();
    let factory = factory(&served);
    let first = factory.informer::<ConfigMap>();
    first.index("x", |_| vec![String::from("all")]);
    assert!(factory.informer::<ConfigMap>().try_index("x", |_| vec![String::new()]).is_err());
    let error = factory.try_informer(InformerSpec::<ConfigMap>::new().page_size(7)).unwrap_err();
    assert!(
        matches!(error, Error::Conflict(_))
            && error.to_string().contains("with another \"page size\": it has 500, but 7 was requested"),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handler_panic_is_reported_and_does_not_affect_other_handlers() {
    let served = serve();
    put(&served, "web/a", "1");
    let reports = Log::default();
    let log = reports.clone();
    let observer = move |observed: &Observed<'_>| {
        if let Observed::HandlerPanic { handler, call, text } = observed {
            log.add(format!("{handler} {call}: {text}"));
        }
    };
    let factory = Factory::with_options(client(&served), FactoryOptions::observed(Arc::new(observer)));
    let maps = factory.informer::<ConfigMap>();
    let calm = Log::default();
    let log = Log::default();
    maps.handle(calm.handler());
    let mut recovers = log.handler();
    let sync = maps.handle_with(HandlerOptions::named("sync"), move |event| {
        assert!(event.old().is_some(), "on purpose");
        recovers(event);
    });
    let task = maps.handle_async_with(HandlerOptions::named("task"), |_| async { panic!("on purpose") });
    let early =
        maps.handle_async_with(HandlerOptions::named("early"), |_| -> std::future::Ready<()> { panic!("early") });
    factory.start();
    assert!(sync.synced().await && task.synced().await && early.synced().await);
    put(&served, "web/a", "2");
    assert_eq!(log.until(1).await, ["web/a=1>2"]);
    assert_eq!(calm.until(2).await, ["*web/a=1", "web/a=1>2"]);
    reports.until(5).await;
    assert_eq!((sync.panics(), task.panics(), early.panics()), (1, 2, 2));
    let mut reports = reports.lines();
    reports.sort();
    assert_eq!(
        reports,
        [
            "early an update of web/a: early",
            "early the addition of web/a: early",
            "sync the addition of web/a: on purpose",
            "task an update of web/a: on purpose",
            "task the addition of web/a: on purpose"
        ],
        "each report has the handler's name, the event and the panic text"
    );
    factory.stop(STOP).await.unwrap();
}

#[tokio::test]
async fn blocked_handler_does_not_delay_other_handlers() {
    let served = serve();
    put(&served, "web/a", "1");
    let factory = factory(&served);
    let maps = factory.informer::<ConfigMap>();
    let (wake, sleep) = mpsc::channel::<()>();
    let late = Log::default();
    let prompt = Log::default();
    let mut write = late.handler();
    let sleeper = maps.handle(move |event| {
        sleep.recv().ok();
        write(event);
    });
    maps.handle(prompt.handler());
    factory.start();
    for value in ["2", "3", "4"] {
        put(&served, "web/a", value);
    }
    eventually("the unblocked handler has the last value", || {
        prompt.lines().last().is_some_and(|line| line.ends_with('4'))
    })
    .await;
    assert_eq!(late.len(), 0);
    assert!(!sleeper.has_synced());
    drop(wake);
    eventually("the blocked handler catches up", || late.lines().last().is_some_and(|line| line.ends_with('4'))).await;
    factory.stop(STOP).await.unwrap();
}

#[tokio::test]
async fn event_stream_syncs_on_the_next_poll_and_is_cancel_safe() {
    let served = serve();
    put(&served, "web/a", "1");
    let factory = factory(&served);
    let maps = factory.informer::<ConfigMap>();
    let mut events = maps.events();
    factory.start();
    assert_eq!(line(&events.next().await.unwrap()), "*web/a=1");
    let registration = events.registration().clone();
    assert!(!registration.has_synced(), "the first event counts as handled only at the next poll");
    assert!(tokio::time::timeout(Duration::from_millis(20), events.next()).await.is_err());
    assert!(registration.has_synced());
    put(&served, "web/a", "2");
    assert_eq!(line(&events.next().await.unwrap()), "web/a=1>2", "a dropped future has lost nothing");
    let mut others = maps.events();
    drop(events);
    eventually("the dropped stream's handler is removed", || registration.is_finished()).await;
    assert_eq!(line(&others.next().await.unwrap()), "*web/a=2");
    factory.stop(STOP).await.unwrap();
    while others.next().await.is_some() {}
}

#[tokio::test]
async fn removed_handler_is_not_called_again() {
    let served = serve();
    put(&served, "web/a", "1");
    let factory = factory(&served);
    let maps = factory.informer::<ConfigMap>();
    let removed = Log::default();
    let stays = Log::default();
    let registration = maps.handle(removed.handler());
    maps.handle(stays.handler());
    factory.start();
    assert!(registration.synced().await);
    registration.remove();
    put(&served, "web/a", "2");
    stays.until(2).await;
    eventually("the removed handler is finished", || registration.is_finished()).await;
    assert_eq!(removed.lines(), ["*web/a=1"]);
    factory.stop(STOP).await.unwrap();
}
