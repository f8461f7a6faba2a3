//! Response bodies that are produced in chunks: [`ListBody`] and [`WatchBody`].
//!
//! Both produce about [`CHUNK`] bytes at a time (at most one object more), so sending a list of any size needs little
//! memory beyond that of its objects.

use crate::gzip::Gzip;
use crate::object::StoredObject;
use crate::status::Status;
use crate::table::{Change, Selection, Table};
use informer_core::time::{Duration, Time};
use std::collections::VecDeque;
use std::sync::Arc;

/// Size of one body chunk: a few kernel socket buffers. Larger chunks are no faster.
pub(crate) const CHUNK: usize = 64 * 1024;

/// A bookmark is sent this long before a watch times out, so that the next watch starts from a recent version.
const BEFORE_TIMEOUT: Duration = Duration::from_secs(2);

/// The continuation of a paged list.
#[derive(Clone, Debug)]
pub(crate) struct NextPage {
    pub(crate) token: String,
    /// `remainingItemCount`, which is omitted for a list with a selector.
    pub(crate) remaining: Option<usize>,
}

/// A list response in progress. Its objects are fixed, and its text is produced on demand.
#[derive(Debug)]
pub(crate) struct ListBody {
    head: String,
    items: std::vec::IntoIter<Arc<StoredObject>>,
    tail: String,
    custom: bool,
    begun: bool,
    /// The next item is the first one.
    first: bool,
    gzip: Option<Gzip>,
}

