//! [`World`]: the server, its users, and a leader with the real queue. It checks each write for harm.

use super::driver::reconcile;
use super::server::{Objects, PARENT, Server, failure, key};
use crate::controller::backoff::Backoff;
use crate::controller::echoes::{Echoes, ParentUpdate};
use crate::controller::{Controller, ControllerConfig};
use crate::object::Version;
use crate::operator::json::{items, members, text};
use crate::operator::ready_notes::condition;
use crate::queue::Limiter;
use crate::reconcile::{Failure, ParentMemory, Request};
use crate::rng::Rng;
use crate::time::{Duration, Time};
use alloc::collections::BTreeSet;
use serde_json::{Value, json};
use std::prelude::rust_2024::*;

pub(super) const NAMES: [&str; 3] = ["a", "b", "c"];

/// A Service that the parent controls, but that another client has created.
const STRANGER: &str = "stranger";

pub(super) struct World {
    pub(super) rng: Rng,
    pub(super) now: Time,
    pub(super) server: Server,
    pub(super) leader: Leader,
    /// Requests fail, the leader crashes, its caches lag, the reconciler misbehaves, and users interfere.
    pub(super) has_faults: bool,
    /// A system outside the cluster fails every reconcile.
    pub(super) is_outside_down: bool,
    pub(super) witness: Witness,
    /// A request of a former leader that is still on its way.
    delayed: Option<(Request, Witness)>,
    /// No new password may be created.
    is_password_lost: bool,
    pub(super) requests: usize,
    pub(super) warnings: Vec<String>,
}

/// What one process has in memory.
pub(super) struct Leader {
    pub(super) cache: Objects,
    pub(super) memory: ParentMemory,
    pub(super) controller: Controller,
    pub(super) echoes: Echoes,
}

/// What has really happened in one reconcile, whatever the machine has recorded.
#[derive(Clone, Default)]
pub(super) struct Witness {
    /// The generation for which the user's function has made all of its calls with success, and returned `End::complete`.
    pub(super) completed: Option<i64>,
    /// The Services that the spec on the server has left out at some time during the reconcile.
    unwanted: BTreeSet<&'static str>,
}

/// The leader's process has ended.
pub(super) struct Crash;

impl Leader {
    fn new(now: Time, server: &mut Server) -> Self {
        let config = ControllerConfig::new(1).limiter(Limiter::exponential(Duration::ZERO, Duration::ZERO));
        let mut controller = Controller::new(config);
        controller.open();
        controller.enqueue(now, key(PARENT));
        server.events.clear();
        Leader { cache: server.objects.clone(), memory: ParentMemory::default(), controller, echoes: Echoes::default() }
    }
}

impl World {
    pub(super) fn new(seed: u64, spec: Value) -> Self {
        let mut server = Server { version: 10, ..Server::default() };
        let parent = server.patch(PARENT, &json!({"apiVersion": "example.com/v1", "kind": "App", "spec": spec}));
        let uid = &parent["metadata"]["uid"];
        let owner =
            json!({"apiVersion": "example.com/v1", "kind": "App", "name": PARENT, "uid": uid, "controller": true});
        server
            .patch(STRANGER, &json!({"apiVersion": "v1", "kind": "Service", "metadata": {"ownerReferences": [owner]}}));
        World {
            rng: Rng::new(seed),
            now: Time::ZERO,
            leader: Leader::new(Time::ZERO, &mut server),
            server,
            has_faults: false,
            is_outside_down: false,
            witness: Witness::default(),
            delayed: None,
            is_password_lost: false,
            requests: 0,
            warnings: Vec::new(),
        }
    }

    pub(super) fn parent(&self) -> &Value {
        self.server.get(PARENT)
    }

    pub(super) fn is_ready(&self) -> bool {
        let ready = condition(self.parent(), "Ready");
        ready["status"] == "True" && ready["observedGeneration"] == self.parent()["metadata"]["generation"]
    }

    /// True once in `n` times while there are faults.
    pub(super) fn fault(&mut self, n: u64) -> bool {
        self.has_faults && self.rng.below(n) == 0
    }

    pub(super) fn run_for(&mut self, duration: Duration) {
        let end = self.now + duration;
        while self.now < end {
            while !self.fault(3) && self.deliver_event() {}
            if !self.run_once() {
                self.now = self.leader.controller.next_deadline().map_or(end, |deadline| deadline.at.min(end));
            }
        }
    }

    pub(super) fn fail_over(&mut self) {
        self.leader = Leader::new(self.now, &mut self.server);
    }

    /// Something that a user does.
    pub(super) fn interfere(&mut self) {
        let name = NAMES[self.rng.below(3) as usize];
        match self.rng.below(12) {
            0..6 => _ = self.server.patch(PARENT, &json!({"spec": {name: self.parent()["spec"][name] != true}})),
            6 => self.server.delete(name),
            7 if self.note().is_some_and(|(_, text)| text != "renew") && self.delayed.is_none() => {
                self.server.delete("password");
                self.is_password_lost = true;
            }
            // `kubectl replace`, after the loss was reported.
            8 if self.is_password_lost && !condition(self.parent(), "ReadyNotes").is_null() => {
                self.server.patch(PARENT, &json!({"metadata": {"annotations": null}}));
            }
            _ => self.touch(),
        }
        self.note_unwanted();
    }

