//! Deadlock prevention: records what each thread holds while it runs user code.
//!
//! ```text
//! level     resource                    held by                            waited for by
//! Taking    a stream's filter           a consumer taking an item          the other consumers
//! Driven    an informer's driver        its adapter and decode threads     waits for a version, sync or stop
//! Fed       a manual informer's driver  a feeder, or the adapter           feeders
//! Changing  a cache's writer lock       commits and index changes          commits and index changes
//!           a cache's read lock         an `InformerHandle::read` closure  the same, and later readers
//! ```
//!
//! Resources are acquired from top to bottom. While a thread holds one, its user code must not wait for a resource of
//! that level or a higher one, even of another informer, because two informers could wait for each other. All remaining
//! waits go downwards, so there is no cycle. Reading the cache waits for none of these resources, and handlers and
//! reconcilers hold none.
//!
//! An index function always counts as `Changing`. It runs under the writer lock only sometimes, but a call from it
//! should be rejected consistently.
//!
//! The record is thread-local. Each blocking call checks it before it waits.

use crate::base::sync::{Arc, thread_local};
use std::cell::RefCell;
use std::fmt;
use std::marker::PhantomData;

thread_local! {
    /// The held resources, innermost last. At most one per level, unless user code drives another informer manually.
    static HELD: RefCell<Vec<Held>> = const { RefCell::new(Vec::new()) };
}

/// The kinds of resources, in the order in which they are acquired.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Level {
    Taking,
    Driven,
    Fed,
    Changing,
}

/// A resource that a thread holds. `Display` describes the user code that runs meanwhile, for error messages.
#[derive(Clone, Debug)]
pub(crate) enum Held {
    /// The filter of an acknowledged stream.
    Filter,
    /// The driver of this informer.
    Driver(Arc<str>),
    /// Part of a decode batch that a driver waits for.
    Decoding,
    /// The driver of this manually populated informer.
    ManualDriver(Arc<str>),
    /// The writer lock of the cache named `of`. `doing` describes the operation.
    Writer { of: Arc<str>, doing: &'static str },
    /// The read lock of this informer's store.
    Store(Arc<str>),
    /// No lock: an index function is running.
    IndexFunction,
}

impl Held {
    fn level(&self) -> Level {
        match self {
            Held::Filter => Level::Taking,
            Held::Driver(_) | Held::Decoding => Level::Driven,
            Held::ManualDriver(_) => Level::Fed,
            Held::Writer { .. } | Held::Store(_) | Held::IndexFunction => Level::Changing,
        }
    }
}

impl fmt::Display for Held {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Held::Filter => f.write_str("the filter of a stream of items"),
            Held::Driver(of) => write!(f, "an observer or other code that the informer of {of} waits for"),
            Held::Decoding => f.write_str("a decoder, a transform or other code that an informer waits for"),
            Held::ManualDriver(of) => {
                write!(f, "an observer or other code that the informer of {of} calls while a feeder updates it")
            }
            Held::Writer { of, doing } => {
                write!(f, "an index function or other code that the cache of {of} calls while {doing}")
            }
            Held::Store(of) => write!(f, "a closure that reads the cache of {of} under its lock"),
            Held::IndexFunction => f.write_str("an index function"),
        }
    }
}

/// Records that this thread holds a resource, until it is dropped. It is not `Send`.
pub(crate) struct Section {
    /// The index in `HELD`. Dropping the section also removes any later entries.
    at: usize,
    _of_this_thread: PhantomData<*const ()>,
}

/// Records that this thread holds `held`.
pub(crate) fn enter(held: Held) -> Section {
    // `HELD` is gone while thread-locals are destroyed. User values may be dropped then, but no informer is driven.
    let at = HELD.try_with(|all| {
        let mut all = all.borrow_mut();
        all.push(held);
        all.len() - 1
    });
    Section { at: at.unwrap_or(usize::MAX), _of_this_thread: PhantomData }
}

impl Drop for Section {
    fn drop(&mut self) {
        let _ = HELD.try_with(|all| all.borrow_mut().truncate(self.at));
    }
}

/// Describes the innermost resource that this thread holds at `level` or further down the table. If there is one, a
/// wait at `level` must be rejected.
pub(crate) fn inside(level: Level) -> Option<String> {
    HELD.try_with(|all| all.borrow().iter().rev().find(|held| held.level() >= level).map(ToString::to_string))
        .unwrap_or_default()
}

#[cfg(all(test, not(shuttle)))]
mod tests {
    use super::*;

    #[test]
    fn wait_is_rejected_while_holding_the_same_or_a_later_level() {
        let all = [Level::Taking, Level::Driven, Level::Fed, Level::Changing];
        let levels = || all.map(|level| inside(level).is_some());
        assert_eq!(levels(), [false; 4]);
        let filter = enter(Held::Filter);
        assert_eq!(levels(), [true, false, false, false]);
        let driver = enter(Held::Driver("pods".into()));
        assert_eq!(levels(), [true, true, false, false]);
        {
            let _feeding = enter(Held::ManualDriver("lights".into()));
            assert_eq!(levels(), [true, true, true, false]);
            let _writer = enter(Held::Writer { of: "lights".into(), doing: "an index is filled" });
            assert_eq!(levels(), [true; 4]);
            let _function = enter(Held::IndexFunction);
            assert_eq!(inside(Level::Fed).unwrap(), "an index function");
        }
        assert_eq!(levels(), [true, true, false, false]);
        assert_eq!(inside(Level::Driven).unwrap(), "an observer or other code that the informer of pods waits for");
        std::thread::scope(|scope| {
            scope.spawn(|| assert!(inside(Level::Driven).is_none(), "the record is per thread"));
        });
        drop(driver);
        drop(filter);
        assert_eq!(levels(), [false; 4]);
    }

    #[test]
    fn a_panic_leaves_every_section() {
        let unwound = std::panic::catch_unwind(|| {
            let _feeding = enter(Held::ManualDriver("lights".into()));
            let _writer = enter(Held::Writer { of: "lights".into(), doing: "a change is committed" });
            std::panic::resume_unwind(Box::new("on purpose")); // without a line on stderr
        });
        assert!(unwound.is_err() && inside(Level::Driven).is_none());
    }
}
