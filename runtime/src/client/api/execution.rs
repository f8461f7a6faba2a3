//! [`Execution`]: decides, without IO, when an operation is sent, retried or abandoned.
//!
//! ```text
//! rate limit ─► write fence ─► send ─► result
//!     ▲                          │
//!     └── first 401; 429 or 5xx with Retry-After, after that delay; a read whose connection broke
//! ```
//!
//! In a plan, a write is replaced by a read and a dry run, or is refused, before any of this.

use super::call::{Call, TooLarge, append};
use super::operation::{Decoder, Operation};
use super::plan_hook::{Interception, Next, PlanHook, PlannedCall};
use super::refused::is_about_secrets;
use super::report::{RequestReport, Written};
use super::request::ApiRequest;
use super::scope::RequestScope;
use super::settings::ClientSettings;
use super::tracked_write::TrackedWrite;
use crate::base::clock::{random_seed, system_wall_clock};
use crate::base::error::{ApiError, Error};
use crate::base::sync::deadline;
use crate::client::config::{Config, WarningListener};
use crate::client::transport::error::Fault;
use crate::client::transport::request::Outgoing;
use crate::client::transport::send_gate::SendGate;
use http::header::{ACCEPT_ENCODING, HeaderValue};
use informer_core::__private::errors::may_be_applied;
use informer_core::rng::Rng;
use informer_core::wire::{Body, Head, Status};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How often a call is retried because of `Retry-After` or a broken connection, as in client-go.
const MAX_RETRIES: u32 = 10;

/// The delay before an interrupted read is sent again. It doubles up to client-go's fixed delay.
const FIRST_READ_DELAY: Duration = Duration::from_millis(50);
const MAX_READ_DELAY: Duration = Duration::from_secs(1);

/// How often a call that waits checks whether its scope has ended.
pub const CANCEL_POLL: Duration = Duration::from_millis(200);

/// Returns true once a call is cancelled.
pub type Cancellation = std::sync::Arc<dyn Fn() -> bool + Send + Sync>;

/// One operation in progress.
pub struct Execution<R> {
    settings: ClientSettings,
    call: Call,
    decode: Decoder<R>,
    deadline: Instant,
    retries: u32,
    retry_delay: Option<Duration>,
    cancellation: AssertUnwindSafe<Option<Cancellation>>,
    has_token: bool,
    attempt: Option<InFlight>,
    /// An earlier attempt got a 5xx, and so may have been applied.
    maybe_applied: bool,
    tracked: Option<AssertUnwindSafe<TrackedWrite>>,
    scopes: AssertUnwindSafe<Vec<Arc<dyn RequestScope>>>,
    /// The plan of the reconcile that made the call.
    plan: AssertUnwindSafe<Option<Arc<dyn PlanHook>>>,
    /// Set once the plan has replaced the request.
    planned: AssertUnwindSafe<Option<Box<dyn PlannedCall>>>,
}

/// The attempt that the adapter is sending.
struct InFlight {
    started: Instant,
    gate: Arc<SendGate>,
}

/// What the adapter does next.
pub enum Step {
    /// Wait, then call [`Execution::step`] again.
    Sleep(Duration),
    /// Send the request, and pass the result to [`Execution::finish`].
    Send(Attempt),
}

/// One request for the adapter to send.
pub struct Attempt {
    call: Call,
    gate: Arc<SendGate>,
    /// In a plan, removes the values from warnings.
    warning_filter: Option<fn(&str) -> String>,
    /// Adds the warnings about a dry run to the plan.
    warning_listener: Option<WarningListener>,
    /// When the call times out.
    pub deadline: Instant,
    /// An adapter that cannot drop a call checks this at least every [`CANCEL_POLL`].
    #[doc(hidden)]
    pub cancellation: AssertUnwindSafe<Option<Cancellation>>,
}

impl Attempt {
    /// True if the server has just rejected the credentials, so that they are read again.
    #[cfg(feature = "async")]
    pub(crate) fn refreshes_credentials(&self) -> bool {
        self.call.refresh
    }

