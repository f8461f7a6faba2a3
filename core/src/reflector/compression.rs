//! Which requests accept gzip.
//!
//! It saves most of a list's bytes. Kubernetes compresses pages, and from 1.37 also streaming lists. On a watch, it would
//! cost a decoder's memory and CPU time for each event, and a proxy that compresses may hold events back. So a plain watch
//! replaces a compressed stream at its end marker.

use super::Reflector;
use crate::time::Duration;
use crate::wire::Verb;
use alloc::string::String;

/// The longest silence before the first gzip member of a streaming list is complete. kube-apiserver completes a member
/// whenever it has nothing more to send. A proxy that keeps one open may have the end marker in its buffer.
pub(super) const MAX_SILENCE_IN_FIRST_MEMBER: Duration = Duration::from_secs(3);

/// After a longer list, the compressed stream continues as the watch. A busy kind may keep only 75 s of history, so a new
/// watch from the list's version could expire, and every further list would end the same way.
pub(super) const MAX_AGE_FOR_NEW_WATCH: Duration = Duration::from_secs(30);

impl Reflector {
    /// The `accept-encoding` header of a request.
    pub(super) fn accept_encoding(&self, verb: Verb, query: &[(&'static str, String)]) -> &'static str {
        let is_streaming_list = query.iter().any(|(name, _)| *name == "sendInitialEvents");
        if verb == Verb::List || is_streaming_list && self.compresses_streams() { "gzip" } else { "identity" }
    }

    /// True if a streaming list accepts gzip. The retry of one that has missed its end marker does not, because a proxy
    /// that compresses may also hold back the headers.
    pub(super) fn compresses_streams(&self) -> bool {
        !self.memory.compression_failed && self.memory.streaming_tries == 0
    }
}
