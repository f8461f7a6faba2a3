//! Implements `cx.prune_children`, `cx.delete_children` and `cx.skip_child`.

use super::host::Reconcile;
use super::kinds::Unwanted;
use super::policy::Policy;
use super::progress::Progress;
use super::readiness::Workloads;
use super::records::{ChildRecord, Spared};
use super::rollout::{end_complete, require_slot};
use super::session::{Deleted, MAX_CONFLICTS, Pending, Session};
use crate::api::PatchType;
use crate::error::Error;
use crate::observe::ChildAction;
use informer_core::__private::{
    ConfirmedParent, Deletion, Leftover, Note, Proof, Retention, RolloutEvent, Stored, is_workload,
};
use informer_core::{Key, Resource};
use std::collections::BTreeSet;

// A future is compiled in the crate that boxes it. These are not generic, so that this is not the user's crate.
pub(crate) fn start_pruning(session: Result<Session, Error>) -> Pending<'static, ()> {
    Box::pin(async move {
        let session = session?;
        if session.state.policy.is_some() {
            return Err(Error::Context("remove the call of prune_children: End::complete prunes".into()));
        }
        prune(&session).await
    })
}

pub(crate) fn start_deleting(session: Result<Session, Error>) -> Pending<'static, ()> {
    Box::pin(async move {
        let session = session?;
        delete_all(&session).await.inspect_err(|error| session.scope.progress().lock().fail(error))
    })
}

/// Implements `cx.skip_child`.
pub(crate) fn skip_child(scope: Option<&dyn Reconcile>, resource: &Resource, child: &Key) -> Result<(), Error> {
    let refused = |why: &str| Error::Context(format!("cannot skip {resource} {child}: {why}"));
    let scope = scope.ok_or_else(|| refused("the context has no controller; use informer-testkit"))?;
    let state = scope.state();
    let mut kinds = state.iter().flat_map(|state| &state.kinds).map(|kind| kind.resource()).enumerate();
    let mut progress = scope.progress().lock();
    let problem = match kinds.find(|(_, managed)| is_same_resource(managed, resource)) {
        None => "declare its kind with Controller::manages_kind",
        Some(_) if progress.has_pruned => "call prune_children after the last child",
        Some((_, managed)) if managed.namespaced && child.namespace().is_empty() => "its key needs a namespace",
        Some((index, managed)) => {
            let namespace = if managed.namespaced { child.namespace() } else { "" };
            progress.skipped.insert((index, Key::new(namespace, child.name())));
            return Ok(());
        }
    };
    // As after a failed apply, nothing is pruned even if the caller ignores the error.
    progress.unapplied += 1;
    let error = refused(problem);
    progress.fail(&error);
    Err(error)
}

pub(super) async fn prune(session: &Session) -> Result<(), Error> {
    // A parent that waits has not applied the children after `may_roll_out`.
    let is_waiting = session.scope.progress().lock().awaits_rollout();
    if session.parent.is_terminating || is_waiting {
        return Ok(());
    }
    let mut pruning = Pruning { session, parent: None };
    pruning.delete_unwanted().await?;
    // A reconciler that has forgotten one child may have forgotten the Jobs of these notes too.
    if session.scope.progress().lock().leftover.is_none() {
        pruning.remove_unwanted_notes().await?;
        pruning.forget_deleted();
    }
    session.scope.progress().lock().has_finished_pruning = true;
    let has_rollout = session.state.policy.is_some() || session.scope.progress().lock().has_called_may_roll_out;
    if has_rollout { end_complete(session).await } else { Ok(()) }
}

async fn delete_all(session: &Session) -> Result<(), Error> {
    let Some(parent) = session.parent.confirm_deletion() else {
        return Err(Error::Context(format!("{} is not being deleted; use prune_children", session.parent.key)));
    };
    session.scope.progress().lock().stated.clear();
    let mut pruning = Pruning { session, parent: Some(parent) };
    match pruning.delete_unwanted().await? {
        Some(child) => Err(Error::TryAgain(format!("waiting for {child}, which is being deleted"))),
        None => Ok(()),
    }
}

/// Several informers, perhaps of different API versions, can hold the same object.
fn is_same_resource(one: &Resource, other: &Resource) -> bool {
    one.group == other.group && one.plural == other.plural
}

impl Progress {
    fn wanted(&self) -> impl Iterator<Item = &(usize, Key)> {
        self.stated.keys().chain(&self.skipped)
    }

    fn is_wanted(&self, child: &(usize, Key)) -> bool {
        self.stated.contains_key(child) || self.skipped.contains(child)
    }
}

/// One call of `prune_children` or `delete_children`.
struct Pruning<'a> {
    session: &'a Session,
    /// Set once the parent is confirmed.
    parent: Option<ConfirmedParent>,
}

/// An unwanted object and the first decision about it.
struct PruneCandidate {
    /// The index of its kind.
    kind: usize,
    key: Key,
    uid: String,
    stored: Stored,
    decision: Leftover,
}

