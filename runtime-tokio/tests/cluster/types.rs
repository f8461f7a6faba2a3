//! Compile-time checks that the async adapter's streams and futures can cross threads.

use informer_tokio::handlers::Registration;
use informer_tokio::{DynamicObject, EventStream, Factory, ItemStream};
use std::time::Duration;

fn may_be_spawned<F: Future + Send>(_: impl FnOnce() -> F) {}

#[test]
fn streams_are_send_and_sync() {
    fn crosses_threads<T: Send + Sync + 'static>() {}
    crosses_threads::<(EventStream<DynamicObject>, ItemStream<DynamicObject>)>();
}

#[test]
fn wait_futures_are_send() {
    // Never called: it only has to compile.
    fn tasks(
        factory: Factory,
        mut events: EventStream<DynamicObject>,
        mut items: ItemStream<DynamicObject>,
        registration: Registration,
    ) {
        may_be_spawned(|| async move {
            let _ = factory.synced(Duration::ZERO).await;
            let _ = factory.stop(Duration::ZERO).await;
            let _ = events.next().await;
            let _ = items.next().await;
            registration.synced().await
        });
    }
    let _: fn(Factory, EventStream<DynamicObject>, ItemStream<DynamicObject>, Registration) = tasks;
}
