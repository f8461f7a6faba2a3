//! Which requests accept gzip.
//!
//! It saves most of a list's bytes. Kubernetes compresses pages, and from 1.37 also streaming lists. On a watch, it
//! would cost a decoder's memory and CPU time for each event, and a proxy that compresses may hold events back. So a
//! plain watch replaces a compressed stream at its end marker. Such a proxy may hold the marker back too, so that is
//! opt-in.
//! The adapters opt in by default where the server is known to compress.

use super::{ListStrategy, Reflector};
use crate::time::Duration;
use crate::wire::{Body, Verb};
use alloc::string::String;

/// After a longer list, the compressed stream continues as the watch. A busy kind may keep only 75 s of history, so a
/// new watch from the list's version could expire, and every further list would end the same way.
const MAX_AGE_FOR_NEW_WATCH: Duration = Duration::from_secs(30);

/// True if a plain watch replaces the stream `body`, whose list was requested `age` ago.
pub(super) fn needs_plain_watch(body: &Body, age: Duration) -> bool {
    // kube-apiserver ends a gzip member at the marker. A proxy that keeps its member open may hold events back.
    body.is_in_first_member() || body.is_compressed() && age <= MAX_AGE_FOR_NEW_WATCH
}

impl Reflector {
    /// The `accept-encoding` header of a request.
    pub(super) fn accept_encoding(&self, verb: Verb, query: &[(&'static str, String)]) -> &'static str {
        let is_streaming_list = query.iter().any(|(name, _)| *name == "sendInitialEvents");
        if verb == Verb::List || is_streaming_list && self.compresses_streams() { "gzip" } else { "identity" }
    }

    /// True if the next streaming list accepts gzip.
    pub(super) fn compresses_streams(&self) -> bool {
        self.config.strategy == ListStrategy::Compressed && self.fallbacks.may_compress()
    }
}
