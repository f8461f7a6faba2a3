//! Reads a large first list in one response from the server's watch cache, and proves that it is current.
//!
//! ```text
//! a consistent first page, at version V
//!     ├ it is the only one ──► done
//!     └ there are more ──► list at `resourceVersion=0`
//!                              ├ at V or later ──────► done
//!                              ├ older, or cut off ──► consistent pages
//!                              └ refused, as by 429 ─► the same again, and pages after three refusals
//! ```
//!
//! The watch cache ignores the limit at version 0, and sends everything in one compressed response. Pages would take a
//! round trip each, and before Kubernetes 1.34 the server reads all but the first from etcd. From 1.31, the consistent
//! page has brought that cache up to V.
//!
//! A consistent list without a limit would save one round trip. But the server reads that from etcd in one piece if the
//! kind has no watch cache, as Events do, or if the cache lags. At version 0, it obeys the limit whenever it reads etcd.

use super::Reflector;
use super::cursor::Freshness;
use crate::object::Version;
use crate::time::Time;

impl Reflector {
    /// Replaces the remaining pages of a list at `version` with the watch cache's list. Returns false if the pages
    /// must go on.
    pub(super) fn try_cached_list(&mut self, now: Time, requested: &Freshness, version: &Version) -> bool {
        // After a restore, the watch cache may still have its higher version from before.
        let may_be_restored = !self.cursor.is_trusted() || self.cursor.is_ahead_of(version);
        if may_be_restored || *requested != Freshness::Latest || !version.is_decimal() {
            return false;
        }
        if !self.fallbacks.take_cached_list_attempt() {
            return false;
        }
        self.discard();
        self.begin_pages_at(now, Freshness::CachedSince(version.clone()), self.config.page_size);
        true
    }

    /// Rules out further cached lists, if the list with this `freshness` is one.
    pub(super) fn give_up_cached_list(&mut self, freshness: &Freshness) {
        if matches!(freshness, Freshness::CachedSince(_)) {
            self.fallbacks.give_up_cached_list();
        }
    }

    /// Lists in pages, because the watch cache lags. That is normal before Kubernetes 1.31, so it is not reported.
    pub(super) fn cached_list_too_old(&mut self, now: Time) {
        self.fallbacks.give_up_cached_list();
        self.discard();
        self.begin_pages(now);
    }
}
