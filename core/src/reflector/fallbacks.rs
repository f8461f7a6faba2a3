//! [`Fallbacks`]: which ways of reading the collection have failed on this server.
//!
//! Most failures affect only the next request. These fallbacks last longer:
//!
//! | Preferred | Fallback | Until |
//! |---|---|---|
//! | a list, with `ListStrategy::Auto` | a streaming list, if the role forbids `list` | the informer stops |
//! | a first list from the watch cache | pages, if that is old or cut off | the informer stops |
//! | | pages, if the server keeps refusing it | the next relist |
//! | a streaming list | a paged list | the informer stops |
//! | a relist in one response | pages | the informer stops |
//! | the configured page size | smaller pages | a paged list is committed |
//! | a watch | polling | a watch opens |

use super::tuning::Tuning;
use super::{ListStrategy, ReflectorConfig};
use crate::object::Version;

/// The smallest reduced page, so that a stalled connection does not make lists slow.
const MIN_PAGE_SIZE: usize = 20;

/// How many watches in a row are reported as failed with 405 before that counts as normal for the resource.
const REPORTED_REJECTIONS: u32 = 3;

/// How many cached lists in a row may fail for no reason of their own, before this list goes on in pages. An overloaded
/// server may refuse only the large requests.
const CACHED_LIST_TRIES: u32 = 3;

/// Whether a list with several pages is going to try the watch cache.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CachedList {
    /// It has been sent this often, and no response has shown whether it works.
    Undecided {
        tries: u32,
    },
    /// The current list has used its tries, and the next gets new ones.
    Postponed,
    Decided,
}

impl Default for CachedList {
    fn default() -> Self {
        CachedList::Undecided { tries: 0 }
    }
}

/// What earlier responses have shown about how to list and watch.
#[derive(Default)]
pub(super) struct Fallbacks {
    /// `ListStrategy::Auto` prefers a list to a streaming list.
    lists_first: bool,
    cached_list: CachedList,
    has_committed_pages: bool,
    /// `ListStrategy::Auto` uses only paged lists from now on.
    is_streaming_disabled: bool,
    /// Consecutive streaming lists that ended or timed out before their end marker.
    interrupted_streams: u32,
    /// The last streaming list stalled before its first object or inside one.
    suspects_buffering: bool,
    /// The first list had several pages, or a relist in one response was cut off.
    pages_relists: bool,
    /// Replaces the configured page size after a response that was too large for the server's timeout.
    reduced_page_size: Option<u32>,
    /// The last paged list had no resource version.
    is_unversioned: bool,
    /// Watches and streaming lists rejected with 405 since a watch last opened.
    rejected_watches: u32,
}

/// The lists of `ListStrategy::Auto`.
impl Fallbacks {
    pub(super) fn new(config: &ReflectorConfig) -> Self {
        Fallbacks { lists_first: config.lists_first && config.strategy == ListStrategy::Auto, ..Fallbacks::default() }
    }

    /// True until `ListStrategy::Auto` has committed its first list, unless that is a streaming one.
    pub(super) fn is_first_auto_list(&self) -> bool {
        self.lists_first && !self.has_committed_pages
    }

    /// Returns true if the watch cache's list is to be sent now.
    pub(super) fn take_cached_list_attempt(&mut self) -> bool {
        let CachedList::Undecided { tries } = self.cached_list else { return false };
        let is_sent = self.lists_first && tries < CACHED_LIST_TRIES;
        self.cached_list = if is_sent { CachedList::Undecided { tries: tries + 1 } } else { CachedList::Postponed };
        is_sent
    }

    /// True if a relist has to begin with a consistent page, so that it can try the watch cache.
    pub(super) fn has_postponed_cached_list(&self) -> bool {
        self.lists_first && self.has_committed_pages && self.cached_list != CachedList::Decided
    }

    /// Records that the watch cache lags, is missing, or has met a limit on the response. Those would happen again.
    pub(super) fn give_up_cached_list(&mut self) {
        self.cached_list = CachedList::Decided;
    }

