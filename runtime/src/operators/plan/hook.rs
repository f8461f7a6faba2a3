//! Connects a [`PlanEntry`] to the calls of a client.

use super::log::PlanEntry;
use super::planned_write::PlannedWrite;
use crate::base::error::Error;
use crate::client::api::ApiRequest;
use crate::client::api::plan_hook::{Interception, PlanHook};
use informer_core::wire::Status;
use informer_operator::__private::plan::{restrict_status, restrict_warning};

impl PlanHook for PlanEntry {
    fn intercept(&self, request: &ApiRequest) -> Result<Option<Interception>, Error> {
        if request.is_harmless() {
            return Ok(None);
        }
        let (first_request, call) = PlannedWrite::start(self.clone(), request)?;
        Ok(Some(Interception { first_request, call }))
    }

    fn refuse(&self, request: &ApiRequest, why: &str) -> Error {
        // A query can have values, such as the command of an exec.
        let path = request.target.split('?').next().unwrap_or_default();
        let request = format!("{} {path}", request.verb.method());
        self.mark_incomplete(&format!("{request} was not sent: {why}"));
        Error::not_sent(request, format_args!("a plan never writes, and {why}"), None)
    }

    fn restrict_status(&self, status: &mut Status, body: &[u8]) {
        restrict_status(status, body);
    }

    fn warning_filter(&self) -> fn(&str) -> String {
        restrict_warning
    }
}
