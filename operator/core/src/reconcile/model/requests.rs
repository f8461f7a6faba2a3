//! Carries the machine's requests to the server, and loses, delays or refuses some.

use super::app::{INVALID_ADDRESS, MANAGER, ZONES, cluster_ip, index};
use super::driver::{Exchange, Run};
use super::leader::version;
use super::server::{Id, Kind, Reply, failure, rejection};
use super::world::World;
use crate::children::{ApplyRequest, PatchFormat, Purpose};
use crate::controller::echoes::ParentWrite;
use crate::json::items;
use crate::reconcile::{Cached, Request};
use crate::rollout::CREATION_NOTE;
use alloc::rc::Rc;
use informer_core::__private::wire::rfc3339;
use informer_core::object::Key;
use informer_core::time::Duration;
use serde_json::{Value, json};
use std::format;
use std::prelude::rust_2024::*;

/// A request that has timed out, or whose sender has crashed. It may still be applied.
pub(super) struct LateRequest {
    pub(super) run: Rc<Run>,
    pub(super) request: Request,
}

impl World {
    /// Gives one request its response.
    pub(super) fn exchange(&mut self, run: &Rc<Run>, Exchange { request, response }: Exchange) {
        let written = if matches!(request, Request::ReadParent) { run.parent_response.take() } else { None };
        let rejected = self.script.as_mut().and_then(|script| script.intercept(run, &request));
        let reply = match &rejected {
            Some(status) => Err(status["code"].as_u64().unwrap() as u16),
            None => written.map_or_else(|| self.send(run, request), Ok),
        };
        run.record(|| format!("RESPONSE {}", reply.as_ref().err().unwrap_or(&200)));
        run.traffic.borrow_mut().is_last_request_transient = matches!(reply, Err(409 | 500));
        let to_failure = |code| rejected.as_ref().map_or_else(|| failure(code), rejection);
        response.set(Some(reply.map(|object| serde_json::to_vec(&*object).unwrap()).map_err(to_failure)));
    }

    fn send(&mut self, run: &Rc<Run>, request: Request) -> Reply {
        self.requests += usize::from(!matches!(request, Request::Warn { .. }));
        self.advance_to(self.now + Duration::from_millis(self.setup.latency_millis));
        let can_fail = self.has_faults && !matches!(request, Request::Warn { .. });
        let is_write = is_write(run, &request);
        match if can_fail { self.below(48) } else { u64::MAX } {
            0 => Err(500),
            1 if is_write || matches!(request, Request::List { may_be_stale: false, .. }) => Err(403),
            2 if is_write => Err(409),
            3 if is_write => {
                self.late.push(LateRequest { run: Rc::clone(run), request });
                Err(500)
            }
            4 => self.execute(run, &request).and(Err(500)),
            _ => self.execute(run, &request).inspect(|object| self.acknowledge(run, &request, object)),
        }
    }

    /// Does what the runtime's client does after a successful write.
    fn acknowledge(&mut self, run: &Run, request: &Request, object: &Rc<Value>) {
        let Some(id) = target(run, request) else { return };
        let parent = run.cached.key().to_key();
        self.leader.awaited.entry(parent.clone()).or_default()[id.kind as usize] = self.acknowledged;
        if id.kind == Kind::Parent {
            run.traffic.borrow_mut().parent_version = Some(version(object));
            run.parent_response.set(Some(Rc::clone(object)));
            let body = if let Request::PatchStatus(_, body) = request { body.to_string() } else { String::new() };
            self.leader.echoes.written(&parent, ParentWrite::new(body.as_bytes(), version(object)));
        }
    }

    pub(super) fn execute(&mut self, run: &Run, request: &Request) -> Reply {
        self.writes += usize::from(is_write(run, request));
        let reply = self.respond(run, request);
        self.acknowledged = self.server.version;
        // The operator writes no claim. One that changes here is rescued, because its Pod has gone.
        for change in self.server.changes.clone().into_iter().filter(|change| change.id.kind != Kind::Claim) {
            if !self.setup.is_scripted {
                self.check_safety(run, &change);
            } else if self.setup.has_distant_children {
                self.check_distant_change(run, &change);
            }
        }
        self.react();
        reply
    }

