//! Implements `cx.apply_child`: drives the core's [`Apply`], and reports what it has done.

use super::applied::{AppliedChild, ChildContent, ChildState};
use super::kinds::{Cached, ChildKind};
use super::records::ChildRecord;
use super::requests::Requests;
use super::rollout::require_slot;
use super::rollout_repairs::replace_stuck_pod;
use super::session::{Pending, Session};
use crate::error::Error;
use crate::observe::{ChildAction, Observed};
use crate::sync::Arc;
use crate::sync::atomic::Ordering;
use informer_core::__private::{Alteration, ChildWrite, RolloutEvent, child_id};
use informer_core::__private::{
    Applied, Apply, ApplyEvent, ApplyFailure, ApplyMode, ApplyRequest, ApplyResponse, ApplyStep,
};
use informer_core::__private::{CacheEntry, ChildObject, Desired, Effect, ObjectName, PlannedWrite, Query, Setting};
use informer_core::operator::Child;
use informer_core::selector::{FieldSelector, LabelSelector};
use informer_core::time::Duration;
use informer_core::{Escaped, Key};
use serde_json::Value;

/// How often to check whether a name has become free, if no event would show it.
const NAME_POLL_INTERVAL: Duration = Duration::from_secs(10);

/// Starts a call. It is not generic, so that the future is not compiled in the user's crate.
pub(crate) fn start(
    session: Result<Session, Error>,
    child: Child,
    parent_is_alive: bool,
) -> Pending<'static, AppliedChild> {
    Box::pin(async move {
        let session = session?;
        let applied = apply(&session, child, parent_is_alive).await;
        applied.inspect_err(|error| session.scope.progress().lock().fail(error))
    })
}

async fn apply(session: &Session, child: Child, parent_is_alive: bool) -> Result<AppliedChild, Error> {
    let (mut call, desired) = Call::new(session, child)?;
    let mode = match session.scope.plan_entry() {
        _ if !parent_is_alive || session.parent.is_terminating => ApplyMode::ReadOnly,
        Some(_) => ApplyMode::Plan,
        None => ApplyMode::Write,
    };
    let applied = match [call.kind.cache(), &*session.primary].into_iter().find(|cache| cache.status().is_absent()) {
        Some(cache) => Err(Error::NotInstalled(cache.scope().resource.to_string())),
        None => {
            let applied = call.run(desired, mode).await?;
            replace_stuck_pod(session, &applied.child).await?;
            Ok(applied)
        }
    };
    if applied.is_ok() {
        session.read_schema_if_due(call.kind).await;
    }
    session.scope.progress().lock().unapplied -= 1;
    applied
}

/// One call of `apply_child`.
struct Call<'a> {
    session: &'a Session,
    kind: &'a dyn ChildKind,
    /// Of `kind`, among the controller's.
    index: usize,
    key: Key,
    has_owner: bool,
    requests: Requests<'a>,
}

impl<'a> Call<'a> {
    fn new(session: &'a Session, child: Child) -> Result<(Self, Desired), Error> {
        let kinds = &session.state.kinds;
        let invalid = |why: String| Error::Context(format!("invalid child: {why}"));
        let (mut desired, resource) =
            Desired::new(child, &session.parent, kinds.iter().map(|kind| kind.resource())).map_err(invalid)?;
        let Some(index) = kinds.iter().position(|kind| kind.resource() == resource && would_cache(&**kind, &desired))
        else {
            return Err(invalid(format!(
                "the namespace or selector of its informer excludes {} {}",
                resource.kind, desired.key
            )));
        };
        let kind = &*kinds[index];
        if desired.runs_once() && kind.is_metadata_only() {
            return Err(invalid("run_once needs the Job's status, but its informer caches only metadata".into()));
        }
        desired.selector = label_selector(kind);
        let call = Call {
            session,
            kind,
            index,
            key: desired.key.clone(),
            has_owner: desired.has_owner(),
            requests: Requests::new(session, kind),
        };
        call.mark_as_stated(&desired)?;
        Ok((call, desired))
    }

