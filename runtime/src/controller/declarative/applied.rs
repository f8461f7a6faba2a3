//! [`AppliedChild`]: the result of `cx.apply_child`.

use super::kinds::Cached;
use crate::error::Error;
use informer_core::__private::decode_json;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::fmt;

/// A child that is up to date: the server's response, or the cached object if no request was needed.
///
/// A cached object has only the fields that its informer's type keeps.
pub struct AppliedChild {
    pub(super) state: State,
    pub(super) was_changed: bool,
}

pub(super) enum State {
    Cached(Box<dyn Cached>),
    Parsed(Value),
    Response(Vec<u8>),
    MetadataOnly,
}

impl AppliedChild {
    /// Decodes the child, for example to read its status or a generated password. `serde_json::Value` works for any kind.
    ///
    /// Right after a change, the status still describes the old spec. Compare its `observedGeneration`.
    ///
    /// # Errors
    ///
    /// If the object does not fit `K`, or the child's informer caches only metadata. The message names the field, but
    /// not its value.
    pub fn parse<K: DeserializeOwned>(&self) -> Result<K, Error> {
        let parsed = match &self.state {
            State::Cached(cached) => decode_json(cached.to_json()?.to_string().as_bytes()),
            State::Parsed(object) => decode_json(object.to_string().as_bytes()),
            State::Response(body) => decode_json(body),
            State::MetadataOnly => {
                let why = "its informer caches only metadata; pass `manages` an informer of whole objects";
                return Err(Error::Context(format!("cannot decode the child: {why}")));
            }
        };
        parsed.map_err(|error| Error::Context(format!("cannot decode the child: {error}")))
    }

    /// True if this call created or changed the child.
    pub fn was_changed(&self) -> bool {
        self.was_changed
    }
}

impl fmt::Debug for AppliedChild {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AppliedChild").field("was_changed", &self.was_changed).finish_non_exhaustive()
    }
}