    /// Builds the HTTP request. This may block to read credentials.
    pub fn outgoing(&self, config: &Config) -> Result<Outgoing, Error> {
        let mut outgoing = self.call.outgoing(config)?;
        outgoing.gate = Some(Arc::clone(&self.gate));
        if let Some(filter) = self.warning_filter {
            outgoing.warnings.restrict(filter, self.warning_listener.clone());
        }
        if !config.disable_compression {
            outgoing.head.headers_mut().insert(ACCEPT_ENCODING, HeaderValue::from_static("gzip"));
        }
        Ok(outgoing)
    }
}

/// The response to an [`Attempt`].
pub struct Response {
    head: Head,
    /// Created with the first chunk, because an empty body has no encoding.
    encoding: Option<Body>,
    body: Vec<u8>,
}

impl Response {
    /// A response whose body has not been read yet.
    pub fn new(head: Head) -> Self {
        Response { head, encoding: None, body: Vec::new() }
    }

    /// Decompresses and appends a chunk of the body. Fails if the body is corrupt or becomes too large.
    pub fn push(&mut self, mut chunk: &[u8]) -> Result<(), Fault> {
        let encoding = match &mut self.encoding {
            Some(encoding) => encoding,
            None if chunk.is_empty() => return Ok(()),
            None => self.encoding.insert(Body::new(self.head.content_encoding.as_deref()).map_err(Fault::broken)?),
        };
        while let Some(content) = encoding.pull(&mut chunk).map_err(Fault::broken)? {
            append(&mut self.body, content, (200..300).contains(&self.head.status))?;
        }
        Ok(())
    }

    fn complete(self) -> Result<Self, Fault> {
        self.encoding.as_ref().map_or(Ok(()), Body::finish).map_err(Fault::closed)?;
        Ok(self)
    }

    fn may_be_applied(&self) -> bool {
        self.head.status >= 500 && may_be_applied(&Status::from_response(self.head.status, &self.body))
    }

    fn retry_after(&self) -> Option<Duration> {
        if self.head.status < 400 {
            return None;
        }
        self.head.retry_after_at(Some(system_wall_clock())).or_else(|| Status::from_json(&self.body)?.retry_after)
    }
}

impl<R> Execution<R> {
    /// Starts the timeout, and captures the current request scope.
    pub fn new(operation: Operation<R>, settings: &ClientSettings, now: Instant) -> Self {
        let mut settings = settings.clone();
        let mut scopes: Vec<_> = settings.scope.take().into_iter().chain(super::scope::current()).collect();
        scopes.dedup_by(|one, other| Arc::ptr_eq(one, other));
        let callbacks = scopes.iter().filter_map(|scope| scope.track_write());
        let tracked = TrackedWrite::start(&operation.request, &settings.server, callbacks).map(AssertUnwindSafe);
        let plan = scopes.iter().find_map(|scope| scope.plan());
        let endable: Vec<_> = scopes.iter().filter(|scope| scope.can_end()).cloned().collect();
        let cancellation =
            (!endable.is_empty()).then(|| Arc::new(move || endable.iter().any(|scope| scope.has_ended())) as _);
        for scope in &scopes {
            let scope = Arc::clone(scope);
            settings.fences.push(Arc::new(move || scope.may_write()));
        }
        Execution {
            call: Call::new(operation.request),
            decode: operation.decode,
            deadline: deadline(now, settings.timeout),
            settings,
            retries: 0,
            retry_delay: None,
            cancellation: AssertUnwindSafe(cancellation),
            has_token: false,
            attempt: None,
            maybe_applied: false,
            tracked,
            scopes: AssertUnwindSafe(scopes),
            plan: AssertUnwindSafe(plan),
            planned: AssertUnwindSafe(None),
        }
    }

