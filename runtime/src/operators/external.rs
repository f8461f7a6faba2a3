//! [`ExternalClient`]: applies a client's write fences, write tracking and hooks to requests that another library sends.

use crate::base::error::Error;
use crate::client::api::report::{RequestHook, RequestReport, Written};
use crate::client::api::request::ApiRequest;
use crate::client::api::scope::RequestScope;
use crate::client::api::settings::ClientSettings;
use crate::client::api::tracked_write::{TargetPath, TrackedWrite};
use crate::client::config::Endpoint;
use crate::client::transport::error::Fault;
use crate::client::transport::send_gate::SendGate;
use crate::operators::plan::REVIEW_GROUPS;
use http::header::{RETRY_AFTER, UPGRADE};
use http::{Method, request, response};
use informer_core::__private::errors::may_be_applied;
use informer_core::Resource;
use informer_core::wire::{Status, Verb};
use percent_encoding::percent_decode_str;
use std::sync::Arc;
use std::time::{Duration, Instant};

const FENCED: &str =
    "writes are disabled: this replica does not hold the Lease, or its manager or controller has stopped";

const NO_DRY_RUN: &str = "a request of another library's client cannot be turned into a dry run";

/// The settings of one of our clients, for another library's client of the server at some URL.
pub struct ExternalClient {
    settings: ClientSettings,
    base_path: String,
    /// False for another cluster, whose requests are not reported to the hooks.
    is_same_server: bool,
}

impl ExternalClient {
    /// Creates the state for requests to `url`, which may name another server than `settings` does.
    pub fn new(settings: &ClientSettings, url: &str) -> Self {
        let endpoint = Endpoint::parse(url).ok();
        let server: Arc<str> = endpoint.as_ref().map_or("an unsupported URL".into(), |url| url.to_string().into());
        let is_same_server = server == settings.server;
        if !is_same_server {
            let informers = &settings.server;
            tracing::info!(
                "{server} counts as another cluster than {informers}: read_own_writes does not wait for its writes"
            );
        }
        let base_path = endpoint.map(|endpoint| endpoint.base_path().into()).unwrap_or_default();
        ExternalClient { settings: ClientSettings { server, ..settings.clone() }, base_path, is_same_server }
    }

    /// Classifies a request.
    ///
    /// # Errors
    ///
    /// If it is a write, and a fence of the client is closed. In a plan, if it could change anything.
    pub fn prepare(self: &Arc<Self>, head: &request::Parts) -> Result<PreparedRequest, Error> {
        let request = self.describe(head);
        let is_upgrade = head.headers.contains_key(UPGRADE);
        if let Some(plan) = self.settings.plan.plan().filter(|_| is_upgrade || !request.is_harmless()) {
            return Err(plan.refuse(&request, NO_DRY_RUN));
        }
        if request.is_write() && !self.settings.fences.iter().all(|fence| fence()) {
            return Err(Error::not_sent(request.describe(), FENCED, None));
        }
        Ok(PreparedRequest { client: Arc::clone(self), request, method: method_name(&head.method) })
    }

    /// A request that is not fenced gets the verb `Get`. One that is not tracked has no resource.
    fn describe(&self, head: &request::Parts) -> ApiRequest {
        // Only an absolute URL has the base path in it.
        let path =
            head.uri.host().and_then(|_| head.uri.path().strip_prefix(&self.base_path)).unwrap_or(head.uri.path());
        let target = TargetPath::parse(path);
        let is_review = target.as_ref().is_some_and(|target| REVIEW_GROUPS.contains(&target.group));
        let verb = match head.method {
            _ if head.method.is_safe() || head.headers.contains_key(UPGRADE) || is_review => Verb::Get,
            Method::PUT => Verb::Update,
            Method::PATCH => Verb::Patch,
            Method::DELETE => Verb::Delete,
            _ => Verb::Create,
        };
        let mut request = ApiRequest::raw(verb, path.into());
        // A proxied request goes to an application, and its response may be a stream.
        if let Some(target) = target.filter(|target| request.is_write() && target.subresource != "proxy") {
            let is_namespaced = !target.namespace.is_empty();
            request.resource = Resource::dynamic(target.group, target.version, target.plural, "", is_namespaced);
            request.namespace = target.namespace.into();
            request.name = percent_decode_str(target.name).decode_utf8_lossy().into();
            request.subresource = target.subresource.into();
            // The server ignores the query of a delete that has a body.
            request.dry_run = verb != Verb::Delete
                && head.uri.query().is_some_and(|query| query.split('&').any(|pair| pair == "dryRun=All"));
        }
        request
    }
}