impl Pruning<'_> {
    /// Names a child that is not gone yet, if there is one. One that cannot be deleted does not keep the others.
    async fn delete_unwanted(&mut self) -> Result<Option<String>, Error> {
        let mut candidates = Vec::new();
        for (kind, unwanted) in self.unwanted()? {
            candidates.extend(self.examine(kind, unwanted).await?);
        }
        // Also for a child that is going to be retained, so that a release which has forgotten it stops at the first parents.
        if candidates.iter().any(|candidate| matches!(candidate.decision, Leftover::Delete(_))) {
            require_slot(self.session, RolloutEvent::Prune).await?;
        }
        if let Some(policy) = self.session.state.policy.as_ref().filter(|_| !self.session.parent.is_terminating) {
            candidates = self.without_retained(policy, candidates)?;
        }
        if candidates.iter().any(|candidate| matches!(candidate.decision, Leftover::Delete(_))) {
            self.confirm().await?;
        }
        let mut result = Ok(());
        let mut remaining = None;
        for candidate in candidates {
            let name = format!("{} {}", self.resource(candidate.kind).kind, candidate.key);
            match self.settle(candidate).await {
                Ok(Deleted::Gone) => {}
                Ok(Deleted::Terminating) => remaining = Some(name),
                Err(error) => result = result.and(Err(error)),
            }
        }
        result.map(|()| remaining)
    }

    /// Takes out the children that hold data or that Pods may still use, and records one that needs a person.
    fn without_retained(&self, policy: &Policy, candidates: Vec<PruneCandidate>) -> Result<Vec<PruneCandidate>, Error> {
        if candidates.is_empty() {
            return Ok(candidates);
        }
        let scope = &self.session.scope;
        let holds_data = |candidate: &PruneCandidate| {
            let resource = self.resource(candidate.kind);
            Retention::of_child(resource, candidate.stored.object()) == Retention::HoldsData
                && !policy.prunable.iter().any(|allowed| is_same_resource(allowed, resource))
        };
        // Data that stays may need the configuration, such as its password.
        // A plan deletes nothing, so it would wait for ever for a workload that it prunes.
        let has_users = candidates.iter().any(|candidate| {
            let has_pods = is_workload(self.resource(candidate.kind)) && scope.plan_entry().is_none();
            let is_going = matches!(candidate.decision, Leftover::Delete(_) | Leftover::AwaitDeletion);
            is_going && (holds_data(candidate) || has_pods)
        });
        let workloads = Workloads::of(&**scope, &self.session.state);
        let mut pruned = Vec::new();
        for candidate in candidates {
            let resource = self.resource(candidate.kind);
            let name = candidate.key.name();
            let why = match Retention::of(resource) {
                _ if !matches!(candidate.decision, Leftover::Delete(_)) => None,
                _ if holds_data(&candidate) => Some("it may hold data; delete it if it is no longer needed".into()),
                Retention::WhileInUse if has_users || !workloads.are_ready()? => continue,
                Retention::WhileInUse => workloads.user_of(resource, name).map(|user| format!("{user} requires it")),
                Retention::HoldsData | Retention::None => None,
            };
            let Some(why) = why else {
                pruned.push(candidate);
                continue;
            };
            let message = format!("{} {name} is no longer applied, and was kept because {why}", resource.kind);
            if let Some(plan) = scope.plan_entry() {
                plan.mark_incomplete(&message);
            }
            scope.progress().lock().leftover.get_or_insert(message);
        }
        Ok(pruned)
    }

    fn unwanted(&self) -> Result<Vec<(usize, Unwanted)>, Error> {
        let Session { scope, state, parent, .. } = self.session;
        let mut progress = scope.progress().lock();
        if progress.unapplied > 0 {
            let why = "because a call of apply_child has failed, or was not awaited";
            return Err(Error::Context(format!("no child of {} was deleted, {why}", parent.key)));
        }
        progress.has_pruned = true;
        let mut unwanted = Vec::new();
        for (index, kind) in state.kinds.iter().enumerate().filter(|(_, kind)| !kind.cache().status().is_absent()) {
            let is_wanted = |key: &Key| {
                (0..state.kinds.len()).any(|other| {
                    is_same_resource(self.resource(other), kind.resource()) && progress.is_wanted(&(other, key.clone()))
                })
            };
            unwanted.extend(kind.unwanted(parent, &is_wanted)?.into_iter().map(|child| (index, child)));
        }
        Ok(unwanted)
    }

    /// Returns `None` for an object that needs nothing.
    async fn examine(&self, kind: usize, unwanted: Unwanted) -> Result<Option<PruneCandidate>, Error> {
        let Unwanted { key, uid, cached } = unwanted;
        let is_spared =
            self.record(kind, &key, |record| record.spared.as_ref().is_some_and(|spared| spared.uid == uid));
        if is_spared && !self.session.parent.is_terminating {
            return Ok(None);
        }
        let mut candidate = PruneCandidate { kind, key, uid, stored: Stored::Missing, decision: Leftover::Read };
        if let Some(cached) = cached {
            self.decide(&mut candidate, Stored::Cached(cached.to_json()?));
        }
        if candidate.decision == Leftover::Read {
            self.read(&mut candidate).await?;
        }
        if matches!(candidate.decision, Leftover::Leave | Leftover::Copy) {
            let spared = Spared { uid: candidate.uid, is_copy: candidate.decision == Leftover::Copy };
            self.record(kind, &candidate.key, |record| record.spared = Some(Box::new(spared)));
            return Ok(None);
        }
        Ok(Some(candidate))
    }

    fn decide(&self, candidate: &mut PruneCandidate, stored: Stored) {
        let was_applied =
            self.record(candidate.kind, &candidate.key, |record| record.memory.was_applied(&candidate.uid));
        candidate.decision = self.session.parent.leftover(&stored, was_applied);
        candidate.stored = stored;
    }

    async fn read(&self, candidate: &mut PruneCandidate) -> Result<(), Error> {
        let live = self.session.get(self.resource(candidate.kind), &candidate.key).await?;
        let live = live.filter(|live| live["metadata"]["uid"] == candidate.uid);
        self.decide(candidate, live.map_or(Stored::Missing, Stored::Read));
        Ok(())
    }

    /// Checks that the reconciler has worked on current inputs.
    async fn confirm(&mut self) -> Result<ConfirmedParent, Error> {
        let Session { scope, state, parent, .. } = self.session;
        // The reconciler may have left out children of a kind that was not installed when it checked.
        if state.install_changes() != scope.install_changes() {
            let why = "because a kind of children was installed or removed during the reconcile";
            return Err(Error::TryAgain(format!("no child of {} was deleted, {why}", parent.key)));
        }
        match self.parent {
            Some(confirmed) => Ok(confirmed),
            None => Ok(*self.parent.insert(self.session.confirm_parent().await?)),
        }
    }

    /// An object that is no longer ours counts as gone.
    async fn settle(&mut self, mut candidate: PruneCandidate) -> Result<Deleted, Error> {
        let mut conflicts = 0;
        loop {
            let result = match &candidate.decision {
                Leftover::Leave | Leftover::Copy | Leftover::Read => return Ok(Deleted::Gone),
                Leftover::AwaitDeletion => return Ok(Deleted::Terminating),
                Leftover::Patch(patch) => {
                    let resource = self.resource(candidate.kind);
                    let response = self.session.patch(resource, &candidate.key, PatchType::Merge, patch).await;
                    response.map(|_| Deleted::Gone)
                }
                Leftover::Delete(prunable) => self.delete(&candidate, Proof::Unwanted(*prunable)).await,
            };
            match result {
                Err(error) if error.is_conflict() && conflicts < MAX_CONFLICTS => conflicts += 1,
                result => return result,
            }
            self.read(&mut candidate).await?;
        }
    }

    async fn delete(&mut self, candidate: &PruneCandidate, proof: Proof) -> Result<Deleted, Error> {
        let deletion = Deletion::new(candidate.stored.object(), proof, self.confirm().await?);
        let resource = self.resource(candidate.kind);
        let deleted = match self.session.delete(&self.session.verbs(resource), &candidate.key, &deletion).await {
            // Another client was faster.
            Err(error) if error.is_not_found() => Deleted::Gone,
            result => {
                let (_, deleted) = result?;
                self.session.report(ChildAction::Deleted, resource, &candidate.key, deletion.reason);
                deleted
            }
        };
        self.record(candidate.kind, &candidate.key, |record| record.memory.forget_object());
        Ok(deleted)
    }

    async fn remove_unwanted_notes(&mut self) -> Result<(), Error> {
        let Session { scope, state, parent, .. } = self.session;
        // The cache does not show a note that this run has restored.
        let created = state.record(&parent.key, |record| record.created.clone());
        let prunable: BTreeSet<_> = parent.notes.prunable().chain(created.names()).collect();
        if prunable.is_empty() {
            return Ok(());
        }
        let name = |(kind, key): &(usize, Key)| Note::name(parent, self.resource(*kind), key);
        let wanted: BTreeSet<_> = scope.progress().lock().wanted().map(name).collect();
        let unwanted: Vec<_> = prunable.into_iter().filter(|name| !wanted.contains(*name)).collect();
        if unwanted.is_empty() {
            return Ok(());
        }
        self.confirm().await?;
        let children: BTreeSet<_> = scope.progress().lock().wanted().cloned().collect();
        let is_wanted = |kind, key: &Key| children.contains(&(kind, key.clone()));
        state.record(&parent.key, |record| {
            record.retain_successes(is_wanted);
            record.created.retain(|name| wanted.contains(name));
        });
        self.session.patch_parent(&Note::removal(parent, unwanted)).await
    }

    fn forget_deleted(&self) {
        let progress = self.session.scope.progress().lock();
        let is_wanted = |kind, key: &Key| progress.is_wanted(&(kind, key.clone()));
        self.session.state.record(&self.session.parent.key, |record| record.retain_deleted(is_wanted));
    }

    fn resource(&self, kind: usize) -> &Resource {
        self.session.state.kinds[kind].resource()
    }

    fn record<R>(&self, kind: usize, key: &Key, access: impl FnOnce(&mut ChildRecord) -> R) -> R {
        self.session.state.record(&self.session.parent.key, |record| access(record.child(kind, key)))
    }
}