    fn mark_as_stated(&self, desired: &Desired) -> Result<(), Error> {
        let mut progress = self.session.scope.progress().lock();
        if progress.has_pruned {
            return Err(self.error(Error::Context, "call prune_children after the last child"));
        }
        let is_first = !progress.stated.contains_key(&(self.index, self.key.clone()));
        if *progress.stated.entry((self.index, self.key.clone())).or_insert(desired.fingerprint) != desired.fingerprint
        {
            return Err(self.error(Error::Context, "this reconcile has already applied it with other contents"));
        }
        if desired.keeps_values() {
            progress.keeping_values.push((self.index, self.key.clone()));
        }
        drop(progress);
        if is_first && self.session.state.policy.is_some() { self.refuse_churn(desired) } else { Ok(()) }
    }

    fn refuse_churn(&self, desired: &Desired) -> Result<(), Error> {
        if self.record(|record| record.churn.admit(desired.fingerprint, self.session.parent.generation)) {
            return Ok(());
        }
        let why = "each reconcile gives it other contents; a generated value needs Child::create_only";
        Err(self.error(Error::TryAgain, why))
    }

    async fn run(&mut self, desired: Desired, mode: ApplyMode) -> Result<AppliedChild, Error> {
        if !self.has_owner {
            self.wait_for_changes();
        }
        let session = self.session;
        let protects_data = session.state.policy.is_some();
        let created = protects_data.then(|| session.state.record(&session.parent.key, |record| record.created.clone()));
        let setting = Setting {
            parent: &session.parent,
            parent_resource: &session.primary.scope().resource,
            resource: self.kind.resource(),
            mode,
            lists: self.kind.cache().status().lists.load(Ordering::Relaxed),
            created: created.as_ref(),
        };
        let (memory, deleted) = self.record(|record| (record.memory.clone(), record.deleted.take()));
        let cached = self.kind.get(&self.key);
        let mut machine = Apply::new(setting, desired, memory);
        let entry = self.cache_entry(cached.as_deref(), deleted.as_deref())?;
        let mut step = machine.start(session.controller()?.now(), entry);
        loop {
            let events = machine.take_events();
            for event in &events {
                if let ApplyEvent::Writing(alteration) = event
                    && let Err(error) = self.require_slot(machine.hash(), *alteration).await
                {
                    // Nothing was written, so the last state of a deleted child is still needed.
                    self.record(|record| record.deleted = record.deleted.take().or(deleted));
                    return Err(error);
                }
            }
            self.record(|record| record.memory.clone_from(machine.memory()));
            for event in events {
                self.handle(event)?;
            }
            let response = match step {
                ApplyStep::Done(applied) => return self.finish(applied, cached),
                ApplyStep::Fail(failure) => return Err(self.fail(failure)),
                ApplyStep::Send(ApplyRequest::ReadCache) => {
                    ApplyResponse::Cached(cached.as_ref().map_or(Ok(Value::Null), |cached| cached.to_json())?)
                }
                ApplyStep::Send(request) => {
                    if request == ApplyRequest::GetChild {
                        // The object may turn out not to be ours.
                        self.wait_for_changes();
                    }
                    self.requests.send(&self.key, request).await
                }
            };
            step = machine.resume(session.controller()?.now(), response);
        }
    }

    async fn require_slot(&self, hash: u64, alteration: Alteration) -> Result<(), Error> {
        let Session { parent, state, .. } = self.session;
        let Some(fleet) = &state.fleet else { return Ok(()) };
        let id = child_id(&parent.key, self.kind.resource(), &self.key);
        let earlier = fleet.state_of(&parent.key).filter(|state| state.completed != fleet.rules.revision());
        require_slot(self.session, RolloutEvent::Write(ChildWrite { id, hash, alteration })).await?;

        let is_upgrade = earlier.is_some_and(|state| !state.notes.has_kind(self.kind.resource()));
        let is_created = alteration == Alteration::Create && self.has_owner;
        if is_created && fleet.is_new_kind(self.index, self.kind, &parent.manager, is_upgrade)? {
            let kind = &self.kind.resource().kind;
            tracing::warn!(
                "revision {} gives {} its first {kind}; if the previous release does not declare that kind, a rollback leaves it",
                fleet.rules.revision(),
                Escaped(&parent.key),
            );
        }
        Ok(())
    }

