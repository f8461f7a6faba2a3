//! [`Leader`]: one process of the operator, with the real queue, lagging caches and concurrent workers.

use super::app::{EXCLUDED, Release, index};
use super::caches::{Informers, unix_time};
use super::driver::Run;
use super::server::{Change, Kind, Server};
use super::transcript;
use super::world::Setup;
use crate::controller::backoff::Backoff;
use crate::controller::echoes::{Echoes, ParentUpdate, StatusLoop};
use crate::json::{items, text};
use crate::reconcile::{ChildRef, Notice, ParentMemory};
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::rc::Rc;
use core::cell::RefCell;
use core::pin::Pin;
use core::task::{Context, Poll, Waker};
use informer_core::__private::controller::{self as dispatch, FOLLOW_UP_SOURCE, enqueue_after, follow_up_after};
use informer_core::controller::{Controller, ControllerConfig, Verdict};
use informer_core::object::{DynamicObject, Key, Meta, Obj, Object, Version};
use informer_core::queue::Limiter;
use informer_core::time::{Duration, Time};
use serde_json::Value;
use std::prelude::rust_2024::*;

pub(super) struct Leader {
    setup: Setup,
    pub(super) informers: Rc<Informers>,
    pub(super) controller: Controller,
    pub(super) echoes: Echoes,
    memories: BTreeMap<Key, Rc<RefCell<ParentMemory>>>,
    /// The undelivered events of each kind's watch.
    pub(super) events: [VecDeque<Change>; Kind::ALL.len()],
    /// The version of each parent's last acknowledged write of each kind. It does not run until the caches have those.
    pub(super) awaited: BTreeMap<Key, [u64; Kind::ALL.len()]>,
    /// The runs that have a worker, and have not begun.
    pub(super) held: Vec<informer_core::controller::Run>,
    pub(super) tasks: Vec<Task>,
    /// The parents whose last reconcile has failed.
    pub(super) retries: BTreeSet<usize>,
    /// The status fields that were reported as never coming to rest.
    pub(super) restless_fields: Vec<StatusLoop>,
    /// When this process has first run each parent that is being deleted, or is excluded.
    leaving: BTreeMap<Key, Time>,
}

pub(super) struct Task {
    pub(super) ticket: informer_core::controller::Run,
    pub(super) run: Rc<Run>,
    pub(super) future: Pin<Box<dyn Future<Output = Verdict>>>,
}

impl Leader {
    /// It starts from a current cache.
    pub(super) fn new(setup: Setup, release: Release, server: &Server, now: Time) -> Self {
        let informers = Informers::new(setup, release);
        informers.set_time(now);
        let config = ControllerConfig::new(1).limiter(Limiter::exponential(Duration::ZERO, Duration::ZERO));
        let mut controller = Controller::new(config);
        controller.open();
        let mut parents = Vec::new();
        for (id, object) in &server.objects {
            informers.store(id, object);
            if id.kind == Kind::Parent {
                controller.enqueue(now, id.key.clone());
                parents.push(id.key.clone());
            } else if let Some(parent) = informers.distant_parent(id.kind, object) {
                controller.enqueue(now, parent);
            }
        }
        informers.slots().begin_term(unix_time(now), parents);
        Leader {
            setup,
            informers: Rc::new(informers),
            controller,
            echoes: Echoes::default(),
            memories: BTreeMap::new(),
            events: Default::default(),
            awaited: BTreeMap::new(),
            held: Vec::new(),
            tasks: Vec::new(),
            retries: BTreeSet::new(),
            restless_fields: Vec::new(),
            leaving: BTreeMap::new(),
        }
    }

    pub(super) fn enqueue(&mut self, key: Key) {
        self.controller.enqueue(self.informers.now(), key);
    }

    pub(super) fn memory(&mut self, key: &Key) -> Rc<RefCell<ParentMemory>> {
        Rc::clone(self.memories.entry(key.clone()).or_default())
    }

    /// Call it when a run begins. Returns since when this process has been able to clean up after `parent`.
    pub(super) fn leaving_since(&mut self, key: &Key, parent: &Obj<DynamicObject>) -> Option<Time> {
        if parent.metadata().is_terminating() || parent.metadata().label(EXCLUDED).is_some() {
            return Some(*self.leaving.entry(key.clone()).or_insert(self.informers.now()));
        }
        self.leaving.remove(key);
        None
    }

    /// True if the caches have the earlier writes of this parent.
    pub(super) fn may_begin(&self, key: &Key) -> bool {
        let is_delivered =
            |(events, version): (&VecDeque<Change>, &u64)| events.front().is_none_or(|it| it.version > *version);
        self.awaited.get(key).is_none_or(|versions| self.events.iter().zip(versions).all(is_delivered))
    }

