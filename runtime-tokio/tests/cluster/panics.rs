//! Panics in user callbacks.

use informer_runtime::base::observe::HandlerCall;
use informer_tokio::handlers::{HandlerOptions, ItemOptions, Registration};
use informer_tokio::monitoring::Observed;
use informer_tokio::objects::Version;
use informer_tokio::sources::FedSpec;
use informer_tokio::{DynamicObject, Factory, FactoryOptions};
use std::panic::resume_unwind;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::mpsc::unbounded_channel;

#[tokio::test]
async fn on_synced_panic_is_counted_before_the_handler_counts_as_synced() {
    let (sender, mut reports) = unbounded_channel();
    let handlers: Arc<OnceLock<Vec<Registration>>> = Arc::default();
    let known = Arc::clone(&handlers);
    let observer = Arc::new(move |observed: &Observed<'_>| {
        if let Observed::HandlerPanic { handler, call: HandlerCall::Synced, .. } = observed {
            let handler = known.get().unwrap().iter().find(|one| one.name() == *handler).unwrap();
            sender.send((handler.name().to_string(), handler.panics(), handler.has_synced())).unwrap();
        }
    });
    let factory = Factory::offline_with(FactoryOptions::observed(observer));
    let (pods, feeder) = factory.fed(FedSpec::<DynamicObject>::of("pods".parse().unwrap())).unwrap();
    let options = |name: &str| {
        let mut options = HandlerOptions::named(name);
        options.on_synced = Some(Arc::new(|| resume_unwind(Box::new("on purpose")))); // prints nothing to stderr
        options
    };
    let mut events = pods.events_with(options("events"));
    let mut item_options = ItemOptions::default();
    item_options.handler = options("items");
    let mut items = pods.items(item_options);
    let registrations = vec![
        pods.handle_with(options("callback"), |_| {}),
        pods.handle_async_with(options("task"), |_| async {}),
        events.registration().clone(),
        items.source().registration().clone(),
    ];
    handlers.set(registrations.clone()).unwrap();
    factory.start();
    feeder.list([], Version::new("1")).unwrap();
    let event = tokio::spawn(async move { events.next().await.is_some() });
    let item = tokio::spawn(async move { items.next().await.is_some() });
    for handler in &registrations {
        assert!(handler.synced().await);
    }
    factory.stop(Duration::from_secs(60)).await.unwrap();
    assert_eq!((event.await.unwrap(), item.await.unwrap()), (false, false));
    let mut seen: Vec<_> = std::iter::from_fn(|| reports.try_recv().ok()).collect();
    seen.sort();
    let seen: Vec<_> = seen.iter().map(|(name, panics, synced)| (name.as_str(), *panics, *synced)).collect();
    assert_eq!(seen, ["callback", "events", "items", "task"].map(|name| (name, 1, false)));
}
