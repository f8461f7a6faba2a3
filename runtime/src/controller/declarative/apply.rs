//! Implements `cx.apply_child`.

use super::applied::{AppliedChild, State};
use super::kinds::{ChildKind, Target};
use super::records::{ChildRecord, Seen};
use super::session::{Header, MAX_CONFLICTS, Pending, Revision, SendRequest, Session, decode};
use crate::api::PatchType;
use crate::controller::Context;
use crate::error::Error;
use crate::observe::Observed;
use informer_core::__private::{ChildStep, Desired, Stored, Verified};
use informer_core::controller::Child;
use informer_core::object::Meta;
use informer_core::selector::{FieldSelector, LabelSelector};
use informer_core::{DynamicObject, Obj, Object};
use serde_json::Value;

/// Enough for an adoption, a recreation and the conflicts.
const MAX_STEPS: u32 = 8 + MAX_CONFLICTS;

/// Implements `ContextExt::apply_child`. Nothing can be pruned until it succeeds, or finds its kind not installed.
pub fn apply_child<T: Object>(
    cx: &Context<T>,
    parent: &Obj<T>,
    child: Child,
    client: Box<dyn SendRequest>,
) -> Pending<'static, AppliedChild> {
    cx.scope.iter().for_each(|scope| scope.progress.lock().unapplied += 1);
    let is_alive = |latest: Obj<T>| latest.uid() == parent.uid() && !latest.metadata().is_terminating();
    start(Session::new(cx, parent, client), child, cx.get(&parent.key()).is_some_and(is_alive))
}

fn start(session: Result<Session, Error>, child: Child, parent_is_alive: bool) -> Pending<'static, AppliedChild> {
    Box::pin(async move {
        let session = session?;
        let apply = Apply::new(&session, child, parent_is_alive && !session.parent.is_terminating)?;
        let applied = match [apply.kind.cache(), &*session.primary].into_iter().find(|cache| cache.status().is_absent())
        {
            Some(cache) => Err(Error::NotInstalled(cache.scope().resource.to_string())),
            None => Ok(apply.run().await?),
        };
        session.scope.progress.lock().unapplied -= 1;
        applied
    })
}

struct Apply<'a> {
    session: &'a Session,
    desired: Desired,
    kind: &'a dyn ChildKind,
    index: usize,
    may_write: bool,
}

impl<'a> Apply<'a> {
    fn new(session: &'a Session, child: Child, may_write: bool) -> Result<Self, Error> {
        let (kinds, invalid) = (&session.state.kinds, |why: String| Error::Context(format!("invalid child: {why}")));
        let (mut desired, resource) =
            Desired::new(child, &session.parent, kinds.iter().map(|kind| kind.resource())).map_err(invalid)?;
        let Some(index) = kinds.iter().position(|kind| kind.resource() == resource && would_cache(&**kind, &desired))
        else {
            return Err(invalid(format!(
                "the namespace or selector of its informer excludes {} {}",
                resource.kind, desired.key
            )));
        };
        desired.selector = label_selector(&*kinds[index]);
        let apply = Apply { session, kind: &*kinds[index], desired, index, may_write };
        let (mut progress, Desired { key, fingerprint, .. }) = (session.scope.progress.lock(), &apply.desired);
        if progress.has_pruned {
            return Err(apply.error(Error::Context, "call prune_children after the last child"));
        }
        if progress.stated.entry((index, key.clone())).or_insert(*fingerprint) != fingerprint {
            return Err(apply.error(Error::Context, "this reconcile has already applied it with other contents"));
        }
        Ok(apply)
    }

    async fn run(self) -> Result<AppliedChild, Error> {
        let (key, cache) = (&self.desired.key, self.kind.cache());
        let last = self.record(|record| record.last.clone());
        let mut stored = match (self.kind.get(key), &last) {
            _ if cache.undecodable(key).is_some() => self.read().await?,
            (Some(cached), Some((seen, verified)))
                if seen.is(&*cached, cache) && verified.fingerprint == self.desired.fingerprint =>
            {
                return Ok(self.applied(State::Cached(cached), false));
            }
            (Some(cached), Some((seen, _))) if seen.is_after(&*cached) => self.read().await?,
            (Some(cached), _) => Stored::Cached(cached.to_json()?),
            (None, _) => Stored::Missing,
        };

        let (mut parent_confirmed, mut was_changed) = (false, false);
        for _ in 0..MAX_STEPS {
            let target = self.target(&stored);
            let verified = last.as_ref().filter(|(seen, _)| seen.has_uid(&target.uid)).map(|(_, verified)| *verified);
            let step = self.desired.next_step(&self.session.parent, &stored, verified, parent_confirmed);
            let (patch_type, body) = match step.map_err(|why| self.error(Error::NameTaken, &why))? {
                ChildStep::Done => {
                    let (Stored::Cached(live) | Stored::Read(live)) = stored else {
                        unreachable!("a missing child is applied")
                    };
                    self.verified(&target.uid, &target.version, live["metadata"]["generation"].as_i64(), was_changed);
                    return Ok(self.applied(State::Parsed(live), was_changed));
                }
                _ if !self.may_write => return Err(self.error(Error::TryAgain, "its parent is being deleted")),
                ChildStep::AwaitDeletion => {
                    return Err(self.error(Error::TryAgain, "it is being deleted, and is created again afterwards"));
                }
                ChildStep::Read => {
                    stored = self.read().await?;
                    continue;
                }
                ChildStep::ConfirmParent => {
                    self.session.confirm_parent().await?;
                    parent_confirmed = true;
                    continue;
                }
                ChildStep::Patch(body) => (PatchType::Merge, body),
                ChildStep::Apply(body) => (PatchType::Apply, body),
            };
            // The outcome may stay unknown.
            self.record(|record| record.last = None);
            stored = match self.session.patch(self.kind.resource(), key, patch_type, &body).await {
                Ok(response) if patch_type == PatchType::Apply => {
                    let Header::<Revision> { metadata } = decode(&response)?;
                    was_changed |= metadata.resource_version != target.version;
                    self.verified(&metadata.uid, &metadata.resource_version, metadata.generation, was_changed);
                    return Ok(self.applied(State::Response(response), was_changed));
                }
                Ok(response) => {
                    was_changed = true;
                    Stored::Read(decode(&response)?)
                }
                Err(error) if error.is_conflict() => self.read().await?,
                Err(error) if patch_type == PatchType::Apply && !target.uid.is_empty() => {
                    self.recreate(&target, error).await?
                }
                Err(error) => return Err(error),
            };
        }
        Err(self.error(Error::TryAgain, "another client keeps changing it"))
    }

