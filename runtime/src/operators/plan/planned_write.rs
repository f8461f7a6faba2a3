//! [`PlannedWrite`]: reads an object, sends the dry run of a write to it, and records the difference in the plan.

use super::log::PlanEntry;
use crate::base::error::{ApiError, Error};
use crate::client::api::ApiRequest;
use crate::client::api::plan_hook::{Next, PlanHook, PlannedCall};
use crate::client::config::WarningListener;
use informer_core::Key;
use informer_core::wire::Verb;
use informer_operator::__private::plan::{Effect, ObjectName, mark_if_changed};
use serde_json::Value;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

/// One write of a plan. Dropping it without a response makes the plan incomplete.
pub(super) struct PlannedWrite {
    plan: PlanEntry,
    write: ApiRequest,
    stage: PlannedWriteStage,
    /// The stored object: null if there is none, and `None` if it could not be read.
    before: Option<Value>,
}

/// The progress of a planned write.
#[derive(PartialEq, Eq)]
enum PlannedWriteStage {
    Reading,
    Writing,
    Recorded,
    /// An Event, or a request that was a dry run already. The plan does not list it.
    Unlisted,
}

impl PlannedWrite {
    /// Returns the first request to send in place of `request`, and the write that takes the responses.
    pub(super) fn start(plan: PlanEntry, request: &ApiRequest) -> Result<(ApiRequest, Box<Self>), Error> {
        if plan.is_finished() {
            return Err(plan.refuse(request, "this client has made one; connect a new client"));
        }
        let write = request.as_dry_run().map_err(|why| plan.refuse(request, why))?;
        let resource = &write.resource;
        let is_event = resource.plural == "events" && matches!(&*resource.group, "" | "events.k8s.io");
        if request.dry_run || is_event {
            let planned = PlannedWrite { plan, write: write.clone(), stage: PlannedWriteStage::Unlisted, before: None };
            return Ok((write, Box::new(planned)));
        }
        if write.name.is_empty() {
            let planned = PlannedWrite {
                plan,
                write: write.clone(),
                stage: PlannedWriteStage::Writing,
                before: Some(Value::Null),
            };
            return Ok((write, Box::new(planned)));
        }
        // The other subresources respond with the object itself, and need not be readable.
        let subresource = Some("scale").filter(|scale| write.subresource == *scale);
        let key = Key::new(&write.namespace, &write.name);
        let read = ApiRequest::object(Verb::Get, resource, key.borrowed(), subresource)?;
        Ok((read, Box::new(PlannedWrite { plan, write, stage: PlannedWriteStage::Reading, before: None })))
    }

    fn is_delete(&self) -> bool {
        self.write.verb == Verb::Delete || self.write.subresource == "eviction"
    }

    fn record(&self, after: &Value) {
        let effect = match &self.before {
            Some(before) if self.is_delete() && !before["metadata"]["deletionTimestamp"].is_null() => return,
            _ if self.is_delete() => return self.record_delete(&self.object(), self.before.as_ref()),
            None => return self.record_unknown("the object cannot be read"),
            Some(Value::Null) => Effect::Create { after },
            Some(before) if self.write.subresource == "status" => Effect::Status { before, after },
            Some(before) => Effect::Change { before, after },
        };
        self.plan.record_write(&self.object(), effect);
    }

    fn record_collection(&self, list: &Value) {
        let Some(items) = list.get("items") else { return self.record_unknown("the response is not a list") };
        for item in items.as_array().into_iter().flatten() {
            let key = Key::new(&self.write.namespace, item["metadata"]["name"].as_str().unwrap_or_default());
            let mut object = ObjectName::new(&self.write.resource, key);
            // The resource may lack its kind, by which a workload is recognised.
            if let Some(kind) = list["kind"].as_str().and_then(|kind| kind.strip_suffix("List"))
                && self.write.resource.kind.is_empty()
            {
                object.kind = kind.into();
            }
            self.record_delete(&object, Some(item));
        }
    }

