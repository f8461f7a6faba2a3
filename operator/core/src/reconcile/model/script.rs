//! [`Script`]: the calls of the reconciler and the rejections of the server, for a history that states both itself.
//!
//! Such a history has one parent, and reaches branches that the [`app`](super::app) does not. No oracle judges it, and
//! no other controller acts on its children, so it asserts each result.

use super::driver::Run;
use super::server::Id;
use super::transcript;
use super::world::{Setup, World, ready};
use crate::children::Child;
use crate::json::text;
use crate::reconcile::Request;
use serde_json::{Value, json};
use std::format;
use std::prelude::rust_2024::*;

/// The count of a rejection that does not end.
pub(super) const ALWAYS: usize = usize::MAX;

#[derive(Default)]
pub(super) struct Script {
    calls: Vec<Call>,
    rejections: Vec<Rejection>,
    /// Every request so far, in the words of the [`transcript`].
    requests: Vec<String>,
}

#[derive(Clone)]
pub(super) enum Call {
    Apply(Child),
    Skip(Id),
    /// An apply after the end of the reconcile.
    Late(Child),
}

struct Rejection {
    /// A part of the request's line in the [`transcript`].
    pattern: String,
    status: Value,
    remaining: usize,
}

impl Script {
    pub(super) fn calls(&self) -> Vec<Call> {
        self.calls.clone()
    }

    /// Logs `request`, and returns the `Status` of the first rejection that matches it.
    pub(super) fn intercept(&mut self, run: &Run, request: &Request) -> Option<Value> {
        let line = transcript::request(run, request);
        let rejection = self.rejections.iter_mut().find(|it| it.remaining > 0 && line.contains(&it.pattern));
        self.requests.push(line);
        let rejection = rejection?;
        rejection.remaining -= 1;
        Some(rejection.status.clone())
    }
}

pub(super) fn scripted() -> Setup {
    Setup { parents: 1, is_scripted: true, has_rollout: false, has_finalizer: true, ..Setup::default() }
}

/// Applies an object that has only its type and its name.
pub(super) fn apply(id: &Id) -> Call {
    Call::Apply(Child::new(id.header()))
}

/// The body of an error response. `cause` is null, or its only cause.
pub(super) fn status(code: u16, message: &str, cause: Value) -> Value {
    let causes = Value::from_iter(cause.as_object().cloned());
    json!({"kind": "Status", "code": code, "message": message, "details": {"causes": causes}})
}

pub(super) fn forbidden() -> Value {
    status(403, "the role does not allow it", Value::Null)
}

/// The response to an apply while `managedFields` name an API version that the CRD has dropped.
pub(super) fn dropped_version() -> Value {
    status(500, "request to convert CR to an invalid group/version: example.com/v0", Value::Null)
}

impl World {
    /// Gives the reconciler these calls, and runs the parent without an edit.
    pub(super) fn play(&mut self, calls: impl IntoIterator<Item = Call>) {
        self.script_next(calls);
        self.run_again();
    }

    /// Gives the reconciler these calls, and does not run it.
    pub(super) fn script_next(&mut self, calls: impl IntoIterator<Item = Call>) {
        self.script.as_mut().unwrap().calls = calls.into_iter().collect();
    }

    /// Runs the parent, and its retries for half a minute.
    pub(super) fn run_again(&mut self) {
        self.react();
        // The caches are current when the reconcile begins.
        self.run_for(0);
        self.enqueue(0);
        self.run_for(30);
    }

    /// The server responds with `status` to the next `count` requests that contain `pattern`.
    pub(super) fn reject(&mut self, pattern: &str, count: usize, status: Value) {
        self.script.as_mut().unwrap().rejections.push(Rejection { pattern: pattern.into(), status, remaining: count });
    }

    pub(super) fn end_rejections(&mut self) {
        self.script.as_mut().unwrap().rejections.clear();
    }

    /// Another client sends this merge patch.
    pub(super) fn tamper(&mut self, id: &Id, patch: Value) {
        self.server.patch(id, None, &patch).unwrap();
    }

    pub(super) fn exists(&self, id: &Id) -> bool {
        self.server.get(id).is_object()
    }

    pub(super) fn count_requests(&self, pattern: &str) -> usize {
        self.script.as_ref().unwrap().requests.iter().filter(|line| line.contains(pattern)).count()
    }

    /// The parent's Events that have this reason and contain `part`.
    pub(super) fn count_events(&self, reason: &str, part: &str) -> usize {
        let prefix = format!("EVENT {reason} ");
        self.script.as_ref().unwrap().requests.iter().filter(|it| it.starts_with(&prefix) && it.contains(part)).count()
    }

    /// Fails unless the parent's `Ready` has this reason, and its message contains `part`.
    #[track_caller]
    pub(super) fn assert_ready_says(&self, reason: &str, part: &str) {
        let ready = ready(self.parent(0));
        assert!(ready["reason"] == reason && text(&ready["message"]).contains(part), "{ready}");
    }
}