impl ListBody {
    /// Creates the list of `items` at `version`. `more` describes the next page, if there is one.
    pub(crate) fn new(table: &Table, items: Vec<Arc<StoredObject>>, version: u64, more: Option<NextPage>) -> Self {
        let kind = &table.shape.kind;
        let api_version = &table.shape.api_version;
        let token = more.as_ref().map_or("", |next| next.token.as_str());
        let remaining_count = match more.as_ref().and_then(|next| next.remaining) {
            Some(remaining_count) => format!(r#","remainingItemCount":{remaining_count}"#),
            None => String::new(),
        };
        // The real server encodes custom resources as maps, so their members are sorted and empty ones are kept.
        let (head, tail) = if table.shape.custom {
            (
                format!(r#"{{"apiVersion":"{api_version}","items":["#),
                format!(
                    r#"],"kind":"{kind}List","metadata":{{"continue":"{token}"{remaining_count},"resourceVersion":"{version}"}}}}"#
                ) + "\n",
            )
        } else {
            let token = if token.is_empty() { String::new() } else { format!(r#","continue":"{token}""#) };
            (
                format!(
                    r#"{{"kind":"{kind}List","apiVersion":"{api_version}","metadata":{{"resourceVersion":"{version}"{token}{remaining_count}}},"items":["#
                ),
                "]}\n".to_owned(),
            )
        };
        ListBody {
            head,
            items: items.into_iter(),
            tail,
            custom: table.shape.custom,
            begun: false,
            first: true,
            gzip: None,
        }
    }

    /// Returns the uncompressed size of the whole list, in bytes.
    pub(crate) fn len(&self) -> usize {
        let items = self.items.as_slice();
        let texts: usize = items.iter().map(|object| object.item_len(self.custom) + 1).sum();
        self.head.len() + self.tail.len() + texts.saturating_sub(1)
    }

    /// Returns the objects that have not been sent yet.
    pub(crate) fn items(&self) -> &[Arc<StoredObject>] {
        self.items.as_slice()
    }

    pub(crate) fn compress(&mut self) {
        self.gzip = Some(Gzip::new());
    }

    /// Returns the next chunk, and whether it is the last.
    pub(crate) fn next(&mut self) -> (Vec<u8>, bool) {
        let mut plain = Vec::with_capacity(CHUNK);
        // The compressor may buffer a whole chunk, so repeat until it yields bytes or the items run out.
        loop {
            if !std::mem::replace(&mut self.begun, true) {
                plain.extend_from_slice(self.head.as_bytes());
            }
            let mut last = true;
            while let Some(object) = self.items.as_slice().first() {
                if !plain.is_empty() && plain.len() + object.item_len(self.custom) > CHUNK {
                    last = false;
                    break;
                }
                if !std::mem::replace(&mut self.first, false) {
                    plain.push(b',');
                }
                object.push_item(&mut plain, self.custom);
                self.items.next();
            }
            if last {
                plain.extend_from_slice(self.tail.as_bytes());
            }
            let Some(gzip) = &mut self.gzip else { return (plain, last) };
            let compressed = gzip.push(&plain, last);
            if last || !compressed.is_empty() {
                return (compressed, last);
            }
            plain.clear();
        }
    }
}

/// An open watch: a cursor into a table's log, with its pending initial events, bookmarks and timeout.
#[derive(Debug)]
pub(crate) struct WatchBody {
    pub(crate) table: usize,
    pub(crate) selection: Selection,
    /// Every change up to this version has been sent, or is in `initial` or `coalesced`.
    pub(crate) cursor: u64,
    /// The objects still to send as initial events, in reverse order.
    pub(crate) initial: Vec<Arc<StoredObject>>,
    /// The version of the initial events, if a bookmark must mark their end.
    pub(crate) end_of_initial: Option<u64>,
    /// Unsent coalesced changes up to the cursor, which replace those in the log.
    pub(crate) coalesced: VecDeque<Change>,
    bookmarks: bool,
    bookmark_at: Option<Time>,
    deadline: Time,
    bookmark_due: bool,
    end: Option<WatchEnd>,
}

/// How a watch ends after its pending events have been sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WatchEnd {
    /// An end without an error: on timeout, on shutdown, or when the resource is removed.
    Clean,
    /// With a 410 ERROR event.
    Expired,
}

/// What remains of a body after a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Remaining {
    Nothing,
    More,
    Ended,
}

impl WatchBody {
    pub(crate) fn new(
        table: usize,
        selection: Selection,
        cursor: u64,
        bookmarks: bool,
        now: Time,
        deadline: Time,
        bookmark_every: Duration,
    ) -> Self {
        let mut watch = WatchBody {
            table,
            selection,
            cursor,
            initial: Vec::new(),
            end_of_initial: None,
            coalesced: VecDeque::new(),
            bookmarks,
            bookmark_at: None,
            deadline,
            bookmark_due: false,
            end: None,
        };
        watch.plan_bookmark(now, bookmark_every);
        watch
    }

    fn plan_bookmark(&mut self, now: Time, every: Duration) {
        let before_timeout = Time::ZERO + self.deadline.since(Time::ZERO + BEFORE_TIMEOUT);
        self.bookmark_at = (self.bookmarks && before_timeout > now).then(|| before_timeout.min(now + every));
    }

    /// Returns the time and description of the watch's next timer.
    pub(crate) fn timer(&self) -> Option<(Time, &'static str)> {
        if self.end.is_some() {
            return None;
        }
        Some(match self.bookmark_at {
            Some(at) if at < self.deadline => (at, "bookmark of a watch"),
            Some(_) | None => (self.deadline, "timeout of a watch"),
        })
    }

    /// Fires the timers that are due. Returns true if there is something to send.
    pub(crate) fn fire(&mut self, now: Time, bookmark_every: Duration) -> bool {
        if self.bookmark_at.is_some_and(|at| at <= now) {
            self.bookmark_due = true;
            self.plan_bookmark(now, bookmark_every);
        }
        if self.deadline <= now && self.end.is_none() {
            self.end = Some(WatchEnd::Clean);
        }
        self.bookmark_due || self.end.is_some()
    }

    pub(crate) fn request_bookmark(&mut self) {
        self.bookmark_due = self.bookmarks;
    }

    /// Ends the watch after its pending events have been sent.
    pub(crate) fn end(&mut self, how: WatchEnd) {
        self.end = Some(how);
    }

    /// Returns the next chunk. `version` is the server's current version.
    pub(crate) fn next(&mut self, table: &Table, version: u64) -> (Vec<u8>, Remaining) {
        let mut out = Vec::new();
        while let Some(object) = self.initial.pop() {
            object.push_frame(&mut out, "ADDED", object.version());
            if out.len() >= CHUNK {
                return (out, Remaining::More);
            }
        }
        if let Some(version) = self.end_of_initial.take() {
            push_bookmark(&mut out, table, version, Bookmark::InitialEventsEnd);
        }
        while let Some(change) = self.coalesced.pop_front() {
            if let Some((kind, object)) = self.selection.event(&change, &table.shape) {
                object.push_frame(&mut out, kind, change.version);
            }
            if out.len() >= CHUNK {
                return (out, Remaining::More);
            }
        }
        let version = table.hold.as_ref().map_or(version, |hold| hold.version);
        for change in table.changes_after(self.cursor).take_while(|change| change.version <= version) {
            if out.len() >= CHUNK {
                return (out, Remaining::More);
            }
            self.cursor = change.version;
            if let Some((kind, object)) = self.selection.event(change, &table.shape) {
                object.push_frame(&mut out, kind, change.version);
            }
        }
        // A watch from a future version sends nothing until the server reaches that version.
        if self.bookmark_due && self.cursor <= version {
            push_bookmark(&mut out, table, version, Bookmark::Progress);
        }
        self.cursor = self.cursor.max(version);
        self.bookmark_due = false;
        match self.end {
            None => return (out, Remaining::Nothing),
            Some(WatchEnd::Clean) => {}
            Some(WatchEnd::Expired) => {
                push_error(&mut out, &Status::expired("The resourceVersion for the provided watch is too old."));
            }
        }
        (out, Remaining::Ended)
    }
}

/// The kind of a BOOKMARK event.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Bookmark {
    /// Reports only the current version.
    Progress,
    /// Reports the version and, with an annotation, the end of the initial events.
    InitialEventsEnd,
}

/// Appends a BOOKMARK event.
fn push_bookmark(out: &mut Vec<u8>, table: &Table, version: u64, bookmark: Bookmark) {
    let ends_initial_events = bookmark == Bookmark::InitialEventsEnd;
    let annotations = if ends_initial_events { r#""annotations":{"k8s.io/initial-events-end":"true"}"# } else { "" };
    let comma = if ends_initial_events { "," } else { "" };
    let version = format!(r#""resourceVersion":"{version}""#);
    let metadata = if table.shape.custom {
        format!("{annotations}{comma}{version}")
    } else {
        format!("{version}{comma}{annotations}")
    };
    let frame = format!(r#"{{"type":"BOOKMARK","object":{{{},"metadata":{{{metadata}}}}}}}"#, table.shape.type_meta());
    out.extend_from_slice(frame.as_bytes());
    out.push(b'\n');
}

/// Appends an ERROR event.
pub(crate) fn push_error(out: &mut Vec<u8>, status: &Status) {
    out.extend_from_slice(br#"{"type":"ERROR","object":"#);
    out.extend_from_slice(status.json().as_bytes());
    out.extend_from_slice(b"}\n");
}