/// A label value for metrics, of which there must be few.
fn method_name(method: &Method) -> &'static str {
    let known = ["GET", "POST", "PUT", "PATCH", "DELETE", "HEAD", "OPTIONS"];
    known.into_iter().find(|name| method == name).unwrap_or("OTHER")
}

/// A request that does not know its caller yet.
pub struct PreparedRequest {
    client: Arc<ExternalClient>,
    request: ApiRequest,
    method: &'static str,
}

impl PreparedRequest {
    /// Binds the request to the current reconcile. Call it on the caller's task, before anything is sent.
    pub fn start(self) -> ExternalRequest {
        let PreparedRequest { client, request, method } = self;
        let settings = &client.settings;
        let mut scopes: Vec<_> =
            settings.scope.clone().into_iter().chain(crate::client::api::scope::current()).collect();
        scopes.dedup_by(|one, other| Arc::ptr_eq(one, other));
        let mut fences = Vec::new();
        if request.is_write() {
            fences.clone_from(&settings.fences);
            fences.extend(scopes.iter().cloned().map(|scope| Arc::new(move || scope.may_write()) as _));
        }
        // The reconcile is part of a plan, but the client is not a clone of the manager's.
        if let Some(plan) = scopes.iter().find_map(|scope| scope.plan()).filter(|_| !request.is_harmless()) {
            plan.refuse(&request, NO_DRY_RUN);
            fences.push(Arc::new(|| false));
        }
        let gate = crate::client::api::scope::send_gate(fences, &scopes);
        let callbacks = scopes.iter().filter_map(|scope| scope.track_write());
        let mut tracked =
            request.written_resource().and_then(|_| TrackedWrite::start(&request, &settings.server, callbacks));
        if let Some(tracked) = &mut tracked {
            tracked.sending(&gate);
        }
        scopes.retain(|scope| !scope.is_member(&settings.server));
        let (hooks, scopes) = if client.is_same_server { (settings.hooks.clone(), scopes) } else { Default::default() };
        ExternalRequest { request, method, gate, tracked, hooks, scopes, started: Instant::now() }
    }
}

/// One request in flight. If it is dropped after [`proceed`](Self::proceed), the outcome of its write is unknown.
pub struct ExternalRequest {
    request: ApiRequest,
    method: &'static str,
    gate: Arc<SendGate>,
    tracked: Option<TrackedWrite>,
    hooks: Vec<RequestHook>,
    scopes: Vec<Arc<dyn RequestScope>>,
    started: Instant,
}

impl ExternalRequest {
    /// Checks the fences. Call it before each step that may send something.
    ///
    /// # Errors
    ///
    /// If a fence is closed. The request must then be dropped.
    pub fn proceed(&self) -> Result<(), Error> {
        if self.gate.pass().is_ok() {
            return Ok(());
        }
        let reason = self.gate.explanation().unwrap_or_else(|| FENCED.into());
        Err(match self.gate.was_passed() {
            true => Fault::broken(format_args!("cancelled in flight: {reason}")).into_error(self.request.describe()),
            false => Error::not_sent(self.request.describe(), reason, None),
        })
    }

    /// True if the body of this response shows whether a write was applied, or which version a reconcile has to wait for.
    pub fn needs_body(&self, head: &response::Parts) -> bool {
        let is_wanted = self.tracked.is_some() || !self.scopes.is_empty();
        let is_informative = head.status.is_success() || head.status.is_server_error();
        is_wanted && self.request.written_resource().is_some() && is_informative
    }

    /// Reports the response, or that none arrived. `body` is empty if it was not read.
    pub fn finish(mut self, head: Option<&response::Parts>, body: &[u8]) {
        if !self.gate.was_passed() {
            return;
        }
        let code = head.map(|head| head.status.as_u16());
        let retry_after =
            head.filter(|head| head.status.as_u16() >= 400).and_then(|head| head.headers.get(RETRY_AFTER));
        let is_unknown = code.is_none_or(|code| code >= 500 && may_be_applied(&Status::from_response(code, body)));
        let report = RequestReport {
            method: self.method,
            target: self.request.target.clone(),
            kind: self.request.resource.kind.clone(),
            code,
            duration: self.started.elapsed(),
            written: code.and_then(|code| Written::read(&self.request, code, body)),
            maybe_written: self.request.written_resource().filter(|_| is_unknown).cloned(),
            retry_after: retry_after.and_then(|seconds| seconds.to_str().ok()?.parse().ok()).map(Duration::from_secs),
        };
        self.hooks.iter().for_each(|hook| hook(&report));
        self.scopes.iter().for_each(|scope| scope.report(&report));
        if let (Some(tracked), Some(code)) = (&mut self.tracked, code) {
            tracked.responded(code, body, is_unknown, report.written);
        }
    }
}