    /// The next step, or the error that ends the call.
    pub fn step(&mut self, now: Instant) -> Result<Step, Error> {
        self.enforce_plan()?;
        if self.cancellation.as_ref().is_some_and(|is_cancelled| is_cancelled()) {
            return Err(self.not_sent(Fault::broken("cancelled, because the Lease was lost")));
        }
        if let Some(delay) = self.retry_delay.take() {
            return Ok(self.sleep(delay));
        }
        if let Some(limit) = self.settings.rate_limit.as_ref().filter(|_| !self.has_token) {
            let Some(delay) = limit.reserve(now, self.deadline.saturating_duration_since(now)) else {
                let fault = Fault::broken("the client's rate limit would delay the request past its timeout");
                return Err(self.not_sent(fault));
            };
            if !delay.is_zero() {
                self.has_token = true;
                return Ok(self.sleep(delay));
            }
        }
        self.has_token = false;
        let fences = if self.call.request.is_write() { self.settings.fences.clone() } else { Vec::new() };
        let gate = super::scope::send_gate(fences, &self.scopes);
        // The transport checks again once it has a connection.
        gate.check().map_err(|fault| self.not_sent(fault))?;
        if let Some(tracked) = &mut self.tracked {
            tracked.sending(&gate);
        }
        self.attempt = Some(InFlight { started: now, gate: Arc::clone(&gate) });
        let cancellation = AssertUnwindSafe(self.cancellation.clone());
        Ok(Step::Send(Attempt {
            call: self.call.clone(),
            gate,
            warning_filter: self.plan().map(|plan| plan.warning_filter()),
            warning_listener: self.planned.as_ref().and_then(|call| call.warning_listener()),
            deadline: self.deadline,
            cancellation,
        }))
    }

    /// A call that can be cancelled sleeps in short steps.
    fn sleep(&mut self, delay: Duration) -> Step {
        if self.cancellation.is_none() || delay <= CANCEL_POLL {
            return Step::Sleep(delay);
        }
        self.retry_delay = Some(delay - CANCEL_POLL);
        Step::Sleep(CANCEL_POLL)
    }

    /// Takes the result of an attempt. Returns `None` if the call continues with another [`step`](Self::step).
    pub fn finish(&mut self, result: Result<Response, Fault>, now: Instant) -> Result<Option<R>, Error> {
        let InFlight { started, gate } = self.attempt.take().expect("finish follows Step::Send");
        let result = result.and_then(Response::complete).or_else(|fault| self.ignore_unneeded_body(fault));
        self.report(result.as_ref().ok(), gate.was_passed(), now.saturating_duration_since(started));
        let response = match result {
            Ok(response) => response,
            Err(fault) if self.retries_read(&fault, now) => return Ok(None),
            Err(fault) if gate.was_passed() => return Err(self.call.failed(fault)),
            Err(fault) => return Err(self.not_sent(fault)),
        };
        debug_assert!(gate.was_passed(), "the transport must call Outgoing::before_send");
        let code = response.head.status;
        let body = &response.body;
        if self.call.retries_unauthorized(code) {
            return Ok(None);
        }
        if (200..300).contains(&code) {
            let replacement = match self.report_to_plan(Ok(body)) {
                Next::Write(_) => return Ok(None),
                Next::Return(replacement) => replacement,
            };
            let body = replacement.as_ref().unwrap_or(body);
            self.report_secrets(body);
            let mut result = (self.decode)(&self.call.request, code, body);
            // The response to a delete can report a failure with the code 200.
            if let Err(Error::Api(error)) = &mut result
                && let Some(plan) = self.plan()
            {
                plan.restrict_status(&mut error.status, body);
            }
            return result.map(Some);
        }
        let mut error = ApiError::from_response(&self.call.request, code, body);
        error.status.retry_after = response.retry_after();
        if let Some(plan) = self.plan() {
            // The error reaches the plan and the log as text, through the reconciler.
            plan.restrict_status(&mut error.status, body);
            for cause in &mut error.causes {
                cause.message.clear();
            }
        }
        let at_once = (response.head.retry_after.as_deref() == Some("0")).then_some(Duration::ZERO);
        let could_duplicate = may_be_applied(&error.status) && self.call.request.could_take_effect_twice();
        // A budget can refuse for hours, and the caller has other Pods to evict.
        let is_temporary = (code == 429 || code >= 500) && !error.is_disruption_budget();
        let retryable = is_temporary && !could_duplicate && self.has_retries_left();
        let left = self.deadline.saturating_duration_since(now);
        self.retry_delay = error.status.retry_after.or(at_once).filter(|delay| retryable && *delay < left);
        if self.retry_delay.is_none() {
            return match self.report_to_plan(Err(&error)) {
                Next::Write(_) => Ok(None),
                Next::Return(_) => Err(error.into()),
            };
        }
        self.retries += 1;
        self.maybe_applied |= may_be_applied(&error.status);
        Ok(None)
    }

    fn report_secrets(&self, body: &[u8]) {
        if !self.call.request.is_internal && is_about_secrets(&self.call.request) {
            for scope in self.scopes.iter() {
                scope.receives_secrets(body);
            }
        }
    }

