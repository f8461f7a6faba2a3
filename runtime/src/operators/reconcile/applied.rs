//! [`AppliedChild`]: the result of `cx.apply_child`.

use super::run::RunState;
use super::tracker::{ONLY_METADATA, Tracker};
use crate::base::error::Error;
use crate::base::sync::{Arc, Weak};
use informer_core::__private::decode::decode_json;
use informer_operator::__private::reconcile::{ChildContent, ChildState};
use informer_operator::Readiness;
use serde::de::DeserializeOwned;
use std::borrow::Cow;
use std::fmt;

/// A child that is up to date: the server's response, or the cached object if no request was needed.
///
/// A cached object has only the fields that its informer's type keeps.
///
/// ```
/// # use informer_runtime::adapters::exports as informer_tokio;
/// use informer_tokio::{AppliedChild, End, ReconcileError};
///
/// /// `migration` is the result of `cx.apply_child` for a Job that must finish before the next child is applied.
/// fn after(migration: AppliedChild) -> Result<End, ReconcileError> {
///     let readiness = migration.readiness()?;
///     if !readiness.is_ready() {
///         return Ok(End::waiting("Migrating", readiness.message()));
///     }
///     // Apply the next child here.
///     Ok(End::complete())
/// }
/// ```
pub struct AppliedChild {
    pub(super) child: Arc<ChildState>,
    pub(super) run: Weak<RunState>,
    pub(super) tracker: Arc<Tracker>,
}

impl AppliedChild {
    /// Decodes the child, for example to read its status or a generated password. `serde_json::Value` works for any
    /// kind.
    ///
    /// Right after a change, the status still describes the old spec. [`readiness`](Self::readiness) takes that into
    /// account.
    ///
    /// # Errors
    ///
    /// If the object does not fit `K`, or the child's informer caches only metadata. The message names the field, but
    /// not its value.
    pub fn parse<K: DeserializeOwned>(&self) -> Result<K, Error> {
        let json = self.json()?;
        if let Some(run) = self.run.upgrade() {
            run.hands_out(&self.tracker.resource, || Some((*json).into()));
        }
        decode_json(&json).map_err(|error| Error::Context(format!("cannot decode the child: {error}")))
    }

    fn json(&self) -> Result<Cow<'_, [u8]>, Error> {
        match &self.child.content {
            ChildContent::Cached(cached) => Ok(cached.to_json()?.to_string().into_bytes().into()),
            ChildContent::Parsed(object) => Ok(object.to_string().into_bytes().into()),
            ChildContent::Response(body) => Ok(body.into()),
            ChildContent::MetadataOnly => Err(Error::Context(format!("cannot decode the child: {ONLY_METADATA}"))),
        }
    }

    /// Whether the applied spec is fully in effect, by the rule of `Controller::ready_when` or else the built-in one.
    ///
    /// It sends no request. A change of the child's status runs the reconciler again. After a change, a status that
    /// names no generation counts only once it is newer than that change, or after 10 s; the reconciler then runs again
    /// too. In a plan, a child that would change counts as ready.
    ///
    /// # Errors
    ///
    /// If the child's informer caches only metadata, and its kind has a status.
    #[doc(alias = "is_ready")]
    pub fn readiness(&self) -> Result<Readiness, Error> {
        Ok(self.tracker.readiness(&self.child)?)
    }

    /// True if this call created or changed the child.
    pub fn was_changed(&self) -> bool {
        self.child.was_changed
    }
}

impl fmt::Debug for AppliedChild {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AppliedChild").field("was_changed", &self.child.was_changed).finish_non_exhaustive()
    }
}
