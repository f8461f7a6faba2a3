//! Callbacks for each write and each request, and watches that lag for one client. The explorer of `informer-testkit` and
//! this project's tests use them.

use super::{Server, Work};
use crate::fault::is_background;
use crate::message::{CallId, HttpRequest};
use crate::object::StoredObject;
use crate::table::Hold;
use informer_core::Resource;
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

/// What caused a write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Author {
    /// A method of the server that the test called.
    #[default]
    Test,
    /// An HTTP request.
    Client,
    /// The garbage collector.
    GarbageCollector,
}

/// One change of one object.
#[derive(Clone, Debug)]
pub struct Write {
    /// What caused it.
    pub author: Author,
    /// The object's resource.
    pub resource: Resource,
    /// The object before the write; `None` for a create.
    pub old: Option<Arc<StoredObject>>,
    /// The object after the write; `None` for a removal.
    pub new: Option<Arc<StoredObject>>,
}

type Observer = Box<dyn FnMut(&mut Server, Write) + Send + Sync>;
type RequestObserver = Box<dyn FnMut(&HttpRequest) + Send + Sync>;

/// The callbacks, and the author to report with a write.
#[derive(Default)]
pub(super) struct Observation {
    author: Author,
    /// The wrapper keeps `Server` unwind safe.
    observer: AssertUnwindSafe<Option<Observer>>,
    request_observer: AssertUnwindSafe<Option<RequestObserver>>,
}

impl fmt::Debug for Observation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Observation").finish_non_exhaustive()
    }
}

#[doc(hidden)]
impl Server {
    /// Calls `observer` after each write except those of Events and Leases, before any client learns of it. The observer
    /// may read objects and inject faults, but must not write.
    pub fn observe_writes(&mut self, observer: impl FnMut(&mut Server, Write) + Send + Sync + 'static) {
        self.observation.observer.0 = Some(Box::new(observer));
    }

    /// The open watches, except those of Events and Leases.
    pub fn open_watches(&self) -> Vec<CallId> {
        let is_wanted =
            |work: &Work| matches!(work, Work::Watch(watch) if !is_background(&self.tables[watch.table].resource));
        self.calls.iter().filter(|(_, call)| is_wanted(&call.work)).map(|(id, _)| *id).collect()
    }

    /// Like [`hold_watches`](Self::hold_watches), at an earlier version. Only watches that are paused before that
    /// version lose changes; lists stay current.
    pub fn hold_watches_at(&mut self, resource: &Resource, version: u64) {
        if let Some(at) = self.table_of(resource) {
            self.tables[at].hold = Some(Hold { version, objects: None });
        }
    }
}

impl Server {
    pub(crate) fn observe_requests(&mut self, observer: RequestObserver) {
        self.observation.request_observer.0 = Some(observer);
    }

    pub(super) fn report_request(&mut self, request: &HttpRequest) {
        if let Some(observer) = &mut self.observation.request_observer.0 {
            observer(request);
        }
    }

    pub(super) fn write_as<R>(&mut self, author: Author, work: impl FnOnce(&mut Server) -> R) -> R {
        let outer = std::mem::replace(&mut self.observation.author, author);
        let result = work(self);
        self.observation.author = outer;
        result
    }

    /// The author of the write in progress.
    pub(super) fn author(&self) -> Author {
        self.observation.author
    }

    /// Reports the change that was just committed to table `at`.
    pub(super) fn report_write(&mut self, at: usize) {
        let Some(mut observer) = self.observation.observer.take() else { return };
        let table = &self.tables[at];
        let change = table.changes_after(self.version - 1).next().filter(|_| !is_background(&table.resource));
        if let Some(change) = change.cloned() {
            let author = self.observation.author;
            let resource = table.resource.clone();
            observer(self, Write { author, resource, old: change.old, new: change.new });
        }
        self.observation.observer.0 = Some(observer);
    }
}
