//! [`Server`]: an API server with versions, preconditions and field ownership. Maps are merged, and lists are atomic.

use crate::children::Refusal;
use crate::json::{items, members, merge, text};
use crate::reconcile::{CLAIMS, DriverError, ErrorClass, Failure};
use alloc::collections::{BTreeMap, VecDeque};
use alloc::rc::Rc;
use core::any::Any;
use core::fmt;
use informer_core::__private::wire::rfc3339;
use informer_core::object::{Key, Resource};
use informer_core::wire::Status;
use serde_json::{Value, json};
use std::format;
use std::prelude::rust_2024::*;

/// An API version that the CRDs have dropped.
pub(super) const DROPPED_VERSION: &str = "example.com/v0";

/// The kinds of children come first, in the order of the controller's declarations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    ConfigMap,
    StatefulSet,
    Service,
    Secret,
    NetworkPolicy,
    Namespace,
    Database,
    Claim,
    ClusterRole,
    Engine,
    Job,
    Quota,
    LimitRange,
    Parent,
}

impl Kind {
    pub(super) const ALL: [Kind; 14] = [
        Kind::ConfigMap,
        Kind::StatefulSet,
        Kind::Service,
        Kind::Secret,
        Kind::NetworkPolicy,
        Kind::Namespace,
        Kind::Database,
        Kind::Claim,
        Kind::ClusterRole,
        Kind::Engine,
        Kind::Job,
        Kind::Quota,
        Kind::LimitRange,
        Kind::Parent,
    ];

