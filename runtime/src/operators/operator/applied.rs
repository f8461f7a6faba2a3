//! [`AppliedChild`]: the result of `cx.apply_child`.

use super::kinds::Cached;
use super::response::decode_masked;
use super::tracker::Tracker;
use crate::error::Error;
use crate::sync::Arc;
use informer_core::__private::{FieldMask, ReadinessRule, decode_json};
use informer_core::controller::Readiness;
use informer_core::{Key, Resource};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::borrow::Cow;
use std::fmt;

const ONLY_METADATA: &str = "its informer caches only metadata; pass `manages` an informer of whole objects";

/// A child that is up to date: the server's response, or the cached object if no request was needed.
///
/// A cached object has only the fields that its informer's type keeps.
pub struct AppliedChild {
    pub(super) child: Arc<ChildState>,
    pub(super) was_changed: bool,
}

/// One state of a child, and how to judge it.
pub(super) struct ChildState {
    pub(super) resource: Resource,
    pub(super) key: Key,
    pub(super) state: ChildContent,
    pub(super) rule: Option<ReadinessRule>,
    pub(super) tracker: Arc<Tracker>,
    /// Another client has changed it, and its repair is delayed.
    pub(super) is_contested: bool,
    /// A plan changes it. It counts as ready, so that the steps which wait for it are planned too.
    pub(super) is_planned: bool,
}

pub(super) enum ChildContent {
    Cached(Box<dyn Cached>),
    Parsed(Value),
    Response(Vec<u8>),
    MetadataOnly,
}

impl AppliedChild {
    /// Decodes the child, for example to read its status or a generated password. `serde_json::Value` works for any kind.
    ///
    /// Right after a change, the status still describes the old spec. [`readiness`](Self::readiness) takes that into account.
    ///
    /// # Errors
    ///
    /// If the object does not fit `K`, or the child's informer caches only metadata. The message names the field, but
    /// not its value.
    pub fn parse<K: DeserializeOwned>(&self) -> Result<K, Error> {
        decode_json(&self.json()?).map_err(|error| Error::Context(format!("cannot decode the child: {error}")))
    }

    fn json(&self) -> Result<Cow<'_, [u8]>, Error> {
        match &self.child.state {
            ChildContent::Cached(cached) => Ok(cached.to_json()?.to_string().into_bytes().into()),
            ChildContent::Parsed(object) => Ok(object.to_string().into_bytes().into()),
            ChildContent::Response(body) => Ok(body.into()),
            ChildContent::MetadataOnly => Err(Error::Context(format!("cannot decode the child: {ONLY_METADATA}"))),
        }
    }

    /// Whether the applied spec is fully in effect, by the rule of `Controller::ready_when` or else the built-in one.
    ///
    /// It sends no request. A change of the child's status runs the reconciler again. After a change, a status that names no
    /// generation counts only once it is newer than that change, or after 10 s; the reconciler then runs again too. In a plan, a
    /// child that would change counts as ready.
    ///
    /// # Errors
    ///
    /// If the child's informer caches only metadata, and its kind has a status.
    #[doc(alias = "is_ready")]
    pub fn readiness(&self) -> Result<Readiness, Error> {
        self.child.readiness()
    }

    /// True if this call created or changed the child.
    pub fn was_changed(&self) -> bool {
        self.was_changed
    }
}

impl ChildState {
    /// Null if only its metadata is known.
    pub(super) fn object(&self) -> Result<Value, Error> {
        match &self.state {
            ChildContent::Cached(cached) => cached.to_json(),
            ChildContent::Parsed(object) => Ok(object.clone()),
            ChildContent::Response(body) => decode_masked(body, FieldMask::ALL),
            ChildContent::MetadataOnly => Ok(Value::Null),
        }
    }

    /// If the verdict is due to change with time, this also schedules the parent. The caller must hold no lock.
    pub(super) fn readiness(&self) -> Result<Readiness, Error> {
        if self.is_contested {
            return Ok(Readiness::in_progress("Contested", "another client keeps changing it"));
        }
        let judge = self.tracker.judge(&self.resource, self.rule.as_ref());
        let Some(object) = self.masked(judge.fields())? else {
            if judge.is_ready_without_status() || (judge.uses_schema() && self.tracker.memory.lock().lacks_status()) {
                return Ok(Readiness::ready());
            }
            let child = format!("{} {}", self.resource.kind, self.key);
            return Err(Error::Context(format!("cannot tell whether {child} is ready: {ONLY_METADATA}")));
        };
        if self.is_planned {
            return Ok(Readiness::ready());
        }
        Ok(self.tracker.readiness(&judge, &self.key, &object))
    }

    /// Records that this state is the result of a change, so that a status from before it does not count.
    pub(super) fn note_change(&self) {
        let judge = self.tracker.judge(&self.resource, self.rule.as_ref());
        if judge.can_settle() && !self.is_planned {
            let object = self.masked(judge.fields()).ok().flatten();
            self.tracker.wrote(&self.key, object.and_then(|object| judge.write_time(&object)));
        }
    }

    /// At least the fields of `mask`, or `None` if only the metadata is known.
    fn masked(&self, mask: FieldMask) -> Result<Option<Cow<'_, Value>>, Error> {
        Ok(match &self.state {
            ChildContent::Cached(cached) => Some(Cow::Owned(cached.masked(mask)?)),
            ChildContent::Parsed(object) => Some(Cow::Borrowed(object)),
            ChildContent::Response(body) => Some(Cow::Owned(decode_masked(body, mask)?)),
            ChildContent::MetadataOnly => None,
        })
    }
}

impl fmt::Debug for AppliedChild {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AppliedChild").field("was_changed", &self.was_changed).finish_non_exhaustive()
    }
}
