//! [`Server`]: one parent and its children, and the watch events of their changes.

use crate::object::{Key, Resource};
use crate::operator::children::{ApplyRequest, PatchFormat, Purpose, Refusal};
use crate::operator::json::{items, members, merge};
use crate::reconcile::{DriverError, ErrorClass, Failure, Request};
use crate::wire::Status;
use alloc::collections::{BTreeMap, VecDeque};
use core::any::Any;
use core::fmt;
use serde_json::{Value, json};
use std::format;
use std::prelude::rust_2024::*;

pub(super) const PARENTS: Resource = Resource::namespaced("example.com", "v1", "apps", "App");
pub(super) const PARENT: &str = "app";
pub(super) const MANAGER: &str = "operator";

/// Objects by their names, which differ between kinds too.
pub(super) type Objects = BTreeMap<String, Value>;

pub(super) fn key(name: &str) -> Key {
    Key::new("ns", name)
}

#[derive(Default)]
pub(super) struct Server {
    pub(super) objects: Objects,
    /// The states that the leader has not received yet; null for a deletion.
    pub(super) events: VecDeque<(String, Value)>,
    pub(super) version: u64,
}

impl Server {
    pub(super) fn get(&self, name: &str) -> &Value {
        self.objects.get(name).unwrap_or(&Value::Null)
    }

    /// Sends a merge patch, which may create the object.
    pub(super) fn patch(&mut self, name: &str, patch: &Value) -> Value {
        let old = self.get(name).clone();
        let mut new = old.clone();
        merge(&mut new, patch);
        if new == old {
            return new;
        }
        self.version += 1;
        let generation = old["metadata"]["generation"].as_i64().unwrap_or(0) + i64::from(new["spec"] != old["spec"]);
        let uid = old["metadata"]["uid"].as_str().map_or(format!("uid-{}", self.version), String::from);
        let version = self.version.to_string();
        let metadata =
            json!({"name": name, "namespace": "ns", "uid": uid, "resourceVersion": version, "generation": generation});
        merge(&mut new["metadata"], &metadata);
        self.objects.insert(name.into(), new.clone());
        self.events.push_back((name.into(), new.clone()));
        new
    }

    pub(super) fn delete(&mut self, name: &str) {
        if self.objects.remove(name).is_some() {
            self.events.push_back((name.into(), Value::Null));
        }
    }

    pub(super) fn respond(&mut self, request: &Request) -> Result<Value, u16> {
        #[allow(clippy::wildcard_enum_match_arm)] // the others change nothing that the model has
        match request {
            Request::GetParent | Request::ReadParent | Request::Child { request: ApplyRequest::GetParent, .. } => {
                self.read(PARENT)
            }
            Request::PatchParent(patch)
            | Request::PatchStatus(_, patch)
            | Request::Child { request: ApplyRequest::PatchParent(patch), .. } => self.update(PARENT, patch),
            Request::AddFinalizer { parent, name, .. } => self.update(
                PARENT,
                &json!({"metadata": {"resourceVersion": parent.version().as_str(), "finalizers": [name]}}),
            ),
            Request::RemoveFinalizers { .. } => self.update(PARENT, &json!({"metadata": {"finalizers": null}})),
            Request::Child { key, request: ApplyRequest::GetChild, .. } => self.read(key.name()),
            Request::Child { key, request: ApplyRequest::Patch { format, purpose: Purpose::Write, body }, .. } => {
                if *format == PatchFormat::Apply {
                    self.apply(key.name(), body)
                } else {
                    self.update(key.name(), body)
                }
            }
            Request::Child { key, request: ApplyRequest::Delete(deletion), .. } => {
                self.update(key.name(), &json!({"metadata": {"resourceVersion": deletion.version}}))?;
                self.delete(key.name());
                Ok(Value::Null)
            }
            Request::Child { .. } => Err(403),
            _ => Ok(json!({"items": []})),
        }
    }

    fn read(&self, name: &str) -> Result<Value, u16> {
        self.objects.get(name).cloned().ok_or(404)
    }

    fn update(&mut self, name: &str, patch: &Value) -> Result<Value, u16> {
        let required = &patch["metadata"]["resourceVersion"];
        let is_current = self.read(name)?["metadata"]["resourceVersion"] == *required;
        if is_current || required.is_null() { Ok(self.patch(name, patch)) } else { Err(409) }
    }

    fn apply(&mut self, name: &str, body: &Value) -> Result<Value, u16> {
        let mut fields = field_set(body);
        let owner = format!("k:{}", json!({"uid": items(&body["metadata"]["ownerReferences"])[0]["uid"]}));
        fields["f:metadata"]["f:ownerReferences"] = json!({owner: {}});
        let entry =
            json!({"manager": MANAGER, "operation": "Apply", "apiVersion": body["apiVersion"], "fieldsV1": fields});
        let mut body = body.clone();
        body["metadata"]["managedFields"] = json!([entry]);
        match self.update(name, &body) {
            Err(404) if body["metadata"]["uid"].is_null() => Ok(self.patch(name, &body)),
            Err(404) => Err(409),
            result => result,
        }
    }
}

fn field_set(value: &Value) -> Value {
    let owned = members(value).filter(|(name, _)| {
        !["apiVersion", "kind", "name", "namespace", "uid", "resourceVersion"].contains(&name.as_str())
    });
    Value::Object(owned.map(|(name, member)| (format!("f:{name}"), field_set(member))).collect())
}

struct Refused(Status, Refusal, ErrorClass);

pub(super) fn failure(code: u16) -> Failure {
    let (refusal, class) = match code {
        403 => (Refusal::Rejected(code), ErrorClass::Rejected),
        404 => (Refusal::NotFound, ErrorClass::NotFound),
        409 => (Refusal::Conflict, ErrorClass::Conflict),
        _ => (Refusal::Failed, ErrorClass::OutcomeUnknown),
    };
    Failure::Driver(Box::new(Refused(Status::from_response(code, b""), refusal, class)))
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl DriverError for Refused {
    fn class(&self) -> ErrorClass {
        self.2
    }

    fn response(&self) -> Option<(&Status, &Refusal)> {
        Some((&self.0, &self.1))
    }

    fn advise(&mut self, _: String) {}

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}
