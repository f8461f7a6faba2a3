//! [`Reconciler`]: the user's code, careful or careless.
//!
//! It applies its passwords, its token and a ConfigMap, reads the tenant's Secret, and applies a StatefulSet and a Service. Then
//! it applies its Databases, and a NetworkPolicy and a shared label for each zone. With a script, it makes the calls
//! of that instead.

use super::app::{App, Release, Spec, Token, namespace, wanted_zones};
use super::caches::unix_time;
use super::cleanups::Obstacle;
use super::driver::Session;
use super::pods::Flaw;
use super::script::Call;
use super::server::{Id, Kind};
use super::world::Setup;
use crate::End;
use crate::children::Child;
use crate::reconcile::{Cached, Caches, Failure, Prune};
use alloc::sync::Arc;
use core::future::poll_fn;
use core::pin::pin;
use core::task::Poll;
use informer_core::controller::Verdict;
use informer_core::object::Key;
use informer_core::time::Duration;
use serde_json::{Value, json};
use std::format;
use std::prelude::rust_2024::*;

/// What a reconciler does when an apply fails.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Habit {
    ReturnsError,
    /// It leaves its loop over the zones, and returns complete.
    Breaks,
    /// It goes on with the next zone.
    Continues,
    /// It goes on with the next call, even if it was refused a slot.
    IgnoresErrors,
    /// It ignores errors, and applies the two objects of a zone at once.
    Joins,
}

/// Something that goes wrong in one reconcile.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Mishap {
    Fails,
    /// It fails after it has applied its children.
    FailsLate,
    GivesUp,
    Panics,
    Waits,
    Pauses,
    SkipsService,
    /// It drops the future that applies the Service, after the first poll.
    DropsCall,
}

/// The reconciler of one run.
pub(super) struct Reconciler {
    pub(super) setup: Setup,
    pub(super) app: App,
    pub(super) release: Release,
    /// It skips the workloads.
    pub(super) is_frozen: bool,
    pub(super) mishap: Option<Mishap>,
    pub(super) cleanup_obstacle: Option<Obstacle>,
    pub(super) password: u64,
    /// Those of the script, if there is one.
    pub(super) calls: Option<Vec<Call>>,
}

const SECOND: Duration = Duration::from_secs(1);

impl Reconciler {
    pub(super) async fn reconcile(&self, cx: &Session<'_>) -> Result<End, Verdict> {
        let spec = Spec::of(&cx.json);
        match self.mishap {
            _ if spec.is_paused => return Ok(End::paused()),
            Some(Mishap::Fails) => return Err(Verdict::Retry("it does not work".into())),
            Some(Mishap::GivesUp) => return Err(Verdict::GiveUp("it cannot work".into())),
            Some(Mishap::Panics) => return Err(Verdict::Panicked("a bug".into())),
            Some(Mishap::Waits) => return Ok(End::waiting("Busy", "").requeue_after(SECOND)),
            Some(Mishap::Pauses) => return Ok(End::paused().requeue_after(SECOND)),
            Some(Mishap::FailsLate | Mishap::SkipsService | Mishap::DropsCall) | None => {}
        }
        if spec.phases > 0 {
            let phase = cx.json["status"]["phase"].as_u64().unwrap_or(0) + 1;
            report(cx, "phase", phase.min(spec.phases).into());
        }
        if spec.has_clock {
            report(cx, "checked", format!("{}", unix_time(cx.run.informers.now()).as_millis()).into());
        }
        self.apply_children(cx, spec).await.map_err(|failure| Verdict::Retry(failure.to_string()))?;
        if self.mishap == Some(Mishap::FailsLate) {
            return Err(Verdict::Retry("another system is down".into()));
        }
        let requeue = self.mishap.map(|_| SECOND).or(spec.requeue_seconds.map(Duration::from_secs));
        Ok(requeue.map_or(End::complete(), |delay| End::complete().requeue_after(delay)))
    }

    /// It ignores the error of its call.
    pub(super) async fn cleanup(&self, cx: &Session<'_>) -> Result<End, Verdict> {
        cx.run.witness.borrow_mut().is_paused = self.cleanup_obstacle == Some(Obstacle::Pause);
        match self.cleanup_obstacle {
            Some(Obstacle::Error) => return Err(Verdict::Retry("the bucket cannot be deleted".into())),
            Some(Obstacle::Panic) => return Err(Verdict::Panicked("a bug".into())),
            Some(Obstacle::Wait) => return Ok(End::waiting("Emptying", "the bucket is not empty")),
            Some(Obstacle::Pause) => return Ok(End::paused()),
            Some(Obstacle::UnsavedBackup) if cx.json["status"]["backup"].is_null() => {
                report(cx, "backup", "last".into());
                return Ok(End::waiting("BackingUp", "").requeue_after(SECOND));
            }
            Some(Obstacle::UnsavedBackup) | None => {}
        }
        if cx.drive(Prune::all_children).await.is_ok() {
            cx.run.witness.borrow_mut().completed = cx.parent.generation;
        }
        Ok(End::complete())
    }

