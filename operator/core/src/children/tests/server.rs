//! [`Server`]: a small API server for one child, against which the real [`Apply`] runs. Maps are merged, and lists are atomic.

use super::*;
use crate::json::{field, managed_fields, remove, union};
use alloc::boxed::Box;
use informer_core::time::Time;
use informer_core::wire::Status;

/// Receives the new object and the old one, which is null in a create.
pub(super) type Mutation = Box<dyn Fn(&mut Value, &Value)>;
pub(super) type Validation = Box<dyn Fn(&Value, &Value) -> Option<Refusal>>;

pub(super) struct Server {
    pub(super) resource: Resource,
    pub(super) child: Value,
    pub(super) parent: Value,
    /// The last state of a deleted child, which the cache reports in the next call.
    pub(super) deleted: Option<Value>,
    /// Another parent, in any resource.
    pub(super) other_parent: Value,
    pub(super) schema: Option<Vec<ImmutableField>>,
    pub(super) mutation: Mutation,
    pub(super) validation: Validation,
    /// That of the controller.
    pub(super) memory: ChildMemory,
    pub(super) mode: ApplyMode,
    /// The controller stops after this many requests of a call.
    pub(super) crash_after: Option<usize>,
    /// The requests of the last call.
    pub(super) requests: Vec<&'static str>,
    pub(super) events: Vec<ApplyEvent>,
    version: u64,
}

pub(super) fn refusal(code: u16, message: &str, causes: &[(&str, &str, &str)]) -> Refusal {
    let cause = |(field, reason, message): &(&str, &str, &str)| json!({"field": field, "reason": format!("FieldValue{reason}"), "message": message});
    let details = json!({"causes": Value::from_iter(causes.iter().map(cause))});
    let body = json!({"kind": "Status", "code": code, "message": message, "details": details}).to_string();
    Refusal::of(&Status::from_response(code, body.as_bytes()), "c", body.as_bytes())
}