    fn respond(&mut self, run: &Run, request: &Request) -> Reply {
        let parent = parent_of(run);
        match request {
            Request::GetParent | Request::ReadParent => self.server.read(&parent),
            Request::GetNamespace => self.server.read(&Id::new(Kind::Namespace, "", parent.key.namespace())),
            Request::PatchParent(patch) | Request::PatchStatus(_, patch) => self.server.patch(&parent, None, patch),
            Request::AddFinalizer { parent: seen, name, note } => {
                let mut finalizers = Cached::finalizers(seen);
                finalizers.push(name);
                let mut metadata = json!({"resourceVersion": seen.version().as_str(), "finalizers": finalizers});
                if let Some(note) = note {
                    metadata["annotations"][CREATION_NOTE] = note.as_str().into();
                }
                self.server.patch(&parent, None, &json!({"metadata": metadata}))
            }
            Request::RemoveFinalizers { parent: seen, names } => {
                let mut others = items(&self.server.get(&parent)["metadata"]["finalizers"]).to_vec();
                others.retain(|other| !names.iter().any(|name| other == name));
                let finalizers = Some(others).filter(|others| !others.is_empty());
                let metadata = json!({"uid": seen.identity().0.to_string(), "finalizers": finalizers});
                self.server.patch(&parent, None, &json!({"metadata": metadata}))
            }
            Request::Child { kind, key, request } => self.respond_about_child(&parent, &child(*kind, key), request),
            Request::Share { kind, key, manager, body } => self.server.apply(&child(*kind, key), manager, body),
            Request::List { resource, namespace, labels, fields, .. } => {
                let objects = match &*resource.plural {
                    "pods" if !self.setup.lists_pods => return Err(403),
                    "pods" => self.list_pods(index(&Key::new("", labels.trim_start_matches("app=")))),
                    "persistentvolumeclaims" if fields.is_empty() => {
                        let objects = self.server.objects.iter();
                        let claims =
                            objects.filter(|(id, _)| id.kind == Kind::Claim && id.key.namespace() == namespace);
                        claims.map(|(_, claim)| Value::clone(claim)).collect()
                    }
                    "persistentvolumeclaims" => {
                        let claim = Id::new(Kind::Claim, namespace, fields.trim_start_matches("metadata.name="));
                        Vec::from_iter(self.server.read(&claim).ok().map(Rc::unwrap_or_clone))
                    }
                    _ => Vec::new(),
                };
                Ok(Rc::new(json!({"items": objects})))
            }
            Request::DeletePod(key, deletion) => self.delete_pod(run, key, deletion),
            Request::Warn { reason, .. } => {
                run.witness.borrow_mut().has_warned_of_abandoning |= reason == "CleanupAbandoned";
                Ok(Rc::default())
            }
            Request::ReadSchemas(_) => Ok(Rc::default()),
            Request::ProbeParent(patch) => self.server.probe(&parent, patch),
        }
    }

