//! [`FindWorkloads`]: the workloads that stay, and what each of them needs.
//!
//! A workload of the parent stays if it is wanted, has the option `keep` or `outlive_parent`, was restored without an
//! owner, or is not this controller's to prune. Any custom resource counts as a workload.

use super::candidate::{Candidates, PruneAction};
use super::classify::{is_replaceable_configuration, may_use};
use crate::children::{ApplyRequest, is_built_in_group, is_workload, names_configuration, requires};
use crate::reconcile::children::ObjectId;
use crate::reconcile::machine::StepResult;
use crate::reconcile::reads::Reads;
use crate::reconcile::{ChildContent, ChildRef, ChildState, Failure, Machine, Procedure, Request};
use crate::view::{PodView, WorkloadView, condition, metadata};
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::mem;
use core::task::{Poll, ready};
use serde_json::Value;

/// A workload that stays.
pub(super) struct StayingWorkload {
    pub(super) id: ChildRef,
    pub(super) object: Value,
    /// Set if it is applied or skipped. Nothing updates any other, so its readiness does not count.
    pub(super) wanted: Option<Arc<ChildState>>,
}

/// How a workload depends on one ConfigMap, Secret or ServiceAccount.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Dependence {
    None,
    /// The dependence ends by itself, or may be meant to last, or is only a matching string. Nobody has to act.
    Tolerated,
    /// It keeps starting Pods that require it, so the reconciler has forgotten a child.
    Mistaken,
}

impl StayingWorkload {
    pub(super) fn dependence_on(&self, machine: &Machine<'_>, configuration: &ChildRef) -> Dependence {
        if !may_use(machine, &self.id, configuration) {
            return Dependence::None;
        }
        let resource = machine.caches.resource(&self.id);
        let name = configuration.key.name();
        let is_required = requires(&self.object, machine.caches.resource(configuration), name);
        let is_custom = !is_built_in_group(&resource.group);
        let is_job = !is_custom && resource.kind == "Job";
        let is_idle = WorkloadView(&self.object).is_scaled_to_zero() || metadata(&self.object).is_terminating();

        if !is_required {
            // A built-in kind has only its reference fields, because an unused Secret often has its Deployment's name.
            if is_custom && names_configuration(&self.object, name) { Dependence::Tolerated } else { Dependence::None }
        } else if self.wanted.is_some() {
            // Configuration waits for a wanted Job to be ready, and then that has ended.
            if is_job { Dependence::None } else { Dependence::Mistaken }
        } else if is_custom || is_job || is_idle {
            Dependence::Tolerated
        } else {
            Dependence::Mistaken
        }
    }

    pub(super) fn is_planned(&self) -> bool {
        self.wanted.as_ref().is_some_and(|child| child.is_planned)
    }

    /// Uses the `object` from the server, also for the readiness of a child that is cached as metadata only.
    fn with_object(self, object: Value) -> Self {
        let with_status = |child: Arc<ChildState>| match child.content {
            ChildContent::MetadataOnly => {
                let content = ChildContent::Parsed(object.clone());
                Arc::new(ChildState { id: child.id.clone(), content, readiness: None, ..*child })
            }
            ChildContent::Cached(_) | ChildContent::Parsed(_) | ChildContent::Response(_) => child,
        };
        StayingWorkload { id: self.id, wanted: self.wanted.map(with_status), object }
    }

    /// True for a Job or a Pod that has ended, and that no reconcile will create again.
    fn is_finished(&self, machine: &Machine<'_>) -> bool {
        let resource = machine.caches.resource(&self.id);
        let has_ended = match (&*resource.group, &*resource.kind) {
            ("batch", "Job") => ["Complete", "Failed"].iter().any(|end| condition(&self.object, end).is_true()),
            ("", "Pod") => PodView(&self.object).has_ended(),
            _ => false,
        };
        has_ended && self.wanted.is_none()
    }
}

/// Its result is the unfinished workloads beside the configuration that is about to be deleted.
///
/// If the cache lacks the spec of one, it is read from the server. If that fails, nothing is pruned.
#[derive(Default)]
pub(super) struct FindWorkloads {
    found: Vec<StayingWorkload>,
    unread: Reads<StayingWorkload>,
}