/// From the server's own validation.
pub(super) fn invalid(field: &str, message: &str) -> Refusal {
    refusal(422, r#"Thing "c" is invalid: no"#, &[(field, "Invalid", message)])
}

/// From a webhook that imitates the server's validation.
pub(super) fn denied(field: &str) -> Refusal {
    refusal(422, r#"admission webhook "w" denied the request: Thing "c" is invalid: no"#, &[(field, "Invalid", "no")])
}

pub(super) fn is_changed(new: &Value, old: &Value, pointer: &str) -> bool {
    !old.is_null() && new.pointer(pointer) != old.pointer(pointer)
}

impl Server {
    pub(super) fn new(resource: Resource, validation: impl Fn(&Value, &Value) -> Option<Refusal> + 'static) -> Self {
        Server {
            resource,
            child: Value::Null,
            parent: json!({"metadata": parent_metadata(&json!({}))}),
            deleted: None,
            other_parent: Value::Null,
            schema: Some(Vec::new()),
            mutation: Box::new(|_, _| {}),
            validation: Box::new(validation),
            memory: ChildMemory::default(),
            mode: ApplyMode::Write,
            crash_after: None,
            requests: Vec::new(),
            events: Vec::new(),
            version: 0,
        }
    }

    /// A child of this server's kind.
    pub(super) fn child(&self, contents: Value) -> Child {
        child(merged(contents, &json!({"apiVersion": self.resource.api_version(), "kind": self.resource.kind})))
    }

    pub(super) fn uid(&self) -> Value {
        self.child["metadata"]["uid"].clone()
    }

    pub(super) fn restart_controller(&mut self) {
        self.memory = ChildMemory::default();
    }

    pub(super) fn count(&self, request: &str) -> usize {
        self.requests.iter().filter(|sent| **sent == request).count()
    }

    /// Another client's merge patch.
    pub(super) fn edit(&mut self, patch: Value) {
        self.child = self.updated(&patch, "admin");
        self.bump_version();
    }

    /// Runs one call with a cache that is up to date.
    pub(super) fn apply(&mut self, child: Child) -> Result<Applied, ApplyFailure> {
        let parent = DynamicObject::decode(self.parent.to_string().as_bytes(), &KINDS[1]).unwrap();
        let parent = Parent::new(&Obj::of(parent).unwrap(), "my operator".into()).unwrap();
        let resource = self.resource.clone();
        let desired = Desired::new(child, &parent, [&resource].into_iter()).unwrap().0;
        let setting = Setting {
            parent: &parent,
            parent_resource: &KINDS[1],
            resource: &resource,
            mode: self.mode,
            lists: 1,
            created: None,
        };
        let mut apply = Apply::new(setting, desired, self.memory.clone());
        let cached = DynamicObject::decode(self.child.to_string().as_bytes(), &resource).ok().and_then(Obj::of);
        let missing = self.deleted.take().map_or(CacheEntry::Missing, CacheEntry::Deleted);
        let entry = cached
            .as_ref()
            .map_or(missing, |cached| CacheEntry::Present { uid: cached.uid(), version: cached.version() });
        let mut step = apply.start(Time::ZERO, entry);
        self.requests.clear();
        loop {
            self.memory = apply.memory().clone();
            self.events.extend(apply.take_events());
            step = match step {
                ApplyStep::Send(ApplyRequest::ReadCache) => {
                    apply.resume(Time::ZERO, ApplyResponse::Cached(self.child.clone()))
                }
                ApplyStep::Send(_) if self.crash_after == Some(self.requests.len()) => {
                    self.restart_controller();
                    return Err(ApplyFailure::Request);
                }
                ApplyStep::Send(request) => apply.resume(Time::ZERO, self.respond(request)),
                ApplyStep::Done(applied) => return Ok(applied),
                ApplyStep::Fail(failure) => return Err(failure),
            };
        }
    }

    pub(super) fn respond(&mut self, request: ApplyRequest) -> ApplyResponse {
        let found = |object: &Value| if object.is_null() { Err(Refusal::NotFound) } else { Ok(object.clone()) };
        let (name, result) = match request {
            ApplyRequest::GetSchema { .. } => {
                self.requests.push("schema");
                return ApplyResponse::Schema(self.schema.clone());
            }
            ApplyRequest::ReadCache | ApplyRequest::GetChild => ("get", found(&self.child)),
            ApplyRequest::GetParent => ("get parent", found(&self.parent)),
            ApplyRequest::GetFormerParent(_) => ("get former parent", found(&self.other_parent)),
            ApplyRequest::FindFormerParent(_) => ("list parents", found(&self.other_parent)),
            ApplyRequest::Patch { format, purpose: Purpose::Probe | Purpose::Rehearsal, body } => {
                ("dry run", self.patch(format, &body))
            }
            ApplyRequest::Patch { format, body, .. } => ("write", self.patch(format, &body).map(|new| self.store(new))),
            ApplyRequest::DryRunCreate(object) => {
                let is_taken = object["metadata"]["name"].is_string() && !self.child.is_null();
                (
                    "dry run",
                    self.admit(object, &Value::Null)
                        .and_then(|new| if is_taken { Err(Refusal::AlreadyExists) } else { Ok(new) }),
                )
            }
            ApplyRequest::PatchParent(patch) => {
                merge(&mut self.parent, &patch);
                ("write parent", Ok(self.parent.clone()))
            }
            ApplyRequest::Delete(deletion) => {
                assert_eq!(
                    [&self.uid(), &self.child["metadata"]["resourceVersion"]],
                    [&deletion.uid, &deletion.version]
                );
                ("delete", Ok(self.child.take()))
            }
            ApplyRequest::DryRunDelete(_) => ("dry run", found(&self.child)),
        };
        self.requests.push(name);
        ApplyResponse::Server(result.map(|object| object.to_string().into_bytes()))
    }

    fn patch(&self, format: PatchFormat, body: &Value) -> Result<Value, Refusal> {
        let version = &body["metadata"]["resourceVersion"];
        if !self.child.is_null() && !version.is_null() && *version != self.child["metadata"]["resourceVersion"] {
            return Err(Refusal::Conflict);
        }
        let new = if format == PatchFormat::Apply { self.applied(body) } else { self.updated(body, "updater") };
        self.admit(new, &self.child)
    }

    fn admit(&self, mut new: Value, old: &Value) -> Result<Value, Refusal> {
        (self.mutation)(&mut new, old);
        (self.validation)(&new, old).map_or(Ok(new), Err)
    }

    fn applied(&self, body: &Value) -> Value {
        let mut new = self.child.clone();
        let (ours, others): (Vec<_>, Vec<_>) =
            managed_fields(&self.child).iter().partition(|entry| entry["operation"] == "Apply");
        remove_dropped(&mut new, body, &union(ours), &union(others));
        merge(&mut new, body);
        let mut set = leaves(body, &Value::Null);
        for name in ["f:apiVersion", "f:kind"] {
            remove(&mut set, name);
        }
        for name in ["f:name", "f:namespace", "f:uid", "f:resourceVersion"] {
            remove(&mut set["f:metadata"], name);
        }
        set["f:metadata"]["f:ownerReferences"] = json!({r#"k:{"uid":"u"}"#: {}});
        if body["metadata"]["ownerReferences"].is_null() {
            remove(&mut set["f:metadata"], "f:ownerReferences");
        }
        self.with_entry(new, body, entry("my operator", "Apply", set))
    }

    fn updated(&self, patch: &Value, manager: &str) -> Value {
        let mut new = self.child.clone();
        merge(&mut new, patch);
        if patch["metadata"]["managedFields"].is_array() {
            return new;
        }
        let earlier = managed_fields(&self.child).iter().find(|entry| entry["manager"] == manager);
        let changed = entry(manager, "Update", leaves(patch, &self.child));
        self.with_entry(new, patch, entry(manager, "Update", union(earlier.into_iter().chain([&changed]))))
    }

    /// Replaces the entry of a manager, which takes the values that it changes from the others.
    fn with_entry(&self, mut new: Value, write: &Value, mut own: Value) -> Value {
        let mut entries = managed_fields(&self.child).to_vec();
        entries.retain(|entry| entry["manager"] != own["manager"]);
        for entry in &mut entries {
            fieldset::subtract(&mut entry["fieldsV1"], &leaves(write, &self.child));
        }
        own["apiVersion"] = self.resource.api_version().into();
        entries.push(own);
        new["metadata"]["managedFields"] = entries.into();
        new
    }

    fn store(&mut self, mut new: Value) -> Value {
        if self.child.is_null() {
            new["metadata"]["uid"] = format!("uid-{}", self.version).into();
        }
        self.child = new;
        self.bump_version();
        self.child.clone()
    }

    fn bump_version(&mut self) {
        self.version += 1;
        self.child["metadata"]["resourceVersion"] = self.version.to_string().into();
    }
}

/// The set of the values in `value` that differ from `old`.
fn leaves(value: &Value, old: &Value) -> Value {
    let leaf = |(name, member): (&String, &Value)| {
        let below = if member.is_object() { leaves(member, &old[name]) } else { json!({}) };
        let is_same = if member.is_object() { below == json!({}) } else { *member == old[name] };
        (!is_same).then(|| (format!("f:{name}"), below))
    };
    Value::Object(members(value).filter_map(leaf).collect())
}

fn remove_dropped(object: &mut Value, body: &Value, ours: &Value, others: &Value) {
    let Some(members) = object.as_object_mut() else { return };
    members.retain(|name, _| !body[name].is_null() || field(ours, name).is_null() || !field(others, name).is_null());
    for (name, member) in members {
        remove_dropped(member, &body[name], field(ours, name), field(others, name));
    }
}
