//! A careless reconciler, and a driver that interleaves its concurrent calls at random.

use super::caches::{SERVICES, Snapshot, decode};
use super::server::{MANAGER, PARENT, PARENTS, key};
use super::world::{Crash, NAMES, World, version};
use crate::controller::dispatch::enqueue_after;
use crate::controller::echoes::ParentWrite;
use crate::controller::{End, Verdict};
use crate::operator::children::{Child, Parent};
use crate::operator::readiness::Clocks;
use crate::reconcile::{ApplyChild, Begin, Cached, Conclude, Failure, Function, Inputs, Machine, Notice};
use crate::reconcile::{Procedure, Prune, Reconcile, Request, Step, Traffic};
use crate::time::{Duration, Time};
use serde_json::{Value, json};
use std::format;
use std::prelude::rust_2024::*;

struct Driver<'a> {
    world: &'a mut World,
    caches: &'a Snapshot,
    parent: &'a Parent,
    run: Reconcile,
    traffic: Traffic,
}

pub(super) fn reconcile(world: &mut World) -> Result<Verdict, Crash> {
    let caches = &Snapshot::of(&world.leader.cache);
    let cached = decode(&world.leader.cache[PARENT], &PARENTS);
    let parent = &Parent::new(&cached, MANAGER.into()).unwrap();
    let mut driver =
        Driver { world, caches, parent, run: Reconcile::new(Some(caches), false), traffic: Traffic::default() };
    let result = match driver.drive(|machine| Begin::start(machine, &cached, true))? {
        Ok(Some(begun)) if begun.function == Function::Cleanup => driver.cleanup()?,
        Ok(Some(begun)) => driver.reconciler(&begun.newer.as_ref().unwrap_or(&cached).to_json().unwrap())?,
        Ok(None) => Ok(End::complete()),
        Err(failure) => Err(Verdict::Retry(failure.to_string())),
    };
    let verdict = result.map(|end| driver.run.returned(end)).err().unwrap_or(Verdict::Done);
    let verdict = driver.drive(|machine| Ok(Conclude::start(machine, &cached, verdict)))?.unwrap();
    driver.step(|machine| machine.keep_unsaved_report());
    Ok(verdict)
}

impl Driver<'_> {
    fn reconciler(&mut self, parent: &Value) -> Result<Result<End, Verdict>, Crash> {
        let spec = &parent["spec"];
        if self.world.fault(10) {
            let ends = [Ok(End::paused()), Ok(End::waiting("Busy", "")), Err(Verdict::Panicked("a bug".into()))];
            return Ok(ends[self.world.rng.below(3) as usize].clone());
        }
        let phase = parent["status"]["phase"].as_u64().unwrap_or(0) + 1;
        self.report(parent, "phase", phase.min(spec["phases"].as_u64().unwrap_or(1)).into());
        if spec["clock"] == true {
            self.report(parent, "checked", format!("{}", unix_time(self.world.now).as_millis()).into());
        }
        let has_applied = self.apply_children(spec)?;
        if self.world.is_outside_down || (!has_applied && self.world.rng.below(2) == 0) {
            return Ok(Err(Verdict::Retry("it does not work".into())));
        }
        self.world.witness.completed = self.parent.generation.filter(|_| has_applied);
        let interval = spec["interval"].as_u64().map(Duration::from_secs);
        Ok(Ok(interval.map_or(End::complete(), |interval| End::complete().requeue_after(interval))))
    }

    /// It ignores the error of its call.
    fn cleanup(&mut self) -> Result<Result<End, Verdict>, Crash> {
        self.world.witness.completed = self.drive(Prune::all_children)?.ok().and(self.parent.generation);
        Ok(Ok(End::complete()))
    }

    fn report(&mut self, parent: &Value, name: &str, value: Value) {
        let result = self.run.report(Some(self.caches), |report| {
            let before = report.fields(&parent["status"], json!({}));
            let mut after = before.clone();
            after[name] = value;
            report.edit(&before, &after)
        });
        result.unwrap();
    }

    /// Applies all children at once. Returns true if every call has succeeded.
    fn apply_children(&mut self, spec: &Value) -> Result<bool, Crash> {
        let data = json!({"password": self.world.rng.next().to_string()});
        let password =
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "password"}, "stringData": data});
        let mut children = Vec::from([Child::new(password).create_only()]);
        for name in NAMES.into_iter().filter(|name| spec[name] == true) {
            if self.world.fault(30) {
                self.run.skip_child(Some(self.caches), &SERVICES, &key(name)).unwrap();
                enqueue_after(&mut self.world.leader.controller, self.world.now, key(PARENT), Duration::from_secs(1));
                continue;
            }
            let spec = json!({"selector": {"beside-a": spec["a"].to_string()}});
            children.push(Child::new(
                json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}),
            ));
        }
        let Driver { caches, parent, .. } = *self;
        let mut calls = Vec::new();
        for child in children {
            self.run.announce_call();
            calls.push(
                self.step(|machine| machine.start(|machine| ApplyChild::start(machine, caches, parent, child, true))),
            );
        }
        let mut has_applied = true;
        while !calls.is_empty() {
            match calls.swap_remove(self.world.rng.below(calls.len() as u64) as usize) {
                Step::Done(result) => has_applied &= result.is_ok(),
                // Its future is dropped.
                Step::Send(..) if self.world.fault(30) => has_applied = false,
                Step::Send(request, call) => calls.push(self.send(request, call)?),
            }
        }
        Ok(has_applied)
    }

    fn drive<P: Procedure>(
        &mut self,
        start: impl FnOnce(&mut Machine<'_>) -> Result<P, Failure>,
    ) -> Result<Result<P::Output, Failure>, Crash> {
        let mut step = self.step(|machine| machine.start(start));
        loop {
            match step {
                Step::Send(request, procedure) => step = self.send(request, procedure)?,
                Step::Done(result) => return Ok(result),
            }
        }
    }

    fn send<P: Procedure>(&mut self, request: Request, procedure: P) -> Result<Step<P>, Crash> {
        let status = if let Request::PatchStatus(_, body) = &request { Some(body.to_string()) } else { None };
        let response = self.world.send(request)?;
        if let (Some(body), Ok(parent)) = (status, &response) {
            self.traffic.parent_version = Some(version(parent));
            self.world.leader.echoes.written(&key(PARENT), ParentWrite::new(body.as_bytes(), version(parent)));
        }
        Ok(self.step(|machine| machine.resume(procedure, response.map(|object| object.to_string().into_bytes()))))
    }

    fn step<R>(&mut self, step: impl FnOnce(Machine<'_>) -> R) -> R {
        let now = self.world.now;
        let leader = &mut self.world.leader;
        let clocks = Clocks { now, unix: unix_time(now) };
        let inputs = Inputs { caches: self.caches, parent: self.parent, clocks, traffic: self.traffic.clone() };
        let result = step(Machine::new(&mut self.run, &mut leader.memory, inputs));
        for notice in self.run.take_notices() {
            if let Notice::RunAfter(delay) = notice {
                enqueue_after(&mut leader.controller, now, key(PARENT), delay);
            } else if let Notice::StatusChanged(change) = notice {
                leader.echoes.status_changed(&key(PARENT), change);
            }
        }
        result
    }
}

/// Near the epoch, every small counter would be the current time.
fn unix_time(now: Time) -> Duration {
    Duration::from_secs(1_800_000_000) + now.since(Time::ZERO)
}