    fn cache_entry<'c>(
        &self,
        cached: Option<&'c dyn Cached>,
        deleted: Option<&dyn Cached>,
    ) -> Result<CacheEntry<'c>, Error> {
        Ok(match (cached.map(Cached::identity), deleted) {
            _ if self.kind.cache().undecodable(&self.key).is_some() => CacheEntry::Undecodable,
            (Some((uid, version)), _) => CacheEntry::Present { uid, version },
            (None, Some(deleted)) => CacheEntry::Deleted(deleted.to_json()?),
            (None, None) => CacheEntry::Missing,
        })
    }

    fn handle(&self, event: ApplyEvent) -> Result<(), Error> {
        let session = self.session;
        let resource = self.kind.resource();
        match event {
            ApplyEvent::Writing(_) => session.scope.progress().lock().is_untouched = false,
            ApplyEvent::Adopted(reason) => session.report(ChildAction::Adopted, resource, &self.key, reason),
            ApplyEvent::Repaired(reason) => session.report(ChildAction::Repaired, resource, &self.key, reason),
            ApplyEvent::Recreated(reason) => session.report(ChildAction::Recreated, resource, &self.key, reason),
            ApplyEvent::Rewritten(rival) => {
                let controller = session.controller()?;
                controller.observe(&Observed::ChildRewritten {
                    controller: controller.name(),
                    key: &session.parent.key,
                    kind: &resource.kind,
                    child: &self.key,
                    rival: rival.as_deref(),
                });
            }
            ApplyEvent::HasExisted { name, text } => {
                session.state.record(&session.parent.key, |record| record.created.insert(&session.parent, name, text));
            }
            ApplyEvent::Warning(warning) => tracing::warn!("{}", Escaped(&warning)),
            ApplyEvent::RunAfter(delay) => self.run_parent_after(delay),
            ApplyEvent::NameNotWatched => self.run_parent_after(NAME_POLL_INTERVAL),
            ApplyEvent::Planned(write) => self.record_in_plan(&write),
            ApplyEvent::Unchecked => {
                self.mark_incomplete(&format!(
                    "the dry run of {} failed: {}",
                    self.name(),
                    self.requests.last_status()
                ));
            }
            ApplyEvent::UncheckedNulls => {
                self.mark_incomplete(&format!("a dry run cannot show how the nulls in {} are stored", self.name()));
            }
        }
        Ok(())
    }

    fn record_in_plan(&self, write: &PlannedWrite) {
        let effect = match write {
            PlannedWrite::Create { after } => Effect::Create { after },
            PlannedWrite::UnknownChange => Effect::UnknownChange,
            PlannedWrite::Change { before, after } => Effect::Change { before, after },
            PlannedWrite::Recreate { before, after, dependents } => {
                Effect::Recreate { before, after, dependents: *dependents }
            }
        };
        if let Some(plan) = self.session.scope.plan_entry() {
            plan.record_write(&self.name(), effect);
        }
    }

    fn mark_incomplete(&self, reason: &str) {
        if let Some(plan) = self.session.scope.plan_entry() {
            plan.mark_incomplete(reason);
        }
    }

    fn finish(&self, applied: Applied, cached: Option<Box<dyn Cached>>) -> Result<AppliedChild, Error> {
        let Applied { object, was_changed, is_contested } = applied;
        self.record(|record| record.spared = None);
        let state = match (object, cached) {
            (ChildObject::Cached, Some(cached)) => {
                self.check_cached_owner(&*cached)?;
                ChildContent::Cached(cached)
            }
            (ChildObject::Cached, None) => ChildContent::Parsed(Value::Null),
            (ChildObject::Parsed(object), cached) => {
                let metadata = &object["metadata"];
                let is_same = |cached: &dyn Cached| metadata["resourceVersion"] == cached.identity().1.as_str();
                if let Some(cached) = cached
                    .filter(|cached| is_same(&**cached) && metadata["ownerReferences"].is_array() && !is_contested)
                {
                    self.check_cached_owner(&*cached)?;
                }
                ChildContent::Parsed(object)
            }
            (ChildObject::Response(body), _) => ChildContent::Response(body),
        };
        let child = self.session.state.child_state(self.index, &self.key, state);
        let is_planned = was_changed && self.session.scope.plan_entry().is_some();
        let child = Arc::new(ChildState { is_contested, is_planned, ..child });
        if was_changed {
            child.note_change();
        }
        self.session.scope.progress().lock().applied.push(Arc::clone(&child));
        Ok(AppliedChild { child, was_changed })
    }

    fn fail(&mut self, failure: ApplyFailure) -> Error {
        let is_name_in_use = matches!(failure, ApplyFailure::NameTaken(_) | ApplyFailure::Terminating);
        // The object may be outside the informer's selector.
        if is_name_in_use && self.kind.get(&self.key).is_none() {
            self.run_parent_after(NAME_POLL_INTERVAL);
        }
        match failure {
            ApplyFailure::Request => self.requests.take_last_error(),
            ApplyFailure::Refused(advice) => {
                let mut error = self.requests.take_apply_error();
                if let (Error::Api(refused), Some(advice)) = (&mut error, advice) {
                    refused.advice = Some(advice);
                }
                error
            }
            ApplyFailure::NotRecreated(why) => self.not_recreated(why),
            ApplyFailure::InvalidReplacement => {
                let why = format!("a dry run failed: {}", self.requests.take_last_error());
                self.not_recreated(&why)
            }
            ApplyFailure::NameTaken(why) => self.error(Error::NameTaken, &why),
            ApplyFailure::Terminating => {
                self.error(Error::TryAgain, "it is being deleted, and is created again afterwards")
            }
            ApplyFailure::Lost { permission } => self.lost(&permission),
            ApplyFailure::ParentChanged => self.session.parent_changed(),
            ApplyFailure::TryAgain(why) => self.error(Error::TryAgain, &why),
            ApplyFailure::BadResponse => self.error(Error::Context, "the response is not an object"),
        }
    }

    fn lost(&self, permission: &str) -> Error {
        let parents = &self.session.primary.scope().resource;
        let parent = &self.session.parent.key;
        let group = if parents.group.is_empty() { String::new() } else { format!(".{}", parents.group) };
        let namespace = if parents.namespaced { format!(" -n {}", parent.namespace()) } else { String::new() };
        let command =
            format!("kubectl annotate --overwrite {}{group} {}{namespace} {permission}", parents.plural, parent.name());
        let why = format!(
            "it is missing, and a new one would not have its data; restore it, or allow a new one with `{command}`"
        );
        self.error(Error::Context, &why)
    }

    fn not_recreated(&mut self, why: &str) -> Error {
        let refused = self.requests.take_apply_error();
        self.error(Error::Context, &format!("{refused}; it was not recreated, because {why}"))
    }

    /// `cached` is a state that is known to have its owner reference on the server.
    fn check_cached_owner(&self, cached: &dyn Cached) -> Result<(), Error> {
        let is_hidden = self.has_owner && !cached.has_controller();
        if is_hidden && !self.kind.lacks_owners().swap(true, Ordering::Relaxed) {
            self.session.controller()?.observe(&Observed::Ignored(&format!(
                "{}: the cached type or its transform drops ownerReferences, so these children are not pruned, and \
                 their changes run no reconcile",
                self.kind.resource()
            )));
        }
        Ok(())
    }

    /// Runs the parent again when the object of this name changes, whatever owner it has.
    fn wait_for_changes(&self) {
        if !self.session.scope.progress().lock().has_ended {
            self.kind.waiting().lock().register(&self.session.parent.key, Query::Key(self.key.clone()));
        }
    }

    fn run_parent_after(&self, delay: Duration) {
        if let Some(controller) = self.session.scope.controller() {
            controller.enqueue_after(self.session.parent.key.clone(), delay);
        }
    }

    fn record<R>(&self, access: impl FnOnce(&mut ChildRecord) -> R) -> R {
        self.session.state.record(&self.session.parent.key, |record| access(record.child(self.index, &self.key)))
    }

    fn name(&self) -> ObjectName {
        ObjectName::new(self.kind.resource(), self.key.clone())
    }

    fn error(&self, variant: fn(String) -> Error, why: &str) -> Error {
        variant(format!("cannot apply {} {}: {why}", self.kind.resource().kind, self.key))
    }
}

/// A child outside its informer's scope would never be repaired or pruned.
fn would_cache(kind: &dyn ChildKind, desired: &Desired) -> bool {
    let body = desired.initial();
    let scope = kind.cache().scope();
    let labels = label_selector(kind);
    let fields = scope.field_selector.as_ref().and_then(|selector| selector.parse::<FieldSelector>().ok());
    kind.cache().covers(desired.key.namespace())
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
