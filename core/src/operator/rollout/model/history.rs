//! [`Incident`]: what people and machines do to a fleet during a rollout.

use super::cluster::{CONFIG, Child, Flaw, Parent, SERVICE, Spec, WORKLOAD};
use super::world::{World, key};
use crate::operator::rollout::ROLLOUT_ANNOTATION;
use alloc::format;
use alloc::rc::Rc;
use serde_json::{Value, json};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Incident {
    Edit,
    /// An edit that breaks the parent, or corrects that.
    WrongEdit(Flaw),
    RotateSecret,
    DeleteSecret,
    ScaleByHand,
    TogglePause,
    ToggleScaleToZero,
    Hold,
    Release,
    RemoveAnnotation,
    MarkCanary,
    ToggleFreeze,
    /// The next two reconciles fail.
    Errors,
    /// The Pods are not ready for a minute.
    Drain,
    DeleteChild(usize),
    /// The parent is deleted, and a new one gets its name.
    Replace,
    Restore {
        has_status: bool,
        has_workload: bool,
    },
    Failover,
}

use Incident::*;

const INCIDENTS: [Incident; 28] = [
    Edit,
    WrongEdit(Flaw::NeverReady),
    WrongEdit(Flaw::NeverReady),
    WrongEdit(Flaw::CrashLoop(55)),
    WrongEdit(Flaw::Flaps),
    RotateSecret,
    DeleteSecret,
    ScaleByHand,
    TogglePause,
    ToggleScaleToZero,
    Hold,
    Release,
    RemoveAnnotation,
    MarkCanary,
    ToggleFreeze,
    Errors,
    Drain,
    Drain,
    DeleteChild(CONFIG),
    DeleteChild(WORKLOAD),
    DeleteChild(SERVICE),
    Replace,
    Restore { has_status: true, has_workload: true },
    Restore { has_status: true, has_workload: false },
    Restore { has_status: false, has_workload: true },
    Restore { has_status: false, has_workload: false },
    Failover,
    Failover,
];

impl World {
    /// Lets up to `most` random incidents happen, while requests fail. It may end in the middle of a reconcile.
    pub(super) fn suffer(&mut self, most: u64) {
        self.has_faults = true;
        for _ in 0..self.below(most + 1) {
            let incident = self.pick(&INCIDENTS);
            let is_about_one = !matches!(incident, ToggleFreeze | Failover | Release);
            if is_about_one && self.one_in(6) {
                self.happen_to_all(incident);
            } else {
                let index = self.below(self.setup.parents as u64) as usize;
                self.happen(incident, index);
            }
            if self.one_in(2) {
                let seconds = self.pick(&[1, 30, 178, 181, 200, 700]);
                self.run_for(seconds);
            }
            for _ in 0..self.below(120) {
                self.step();
            }
        }
    }

    /// Takes back all that a rollout may wait for. Nothing here releases a parent.
    pub(super) fn end_incidents(&mut self) {
        self.has_faults = false;
        if self.is_frozen {
            self.happen(ToggleFreeze, 0);
        }
        for index in 0..self.setup.parents {
            let parent = &self.server[index];
            let is_held = parent.metadata("annotations")[ROLLOUT_ANNOTATION] == "hold";
            let Spec { is_paused, is_scaled_to_zero, flaw, .. } = parent.spec;
            let undoing = [
                (is_held, RemoveAnnotation),
                (is_paused, TogglePause),
                (is_scaled_to_zero, ToggleScaleToZero),
                (flaw.is_some(), WrongEdit(Flaw::NeverReady)),
                (parent.secret.is_none(), RotateSecret),
            ];
            for (_, incident) in undoing.into_iter().filter(|(is_needed, _)| *is_needed) {
                self.happen(incident, index);
            }
        }
    }

    pub(super) fn happen_to_all(&mut self, incident: Incident) {
        for index in 0..self.setup.parents {
            self.happen(incident, index);
        }
    }

    pub(super) fn happen(&mut self, incident: Incident, index: usize) {
        self.note(format_args!("{incident:?} {index}"));
        self.watch_incident(incident, index);
        let spec = self.server[index].spec;
        let edited = Spec { edits: spec.edits + 1, ..spec };
        match incident {
            Edit => self.edit(index, edited),
            WrongEdit(flaw) => self.edit(index, Spec { flaw: spec.flaw.xor(Some(flaw)), ..edited }),
            RotateSecret => {
                let version = self.version;
                self.change(index, |parent| parent.secret = Some(version));
            }
            DeleteSecret => self.change(index, |parent| parent.secret = None),
            // Nothing records that a workload had Pods until a release has first seen its parent.
            ScaleByHand if self.state(index).is_none_or(|state| state.notes.workloads.is_none()) => {}
            ScaleByHand => self.change(index, |parent| {
                if let Some(child) = parent.children[WORKLOAD].as_mut().filter(|child| child.pods.is_some()) {
                    *child =
                        Child { is_scaled_by_hand: true, ..Child::with_pods(WORKLOAD, &key(index), child.hash, None) };
                }
            }),
            TogglePause => self.edit(index, Spec { is_paused: !spec.is_paused, ..spec }),
            ToggleScaleToZero => self.edit(index, Spec { is_scaled_to_zero: !spec.is_scaled_to_zero, ..edited }),
            Hold => self.mark(index, "annotations", "hold".into()),
            Release => self.mark(index, "annotations", format!("release:{}", self.release.revision).into()),
            RemoveAnnotation => self.mark(index, "annotations", Value::Null),
            MarkCanary => self.mark(index, "labels", "canary".into()),
            ToggleFreeze => {
                self.is_frozen = !self.is_frozen;
                for index in 0..self.setup.parents {
                    self.watch_incident(incident, index);
                }
                self.operator.queue.extend(0..self.setup.parents);
            }
            Errors => {
                self.errors[index] = 2;
                self.operator.queue.insert(index);
            }
            Drain => {
                let end = self.now + 60;
                self.change(index, |parent| {
                    if let Some(pods) = parent.children[WORKLOAD].as_mut().and_then(|child| child.pods.as_mut()) {
                        pods.ready_at = pods.ready_at.max(end);
                    }
                });
            }
            DeleteChild(kind) => self.change(index, |parent| parent.children[kind] = None),
            Replace => {
                let new = Parent::new(self.version + 1, Spec::default());
                self.change(index, |parent| *parent = new);
            }
            Restore { has_status, has_workload } => self.restore(index, has_status, has_workload),
            Failover => self.restart(self.release),
        }
    }

    fn edit(&mut self, index: usize, spec: Spec) {
        let generation = self.server[index].metadata("generation").as_i64().unwrap() + 1;
        self.server[index].spec = spec;
        self.commit(index, &json!({"metadata": {"generation": generation}}));
    }

    fn mark(&mut self, index: usize, map: &str, value: Value) {
        self.commit(index, &json!({"metadata": {map: {ROLLOUT_ANNOTATION: value}}}));
    }

    /// The parent gets a new uid and the generation 1, and its children have no owner.
    fn restore(&mut self, index: usize, has_status: bool, has_workload: bool) {
        let backup = self.server[index].clone();
        let mut restored = Parent {
            children: backup.children,
            secret: backup.secret,
            is_restored: true,
            ..Parent::new(self.version + 1, backup.spec)
        };
        if has_status {
            Rc::make_mut(&mut restored.json)["status"] = backup.json["status"].clone();
        }
        if !has_workload {
            restored.children[WORKLOAD] = None;
        }
        for child in restored.children.iter_mut().flatten() {
            child.stored.is_orphan = true;
        }
        self.change(index, |parent| *parent = restored);
    }
}