    /// A response has the whole object, but using it would hide that later reconciles get only the metadata.
    fn applied(&self, state: State, was_changed: bool) -> AppliedChild {
        AppliedChild { state: if self.kind.is_metadata_only() { State::MetadataOnly } else { state }, was_changed }
    }

    /// Deletes the child if `error` is due to an immutable field. A 422 alone does not show that: the body may be invalid. But
    /// the server validates a create before it looks for an existing object.
    async fn recreate(&self, target: &Target, error: Error) -> Result<Stored, Error> {
        if !self.desired.may_recreate() || !matches!(&error, Error::Api(refused) if refused.status.code == 422) {
            return Err(error);
        }
        let mut verbs = self.session.verbs(self.kind.resource());
        verbs.dry_run = true;
        match self.session.send(verbs.create::<DynamicObject>(target.key.namespace(), &self.desired.body)?).await {
            Err(invalid) if !invalid.is_already_exists() => {
                let why = format!("{error}; it was not recreated, because a dry run failed: {invalid}");
                return Err(self.error(Error::Context, &why));
            }
            Ok(_) | Err(_) => self.session.confirm_parent().await?,
        }
        match self.session.delete(self.kind.resource(), target).await {
            Err(error) if !error.is_conflict() => Err(error),
            Ok(_) | Err(_) => self.read().await,
        }
    }

    async fn read(&self) -> Result<Stored, Error> {
        Ok(self.session.get(self.kind.resource(), &self.desired.key).await?.map_or(Stored::Missing, Stored::Read))
    }

    /// Has an empty uid and version if the child is missing.
    fn target(&self, stored: &Stored) -> Target {
        let metadata = match stored {
            Stored::Cached(live) | Stored::Read(live) => &live["metadata"],
            Stored::Missing => &Value::Null,
        };
        let [uid, version] = ["uid", "resourceVersion"].map(|name| metadata[name].as_str().unwrap_or_default().into());
        Target { key: self.desired.key.clone(), uid, version }
    }

    fn verified(&self, uid: &str, version: &str, generation: Option<i64>, was_changed: bool) {
        let Some(controller) = self.session.scope.shared.controller.upgrade() else { return };
        let (parent, seen) = (&self.session.parent, Seen::new(uid, version, self.kind.cache()));
        let began_flapping = self.record(|record| {
            record.last = Some((seen, Verified { fingerprint: self.desired.fingerprint, generation }));
            was_changed && record.count_write(controller.clock.now(), parent.generation)
        });
        if began_flapping {
            let (kind, child) = (&*self.kind.resource().kind, &self.desired.key);
            controller.observe(&Observed::ChildRewritten {
                controller: controller.name(),
                key: &parent.key,
                kind,
                child,
            });
        }
    }

    fn record<R>(&self, access: impl FnOnce(&mut ChildRecord) -> R) -> R {
        self.session
            .state
            .record(&self.session.parent.key, |record| access(record.child(self.index, &self.desired.key)))
    }

    fn error(&self, variant: fn(String) -> Error, why: &str) -> Error {
        variant(format!("cannot apply {} {}: {why}", self.kind.resource().kind, self.desired.key))
    }
}

/// A child outside its informer's scope would never be repaired or pruned.
fn would_cache(kind: &dyn ChildKind, Desired { key, body, .. }: &Desired) -> bool {
    let scope = kind.cache().scope();
    let labels = label_selector(kind);
    let fields = scope.field_selector.as_ref().and_then(|selector| selector.parse::<FieldSelector>().ok());
    kind.cache().covers(key.namespace())
        && labels.is_none_or(|selector| selector.matches_labels(|name| body["metadata"]["labels"][name].as_str()))
        && fields.iter().flat_map(FieldSelector::requirements).all(|requirement| {
            // The server may default a field that the body lacks.
            let value = requirement.field().split('.').fold(body, |value, name| &value[name]).as_str();
            value.is_none_or(|value| (value == requirement.value()) == requirement.is_equality())
        })
}

fn label_selector(kind: &dyn ChildKind) -> Option<LabelSelector> {
    kind.cache().scope().label_selector.as_ref()?.parse().ok()
}
