//! Implements `cx.apply_child`.

use super::applied::{AppliedChild, ChildState, State};
use super::kinds::{Cached, ChildKind, Target};
use super::records::{ChildRecord, Seen, UpToDate};
use super::response::{Header, Revision, decode};
use super::session::{MAX_CONFLICTS, Pending, Session};
use crate::api::PatchType;
use crate::error::Error;
use crate::observe::{ChildAction, Observed};
use crate::sync::Arc;
use crate::sync::atomic::Ordering;
use informer_core::__private::{
    Carried, ChildStep, Desired, Known, Note, Query, Rehearsal, Rewrites, Rival, Stored, Verified,
};
use informer_core::Uid;
use informer_core::controller::Child;
use informer_core::selector::{FieldSelector, LabelSelector};
use informer_core::time::Duration;
use serde_json::Value;

/// Enough for an adoption, a repair or recreation, and the conflicts.
const MAX_STEPS: u32 = 12 + MAX_CONFLICTS;

/// How often to check whether a name has become free, if the object that has it is outside the informer's selector.
const NAME_POLL_INTERVAL: Duration = Duration::from_secs(10);

/// Starts a call. It is not generic, so that the future is not compiled in the user's crate.
pub(crate) fn start(
    session: Result<Session, Error>,
    child: Child,
    parent_is_alive: bool,
) -> Pending<'static, AppliedChild> {
    Box::pin(async move {
        let session = session?;
        let apply = Apply::new(&session, child, parent_is_alive && !session.parent.is_terminating)?;
        let applied = match [apply.kind.cache(), &*session.primary].into_iter().find(|cache| cache.status().is_absent())
        {
            Some(cache) => Err(Error::NotInstalled(cache.scope().resource.to_string())),
            None => Ok(apply.run().await?),
        };
        session.scope.progress().lock().unapplied -= 1;
        applied
    })
}

/// One call of `apply_child`.
pub(super) struct Apply<'a> {
    pub(super) session: &'a Session,
    pub(super) desired: Desired,
    pub(super) kind: &'a dyn ChildKind,
    index: usize,
    pub(super) may_write: bool,
    /// The child's record when the call began.
    last: Option<UpToDate>,
    /// That record is not outdated by a write.
    is_settled: bool,
    is_parent_confirmed: bool,
    has_written: bool,
    pub(super) was_changed: bool,
    pub(super) has_repaired: bool,
    /// The values in the parent's note about the child.
    noted: Option<Carried>,
    /// The child is a Job that is being recreated, so an earlier success does not count.
    pub(super) must_run: bool,
    /// The change of another client that this call repairs.
    rival: Option<Rival>,
    /// Why this call adopts the object.
    adoption: Option<String>,
    /// In a plan, the patches that this call would have sent.
    pub(super) rehearsal: Option<Rehearsal>,
}

/// How a call continues after a step.
pub(super) enum Next {
    Decide(Stored),
    Return(State),
}

impl<'a> Apply<'a> {
    fn new(session: &'a Session, child: Child, may_write: bool) -> Result<Self, Error> {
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
        if desired.success_note().is_some() && kind.is_metadata_only() {
            return Err(invalid("run_once needs the Job's status, but its informer caches only metadata".into()));
        }
        desired.selector = label_selector(kind);
        let apply = Apply {
            session,
            desired,
            kind,
            index,
            may_write,
            last: None,
            is_settled: false,
            is_parent_confirmed: false,
            has_written: false,
            was_changed: false,
            has_repaired: false,
            noted: None,
            must_run: false,
            rival: None,
            adoption: None,
            rehearsal: None,
        };
        apply.mark_as_stated()?;
        Ok(apply)
    }

    fn mark_as_stated(&self) -> Result<(), Error> {
        let mut progress = self.session.scope.progress().lock();
        if progress.has_pruned {
            return Err(self.error(Error::Context, "call prune_children after the last child"));
        }
        let fingerprint = self.desired.fingerprint;
        if *progress.stated.entry((self.index, self.desired.key.clone())).or_insert(fingerprint) != fingerprint {
            return Err(self.error(Error::Context, "this reconcile has already applied it with other contents"));
        }
        if self.desired.keeps_values() {
            progress.keeping_values.push((self.index, self.desired.key.clone()));
        }
        Ok(())
    }

