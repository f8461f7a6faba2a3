//! [`Call`]: one call of [`Apply`] against a [`Server`], whose requests, events and result are written down as JSON.

use super::server::Server;
use super::*;
use crate::children::created::Past;
use alloc::boxed::Box;
use informer_core::time::Time;

/// Runs before each request, of which it gets the index. It may change the server, or refuse the request.
pub(super) type Interference = Box<dyn FnMut(usize, &mut Server) -> Option<Refusal>>;

/// The circumstances of a call.
#[derive(Default)]
pub(super) struct Call {
    /// The cached child, if it differs from the server's.
    pub(super) cached: Option<Value>,
    pub(super) created: Option<Past>,
    pub(super) selector: Option<&'static str>,
    pub(super) interference: Option<Interference>,
}

impl Call {
    /// A call in which the request with this index is refused.
    pub(super) fn refusing(index: usize, refusal: Refusal) -> Self {
        let interference = move |sent, _: &mut Server| (sent == index).then(|| refusal.clone());
        Call { interference: Some(Box::new(interference)), ..Call::default() }
    }

    /// A call in which `change` precedes the request with this index.
    pub(super) fn racing(index: usize, change: impl Fn(&mut Server) + 'static) -> Self {
        let interference = move |sent, server: &mut Server| {
            if sent == index {
                change(server);
            }
            None
        };
        Call { interference: Some(Box::new(interference)), ..Call::default() }
    }

    pub(super) fn run(mut self, server: &mut Server, child: Child) -> Vec<Value> {
        let parent = DynamicObject::decode(server.parent.to_string().as_bytes(), &KINDS[1]).unwrap();
        let parent = Parent::new(&Obj::of(parent).unwrap(), "my operator".into()).unwrap();
        let resource = server.resource.clone();
        let mut desired = match Desired::new(child, &parent, [&resource].into_iter()) {
            Ok((desired, _)) => desired,
            Err(why) => return vec![json!({"invalid": why})],
        };
        desired.selector = self.selector.map(|selector| selector.parse().unwrap());
        desired.lease = Some(informer_core::object::Key::new("ns", "lease"));
        let fingerprint = desired.fingerprint;
        let (mode, created) = (server.mode, self.created);
        let setting =
            Setting { parent: &parent, parent_resource: &KINDS[1], resource: &resource, mode, lists: 1, created };
        let mut apply = Apply::new(setting, desired, server.memory.clone());

        let cached = self.cached.take().unwrap_or_else(|| server.child.clone());
        let object = DynamicObject::decode(cached.to_string().as_bytes(), &resource).ok().and_then(Obj::of);
        let entry = match (&object, server.deleted.take()) {
            (Some(object), _) => CacheEntry::Present { uid: object.uid(), version: object.version() },
            (None, Some(deleted)) => CacheEntry::Deleted(deleted),
            (None, None) => CacheEntry::Missing,
        };
        let mut step = apply.start(Time::ZERO, entry);
        let mut lines = vec![format!("hash {:016x}, fingerprint {fingerprint:016x}", apply.hash()).into()];
        server.requests.clear();
        let mut sent = 0;
        loop {
            server.memory = apply.memory().clone();
            lines.extend(apply.take_events().iter().map(describe_event));
            let request = match step {
                ApplyStep::Send(request) => request,
                ApplyStep::Done(Applied { was_changed, is_contested, .. }) => {
                    lines.push(format!("done, changed {was_changed}, contested {is_contested}").into());
                    return lines;
                }
                ApplyStep::Fail(failure) => {
                    lines.push(format!("{failure:?}").into());
                    return lines;
                }
            };
            lines.push(describe_request(&request));
            if let Some(parent_created) = apply.generates_secret_for() {
                lines.push(format!("generates for {parent_created}, renewal {}", apply.is_renewal).into());
            }
            let response = if request == ApplyRequest::ReadCache {
                ApplyResponse::Cached(cached.clone())
            } else {
                let refusal = self.interference.as_mut().and_then(|interfere| interfere(sent, server));
                sent += 1;
                respond(server, request, refusal)
            };
            step = apply.resume(Time::ZERO, response);
        }
    }
}

/// Adds what [`Server`] lacks: JSON patches, and the failures of writes to a child that has changed meanwhile.
fn respond(server: &mut Server, request: ApplyRequest, refusal: Option<Refusal>) -> ApplyResponse {
    let refused = |refusal| ApplyResponse::Server(Err(refusal));
    let is_gone = server.child.is_null();
    match (request, refusal) {
        (ApplyRequest::GetSchema { .. }, Some(_)) => ApplyResponse::Schema(None),
        (_, Some(refusal)) => refused(refusal),
        (ApplyRequest::Patch { format: PatchFormat::Merge | PatchFormat::Json, .. } | ApplyRequest::Delete(_), _)
            if is_gone =>
        {
            refused(Refusal::NotFound)
        }
        (ApplyRequest::Patch { body, .. }, _) if is_gone && body["metadata"]["uid"].is_string() => {
            refused(Refusal::Conflict)
        }
        (ApplyRequest::Delete(deletion), _)
            if server.child["metadata"]["resourceVersion"] != deletion.version || server.uid() != deletion.uid =>
        {
            refused(Refusal::Conflict)
        }
        (ApplyRequest::Patch { format: PatchFormat::Json, body, .. }, _) => {
            for operation in body.as_array().unwrap() {
                if let Some(value) = server.child.pointer_mut(text(&operation["path"])) {
                    *value = operation["value"].clone();
                }
            }
            ApplyResponse::Server(Ok(server.child.to_string().into_bytes()))
        }
        (request, None) => server.respond(request),
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "`Debug` describes the other variants")]
fn describe_request(request: &ApplyRequest) -> Value {
    match request {
        ApplyRequest::Patch { format, purpose, body } => json!({format!("{format:?} as {purpose:?}"): body}),
        ApplyRequest::DryRunCreate(object) => json!({"DryRunCreate": object}),
        ApplyRequest::PatchParent(patch) => json!({"PatchParent": patch}),
        ApplyRequest::GetFormerParent(former) => format!("GetFormerParent {} {}", former.resource, former.key).into(),
        ApplyRequest::GetSchema { max_age } => format!("GetSchema {}", max_age.as_secs()).into(),
        other => format!("{other:?}").into(),
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "`Debug` describes the other variants")]
fn describe_event(event: &ApplyEvent) -> Value {
    match event {
        ApplyEvent::Planned(PlannedWrite::Create { after }) => json!({"plans to create": after["spec"]}),
        ApplyEvent::Planned(PlannedWrite::Change { before, after }) => {
            json!({"plans to change": [before["spec"], after["spec"]]})
        }
        ApplyEvent::Planned(PlannedWrite::Recreate { before, after, .. }) => {
            json!({"plans to recreate": [before["spec"], after["spec"]]})
        }
        other => format!("{other:?}").into(),
    }
}