    async fn make_calls(&self, cx: &Session<'_>, calls: &[Call]) -> Result<(), Failure> {
        for call in calls {
            match call {
                Call::Apply(child) => self.apply(cx, child.clone()).await?,
                Call::Skip(id) => skip(cx, id)?,
                Call::Late(_) => cx.run.reconcile.borrow_mut().track_contexts(Arc::downgrade(&cx.run.left_context)),
            }
        }
        Ok(())
    }

    /// Does the work of the tasks that the reconciler has not awaited.
    pub(super) async fn make_late_calls(&self, cx: &Session<'_>) {
        for call in self.calls.iter().flatten() {
            if let Call::Late(child) = call {
                cx.run.reconcile.borrow_mut().end();
                _ = cx.apply(child.clone()).await;
            }
        }
    }

    async fn apply_children(&self, cx: &Session<'_>, spec: Spec) -> Result<(), Failure> {
        if let Some(calls) = &self.calls {
            return self.make_calls(cx, calls).await;
        }
        let app = self.app;
        for number in 0..spec.passwords {
            let secret = app.password(number).with(json!({"stringData": {"password": self.password.to_string()}}));
            self.apply(cx, Child::new(secret).create_only().outlive_parent()).await?;
        }
        if spec.token != Token::Revoked {
            self.apply(cx, Child::new(app.token().with(json!({"stringData": {"token": "t"}})))).await?;
        }
        self.apply(cx, Child::new(app.config_map(self.release))).await?;

        let input = read_secret(cx, &app.input().key)?;
        if self.is_frozen {
            skip(cx, &app.child(Kind::StatefulSet))?;
        } else if self.release.flaw != Some(Flaw::ForgetsWorkload) {
            self.apply(cx, Child::new(app.stateful_set(self.release, spec, &input))).await?;
        }

        let service = Child::new(app.service(spec));
        let service = if spec.address.is_some() { service.recreate() } else { service };
        if self.mishap == Some(Mishap::SkipsService) {
            skip(cx, &app.child(Kind::Service))?;
        } else if self.mishap == Some(Mishap::DropsCall) {
            let mut call = pin!(cx.apply(service));
            let result = poll_fn(|context| Poll::Ready(call.as_mut().poll(context))).await;
            cx.run.witness.borrow_mut().has_failed_call |= !matches!(result, Poll::Ready(Ok(())));
        } else {
            self.apply(cx, service).await?;
        }

        for database in spec.wanted_databases() {
            let contents = json!({"spec": {"config": self.release.config, "edits": spec.edits}});
            self.apply(cx, Child::new(app.database(database).with(contents))).await?;
        }
        for zone in wanted_zones(spec) {
            match (self.apply_zone(cx, zone).await, self.setup.habit) {
                (Err(_), Habit::Breaks) => break,
                (Err(_), Habit::Continues) => continue,
                (result, _) => result?,
            }
        }
        let mut witness = cx.run.witness.borrow_mut();
        witness.may_prune_after_failure = self.setup.prunes_other_namespaces;
        witness.completed = cx.parent.generation.filter(|_| !witness.has_failed_call);
        Ok(())
    }

    async fn apply_zone(&self, cx: &Session<'_>, zone: &str) -> Result<(), Failure> {
        let policy = self.app.policy(zone).with(json!({"spec": {"policyTypes": ["Ingress"]}}));
        let label = namespace(zone).with(json!({"metadata": {"labels": {self.app.name(): "restricted"}}}));
        let mut policy = pin!(self.apply(cx, Child::new(policy)));
        let mut label = pin!(self.apply(cx, Child::new(label).shared()));
        if self.setup.habit == Habit::Joins {
            // The first poll sends the label's request, whose response waits until it is polled again.
            if poll_fn(|context| Poll::Ready(label.as_mut().poll(context).is_ready())).await {
                return policy.await;
            }
        }
        policy.as_mut().await?;
        label.await
    }

    async fn apply(&self, cx: &Session<'_>, child: Child) -> Result<(), Failure> {
        let result = cx.apply(child).await;
        let mut witness = cx.run.witness.borrow_mut();
        witness.has_failed_call |= result.is_err();
        if matches!(self.setup.habit, Habit::IgnoresErrors | Habit::Joins) { Ok(()) } else { result }
    }
}

fn skip(cx: &Session<'_>, id: &Id) -> Result<(), Failure> {
    cx.run.reconcile.borrow_mut().skip_child(Some(&*cx.run.informers), &id.kind.resource(), &id.key)
}

fn read_secret(cx: &Session<'_>, key: &Key) -> Result<Value, Failure> {
    let informers = &*cx.run.informers;
    let version = informers.watch_input(&cx.parent.key, "secrets", key).unwrap();
    let mut reconcile = cx.run.reconcile.borrow_mut();
    reconcile.hash_read(&cx.run.memory.borrow(), key.borrowed(), &version);
    if informers.fleet().is_some() {
        reconcile.record_named_read(&Kind::Secret.resource(), key, version);
    }
    informers.cache(Kind::Secret).object(key).ok_or_else(|| Failure::Refused("its Secret is missing".into()))?.to_json()
}

fn report(cx: &Session<'_>, name: &str, value: Value) {
    let result = cx.run.reconcile.borrow_mut().report(Some(&*cx.run.informers), |report| {
        let before = report.fields(&cx.json["status"], json!({}));
        let mut after = before.clone();
        after[name] = value;
        report.edit(&before, &after)
    });
    result.unwrap();
}
