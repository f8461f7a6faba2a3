//! Shuttle tests of [`Inbox`]: there is one driver, and no message is left in the queue.
//!
//! Each `detects_*` test plants a bug, and asserts that shuttle finds it as a failed assertion or a deadlock.

use super::{Driver, Inbox};
use crate::base::sync::atomic::{AtomicBool, Ordering};
use crate::base::sync::{Arc, Signal};
use crate::schedules::{assert_finds_bug, check_exhaustive, check_sampled};
use shuttle::thread::spawn;
use std::io;

/// A minimal adapter whose driver ends after two messages.
#[derive(Default)]
struct Adapter {
    inbox: Inbox<Arc<()>>,
    wake: Signal,
    is_driven: AtomicBool,
    ended: Signal,
}

impl Adapter {
    fn thread(self: &Arc<Self>) -> io::Result<()> {
        assert!(!self.is_driven.swap(true, Ordering::AcqRel), "two drivers");
        let adapter = Arc::clone(self);
        spawn(move || adapter.drive());
        Ok(())
    }

    fn drive(&self) {
        let mut taken = 0;
        while taken < 2 {
            let seen = self.wake.generation();
            match self.inbox.take().len() {
                0 => _ = self.wake.wait_past(seen, None),
                more => taken += more,
            }
        }
        self.inbox.end();
        self.ended.notify();
    }

    fn put(&self, message: &Arc<()>) {
        self.inbox.put(Arc::clone(message));
        self.wake.notify();
    }
}

/// Starts the driver, using `thread` to spawn it.
type Begin = fn(&Arc<Adapter>, thread: &dyn Fn() -> io::Result<()>) -> io::Result<()>;

/// Two concurrent starts, each with an informer. The first attempt to spawn a thread fails.
fn two_starts(begin: Begin) {
    let adapter = Arc::new(Adapter::default());
    let refused = Arc::new(AtomicBool::new(false));
    let starts = [(); 2].map(|()| {
        let adapter = Arc::clone(&adapter);
        let refused = Arc::clone(&refused);
        spawn(move || {
            let thread = || match refused.swap(true, Ordering::AcqRel) {
                true => adapter.thread(),
                false => Err(io::ErrorKind::WouldBlock.into()),
            };
            // Retry a failed start.
            while begin(&adapter, &thread).is_err() {}
            adapter.put(&Arc::new(()));
        })
    });
    starts.into_iter().for_each(|start| start.join().unwrap());
    // The driver ends once it has taken both.
    adapter.ended.wait_past(0, None);
}

#[test]
fn concurrent_starts_share_one_driver_despite_a_failed_spawn() {
    check_sampled(|| two_starts(|adapter, thread| adapter.inbox.begin(thread)));
}

#[test]
fn detects_driver_marked_running_before_its_spawn() {
    assert_finds_bug(|| {
        two_starts(|adapter, thread| {
            let before = std::mem::replace(&mut adapter.inbox.0.lock().driver, Driver::Running);
            if before == Driver::None { thread() } else { Ok(()) }
        });
    });
}

/// A reader puts a message while the driver ends.
fn race_end(end: fn(&Inbox<Arc<()>>)) {
    let adapter = Arc::new(Adapter::default());
    let part = Arc::new(());
    let reads = Arc::clone(&adapter);
    let came = Arc::clone(&part);
    let reader = spawn(move || reads.put(&came));
    end(&adapter.inbox);
    reader.join().unwrap();
    assert_eq!(Arc::strong_count(&part), 1, "the message was leaked");
}

#[test]
fn message_put_while_the_driver_ends_is_dropped() {
    check_exhaustive(|| race_end(Inbox::end));
}

#[test]
fn detects_queue_cleared_before_it_is_closed() {
    assert_finds_bug(|| {
        race_end(|inbox| {
            drop(inbox.take());
            inbox.0.lock().driver = Driver::Ended;
        });
    });
}