    async fn run(mut self) -> Result<AppliedChild, Error> {
        let parent = &self.session.parent;
        if let Some(Note::Released(carried)) = parent.notes.get(parent, self.kind.resource(), &self.desired.key) {
            self.noted = Some(carried);
        }
        let state = self.converge().await?;
        if self.noted.is_some() && self.may_write {
            let name = Note::name(parent, self.kind.resource(), &self.desired.key);
            self.session.patch_parent(&Note::removal(parent, [name.as_str()])).await?;
        }
        let child = self.session.state.child_state(self.index, &self.desired.key, state);
        let is_contested = self.rival.is_some() && !self.has_written;
        let is_planned = self.was_changed && self.session.scope.plan_entry().is_some();
        let child = Arc::new(ChildState { is_contested, is_planned, ..child });
        self.session.scope.progress().lock().applied.push(Arc::clone(&child));
        Ok(AppliedChild { child, was_changed: self.was_changed })
    }

    async fn converge(&mut self) -> Result<State, Error> {
        let mut next = self.look_up().await?;
        for _ in 0..MAX_STEPS {
            next = match next {
                Next::Return(state) => return Ok(state),
                Next::Decide(stored) => self.step(stored).await?,
            };
        }
        Err(self.error(Error::TryAgain, "another client keeps changing it"))
    }

    /// Finds the child in the cache, unless that is known to be behind.
    async fn look_up(&mut self) -> Result<Next, Error> {
        if !self.desired.has_owner() {
            self.wait_for_changes();
        }
        let (last, is_unsettled, was_rejected) =
            self.record(|record| (record.last.clone(), record.is_unsettled, record.rejection.is_some()));
        self.last = last;
        self.is_settled = !is_unsettled;
        let cache = self.kind.cache();
        if was_rejected || cache.undecodable(&self.desired.key).is_some() {
            return self.read().await.map(Next::Decide);
        }
        let Some(cached) = self.kind.get(&self.desired.key) else { return Ok(Next::Decide(Stored::Missing)) };
        match self.last.as_ref().filter(|_| self.is_settled) {
            Some(UpToDate { seen, verified })
                if seen.is(&*cached, cache)
                    && verified.fingerprint == self.desired.fingerprint
                    && self.desired.success_note().is_none() =>
            {
                self.check_cached_owner(&*cached)?;
                Ok(Next::Return(State::Cached(cached)))
            }
            Some(last) if last.seen.is_after(&*cached) => self.read().await.map(Next::Decide),
            Some(_) | None => Ok(Next::Decide(Stored::Cached(cached.to_json()?))),
        }
    }

    async fn step(&mut self, stored: Stored) -> Result<Next, Error> {
        if let Some(job) = self.finished_job(&stored).await? {
            return Ok(Next::Return(State::Parsed(job)));
        }
        let target = Target::new(&self.desired.key, stored.object());
        self.carry(stored.object());
        let step = self.decide(&stored, &target)?;
        if let Some(plan) = self.session.scope.plan_entry()
            && step == ChildStep::Done
            && self.rehearsal.is_some()
        {
            return Box::pin(self.rehearse_change(plan, stored.object(), None)).await;
        }
        match step {
            ChildStep::Done => {
                if let Some(cached) = self.kind.get(&target.key)
                    && cached.identity().1.as_str() == target.version
                {
                    self.check_cached_owner(&*cached)?;
                }
                let generation = stored.object()["metadata"]["generation"].as_i64();
                self.finish(&target.uid, &target.version, generation)?;
                Ok(Next::Return(State::Parsed(stored.into_object())))
            }
            ChildStep::Read => self.read().await.map(Next::Decide),
            _ if !self.may_write => Err(self.error(Error::TryAgain, "its parent is being deleted")),
            ChildStep::AwaitDeletion => {
                self.note_carried_values().await?;
                self.poll_unless_cached()?;
                Err(self.error(Error::TryAgain, "it is being deleted, and is created again afterwards"))
            }
            ChildStep::ConfirmParent => {
                self.session.confirm_parent().await?;
                self.is_parent_confirmed = true;
                Ok(Next::Decide(stored))
            }
            ChildStep::Patch(body) => self.write(stored, &target, PatchType::Merge, body).await,
            ChildStep::JsonPatch(body) => self.write(stored, &target, PatchType::Json, body).await,
            ChildStep::Apply(body) => self.write(stored, &target, PatchType::Apply, body).await,
        }
    }

