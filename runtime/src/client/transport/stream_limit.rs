//! [`Streams`]: counts the streams of an HTTP/2 connection, and records why it was closed.
//!
//! ```
//! use informer_runtime::client::transport::stream_limit::Streams;
//!
//! let streams = Streams::default();
//! let stream = streams.enter(1).expect("it has room for one");
//! assert!(streams.enter(1).is_none() && !streams.end_unused("idle timeout"));
//! drop(stream);
//! assert!(streams.end_unused("idle timeout") && streams.enter(1).is_none());
//! streams.end("the server closed it".into());
//! assert_eq!(streams.ended().as_deref(), Some("idle timeout"));
//! ```

#[cfg(all(test, shuttle))]
mod schedules;

use crate::base::sync::{Arc, Mutex};
use std::fmt;

/// The stream count of one connection. Clones share the count and compare equal.
#[derive(Clone, Default)]
pub struct Streams(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    open: usize,
    /// Why the connection ended. Once it is set, no stream can start.
    ended: Option<String>,
}

/// A guard that counts as one open stream.
#[derive(Debug)]
pub struct Stream(Streams);

impl Streams {
    /// Starts a stream, unless `most` are already open or the connection has ended.
    pub fn enter(&self, most: usize) -> Option<Stream> {
        let mut state = self.0.lock();
        if state.open >= most || state.ended.is_some() {
            return None;
        }
        state.open += 1;
        Some(Stream(self.clone()))
    }

    /// Returns true if any stream is open.
    pub fn are_open(&self) -> bool {
        self.0.lock().open > 0
    }

    pub(crate) fn count(&self) -> usize {
        self.0.lock().open
    }

    /// Marks the connection as ended, so that no stream can start. The first reason is kept.
    pub fn end(&self, why: String) {
        self.0.lock().ended.get_or_insert(why);
    }

    /// Like [`end`](Self::end), but does nothing and returns false if a stream is open.
    pub fn end_unused(&self, why: &str) -> bool {
        let mut state = self.0.lock();
        if state.open > 0 {
            return false;
        }
        state.ended.get_or_insert_with(|| why.to_owned());
        true
    }

    /// Why the connection has ended, if it has.
    pub fn ended(&self) -> Option<String> {
        self.0.lock().ended.clone()
    }
}

impl PartialEq for Streams {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Streams {}

impl fmt::Debug for Streams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let state = self.0.lock();
        write!(f, "{} streams{}", state.open, if state.ended.is_some() { ", ended" } else { "" })
    }
}

impl Stream {
    /// Returns the stream count of this stream's connection.
    pub fn of(&self) -> &Streams {
        &self.0
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.0.0.lock().open -= 1;
    }
}
