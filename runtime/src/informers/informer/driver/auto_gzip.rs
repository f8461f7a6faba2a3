//! [`AutoGzip`]: lets `ListStrategy::Auto` act as `Compressed` where the server is known to compress.
//!
//! The server's version is unknown when an informer starts. So its reflector is given `Compressed`, which also reads a
//! plain stream. The driver takes `gzip` out of each streaming list, and the adapter puts it back if
//! `transport/version_check.rs` allows.

use crate::informers::informer::FactoryShared;
use informer_core::reflector::ListStrategy;
use informer_core::wire::{Request, RequestId, Verb};

/// The state of an informer whose compression depends on the server's version.
pub(super) struct AutoGzip {
    /// The last request that `gzip` was taken out of.
    withheld_from: Option<RequestId>,
}

impl AutoGzip {
    /// Changes `strategy` to `Compressed` if the rule applies to it. Otherwise returns `None`.
    pub(super) fn apply(strategy: &mut ListStrategy, factory: &FactoryShared) -> Option<Self> {
        if *strategy != ListStrategy::Auto || !factory.compresses_by_default {
            return None;
        }
        *strategy = ListStrategy::Compressed;
        Some(AutoGzip { withheld_from: None })
    }

    /// Takes `gzip` out of a streaming list. A page keeps it, because all versions compress pages.
    pub(super) fn withhold(&mut self, request: &mut Request) {
        if request.verb == Verb::Watch && request.accept_encoding == "gzip" {
            request.accept_encoding = "identity";
            self.withheld_from = Some(request.id);
        }
    }

    pub(super) fn was_withheld_from(&self, request: RequestId) -> bool {
        self.withheld_from == Some(request)
    }
}