    /// Remembers the released values of an object, or gives them to the one that is about to be created.
    pub(super) fn carry(&mut self, live: &Value) {
        if !live.is_null() {
            let carried = self.desired.carried(&self.session.parent, live);
            self.record(|record| record.carried = carried);
        } else if let Some(carried) = self.record(|record| record.carried.clone()).or_else(|| self.noted.clone()) {
            self.desired.start_with(&carried);
        }
    }

    /// Only the parent can keep the values over a restart between the delete and the create.
    pub(super) async fn note_carried_values(&mut self) -> Result<(), Error> {
        let carried =
            self.record(|record| record.carried.clone()).filter(|carried| self.noted.as_ref() != Some(carried));
        let Some(note) = carried.as_ref().and_then(|carried| self.desired.carrying_note(carried)) else {
            return Ok(());
        };
        self.session.patch_parent(&note.patch(&self.session.parent, self.kind.resource(), &self.desired.key)).await?;
        self.noted = carried;
        Ok(())
    }

    fn decide(&self, stored: &Stored, target: &Target) -> Result<ChildStep, Error> {
        let primary = &self.session.primary;
        let is_parent = |uid: &str| {
            let uid = Uid::new(uid);
            primary.keys().iter().any(|key| primary.has_object(key, Some(&uid)) && primary.undecodable(key).is_none())
        };
        let last = self.last.as_ref().filter(|last| last.seen.has_uid(&target.uid));
        let known = Known {
            verified: last.filter(|_| self.is_settled).map(|last| last.verified),
            was_applied: last.is_some(),
            is_parent_confirmed: self.is_parent_confirmed,
            is_parent: &is_parent,
        };
        self.desired.next_step(&self.session.parent, stored, known).or_else(|why| {
            // No event of this kind shows that the parent which holds an ownerless child is gone.
            if stored.object()["metadata"]["ownerReferences"].is_null() && !self.desired.has_owner() {
                self.poll()?;
            }
            self.poll_unless_cached()?;
            Err(self.error(Error::NameTaken, &why))
        })
    }

    async fn write(&mut self, stored: Stored, target: &Target, kind: PatchType, body: Value) -> Result<Next, Error> {
        if let Some(plan) = self.session.scope.plan_entry() {
            return Box::pin(self.rehearse(plan, stored, kind, body)).await;
        }
        if !self.has_written && self.must_delay_repair(&stored, target)? {
            return match (stored.into_object(), &self.rival) {
                (Value::Null, Some(rival)) => {
                    Err(self
                        .error(Error::TryAgain, &format!("{rival} again and again, so it is created after a delay")))
                }
                (live, _) => Ok(Next::Return(State::Parsed(live))),
            };
        }
        if self.adoption.is_none() && !target.uid.is_empty() {
            let was_applied = self.last.as_ref().is_some_and(|last| last.seen.has_uid(&target.uid));
            self.adoption = self.desired.adoption(&self.session.parent, stored.object(), was_applied);
        }
        self.has_written = true;
        self.session.scope.progress().lock().is_untouched = false;
        // The outcome may stay unknown.
        self.record(|record| record.is_unsettled = true);
        match self.session.patch(self.kind.resource(), &self.desired.key, kind, &body).await {
            Ok(response) if kind == PatchType::Apply => {
                let Header::<Revision> { metadata } = decode(&response)?;
                self.was_changed |= metadata.resource_version != target.version;
                self.finish(&metadata.uid, &metadata.resource_version, metadata.generation)?;
                Ok(Next::Return(State::Response(response)))
            }
            Ok(response) => {
                self.was_changed = true;
                Ok(Next::Decide(Stored::Read(decode(&response)?)))
            }
            Err(error) if error.is_conflict() => {
                self.adoption.take_if(|_| !self.was_changed);
                self.read().await.map(Next::Decide)
            }
            Err(Error::Api(rejected)) if kind == PatchType::Apply && !rejected.causes.is_empty() => match stored {
                Stored::Missing => Err(Error::Api(rejected)),
                Stored::Cached(_) => self.read().await.map(Next::Decide),
                Stored::Read(live) => Box::pin(self.resolve(&live, &body, rejected)).await,
            },
            Err(error) => Err(error),
        }
    }

