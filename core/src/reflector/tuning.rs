//! The reflector's timeouts, delays and retry counts.

use crate::time::Duration;

/// The values of [`Deadline::why`](crate::time::Deadline). An informer always has one of these deadlines, unless it is
/// idle, stopped, committing a list, or paused by backpressure.
pub mod why {
    /// The connection must be established within [`connect`](super::Tuning::connect).
    pub const CONNECTING: &str = "connecting";
    /// The response headers must arrive within [`list_head`](super::Tuning::list_head) or
    /// [`watch_head`](super::Tuning::watch_head).
    pub const HEAD: &str = "head of an answer";
    /// More of the body must arrive within [`list_silence`](super::Tuning::list_silence) or
    /// [`watch_silence`](super::Tuning::watch_silence), or another object of a streaming list within
    /// [`streaming_stall`](super::Tuning::streaming_stall).
    pub const SILENCE: &str = "silence of a body";
    /// The server must end a watch within [`watch_grace`](super::Tuning::watch_grace) after its `timeoutSeconds`. A
    /// streaming list that is incomplete by then has failed.
    pub const END_OF_WATCH: &str = "end of a watch";
    /// The body of an error response is read for at most [`error_body`](super::Tuning::error_body).
    pub const ERROR_BODY: &str = "body of a failure";
    /// The delay before the next retry or poll ends.
    pub const BACKOFF: &str = "backoff";
    /// A watch has had no event or bookmark for [`version_probe`](super::Tuning::version_probe).
    pub const PROBE: &str = "version probe";
    /// A version probe must complete within `list_head` plus `list_silence`.
    pub const END_OF_PROBE: &str = "end of a version probe";
    /// A handler's resync period is over.
    pub const RESYNC: &str = "resync";

    /// All of them.
    pub const ALL: [&str; 9] =
        [CONNECTING, HEAD, SILENCE, END_OF_WATCH, ERROR_BODY, BACKOFF, PROBE, END_OF_PROBE, RESYNC];
}

/// Timeouts, delays and retry counts of a reflector. The defaults suit a real cluster; tests may shorten them.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Tuning {
    /// The first backoff step. Steps double, and each delay is between one and two steps. Default: 800 ms, as in
    /// client-go.
    pub backoff: Duration,
    /// The largest backoff step. Default: 30 s, so a failing server gets at most two attempts a minute from each
    /// informer.
    pub backoff_cap: Duration,
    /// The largest step while connections are refused, time out, or are closed at once. Such attempts cost the server
    /// nothing. Default: 3 s.
    pub refused_cap: Duration,
    /// The longest `Retry-After` that is obeyed. Default: 60 s.
    pub retry_after_cap: Duration,
    /// The timeout for establishing a connection. Default: 10 s.
    pub connect: Duration,
    /// The timeout for the response headers of a list, which a busy server computes first. Default: 60 s.
    pub list_head: Duration,
    /// The timeout for the response headers of a watch, which a proxy may hold back. Default: 30 s.
    pub watch_head: Duration,
    /// The longest gap between two bytes of a list or streaming list. Default: 60 s.
    pub list_silence: Duration,
    /// A watch that is silent for this long is reopened. Default: 150 s, which allows two missed bookmarks.
    pub watch_silence: Duration,
    /// After this long without an event or bookmark, across reconnects, a one-object list checks the server's version.
    /// This detects a server restored from a backup, which accepts a watch from a future version and stays silent. A
    /// newly opened watch first gets `short_watch` to deliver something. `Duration::MAX` disables the probe.
    /// Default: 10 minutes.
    ///
    /// After a broken connection or a 5xx, the probe comes within 15 s of the reconnect, and a probe that fails is
    /// repeated with backoff. In two cases it comes later, when a restored server may have passed the cache's version:
    ///
    /// - If a connection broke without an outage, the probe gets one attempt of 5 s. If that fails or times out, the
    ///   next attempt comes 70 s later.
    /// - 20 informers of a factory may probe at once, or up to 40 if the further ones have newer versions. The others
    ///   wait 70 s or more. One informer that finds a restore makes all of them list, so this delay matters if the
    ///   kind of a waiting informer has a store of its own, and no other store was restored.
    ///
    /// After refused connections or 5xx responses for 5 s or more, the probe comes 1 s after the reconnect, unless the
    /// last failed request timed out. Behind a proxy that retries, the informer may see no failure at all, and the
    /// probe then waits for this whole duration.
    pub version_probe: Duration,
    /// If the wall clock gains this much on the monotonic clock, the machine was suspended and the watch is reopened.
    /// Default: 5 s, more than a usual clock correction.
    pub suspend: Duration,
    /// The timeout for the body of an error response. After it, the status code alone is used. Default: 5 s.
    pub error_body: Duration,
    /// How long after its `timeoutSeconds` the client closes a watch. Default: 10 s.
    ///
    /// `Duration::MAX` never closes a watch for that reason, and declares that the informer reads a custom source,
    /// which has no proxy. The informer then does not learn idle timeouts from broken watches, and does not take late
    /// response headers for a buffering proxy or an outage. To keep both with an API server, use a long finite value.
    pub watch_grace: Duration,
    /// A watch that ends sooner than this without an event has failed. A connection that closes this soon without a
    /// response counts as refused. Default: 1 s.
    pub short_watch: Duration,
    /// The minimum interval between a request that ended normally and the next one. Default: 800 ms.
    pub pace: Duration,
    /// A watch that stays open this long resets the backoff, even without events. Default: 10 s.
    pub healthy_watch: Duration,
    /// The number of short watches in a row that causes a relist. Default: 3.
    pub short_watches: u32,
    /// The number of 5xx watch errors in a row that causes a relist. Default: 5.
    pub internal_errors: u32,
    /// After this many interrupted streaming lists in a row, all further lists are paged. Default: 3.
    pub streaming_tries: u32,
    /// After this many silent watches without a bookmark, the server is assumed to send none and `watch_silence` no
    /// longer applies. Default: 2.
    pub unbookmarked_streams: u32,
    /// The maximum number of pages in one list. Default: 100,000.
    pub pages: u32,
    /// If a streaming list delivers neither an initial object nor its end marker for this long, all further lists are
    /// paged. Applies only to [`ListStrategy::Auto`](super::ListStrategy::Auto). Default: 15 s.
    pub streaming_stall: Duration,
    /// The delay between two lists of a resource that cannot be watched, plus up to a quarter of jitter. Never less
    /// than `pace`. Default: 30 s.
    pub poll_interval: Duration,
    /// To catch up with the server, a collection of up to this many bytes is listed again: 4 MiB. A larger one waits
    /// for a bookmark instead, which takes one to two seconds, and so does one that has to catch up repeatedly. The
    /// namespaces of a multi-namespace informer share this size.
    pub catch_up_relist_bytes: u64,
}

