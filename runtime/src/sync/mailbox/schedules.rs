//! [`Inbox`]: there is one driver, and nothing that was left for it stays behind.

use super::{Driver, Inbox};
use crate::schedules::{always, finds, often};
use crate::sync::atomic::{AtomicBool, Ordering};
use crate::sync::{Arc, Signal};
use shuttle::thread::spawn;
use std::io;

/// An adapter in small, whose driver ends when it was given two things.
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

    fn put(&self, thing: &Arc<()>) {
        self.inbox.put(Arc::clone(thing));
        self.wake.notify();
    }
}

/// How a start gets its driver, if the system gives it this thread.
type Begin = fn(&Arc<Adapter>, thread: &dyn Fn() -> io::Result<()>) -> io::Result<()>;

/// Two who start, each with an informer. The system refuses the first thread that it is asked for.
fn two_starts(begin: Begin) {
    let (adapter, refused) = (Arc::new(Adapter::default()), Arc::new(AtomicBool::new(false)));
    let starts = [(); 2].map(|()| {
        let (adapter, refused) = (Arc::clone(&adapter), Arc::clone(&refused));
        spawn(move || {
            let thread = || match refused.swap(true, Ordering::AcqRel) {
                true => adapter.thread(),
                false => Err(io::ErrorKind::WouldBlock.into()),
            };
            // Whose start is refused starts again.
            while begin(&adapter, &thread).is_err() {}
            adapter.put(&Arc::new(()));
        })
    });
    starts.into_iter().for_each(|start| start.join().unwrap());
    // It has taken both then.
    adapter.ended.wait_past(0, None);
}

#[test]
fn starts_beside_each_other_have_one_driver_though_the_system_refuses_one_of_them_a_thread() {
    often(|| two_starts(|adapter, thread| adapter.inbox.begin(thread)));
}

#[test]
fn a_driver_that_counts_as_there_before_it_has_a_thread_leaves_informers_waiting() {
    finds(|| {
        two_starts(|adapter, thread| {
            let before = std::mem::replace(&mut adapter.inbox.0.lock().driver, Driver::Runs);
            if before == Driver::None { thread() } else { Ok(()) }
        });
    });
}

/// A reader puts what came while the driver ends.
fn an_end(end: fn(&Inbox<Arc<()>>)) {
    let (adapter, part) = (Arc::new(Adapter::default()), Arc::new(()));
    let (reads, came) = (Arc::clone(&adapter), Arc::clone(&part));
    let reader = spawn(move || reads.put(&came));
    end(&adapter.inbox);
    reader.join().unwrap();
    assert_eq!(Arc::strong_count(&part), 1, "nobody will take it");
}

#[test]
fn what_is_left_beside_the_end_of_the_driver_is_dropped() {
    always(|| an_end(Inbox::end));
}

#[test]
fn an_end_that_clears_before_it_closes_leaves_something_behind() {
    finds(|| {
        an_end(|inbox| {
            drop(inbox.take());
            inbox.0.lock().driver = Driver::Ended;
        });
    });
}