    /// Causes an event that changes no input.
    pub(super) fn touch(&mut self) {
        self.server.patch(STRANGER, &json!({"status": {"touched": self.server.version}}));
    }

    /// Runs the command in `Ready`, which must be there if the password is lost.
    pub(super) fn allow_new_password(&mut self) {
        if core::mem::take(&mut self.is_password_lost) {
            let message = text(&condition(self.parent(), "Ready")["message"]);
            let note = message.split(' ').find_map(|word| word.split_once("=renew")).expect(message).0;
            self.server.patch(PARENT, &json!({"metadata": {"annotations": {note: "renew"}}}));
        }
    }

    pub(super) fn send(&mut self, request: Request) -> Result<Result<Value, Failure>, Crash> {
        self.requests += 1;
        self.now = self.now + Duration::from_millis(5);
        if self.fault(8) {
            self.interfere();
        }
        if let Some((request, witness)) = self.delayed.take_if(|_| !self.has_faults || self.rng.below(3) == 0) {
            _ = self.execute(&request, &witness);
        }
        let witness = self.witness.clone();
        if self.fault(40) {
            self.delayed = Some((request, witness));
            return Err(Crash);
        }
        let is_fallible = !matches!(request, Request::Warn { .. });
        if is_fallible && self.fault(12) {
            return Ok(Err(failure([403, 409, 500][self.rng.below(3) as usize])));
        }
        let response = self.execute(&request, &witness);
        // A watch event can overtake the response.
        while self.rng.below(2) == 0 && self.deliver_event() {}
        Ok(if is_fallible && self.fault(20) { Err(500) } else { response }.map_err(failure))
    }

    fn execute(&mut self, request: &Request, witness: &Witness) -> Result<Value, u16> {
        let before = self.server.objects.clone();
        let response = self.server.respond(request);
        let parent = self.parent();
        let ready = condition(parent, "Ready");
        if ready["status"] == "True" && ready != condition(&before[PARENT], "Ready") {
            assert_eq!(ready["observedGeneration"].as_i64(), witness.completed, "ready without a complete reconcile");
        }
        for name in before.keys().filter(|name| self.server.get(name).is_null()) {
            let is_unwanted = witness.completed.is_some() && witness.unwanted.contains(name.as_str());
            assert!(
                is_unwanted || parent["metadata"]["deletionTimestamp"].is_string(),
                "{name} was deleted without proof"
            );
        }
        let finalizers = |parent: &Value| items(&parent["metadata"]["finalizers"]).len();
        assert!(finalizers(parent) >= finalizers(&before[PARENT]) || witness.completed.is_some(), "no cleanup");
        assert!(!self.is_password_lost || self.server.get("password").is_null(), "a lost password was replaced");
        response
    }

    fn note(&self) -> Option<(&String, &Value)> {
        members(&self.parent()["metadata"]["annotations"]).next()
    }

    fn note_unwanted(&mut self) {
        self.witness.unwanted.extend(NAMES.iter().filter(|name| self.server.get(PARENT)["spec"][name] != true));
    }

    fn deliver_event(&mut self) -> bool {
        let Some((name, new)) = self.server.events.pop_front() else { return false };
        let Leader { cache, controller, echoes, .. } = &mut self.leader;
        let old = cache.insert(name.clone(), new.clone()).unwrap_or_default();
        if name == PARENT {
            let changes_generation = old["metadata"]["generation"] != new["metadata"]["generation"];
            let update = ParentUpdate { old: version(&old), new: version(&new), changes_generation, source: 1 };
            echoes.updated(self.now, controller, key(PARENT), update);
        } else {
            controller.enqueue(self.now, key(PARENT));
        }
        true
    }

    /// Returns false if no run is due.
    fn run_once(&mut self) -> bool {
        let Some(mut run) = self.leader.controller.next(self.now) else { return false };
        self.leader.echoes.run_started(run.key());
        self.witness = Witness::default();
        self.note_unwanted();
        self.now = self.now + Duration::from_millis(1);
        let Ok(verdict) = reconcile(self) else {
            self.fail_over();
            return true;
        };
        let Leader { cache, memory, controller, echoes } = &mut self.leader;
        let backoff = |retries| Some(Limiter::default().backoff(retries));
        Backoff::default().apply(&mut run, &verdict, |_, failures| memory.retry_delay(self.now, failures, backoff));
        self.warnings.extend(echoes.run_ended(self.now, controller, &mut run, &verdict));
        memory.finished(&verdict, |child| cache.get(child.key.name()).is_some_and(Value::is_object));
        controller.finished(self.now, run, verdict);
        true
    }
}

pub(super) fn version(object: &Value) -> Version {
    Version::new(text(&object["metadata"]["resourceVersion"]))
}
