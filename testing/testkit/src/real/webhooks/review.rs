//! Calls a hook for an `AdmissionReview`, and builds the response.

use super::Registration;
use crate::objects::text;
use crate::panics;
use crate::real::lock;
use crate::webhook::{Admission, Denial};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use std::panic::{AssertUnwindSafe, catch_unwind};

type Mutate = dyn Fn(&Admission, &mut Value) + Send + Sync;
type Validate = dyn Fn(&Admission, &Value) -> Result<(), Denial> + Send + Sync;

pub(crate) enum Hook {
    Mutating(Box<Mutate>),
    Validating(Box<Validate>),
}

impl Registration {
    /// Returns the response to the `request` of a review, without its uid.
    pub(super) fn review(&self, request: &Value) -> Value {
        catch_unwind(AssertUnwindSafe(|| self.call(request))).unwrap_or_else(|panic| {
            let message = format!("the webhook for {} panicked: {}", self.resource, panics::message(&*panic));
            let response = denied(500, "InternalError", &message);
            lock(&self.panic).get_or_insert(message);
            response
        })
    }

    fn call(&self, request: &Value) -> Value {
        let object = &request["object"];
        let admission = Admission {
            old: request.get("oldObject").filter(|old| !old.is_null()).cloned(),
            namespace: text(request, "/namespace").into(),
            is_dry_run: request["dryRun"] == true,
        };
        match &self.hook {
            Hook::Mutating(mutate) => {
                let mut edited = object.clone();
                mutate(&admission, &mut edited);
                patched(object, &edited)
            }
            Hook::Validating(validate) => match validate(&admission, object) {
                Ok(()) => allowed(),
                Err(Denial { field: None, message }) => denied(403, "Forbidden", &message),
                Err(Denial { field: Some(field), message }) => self.invalid(object, &field, &message),
            },
        }
    }

    /// The response that `apierrors.NewInvalid` with one `field.Invalid` gives in Go.
    fn invalid(&self, object: &Value, field: &str, message: &str) -> Value {
        let pointer = format!("/{}", field.replace(['.', '['], "/").replace(']', ""));
        let cause = format!("Invalid value: {}: {message}", object.pointer(&pointer).unwrap_or(&Value::Null));
        let name = text(object, "/metadata/name");
        let group = &*self.resource.group;
        let kind = &*self.resource.kind;
        let dot = if group.is_empty() { "" } else { "." };
        let mut response = denied(422, "Invalid", &format!("{kind}{dot}{group} {name:?} is invalid: {field}: {cause}"));
        let causes = json!([{"reason": "FieldValueInvalid", "message": cause, "field": field}]);
        response["status"]["details"] = json!({"name": name, "group": group, "kind": kind, "causes": causes});
        response
    }
}

pub(super) fn allowed() -> Value {
    json!({"allowed": true})
}

pub(super) fn denied(code: u16, reason: &str, message: &str) -> Value {
    json!({"allowed": false, "status": {"status": "Failure", "code": code, "reason": reason, "message": message}})
}

/// Allows the request, with a JSON Patch that replaces each top-level field that the hook has changed.
fn patched(object: &Value, edited: &Value) -> Value {
    let fields = edited.as_object().expect("the hook must leave a JSON object");
    let path = |name: &str| format!("/{}", name.replace('~', "~0").replace('/', "~1"));
    let mut patch = Vec::new();
    for (name, value) in fields {
        if object.get(name) != Some(value) {
            patch.push(json!({"op": "add", "path": path(name), "value": value}));
        }
    }
    for (name, _) in object.as_object().into_iter().flatten() {
        if !fields.contains_key(name) {
            patch.push(json!({"op": "remove", "path": path(name)}));
        }
    }
    if patch.is_empty() {
        return allowed();
    }
    json!({"allowed": true, "patchType": "JSONPatch", "patch": BASE64_STANDARD.encode(Value::from(patch).to_string())})
}