    pub(super) fn deliver_event(&mut self, kind: Kind) {
        let Some(change) = self.events[kind as usize].pop_front() else { return };
        let Change { id, old, new, .. } = &change;
        let earlier = self.informers.store(id, new);
        for parent in self.informers.cache(kind).watchers(&id.key) {
            self.enqueue(parent);
        }
        if kind == Kind::Parent {
            self.parent_changed(&change);
            return self.fill_slots();
        }
        let distant = [new, old].into_iter().find_map(|child| self.informers.distant_parent(kind, child));
        let Some(parent) = distant.or_else(|| self.owner(new)).or_else(|| self.owner(old)) else { return };
        if let Some(deleted) = earlier.filter(|_| new.is_null()) {
            let child = ChildRef { kind: kind as usize, key: id.key.clone() };
            self.memory(&parent).borrow_mut().child_deleted(&child, Box::new(deleted));
        }
        self.enqueue(parent);
    }

    fn owner(&self, child: &Value) -> Option<Key> {
        let owner = items(&child["metadata"]["ownerReferences"]).first()?;
        Some(self.setup.app(index(&Key::new("", text(&owner["name"])))).parent().key)
    }

    fn parent_changed(&mut self, Change { id, old, new, .. }: &Change) {
        let key = id.key.clone();
        let differs = |name: &str| old["metadata"][name] != new["metadata"][name];
        if new.is_null() || new["metadata"]["deletionTimestamp"].is_string() {
            self.informers.slots().forget(&key);
        }
        if new.is_null() {
            self.echoes.forget(&key);
            self.memories.remove(&key);
            if self.setup.has_distant_children {
                self.enqueue(key);
            }
        } else if old.is_null() {
            self.enqueue(key);
        } else if self.setup.sees_status
            || ["generation", "annotations", "labels", "deletionTimestamp"].into_iter().any(differs)
        {
            let changes_generation = differs("generation");
            let update = ParentUpdate { old: version(old), new: version(new), changes_generation, source: 1 };
            self.echoes.updated(self.informers.now(), &mut self.controller, key, update);
        }
    }

    /// Runs a task until it awaits a response, or ends.
    pub(super) fn poll(&mut self, mut task: Task) {
        let in_flight = task.run.outbox.borrow().len();
        let result = task.future.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        let key = task.ticket.key();
        task.run.record_watches();
        for notice in task.run.reconcile.borrow_mut().take_notices() {
            task.run.record(|| transcript::notice(&notice));
            if let Notice::RunAfter(delay) = notice {
                enqueue_after(&mut self.controller, self.informers.now(), key.clone(), delay);
            } else if let Notice::FollowUpAfter(delay) = notice {
                follow_up_after(&mut self.controller, self.informers.now(), key.clone(), delay);
            } else if let Notice::StatusChanged(change) = notice {
                self.echoes.status_changed(key, change);
            }
        }
        for (parent, delay) in self.informers.take_timers() {
            task.run.record(|| transcript::readiness_timer(&parent, delay));
            enqueue_after(&mut self.controller, self.informers.now(), parent, delay);
        }
        for exchange in &task.run.outbox.borrow()[in_flight..] {
            task.run.record(|| transcript::request(&task.run, &exchange.request));
        }
        match result {
            Poll::Pending => self.tasks.push(task),
            Poll::Ready(verdict) => self.finish(task, verdict),
        }
    }

    fn finish(&mut self, Task { mut ticket, run, .. }: Task, verdict: Verdict) {
        let now = self.informers.now();
        run.record(|| transcript::verdict(&verdict));
        if ticket.source() == FOLLOW_UP_SOURCE {
            self.controller.finished(now, ticket, verdict);
            return;
        }
        let key = ticket.key().clone();
        self.informers.slots().reconciled(unix_time(now), &key, run.reconcile.borrow().awaits_rollout());
        let mut memory = run.memory.borrow_mut();
        let backoff = |retries| Some(Limiter::default().backoff(retries));
        Backoff::default().apply(&mut ticket, &verdict, |_, failures| memory.retry_delay(now, failures, backoff));
        self.restless_fields.extend(self.echoes.run_ended(now, &mut self.controller, &mut ticket, &verdict));
        memory.finished(&verdict, |child| self.informers.cache(Kind::ALL[child.kind]).object(&child.key).is_some());
        if matches!(verdict, Verdict::Done | Verdict::RequeueAfter(_)) {
            self.retries.remove(&index(&key));
        } else {
            self.retries.insert(index(&key));
        }
        self.controller.finished(now, ticket, verdict);
        self.fill_slots();
    }

    pub(super) fn fill_slots(&mut self) {
        let is_queued = |key: &Key| dispatch::is_queued(&self.controller, key);
        self.informers.slots().wait_for_queued(unix_time(self.informers.now()), is_queued);
        let keys = self.informers.slots().wake(self.informers.census());
        for key in keys {
            self.enqueue(key);
        }
    }
}

pub(super) fn version(object: &Value) -> Version {
    Version::new(text(&object["metadata"]["resourceVersion"]))
}
