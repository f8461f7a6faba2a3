//! What the compiler promises to users: every public type may cross threads, and so may the futures.

use informer_tokio as adapter;
use informer_tokio::{DynamicObject, EventStream, Factory, ItemStream, Registration};
use std::time::Duration;

#[path = "../../../runtime/tests/adapters/types.rs"]
mod common;

fn may_be_spawned<F: Future + Send>(_: impl FnOnce() -> F) {}

#[test]
fn streams_may_cross_threads() {
    fn crosses_threads<T: Send + Sync + 'static>() {}
    crosses_threads::<(EventStream<DynamicObject>, ItemStream<DynamicObject>)>();
}

#[test]
fn the_waits_can_be_part_of_a_task() {
    // Never called: the compiler has said all there is to say.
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