    fn respond_about_child(&mut self, parent: &Id, id: &Id, request: &ApplyRequest) -> Reply {
        let is_refused =
            id.kind == Kind::NetworkPolicy && self.outage.is_some_and(|zone| id.key.name().ends_with(ZONES[zone]));
        match request {
            ApplyRequest::ReadCache | ApplyRequest::GetChild => self.server.read(id),
            ApplyRequest::GetParent | ApplyRequest::GetFormerParent(_) => self.server.read(parent),
            ApplyRequest::FindFormerParent(_) | ApplyRequest::GetSchema { .. } => Ok(Rc::default()),
            ApplyRequest::PatchParent(patch) => self.server.patch(parent, None, patch),
            ApplyRequest::Patch { .. } if is_refused => Err(403),
            ApplyRequest::Patch { body, .. } if !is_valid(self.server.get(id), body) => Err(422),
            ApplyRequest::DryRunCreate(body) if !is_valid(&Value::Null, body) => Err(422),
            ApplyRequest::DryRunCreate(body) => Ok(Rc::new(body.clone())),
            ApplyRequest::Patch { format: PatchFormat::Merge, purpose: Purpose::Probe | Purpose::Rehearsal, body } => {
                self.server.probe(id, body)
            }
            ApplyRequest::Patch { purpose: Purpose::Addition, .. } => self.server.read(id),
            ApplyRequest::Patch { format: PatchFormat::Json, purpose: Purpose::Write, body } => {
                self.server.replace_values(id, body)
            }
            ApplyRequest::Patch { format: PatchFormat::Apply, purpose: Purpose::Write, body } => {
                self.server.apply(id, MANAGER, body)
            }
            ApplyRequest::Patch { format: PatchFormat::Merge, purpose: Purpose::Write, body } => {
                self.server.patch(id, Some(MANAGER), body)
            }
            ApplyRequest::Patch { format: PatchFormat::Merge, purpose: Purpose::Repair, body } => {
                self.server.patch(id, Some("operator-repair"), body)
            }
            ApplyRequest::Delete(deletion) => {
                let preconditions = json!({"metadata": {"uid": deletion.uid, "resourceVersion": deletion.version}});
                let object = self.server.patch(id, None, &preconditions)?;
                if object["metadata"]["finalizers"].is_array() {
                    let deleted = json!({"metadata": {"deletionTimestamp": rfc3339(self.seconds())}});
                    return self.server.patch(id, None, &deleted);
                }
                self.server.delete(id);
                Ok(Rc::default())
            }
            ApplyRequest::Patch { .. } | ApplyRequest::DryRunDelete(_) => Err(403),
        }
    }

    /// Deletes a parent that has no finalizer left, and the objects that it owns.
    pub(super) fn collect_garbage(&mut self, index: usize) {
        let app = self.setup.app(index);
        let uid = self.parent(index)["metadata"]["uid"].clone();
        self.server.delete(&app.parent());
        for id in app.all_children().into_iter().chain([app.stranger()]) {
            if items(&self.server.get(&id)["metadata"]["ownerReferences"]).iter().any(|owner| owner["uid"] == uid) {
                self.server.delete(&id);
            }
        }
    }
}

fn parent_of(run: &Run) -> Id {
    Id { kind: Kind::Parent, key: run.cached.key().to_key() }
}

fn child(kind: usize, key: &Key) -> Id {
    Id { kind: Kind::ALL[kind], key: key.clone() }
}

/// False if `body` has an invalid `clusterIP`, or changes that of `stored`.
fn is_valid(stored: &Value, body: &Value) -> bool {
    let address = &body["spec"]["clusterIP"];
    address.is_null()
        || (*address != cluster_ip(INVALID_ADDRESS) && (stored.is_null() || stored["spec"]["clusterIP"] == *address))
}

fn is_write(run: &Run, request: &Request) -> bool {
    matches!(request, Request::DeletePod(..)) || target(run, request).is_some()
}

/// The watched object that `request` writes.
fn target(run: &Run, request: &Request) -> Option<Id> {
    #[allow(clippy::wildcard_enum_match_arm)] // the others are reads, dry runs, and about Pods
    match request {
        Request::PatchParent(_)
        | Request::PatchStatus(..)
        | Request::AddFinalizer { .. }
        | Request::RemoveFinalizers { .. }
        | Request::Child { request: ApplyRequest::PatchParent(_), .. } => Some(parent_of(run)),
        Request::Share { kind, key, .. }
        | Request::Child {
            kind,
            key,
            request: ApplyRequest::Delete(_) | ApplyRequest::Patch { purpose: Purpose::Write | Purpose::Repair, .. },
        } => Some(child(*kind, key)),
        _ => None,
    }
}