    /// True if another client keeps undoing this repair. The key then runs again when the next one is due.
    fn must_delay_repair(&mut self, stored: &Stored, target: &Target) -> Result<bool, Error> {
        let is_unchanged = |last: &UpToDate| {
            last.verified.fingerprint == self.desired.fingerprint
                && (target.uid.is_empty() || last.seen.has_uid(&target.uid))
        };
        if !self.last.as_ref().is_some_and(is_unchanged) {
            return Ok(false);
        }
        let rival = self.desired.rival(&self.session.parent, stored.object());
        let controller = self.session.controller()?;
        let delay = self.record(|record| record.writes.as_ref()?.delay(controller.now(), &rival));
        self.rival = Some(rival);
        if let Some(delay) = delay {
            controller.enqueue_after(self.session.parent.key.clone(), delay);
        }
        Ok(delay.is_some())
    }

    /// Records that the child is up to date, and reports what this call did to it.
    fn finish(&mut self, uid: &str, version: &str, generation: Option<i64>) -> Result<(), Error> {
        let seen = Seen::new(uid, version, self.kind.cache());
        let verified = Verified { fingerprint: self.desired.fingerprint, generation };
        self.record(|record| {
            record.last = Some(UpToDate { seen, verified });
            record.is_unsettled = false;
            record.rejection = None;
            record.spared = None;
        });
        if let Some(reason) = self.adoption.take() {
            self.session.report(ChildAction::Adopted, self.kind.resource(), &self.desired.key, reason);
        }
        if self.was_changed { self.count_write() } else { Ok(()) }
    }

    fn count_write(&mut self) -> Result<(), Error> {
        let controller = self.session.controller()?;
        let parent = &self.session.parent;
        let rival = self.rival.take();
        let description = rival.as_ref().map(Rival::to_string);
        let is_newly_flagged = self.record(|record| {
            let writes = Rewrites::add(record.writes.take(), controller.now(), parent.generation, rival);
            record.writes.insert(writes).is_newly_flagged()
        });
        if is_newly_flagged {
            controller.observe(&Observed::ChildRewritten {
                controller: controller.name(),
                key: &parent.key,
                kind: &self.kind.resource().kind,
                child: &self.desired.key,
                rival: description.as_deref(),
            });
        }
        Ok(())
    }

    /// `cached` is a state that is known to have its owner reference on the server.
    fn check_cached_owner(&self, cached: &dyn Cached) -> Result<(), Error> {
        let is_hidden = self.desired.has_owner() && !cached.has_controller();
        if is_hidden && !self.kind.lacks_owners().swap(true, Ordering::Relaxed) {
            self.session.controller()?.observe(&Observed::Ignored(&format!(
                "{}: the cached type or its transform drops ownerReferences, so these children are not pruned, and \
                 their changes run no reconcile",
                self.kind.resource()
            )));
        }
        Ok(())
    }

    pub(super) async fn read(&self) -> Result<Stored, Error> {
        // The object may turn out not to be ours.
        self.wait_for_changes();
        let live = self.session.get(self.kind.resource(), &self.desired.key).await?;
        Ok(live.map_or(Stored::Missing, Stored::Read))
    }

    /// Runs the parent again when the object of this name changes, whatever owner it has.
    fn wait_for_changes(&self) {
        if !self.session.scope.progress().lock().has_ended {
            self.kind.waiting().lock().register(&self.session.parent.key, Query::Key(self.desired.key.clone()));
        }
    }

    fn poll_unless_cached(&self) -> Result<(), Error> {
        if self.kind.get(&self.desired.key).is_some() { Ok(()) } else { self.poll() }
    }

    fn poll(&self) -> Result<(), Error> {
        self.session.controller()?.enqueue_after(self.session.parent.key.clone(), NAME_POLL_INTERVAL);
        Ok(())
    }

    pub(super) fn record<R>(&self, access: impl FnOnce(&mut ChildRecord) -> R) -> R {
        self.session
            .state
            .record(&self.session.parent.key, |record| access(record.child(self.index, &self.desired.key)))
    }

    pub(super) fn error(&self, variant: fn(String) -> Error, why: &str) -> Error {
        variant(format!("cannot apply {} {}: {why}", self.kind.resource().kind, self.desired.key))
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