impl FindWorkloads {
    pub(super) fn start(machine: &Machine<'_>, candidates: &Candidates) -> Result<Self, Failure> {
        let configuration = candidates.iter().filter(|candidate| is_replaceable_configuration(machine, candidate));
        let namespaces: BTreeSet<&str> = configuration.map(|candidate| candidate.id.key.namespace()).collect();
        if namespaces.is_empty() || machine.parent.is_terminating {
            return Ok(FindWorkloads::default());
        }
        let mut workloads = wanted_workloads(machine, &namespaces)?;
        add_other_workloads(machine, candidates, &namespaces, &mut workloads)?;

        // The server does not have what a plan changes.
        let needs_read = |it: &StayingWorkload| it.object["spec"].is_null() && !it.is_planned();
        let (unread, found) = workloads.into_iter().partition(needs_read);
        Ok(FindWorkloads { found, unread: Reads::last_to_first(unread) })
    }
}

impl Procedure for FindWorkloads {
    type Output = Vec<StayingWorkload>;

    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<Self::Output> {
        let get = |StayingWorkload { id, .. }: &StayingWorkload| Request::Child {
            kind: id.kind,
            key: id.key.clone(),
            request: ApplyRequest::GetChild,
        };
        while let Some((workload, object)) = ready!(self.unread.next(machine, get, Machine::object_if_found))? {
            self.found.extend(object.map(|object| workload.with_object(object)));
        }
        self.found.retain(|workload| !workload.is_finished(machine));
        Poll::Ready(Ok(mem::take(&mut self.found)))
    }
}

/// True for a workload in one of `namespaces`, and for a cluster-scoped one.
fn is_near(machine: &Machine<'_>, id: &ChildRef, namespaces: &BTreeSet<&str>) -> bool {
    let namespace = id.key.namespace();
    is_workload(machine.caches.resource(id)) && (namespace.is_empty() || namespaces.contains(namespace))
}

/// The applied and skipped ones.
fn wanted_workloads(machine: &Machine<'_>, namespaces: &BTreeSet<&str>) -> Result<Vec<StayingWorkload>, Failure> {
    let children = &machine.run.children;
    let skipped = children.skipped().iter().filter_map(|id| children.skipped_state(machine.caches, id)).map(Arc::new);
    let mut workloads = Vec::new();
    for child in children.applied().iter().cloned().chain(skipped) {
        if is_near(machine, &child.id, namespaces) {
            let object = child.object()?.into_owned();
            workloads.push(StayingWorkload { id: child.id.clone(), object, wanted: Some(child) });
        }
    }
    Ok(workloads)
}

/// Adds those that are neither in `workloads` nor being pruned.
fn add_other_workloads(
    machine: &Machine<'_>,
    candidates: &Candidates,
    namespaces: &BTreeSet<&str>,
    workloads: &mut Vec<StayingWorkload>,
) -> Result<(), Failure> {
    let Machine { caches, parent, .. } = *machine;
    let pruned =
        candidates.iter().filter(|it| matches!(it.decision, PruneAction::Delete(_) | PruneAction::AwaitDeletion));
    let known = workloads.iter().map(|it| &it.id).chain(pruned.map(|it| &it.id));
    let known: BTreeSet<ObjectId<'_>> = known.map(|id| ObjectId::new(caches.resource(id), &id.key)).collect();

    let mut others = Vec::new();
    for (kind, cache) in caches.kinds().filter(|(_, cache)| is_workload(cache.resource()) && !cache.is_absent()) {
        for key in cache.possible_children(parent, namespaces)? {
            let id = ChildRef { kind, key };
            if !is_near(machine, &id, namespaces) || known.contains(&ObjectId::new(cache.resource(), &id.key)) {
                continue;
            }
            // Without an owner reference, its end would not run the parent.
            cache.watch(&parent.key, &id.key);
            let cached = cache.get(&id.key).filter(|_| !cache.is_undecodable(&id.key));
            let object = cached.map(|cached| cached.to_json()).transpose()?.unwrap_or_default();
            others.push(StayingWorkload { id, object, wanted: None });
        }
    }
    workloads.extend(others);
    Ok(())
}