    /// Records that the watch cache has sent the collection in one response, as it then does for a relist.
    pub(super) fn cached_list_was_whole(&mut self) {
        self.cached_list = CachedList::Decided;
        self.pages_relists = false;
    }

    /// Records that a list without a limit has failed in a way that its size may have caused.
    pub(super) fn unpaged_list_cut_off(&mut self) {
        self.pages_relists |= self.lists_first;
    }

    /// Records that the role forbids `list`. Returns true if a streaming list, which needs only `watch`, is still untried.
    pub(super) fn list_forbidden(&mut self) -> bool {
        core::mem::take(&mut self.lists_first)
    }
}

/// Streaming lists.
impl Fallbacks {
    pub(super) fn may_stream(&self) -> bool {
        !self.lists_first && !self.is_streaming_disabled && !self.is_unversioned
    }

    pub(super) fn is_streaming_disabled(&self) -> bool {
        self.is_streaming_disabled
    }

    pub(super) fn disable_streaming(&mut self) {
        self.is_streaming_disabled = true;
    }

    pub(super) fn interrupted_streams(&self) -> u32 {
        self.interrupted_streams
    }

    /// Counts a streaming list that has missed its end marker. Too many in a row disable streaming.
    pub(super) fn stream_interrupted(&mut self, tuning: &Tuning) {
        self.interrupted_streams += 1;
        if self.interrupted_streams >= tuning.streaming_tries {
            self.disable_streaming();
        }
    }

    pub(super) fn stream_completed(&mut self) {
        self.interrupted_streams = 0;
    }

    /// Records whether a stalled streaming list has stopped where a proxy's buffer would stop it.
    pub(super) fn suspect_buffering(&mut self, looks_buffered: bool) {
        self.suspects_buffering = looks_buffered;
    }

    /// Returns true once for each such suspicion.
    pub(super) fn take_suspected_buffering(&mut self) -> bool {
        core::mem::take(&mut self.suspects_buffering)
    }
}

/// Paged lists.
impl Fallbacks {
    pub(super) fn pages_relists(&self) -> bool {
        self.pages_relists
    }

    /// Records that the first list has several pages. The resource may lack a watch cache, as Events do, and the server
    /// would then read a relist without a limit from etcd in one piece.
    pub(super) fn first_list_was_paged(&mut self) {
        self.pages_relists = true;
    }

    pub(super) fn reduced_page_size(&self) -> Option<u32> {
        self.reduced_page_size
    }

    /// Records that the server has aborted a slow page after `received` objects. Returns the new page size.
    pub(super) fn reduce_page_size(&mut self, received: usize, configured: u32) -> u32 {
        // A quarter leaves room for larger objects.
        let limit = (received / 4).max(MIN_PAGE_SIZE).min(configured as usize) as u32;
        self.reduced_page_size = Some(limit);
        limit
    }

    /// Records that a paged list was committed at `version`, which is empty if the list had none.
    pub(super) fn pages_committed(&mut self, version: &Version) {
        self.has_committed_pages = true;
        self.cached_list = match self.cached_list {
            CachedList::Postponed => CachedList::default(),
            CachedList::Undecided { .. } | CachedList::Decided => CachedList::Decided,
        };
        self.reduced_page_size = None;
        self.is_unversioned = version.is_empty();
    }
}

/// Polling.
impl Fallbacks {
    /// True if an earlier response suggests that the resource cannot be watched.
    pub(super) fn seems_unwatchable(&self) -> bool {
        self.is_unversioned || self.rejected_watches > 0
    }

    /// True if so many watches were rejected with 405 that the next 405 is no failure.
    pub(super) fn expects_watch_rejection(&self) -> bool {
        self.rejected_watches >= REPORTED_REJECTIONS
    }

    /// Counts a watch or streaming list that got 405 Method Not Allowed.
    pub(super) fn watch_not_allowed(&mut self) {
        self.rejected_watches = self.rejected_watches.saturating_add(1);
    }

    pub(super) fn watch_opened(&mut self) {
        self.rejected_watches = 0;
    }
}
