//! Compile-time checks that the blocking adapter's iterators can cross threads.

use informer_blocking::{DynamicObject, Events, Items};

#[test]
fn iterators_are_send_and_sync() {
    fn crosses_threads<T: Send + Sync + 'static>() {}
    crosses_threads::<(Events<DynamicObject>, Items<DynamicObject>)>();
}