    /// The plan that the call belongs to, even if it only reads.
    fn plan(&self) -> Option<Arc<dyn PlanHook>> {
        self.plan.clone().or_else(|| self.settings.plan.plan())
    }

    /// Keeps a plan from writing. It is checked for each attempt, because the call may be older than the plan.
    fn enforce_plan(&mut self) -> Result<(), Error> {
        if self.planned.is_none()
            && let Some(plan) = self.plan()
            && let Some(interception) = plan.intercept(&self.call.request).transpose()
        {
            self.tracked = None;
            let Interception { first_request, call } = interception?;
            self.call = Call::new(first_request);
            *self.planned = Some(call);
        }
        Ok(())
    }

    /// Passes a final response to the plan. After that of the read, it prepares the dry run.
    fn report_to_plan(&mut self, response: Result<&[u8], &ApiError>) -> Next {
        let Some(planned) = &mut *self.planned else { return Next::Return(None) };
        let next = planned.responded(response);
        if let Next::Write(dry_run) = &next {
            self.call = Call::new(ApiRequest::clone(dry_run));
        }
        next
    }

    /// A collection delete is complete when its response begins, and the list in it is not used.
    fn ignore_unneeded_body(&self, fault: Fault) -> Result<Response, Fault> {
        if self.call.request.is_collection_delete() && TooLarge::of(&fault).is_some_and(|body| body.is_success) {
            return Ok(Response { body: b"{}".into(), ..Response::new(Head::new(200)) });
        }
        Err(fault)
    }

    fn has_retries_left(&self) -> bool {
        self.settings.retries && self.retries < MAX_RETRIES
    }

    /// Schedules another attempt if a read was interrupted.
    fn retries_read(&mut self, fault: &Fault, now: Instant) -> bool {
        let delay = MAX_READ_DELAY.min(FIRST_READ_DELAY * (1 << self.retries));
        let may_retry = self.has_retries_left() && delay < self.deadline.saturating_duration_since(now);
        if may_retry && self.call.request.is_repeatable() && fault.is_interruption() {
            self.retry_delay = Some(delay);
            self.retries += 1;
        }
        self.retry_delay.is_some()
    }

    fn not_sent(&self, fault: Fault) -> Error {
        if self.maybe_applied {
            let reason = format!("cannot retry after a server error: {}", fault.text);
            return Error::outcome_unknown(self.call.request.describe(), reason, fault.source);
        }
        Error::not_sent(self.call.request.describe(), fault.text, fault.source)
    }

    fn report(&mut self, response: Option<&Response>, sent: bool, duration: Duration) {
        if self.settings.hooks.is_empty() && self.scopes.is_empty() {
            return;
        }
        let request = &self.call.request;
        let unknown = response.map_or(sent, Response::may_be_applied);
        let report = RequestReport {
            method: request.verb.method(),
            target: request.target.clone(),
            kind: request.resource.kind.clone(),
            code: response.map(|response| response.head.status),
            duration,
            maybe_written: request.written_resource().filter(|_| unknown).cloned(),
            retry_after: response.and_then(Response::retry_after),
            written: response.and_then(|response| Written::read(request, response.head.status, &response.body)),
        };
        self.settings.hooks.iter().for_each(|hook| hook(&report));
        for scope in self.scopes.iter() {
            if scope.is_member(&self.settings.server) {
                scope.report_member(&report);
                continue;
            }
            scope.report(&report);
            if let (Some(written), Some(response)) = (&report.written, response) {
                scope.report_request(written, &request.body);
                scope.report_body(written, &response.body);
            }
        }
        if let (Some(tracked), Some(response)) = (&mut self.tracked, response) {
            tracked.responded(response.head.status, &response.body, unknown, report.written);
        }
    }
}

/// The delay before `retry_on_conflict` tries again after `attempts` tries; `None` if it returns `error`.
pub fn conflict_delay(error: &Error, attempts: u32) -> Option<Duration> {
    // Five tries, like client-go's DefaultRetry. The jitter is wider, so that writers that collided drift apart.
    (error.is_conflict() && !error.is_already_exists() && attempts < 5).then(|| {
        let delay = Duration::from_millis(5 << attempts);
        delay + Rng::new(random_seed()).span(delay)
    })
}

#[cfg(test)]
mod tests;
