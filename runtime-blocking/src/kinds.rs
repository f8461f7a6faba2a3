//! Following every kind of a cluster, with [`Factory::follow_kinds`].

use crate::shared::Inner;
use informer_runtime::__private::FollowerStep;
use informer_runtime::client::api::{RequestReport, RequestScope, with_scope};
use std::time::Instant;

informer_runtime::kinds_module!(KindEvents, Inner);

impl Factory {
    fn run_follower<T: Send + Sync + 'static>(&self, follower: Follower<T>) {
        let inner = Arc::clone(&self.inner);
        self.inner.spawn("informer-kinds", None, move || follow(&inner, follower));
    }
}

fn follow<T: Send + Sync + 'static>(inner: &Arc<Inner>, mut follower: Follower<T>) {
    let until_stopped: std::sync::Arc<dyn RequestScope> = std::sync::Arc::new(UntilStopped(Arc::clone(inner)));
    loop {
        let seen = inner.core.changed().generation();
        match follower.step(&inner.core) {
            FollowerStep::Discover => {
                inner.begin_driver();
                follower.discovered(&inner.core, with_scope(&until_stopped, || inner.client.discover()));
            }
            FollowerStep::Wait(delay) => _ = inner.core.changed().wait_past(seen, Some(Instant::now() + delay)),
            FollowerStep::End => return,
        }
    }
}

/// Cancels a request when the factory stops.
struct UntilStopped(Arc<Inner>);

impl RequestScope for UntilStopped {
    fn may_write(&self) -> bool {
        false
    }

    fn report(&self, _report: &RequestReport) {}

    fn can_end(&self) -> bool {
        true
    }

    fn has_ended(&self) -> bool {
        self.0.core.is_stopping()
    }
}
