//! [`Journal`]: records the writes of one run, and checks the invariants after each.

use super::difference::{CHILD_MARKER, differing};
use super::invariant::{self, Invariant, Violation};
use super::order;
use crate::cluster::parse;
use crate::error::Error;
use crate::state;
use informer_sim::__private::{Author, Write};
use informer_sim::{Fault, Server};
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// A finding shows this many entries from the start of its history, and as many from the end.
const SHOWN_AT_EACH_END: usize = 20;

/// The most fields that are named for one write.
const SHOWN_FIELDS: usize = 8;

const WRITE_METHODS: [&str; 4] = ["POST", "PUT", "PATCH", "DELETE"];

/// More requests than a run can send. Rules with a count show in `pending_faults` when they have refused one.
const REFUSALS: u64 = 1 << 32;

/// Clones share the entries. The server is never locked while they are.
#[derive(Clone)]
pub(super) struct Journal {
    shared: Arc<Mutex<Shared>>,
    invariants: Arc<[Invariant]>,
    timeout: Duration,
}

#[derive(Default)]
struct Shared {
    entries: Vec<Entry>,
    /// The first violation with the number of entries at that time, or why an invariant could not be checked.
    broken: Option<Result<(Violation, usize), Error>>,
    /// How many more writes of the controller are applied.
    allowed: Option<u64>,
}

enum Entry {
    Write(Write),
    Note(String),
}

impl Journal {
    pub(super) fn attach(server: &mut Server, invariants: &[Invariant], timeout: Duration) -> Self {
        let journal = Journal { shared: Arc::default(), invariants: invariants.into(), timeout };
        let observer = journal.clone();
        server.observe_writes(move |server, write| observer.record(server, write));
        journal
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record(&self, server: &mut Server, write: Write) {
        let mut shared = self.lock();
        let allowed = shared.allowed.take_if(|_| write.author == Author::Client);
        shared.entries.push(Entry::Write(write));
        drop(shared);
        if let Some(allowed) = allowed {
            self.refuse_writes_after(server, allowed - 1);
        }
        self.check_invariants(server);
    }

    /// Applies `count` more writes of the controller, and responds to later ones with 503.
    pub(super) fn refuse_writes_after(&self, server: &mut Server, count: u64) {
        self.lock().allowed = Some(count).filter(|&count| count > 0);
        for method in WRITE_METHODS.into_iter().filter(|_| count == 0) {
            server.inject(Fault::fail(503).method(method).times(REFUSALS).ignoring_background_writes());
        }
    }

    pub(super) fn has_refused_a_write(server: &Server) -> bool {
        (1..REFUSALS * WRITE_METHODS.len() as u64).contains(&server.pending_faults())
    }

    pub(super) fn check_invariants(&self, server: &Server) {
        if self.lock().broken.is_none() {
            let result = invariant::check(&self.invariants, server, self.timeout).transpose();
            let mut shared = self.lock();
            shared.broken = result.map(|result| result.map(|violation| (violation, shared.entries.len())));
        }
    }

    pub(super) fn is_broken(&self) -> bool {
        self.lock().broken.is_some()
    }

    /// The first violation, and the number of entries before it.
    pub(super) fn take_violation(&self) -> Result<Option<(Violation, usize)>, Error> {
        self.lock().broken.take().transpose()
    }

    /// Records something other than a write, for the reader of a finding.
    pub(super) fn note(&self, text: impl Into<String>) {
        self.lock().entries.push(Entry::Note(text.into()));
    }

    pub(super) fn len(&self) -> usize {
        self.lock().entries.len()
    }

    /// The writes from position `from` on, with their positions.
    pub(super) fn writes(&self, from: usize) -> Vec<(usize, Write)> {
        let write = |(at, entry): (usize, &Entry)| match entry {
            Entry::Write(write) => Some((at, write.clone())),
            Entry::Note(_) => None,
        };
        self.lock().entries.iter().enumerate().skip(from).filter_map(write).collect()
    }

    /// The likely cause if the object with this id keeps being written.
    pub(super) fn explain_loop(&self, object_id: &str) -> String {
        let last_update = self.writes(0).into_iter().rev().find_map(|(_, write)| {
            let (old, new) = write.old.zip(write.new)?;
            (format!("{} {}", write.resource, new.key()) == object_id)
                .then(|| [old, new].map(|it| state::fields(&parse(&it))))
        });
        let Some([old, new]) = last_update else {
            return "the controller keeps creating and deleting an object".into();
        };
        match differing(&old, &new).min_by_key(|path| *path == CHILD_MARKER) {
            Some(path) if order::reordered(&old, &new, path).is_some() => order::CAUSE.into(),
            Some(path) => {
                format!("each reconcile writes another value to {path}, and that write causes the next reconcile")
            }
            None => "each reconcile writes the object, and that write causes the next reconcile".into(),
        }
    }

    /// One line for each entry. No line has the value of a field.
    pub(super) fn describe(&self, range: Range<usize>) -> Vec<String> {
        let shared = self.lock();
        let entries = shared.entries.get(range).unwrap_or_default();
        let line = |entry: &Entry| match entry {
            Entry::Write(write) => describe(write),
            Entry::Note(text) => format!("({text})"),
        };
        let Some(omitted @ 1..) = entries.len().checked_sub(2 * SHOWN_AT_EACH_END) else {
            return entries.iter().map(line).collect();
        };
        let [first, last] = [&entries[..SHOWN_AT_EACH_END], &entries[SHOWN_AT_EACH_END + omitted..]];
        first.iter().map(line).chain([format!("({omitted} more)")]).chain(last.iter().map(line)).collect()
    }
}

fn describe(write: &Write) -> String {
    let [old, new] =
        [&write.old, &write.new].map(|it| it.as_ref().map(|it| state::fields(&parse(it))).unwrap_or_default());
    let mut changed: BTreeSet<&String> =
        old.keys().chain(new.keys()).filter(|it| old.get(*it) != new.get(*it)).collect();
    let verb = match (&write.old, &write.new) {
        (None, _) => {
            changed.retain(|path| !path.starts_with("metadata.") && !matches!(path.as_str(), "apiVersion" | "kind"));
            "create"
        }
        (Some(_), None) => {
            changed.clear();
            "delete"
        }
        _ if changed.iter().any(|path| *path == "metadata.deletionTimestamp") => "delete",
        _ => "update",
    };
    let author = match write.author {
        Author::Test => "test",
        Author::Client => "controller",
        Author::GarbageCollector => "garbage collector",
    };
    let key = write.new.as_ref().or(write.old.as_ref()).map_or("", |object| object.key().as_str());
    let mut fields: Vec<String> = changed.iter().take(SHOWN_FIELDS).map(|path| path.to_string()).collect();
    fields.extend((changed.len() > SHOWN_FIELDS).then(|| format!("{} more", changed.len() - SHOWN_FIELDS)));
    let colon = if fields.is_empty() { "" } else { ": " };
    format!("{author}: {verb} {} {key}{colon}{}", write.resource, fields.join(", "))
}