    pub(super) fn resource(self) -> Resource {
        match self {
            Kind::ConfigMap => Resource::namespaced("", "v1", "configmaps", "ConfigMap"),
            Kind::StatefulSet => Resource::namespaced("apps", "v1", "statefulsets", "StatefulSet"),
            Kind::Service => Resource::namespaced("", "v1", "services", "Service"),
            Kind::Secret => Resource::namespaced("", "v1", "secrets", "Secret"),
            Kind::NetworkPolicy => Resource::namespaced("networking.k8s.io", "v1", "networkpolicies", "NetworkPolicy"),
            Kind::Namespace => Resource::cluster("", "v1", "namespaces", "Namespace"),
            Kind::Database => Resource::namespaced("example.org", "v1", "databases", "Database"),
            Kind::Claim => CLAIMS,
            Kind::ClusterRole => Resource::cluster("rbac.authorization.k8s.io", "v1", "clusterroles", "ClusterRole"),
            Kind::Engine => Resource::cluster("example.org", "v1", "engines", "Engine"),
            Kind::Job => Resource::namespaced("batch", "v1", "jobs", "Job"),
            Kind::Quota => Resource::namespaced("", "v1", "resourcequotas", "ResourceQuota"),
            Kind::LimitRange => Resource::namespaced("", "v1", "limitranges", "LimitRange"),
            Kind::Parent => Resource::namespaced("example.com", "v1", "apps", "App"),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Id {
    pub(super) kind: Kind,
    pub(super) key: Key,
}

impl Id {
    pub(super) fn new(kind: Kind, namespace: &str, name: &str) -> Self {
        Id { kind, key: Key::new(namespace, name) }
    }

    /// The object with nothing but its type and its name.
    pub(super) fn header(&self) -> Value {
        let resource = self.kind.resource();
        let mut object =
            json!({"apiVersion": resource.api_version(), "kind": resource.kind, "metadata": {"name": self.key.name()}});
        if !self.key.namespace().is_empty() {
            object["metadata"]["namespace"] = self.key.namespace().into();
        }
        object
    }

    /// The object with these contents.
    pub(super) fn with(&self, contents: Value) -> Value {
        let mut object = self.header();
        merge(&mut object, &contents);
        object
    }
}

/// A watch event. An object that does not exist is null.
#[derive(Clone)]
pub(super) struct Change {
    pub(super) id: Id,
    pub(super) old: Rc<Value>,
    pub(super) new: Rc<Value>,
    pub(super) version: u64,
}

/// The object after a request, or the HTTP status of its failure.
pub(super) type Reply = Result<Rc<Value>, u16>;

#[derive(Default)]
pub(super) struct Server {
    pub(super) objects: BTreeMap<Id, Rc<Value>>,
    /// Those that the world has not reacted to.
    pub(super) changes: VecDeque<Change>,
    pub(super) version: u64,
    pub(super) unix_seconds: u64,
}

impl Server {
    pub(super) fn get(&self, id: &Id) -> &Value {
        self.objects.get(id).map_or(&Value::Null, |object| object)
    }

    pub(super) fn read(&self, id: &Id) -> Reply {
        self.objects.get(id).cloned().ok_or(404)
    }

    /// Creates or replaces an object, without a precondition.
    pub(super) fn store(&mut self, id: &Id, mut new: Value) -> Rc<Value> {
        let old = self.objects.get(id).cloned().unwrap_or_default();
        if new == *old {
            return old;
        }
        self.version += 1;
        let changes_spec = old.is_null() || new["spec"] != old["spec"];
        let metadata = &mut new["metadata"];
        if old.is_null() {
            metadata["uid"] = format!("uid-{}", self.version).into();
            metadata["creationTimestamp"] = rfc3339(self.unix_seconds).into();
        }
        if changes_spec && matches!(id.kind, Kind::StatefulSet | Kind::Database | Kind::Parent) {
            metadata["generation"] = (old["metadata"]["generation"].as_i64().unwrap_or(0) + 1).into();
        }
        metadata["resourceVersion"] = self.version.to_string().into();
        let new = Rc::new(new);
        self.objects.insert(id.clone(), Rc::clone(&new));
        self.changes.push_back(Change { id: id.clone(), old, new: Rc::clone(&new), version: self.version });
        new
    }

    pub(super) fn delete(&mut self, id: &Id) {
        if let Some(old) = self.objects.remove(id) {
            self.version += 1;
            self.changes.push_back(Change { id: id.clone(), old, new: Rc::default(), version: self.version });
        }
    }

    /// Sends a merge patch. With a `manager`, that takes the ownership of the fields which it changes.
    pub(super) fn patch(&mut self, id: &Id, manager: Option<&str>, patch: &Value) -> Reply {
        let old = self.read(id)?;
        check_preconditions(&old, patch)?;
        let mut new = Value::clone(&old);
        merge(&mut new, patch);
        if let Some(manager) = manager.filter(|_| new != *old && patch["metadata"]["managedFields"].is_null()) {
            let entry = json!({"manager": manager, "operation": "Update", "apiVersion": old["apiVersion"]});
            record_fields(&old, &mut new, entry, field_set(patch));
        }
        Ok(self.store(id, new))
    }

    /// Sends the dry run of a merge patch. An entry with a dropped API version erases all `managedFields`.
    pub(super) fn probe(&self, id: &Id, patch: &Value) -> Reply {
        let mut object = Rc::unwrap_or_clone(self.read(id)?);
        merge(&mut object, patch);
        if items(&object["metadata"]["managedFields"]).iter().any(|entry| entry["apiVersion"] == DROPPED_VERSION) {
            object["metadata"]["managedFields"].take();
        }
        Ok(Rc::new(object))
    }

    /// Sends a JSON Patch whose operations are all `replace`. The one for the version is a precondition.
    pub(super) fn replace_values(&mut self, id: &Id, operations: &Value) -> Reply {
        let mut new = Rc::unwrap_or_clone(self.read(id)?);
        for operation in items(operations) {
            *new.pointer_mut(text(&operation["path"])).ok_or(422_u16)? = operation["value"].clone();
        }
        check_preconditions(self.get(id), &new)?;
        Ok(self.store(id, new))
    }

    /// Sends a forced apply.
    pub(super) fn apply(&mut self, id: &Id, manager: &str, body: &Value) -> Reply {
        let old = self.objects.get(id).cloned().unwrap_or_default();
        check_preconditions(&old, body)?;
        let mut new = if old.is_null() { id.header() } else { Value::clone(&old) };
        let mut entry = json!({"manager": manager, "operation": "Apply", "apiVersion": body["apiVersion"]});
        let fields = field_set(body);
        let earlier = items(&old["metadata"]["managedFields"]).iter().find(|it| is_same_manager(it, &entry));
        if let Some(earlier) = earlier {
            remove_unstated(&mut new, &earlier["fieldsV1"], &fields);
        }
        merge(&mut new, body);
        // Only the readiness of a custom resource depends on the time of its last change.
        if id.kind == Kind::Database {
            let unchanged = earlier.filter(|_| new == *old);
            entry["time"] = unchanged.map_or_else(|| rfc3339(self.unix_seconds).into(), |it| it["time"].clone());
        }
        record_fields(&old, &mut new, entry, fields);
        Ok(self.store(id, new))
    }
}

/// An apply that creates the object ignores its version.
fn check_preconditions(stored: &Value, body: &Value) -> Result<(), u16> {
    let holds = |name: &str| [&Value::Null, &stored["metadata"][name]].contains(&&body["metadata"][name]);
    if holds("uid") && (stored.is_null() || holds("resourceVersion")) { Ok(()) } else { Err(409) }
}

fn is_same_manager(one: &Value, other: &Value) -> bool {
    one["manager"] == other["manager"] && one["operation"] == other["operation"]
}

/// Gives `fields` to the manager of `entry`, and takes the changed ones from all others.
fn record_fields(old: &Value, new: &mut Value, mut entry: Value, fields: Value) {
    let mut entries = items(&old["metadata"]["managedFields"]).to_vec();
    for other in &mut entries {
        disown_changed(&mut other["fieldsV1"], old, new);
    }
    entry["fieldsV1"] = fields;
    match entries.iter_mut().find(|other| is_same_manager(other, &entry)) {
        Some(earlier) => *earlier = entry,
        None => entries.push(entry),
    }
    entries.retain(|entry| members(&entry["fieldsV1"]).next().is_some());
    new["metadata"]["managedFields"] = entries.into();
}

/// The `fieldsV1` of a request's body.
fn field_set(body: &Value) -> Value {
    fn all_of(value: &Value) -> Value {
        Value::Object(members(value).map(|(name, member)| (format!("f:{name}"), all_of(member))).collect())
    }
    let mut set = json!({});
    for name in ["spec", "data"].into_iter().filter(|name| body[name].is_object()) {
        set[format!("f:{name}")] = all_of(&body[name]);
    }
    let metadata = &body["metadata"];
    for name in ["labels", "annotations"].into_iter().filter(|name| metadata[name].is_object()) {
        set["f:metadata"][format!("f:{name}")] = all_of(&metadata[name]);
    }
    for owner in items(&metadata["ownerReferences"]) {
        set["f:metadata"]["f:ownerReferences"][format!("k:{}", json!({"uid": owner["uid"]}))] = json!({});
    }
    set
}

fn has_fields(set: &Value) -> bool {
    members(set).any(|(step, _)| step.starts_with("f:"))
}

fn disown_changed(set: &mut Value, old: &Value, new: &Value) {
    set.as_object_mut().unwrap().retain(|step, below| {
        let name = &step["f:".len()..];
        if !has_fields(below) {
            return old[name] == new[name];
        }
        disown_changed(below, &old[name], &new[name]);
        has_fields(below)
    });
}

fn remove_unstated(object: &mut Value, earlier: &Value, stated: &Value) {
    for (step, below) in members(earlier) {
        let name = &step["f:".len()..];
        if has_fields(below) && object[name].is_object() {
            remove_unstated(&mut object[name], below, &stated[step]);
        } else if stated[step].is_null() {
            object.as_object_mut().unwrap().retain(|other, _| other != name);
        }
    }
}

struct Refused {
    status: Status,
    refusal: Refusal,
    class: ErrorClass,
    advice: Option<String>,
}

pub(super) fn failure(code: u16) -> Failure {
    let (refusal, class) = match code {
        403 => (Refusal::Rejected(code), ErrorClass::Rejected),
        404 => (Refusal::NotFound, ErrorClass::NotFound),
        409 => (Refusal::Conflict, ErrorClass::Conflict),
        422 => (invalid_address(), ErrorClass::Rejected),
        _ => (Refusal::Failed, ErrorClass::OutcomeUnknown),
    };
    Failure::Driver(Box::new(Refused { status: Status::from_response(code, b""), refusal, class, advice: None }))
}

/// The failure for a response that has this `Status` as its body.
pub(super) fn rejection(body: &Value) -> Failure {
    let body = body.to_string();
    let status = Status::from_response(500, body.as_bytes());
    let refusal = Refusal::of(&status, "", body.as_bytes());
    let class = match status.code {
        409 => ErrorClass::Conflict,
        500 => ErrorClass::OutcomeUnknown,
        _ => ErrorClass::Rejected,
    };
    Failure::Driver(Box::new(Refused { status, refusal, class, advice: None }))
}

/// The `clusterIP` of a Service is all that this server validates.
fn invalid_address() -> Refusal {
    let cause = json!({"reason": "FieldValueInvalid", "field": "spec.clusterIPs[0]", "message": "Invalid value"});
    let status = Status { code: 422, message: "Service \"app\" is invalid".into(), ..Status::default() };
    Refusal::of(&status, "app", json!({"details": {"causes": [cause]}}).to_string().as_bytes())
}

impl fmt::Display for Refused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.status.fmt(f)?;
        self.advice.as_ref().map_or(Ok(()), |advice| write!(f, "; {advice}"))
    }
}

impl DriverError for Refused {
    fn class(&self) -> ErrorClass {
        self.class
    }

    fn response(&self) -> Option<(&Status, &Refusal)> {
        Some((&self.status, &self.refusal))
    }

    fn advise(&mut self, advice: String) {
        self.advice = Some(advice);
    }

    fn into_any(self: Box<Self>) -> Box<dyn Any> {
        self
    }
}
