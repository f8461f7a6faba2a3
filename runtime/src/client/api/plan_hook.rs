//! [`PlanHook`]: how a plan replaces the writes of a client with dry runs, and the switch that makes a client use one.

use super::request::ApiRequest;
use crate::base::error::{ApiError, Error};
use crate::base::sync::{Arc, Mutex};
use crate::client::config::WarningListener;
use informer_core::wire::Status;

/// What a plan does to the calls that belong to it.
pub trait PlanHook: Send + Sync {
    /// Returns the call that replaces `request`, or `None` if the request cannot change anything.
    ///
    /// # Errors
    ///
    /// If the request has no dry run, and so must not be sent.
    fn intercept(&self, request: &ApiRequest) -> Result<Option<Interception>, Error>;
    /// Marks the plan as incomplete, and returns the error for the caller of a request that is not sent.
    fn refuse(&self, request: &ApiRequest, why: &str) -> Error;
    /// Removes the values from an error response, whose body is `body`.
    fn restrict_status(&self, status: &mut Status, body: &[u8]);
    /// The function that removes the values from a warning.
    fn warning_filter(&self) -> fn(&str) -> String;
}

/// What is sent in place of a write.
pub struct Interception {
    pub(crate) first_request: ApiRequest,
    pub(crate) call: Box<dyn PlannedCall>,
}

/// Takes the responses to the requests that replace one write.
pub(crate) trait PlannedCall: Send + Sync {
    /// Where the warnings about the next request go, if the plan lists them.
    fn warning_listener(&self) -> Option<WarningListener>;
    /// Takes the final response to a request.
    fn responded(&mut self, response: Result<&[u8], &ApiError>) -> Next;
}

/// What follows a response.
pub(crate) enum Next {
    /// Send this dry run.
    #[cfg_attr(not(feature = "operator"), expect(dead_code, reason = "plans create it"))]
    Write(Box<ApiRequest>),
    /// Return the response to the caller, with this body if there is one.
    Return(Option<Vec<u8>>),
}

/// The switch that turns a client's writes into the dry runs of a plan.
///
/// A client shares it with all of its clones. It is never turned off, because work that a plan has started can outlive
/// it.
#[derive(Default)]
pub struct PlanSwitch(Mutex<Option<Arc<dyn PlanHook>>>);

impl PlanSwitch {
    #[cfg(feature = "operator")]
    pub(crate) fn turn_on(&self, plan: Arc<dyn PlanHook>) {
        *self.0.lock() = Some(plan);
    }

    /// The plan for requests from outside a reconcile, if the switch is on.
    pub(crate) fn plan(&self) -> Option<Arc<dyn PlanHook>> {
        self.0.lock().clone()
    }
}
