//! [`Fault`]: a rule that makes chosen requests go wrong.

use crate::status::Status;
use informer_core::Resource;
use std::time::Duration;

/// A rule for [`Server::inject`](crate::Server::inject). By default it affects the next request for any resource, once.
///
/// ```
/// use informer_sim::Fault;
///
/// // The second and third PATCH of a Deployment named web get a conflict.
/// let fault = Fault::fail(409).method("PATCH").resource("deployments").name("web").nth(2).times(2);
/// ```
#[derive(Clone, Debug)]
#[must_use = "pass it to `inject`"]
pub struct Fault {
    effect: Effect,
    method: Option<String>,
    resource: Option<String>,
    name: Option<String>,
    matches_events_and_leases: bool,
    /// How many matching requests to let through first.
    skip: u64,
    /// How many more requests the rule affects; `None` for no limit.
    remaining: Option<u64>,
    has_fired: bool,
}

/// What a rule does to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Responds with this status.
    Fail(u16),
    /// Carries out the request later.
    Delay(Duration),
    /// Closes the connection after a write.
    LoseResponse {
        /// Later requests get 503.
        then_refuse: bool,
    },
}

impl Fault {
    fn new(effect: Effect) -> Self {
        Fault {
            effect,
            method: None,
            resource: None,
            name: None,
            matches_events_and_leases: true,
            skip: 0,
            remaining: Some(1),
            has_fired: false,
        }
    }

    /// Responds with this HTTP status and does not carry out the request. A 429 has `Retry-After: 1`.
    ///
    /// # Panics
    ///
    /// If `code` is not between 400 and 599.
    pub fn fail(code: u16) -> Self {
        assert!((400..600).contains(&code), "Fault::fail: {code} is not an HTTP error status");
        Fault::new(Effect::Fail(code))
    }

    /// Carries out the request after a delay. The request is dropped if the client disconnects first.
    pub fn delay(delay: Duration) -> Self {
        Fault::new(Effect::Delay(delay))
    }

    /// Applies a write, then closes the connection without a response. Only requests that change something match.
    pub fn lose_response() -> Self {
        Fault::new(Effect::LoseResponse { then_refuse: false })
    }

    /// Like [`lose_response`](Self::lose_response), and every later request gets 503 until the faults are cleared. To
    /// the server, this is a client that crashed right after a write.
    pub fn cut_off() -> Self {
        Fault::new(Effect::LoseResponse { then_refuse: true })
    }

    /// Matches only this HTTP method. Lists and watches are GET requests.
    pub fn method(mut self, method: &str) -> Self {
        self.method = Some(method.to_ascii_uppercase());
        self
    }

    /// Matches only this resource, written as `deployments` or `deployments.apps`, with its subresources.
    /// `deployments/status` matches only that subresource.
    pub fn resource(mut self, resource: &str) -> Self {
        self.resource = Some(resource.into());
        self
    }

    /// Matches only requests for objects of this name, creates included.
    pub fn name(mut self, name: &str) -> Self {
        self.name = Some(name.into());
        self
    }

    /// Starts at the `n`th matching request, counting from 1.
    ///
    /// # Panics
    ///
    /// If `n` is 0.
    pub fn nth(mut self, n: u64) -> Self {
        self.skip = n.checked_sub(1).expect("Fault::nth counts from 1");
        self
    }

    /// Affects this many matching requests in a row.
    pub fn times(mut self, count: u64) -> Self {
        self.remaining = Some(count);
        self
    }

    /// Affects matching requests until the faults are cleared.
    pub fn always(mut self) -> Self {
        self.remaining = None;
        self
    }

    /// Does not match Events and Leases.
    #[doc(hidden)]
    pub fn ignoring_background_writes(mut self) -> Self {
        self.matches_events_and_leases = false;
        self
    }