/// What a reflector reads from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Upstream {
    /// A Kubernetes API server, possibly behind a proxy.
    ApiServer,
    /// The program's own `ListerWatcher`, which has no proxy and ignores `timeoutSeconds`.
    CustomSource,
}

/// The [`Tuning::watch_grace`] that selects [`Upstream::CustomSource`].
const CUSTOM_SOURCE_GRACE: Duration = Duration::MAX;

/// Turns off the timeouts and checks that assume an API server.
pub fn tune_for_custom_source(tuning: &mut Tuning) {
    // A source need not send bookmarks or end its watches, and a version probe would be a full list.
    tuning.watch_silence = Duration::MAX;
    tuning.watch_grace = CUSTOM_SOURCE_GRACE;
    tuning.version_probe = Duration::MAX;
    tuning.catch_up_relist_bytes = u64::MAX;
}

impl Tuning {
    pub(super) fn upstream(&self) -> Upstream {
        if self.watch_grace == CUSTOM_SOURCE_GRACE { Upstream::CustomSource } else { Upstream::ApiServer }
    }

    /// False if `version_probe` disables the check for a restore.
    pub(super) fn probes_versions(&self) -> bool {
        self.version_probe != Duration::MAX
    }
}

impl Default for Tuning {
    fn default() -> Self {
        let ms = Duration::from_millis;
        let s = Duration::from_secs;
        Tuning {
            backoff: ms(800),
            backoff_cap: s(30),
            refused_cap: s(3),
            retry_after_cap: s(60),
            connect: s(10),
            list_head: s(60),
            watch_head: s(30),
            list_silence: s(60),
            watch_silence: s(150),
            version_probe: s(600),
            suspend: s(5),
            error_body: s(5),
            watch_grace: s(10),
            short_watch: s(1),
            pace: ms(800),
            healthy_watch: s(10),
            short_watches: 3,
            internal_errors: 5,
            streaming_tries: 3,
            unbookmarked_streams: 2,
            pages: crate::wire::page_chain::MAX_PAGES,
            streaming_stall: s(15),
            catch_up_relist_bytes: 4 << 20,
            poll_interval: s(30),
        }
    }
}
