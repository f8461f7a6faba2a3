//! What the compiler promises to users: every public type may cross threads.

use informer_blocking as adapter;
use informer_blocking::{DynamicObject, Events, Items};

#[path = "../../../runtime/tests/adapters/types.rs"]
mod common;

#[test]
fn loops_may_cross_threads() {
    fn crosses_threads<T: Send + Sync + 'static>() {}
    crosses_threads::<(Events<DynamicObject>, Items<DynamicObject>)>();
}
