//! A write that waits for the task of its HTTP/2 connection while the runtime's only thread is blocked.

use crate::front::{Setup, front};
use crate::http2::h2;
use crate::support::*;
use informer_tokio::prelude::*;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::task::Waker;

#[tokio::test]
async fn queued_write_is_sent_after_a_stall_only_if_its_fence_is_still_open() {
    for keeps_lease in [true, false] {
        let served = serve();
        let (address, traffic) = front(&served, Setup::default()).await;
        let is_leader = Arc::new(AtomicBool::new(true));
        let fence = Arc::clone(&is_leader);
        let maps = h2(address).with_write_fence(Arc::new(move || fence.load(SeqCst))).api::<ConfigMap>();
        maps.create("web", &ConfigMap::new("opens-the-connection", "1")).await.unwrap();

        // The write gets as far as it can without another task.
        let map = ConfigMap::new("late", "1");
        let mut write = pin!(maps.create("web", &map));
        for _ in 0..10 {
            assert!(write.as_mut().poll(&mut std::task::Context::from_waker(Waker::noop())).is_pending());
        }
        std::thread::sleep(Duration::from_millis(150));
        is_leader.store(keeps_lease, SeqCst);

        assert_eq!(write.await.is_ok(), keeps_lease);
        assert_eq!(maps.get(&Key::new("web", "late")).await.is_ok(), keeps_lease);
        assert_eq!(traffic.connections_of("POST").len(), 1 + usize::from(keeps_lease));
    }
}