    /// True if the rule matches the request at this stage; see [`Rules::due`].
    fn applies(&self, Subject { method, resource, subresource, name }: Subject<'_>, after_write: bool) -> bool {
        let is_resource = |wanted: &str| {
            let (wanted, part) = wanted.split_once('/').unwrap_or((wanted, subresource));
            part == subresource && (resource.plural == wanted || resource.to_string() == wanted)
        };
        matches!(self.effect, Effect::LoseResponse { .. }) == after_write
            && self.method.as_deref().is_none_or(|wanted| wanted == method)
            && self.resource.as_deref().is_none_or(is_resource)
            && (self.matches_events_and_leases || !is_background(resource))
            && self.name.as_deref().is_none_or(|wanted| wanted == name)
    }

    /// Counts a matching request, and returns whether the rule is due.
    fn count(&mut self) -> bool {
        let due = self.skip == 0 && self.remaining != Some(0);
        self.skip = self.skip.saturating_sub(1);
        due
    }
}

/// The fault rules of a [`Server`](crate::Server), or of the test kit's proxy in front of a real server.
#[derive(Debug, Default)]
pub struct Rules(Vec<Fault>);

/// What rules match a request by.
#[derive(Clone, Copy, Debug)]
pub struct Subject<'a> {
    /// The HTTP method.
    pub method: &'a str,
    /// The request's resource. Only its group and plural are read.
    pub resource: &'a Resource,
    /// Empty for the object itself.
    pub subresource: &'a str,
    /// From the path, or from the body of a create.
    pub name: &'a str,
}

impl Rules {
    /// Adds a rule.
    pub fn add(&mut self, fault: Fault) {
        self.0.push(fault);
    }

    /// How many more requests the rules with a count will affect.
    pub fn pending(&self) -> u64 {
        self.0.iter().filter_map(|fault| fault.remaining).fold(0, u64::saturating_add)
    }

    /// Like [`pending`](Self::pending), plus one for each `always` rule that has not affected a request.
    pub fn outstanding(&self) -> u64 {
        let unused = self.0.iter().filter(|fault| fault.remaining.is_none() && !fault.has_fired);
        self.pending().saturating_add(unused.count() as u64)
    }

    /// True if a rule can still affect a request.
    pub fn is_active(&self) -> bool {
        self.0.iter().any(|fault| fault.remaining != Some(0))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// True if a `LoseResponse` rule matches, so the caller must find out whether the request changes anything.
    pub fn may_lose_response(&self, subject: Subject<'_>) -> bool {
        self.0.iter().any(|fault| fault.remaining != Some(0) && fault.applies(subject, true))
    }

    /// Counts a request, and returns the effect of the oldest due rule.
    ///
    /// Rules are evaluated in two stages: `LoseResponse` rules after a write that changed something (`after_write`), and
    /// all others when the request arrives.
    pub fn due(&mut self, subject: Subject<'_>, after_write: bool) -> Option<Effect> {
        let mut due = None;
        for fault in &mut self.0 {
            if !fault.applies(subject, after_write) {
                continue;
            }
            // Every matching rule counts the request, even if an older rule fires.
            let is_due = fault.count();
            if is_due && due.is_none() {
                fault.remaining = fault.remaining.map(|count| count - 1);
                fault.has_fired = true;
                due = Some(fault.effect);
            }
        }
        if due == Some(Effect::LoseResponse { then_refuse: true }) {
            // `cut_off`: the 503 rule goes first, so that it takes precedence.
            self.0.insert(0, Fault { has_fired: true, ..Fault::fail(503).always() });
        }
        due
    }
}

/// The JSON body of the response of [`Fault::fail`].
pub fn injected_status(code: u16) -> String {
    Status::injected(code).json()
}

/// True for Events and Leases, which controllers write outside their reconciles.
#[doc(hidden)]
pub fn is_background(resource: &Resource) -> bool {
    matches!((&*resource.group, &*resource.plural), ("" | "events.k8s.io", "events") | ("coordination.k8s.io", _))
}
