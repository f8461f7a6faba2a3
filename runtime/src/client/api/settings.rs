//! [`ClientSettings`]: everything in a client except its connections.

use super::event_queue::EventQueues;
use super::plan_hook::PlanSwitch;
use super::report::RequestHook;
use super::scope::RequestScope;
use crate::base::sync::Mutex;
use crate::client::transport::send_gate::WriteFence;
use informer_core::__private::queue::Tokens;
use informer_core::queue::Bucket;
use informer_core::time::Time;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// The default timeout of an API call: 65 seconds.
///
/// It exceeds the server's own limits (34 s for a write, 60 s for a list), so the caller gets the server's response even
/// if an admission webhook times out.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(65);

/// The settings of one client. Clones share the rate limit.
#[derive(Clone)]
#[non_exhaustive]
#[doc(hidden)]
pub struct ClientSettings {
    pub timeout: Duration,
    pub retries: bool,
    pub field_manager: Arc<str>,
    pub rate_limit: Option<Arc<RateLimit>>,
    pub fences: Vec<WriteFence>,
    pub hooks: Vec<RequestHook>,
    /// The URL of the server.
    pub(crate) server: Arc<str>,
    /// The reconcile that the client is bound to.
    pub(crate) scope: Option<Arc<dyn RequestScope>>,
    pub event_queues: EventQueues,
    pub plan: Arc<PlanSwitch>,
}

// The callbacks are only called, so a panic cannot leave the settings half changed.
impl UnwindSafe for ClientSettings {}
impl RefUnwindSafe for ClientSettings {}

impl ClientSettings {
    /// True if this client, or the reconcile on the current thread, belongs to a plan.
    pub fn is_planning(&self) -> bool {
        self.plan.plan().is_some() || super::scope::current().is_some_and(|scope| scope.plan().is_some())
    }
}

impl Default for ClientSettings {
    fn default() -> Self {
        ClientSettings {
            timeout: DEFAULT_TIMEOUT,
            retries: true,
            field_manager: "".into(),
            rate_limit: None,
            fences: Vec::new(),
            hooks: Vec::new(),
            server: Arc::default(),
            scope: None,
            event_queues: EventQueues::default(),
            plan: Arc::default(),
        }
    }
}

/// A token bucket for requests.
pub struct RateLimit {
    bucket: Bucket,
    tokens: Mutex<Tokens>,
    /// The instant of the first request, from which `tokens` counts its time.
    start: OnceLock<Instant>,
}

impl RateLimit {
    /// A full bucket. Panics unless `qps` is positive.
    pub fn new(qps: f64, burst: u32) -> Self {
        assert!(qps > 0.0, "the rate limit must be more than 0 requests per second, not {qps}");
        RateLimit { bucket: Bucket::per_second(qps, burst), tokens: Mutex::default(), start: OnceLock::new() }
    }

    /// Takes a token and returns the delay until it is due. Takes none if the delay would reach `timeout`.
    pub(super) fn reserve(&self, now: Instant, timeout: Duration) -> Option<Duration> {
        let now = Time::ZERO + now.saturating_duration_since(*self.start.get_or_init(|| now));
        let mut tokens = self.tokens.lock();
        (tokens.delay(&self.bucket, now) < timeout).then(|| tokens.reserve(&self.bucket, now))
    }
}