    /// An eviction has other options, but they do not decide whether its Pod stops.
    fn record_delete(&self, object: &ObjectName, before: Option<&Value>) {
        let options = serde_json::from_slice(&self.write.body).unwrap_or_default();
        self.plan.record_write(object, Effect::Delete { before: before.unwrap_or(&Value::Null), options: &options });
    }

    fn record_rejection(&self, error: &ApiError) {
        // A real write would get the same response, unless an earlier one of the plan had changed the object.
        let is_expected = error.is_conflict() || error.is_not_found();
        if is_expected && !self.plan.has_change(&self.object()) {
            return;
        }
        if error.status.code == 403 {
            return self.record_unknown(&error.status.to_string());
        }
        self.mark_incomplete(&error.status.to_string());
    }

    /// Lists the write without knowing its result.
    fn record_unknown(&self, why: &str) {
        self.mark_incomplete(why);
        let effect = match &self.before {
            _ if self.write.subresource == "status" => return,
            _ if self.is_delete() => return self.record_delete(&self.object(), self.before.as_ref()),
            Some(Value::Null) => Effect::Create { after: &Value::Null },
            Some(_) | None => Effect::UnknownChange,
        };
        self.plan.record_write(&self.object(), effect);
    }

    fn mark_incomplete(&self, why: &str) {
        self.plan.mark_incomplete(&format!("cannot plan the {} of {}: {why}", self.write.verb, self.object()));
    }

    fn object(&self) -> ObjectName {
        let name = if self.write.name.is_empty() { self.name_in_body() } else { self.write.name.clone() };
        let mut object = ObjectName::new(&self.write.resource, Key::new(&self.write.namespace, &name));
        let stored_kind = self.before.as_ref().and_then(|before| before["kind"].as_str());
        if let Some(kind) = stored_kind.filter(|_| self.write.subresource != "scale") {
            object.kind = kind.into();
        }
        object
    }

    fn name_in_body(&self) -> String {
        let body: Value = serde_json::from_slice(&self.write.body).unwrap_or_default();
        let text = |name: &str| body["metadata"][name].as_str().filter(|text| !text.is_empty());
        text("name").map_or_else(|| format!("{}*", text("generateName").unwrap_or_default()), String::from)
    }
}

impl PlannedCall for PlannedWrite {
    /// Where the warnings about the next request go, unless that is the read.
    ///
    /// An unlisted write has one too, because `apply_child` sends its own dry runs, and lists their result itself.
    fn warning_listener(&self) -> Option<WarningListener> {
        if self.stage == PlannedWriteStage::Reading {
            return None;
        }
        let plan = self.plan.clone();
        let object = self.object();
        Some(Arc::new(AssertUnwindSafe(Box::new(move |warning| plan.record_warning(&object, warning)))))
    }

    fn responded(&mut self, response: Result<&[u8], &ApiError>) -> Next {
        if self.stage == PlannedWriteStage::Unlisted {
            return Next::Return(None);
        }
        let response = response.map(|body| serde_json::from_slice(body).ok().filter(Value::is_object));
        if self.stage == PlannedWriteStage::Reading {
            self.before = response.unwrap_or_else(|error| error.is_not_found().then_some(Value::Null));
            self.stage = PlannedWriteStage::Writing;
            return Next::Write(Box::new(self.write.clone()));
        }
        self.stage = PlannedWriteStage::Recorded;
        match response {
            Ok(Some(after)) if self.write.is_collection_delete() => self.record_collection(&after),
            Ok(Some(mut after)) => {
                self.record(&after);
                if !self.is_delete() && mark_if_changed(self.before.as_ref(), &mut after) {
                    return Next::Return(Some(after.to_string().into_bytes()));
                }
            }
            Ok(None) => self.record_unknown("the response is not an object"),
            Err(error) => self.record_rejection(error),
        }
        Next::Return(None)
    }
}

impl Drop for PlannedWrite {
    fn drop(&mut self) {
        if matches!(self.stage, PlannedWriteStage::Reading | PlannedWriteStage::Writing) {
            self.mark_incomplete("no response arrived");
        }
    }
}
