//! [`Incident`]: what people and machines do to a fleet.

use super::app::{EXCLUDED, INVALID_ADDRESS, RETIRED_FINALIZER, Spec, Token, ZONES, is_member};
use super::cleanups::Obstacle;
use super::databases::Database;
use super::pods::Flaw;
use super::reconciler::Mishap;
use super::server::Kind;
use super::world::{Password, Tenant, World, ready};
use crate::json::{members, merge, text};
use crate::rollout::ROLLOUT_ANNOTATION;
use crate::volumes::GENERATED;
use informer_core::__private::wire::rfc3339;
use serde_json::{Value, json};
use std::format;
use std::prelude::rust_2024::*;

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
    /// It happens in the next two reconciles.
    Twice(Mishap),
    /// The Pods are not ready for a minute.
    Drain,
    DeleteChild(Kind),
    /// The parent is deleted without its cleanup, and a new one gets its name.
    Replace,
    Restore {
        has_status: bool,
        has_workload: bool,
    },
    Failover,
    /// An event that changes no input.
    Touch,
    ToggleZone(usize),
    /// A zone loses its NetworkPolicies and refuses new ones, or that ends.
    ToggleOutage(usize),
    SetToken(Token),
    AddPassword,
    DeletePassword,
    /// `kubectl replace` removes the notes of a parent that has reported a lost password.
    RemoveNotes,
    DeleteClaim,
    ToggleMembership,
    Delete,
    ToggleDatabase(Database),
    /// The parent asks for this [`Spec::address`].
    MoveService(u16),
    /// This keeps its cleanups from completing, or nothing does any more.
    BlockCleanup(Option<Obstacle>),
}

use Incident::*;

/// Those that every controller meets.
pub(super) const BASIC: [Incident; 28] = [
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
    Twice(Mishap::Fails),
    Drain,
    Drain,
    DeleteChild(Kind::ConfigMap),
    DeleteChild(Kind::StatefulSet),
    DeleteChild(Kind::Service),
    Replace,
    Restore { has_status: true, has_workload: true },
    Restore { has_status: true, has_workload: false },
    Restore { has_status: false, has_workload: true },
    Restore { has_status: false, has_workload: false },
    Failover,
    Failover,
];

/// Those that need a `Reconciler` with a finalizer, and parents with a password.
pub(super) const FEATURES: [Incident; 24] = [
    Twice(Mishap::Panics),
    Twice(Mishap::Waits),
    Twice(Mishap::Pauses),
    Twice(Mishap::SkipsService),
    Twice(Mishap::DropsCall),
    Touch,
    ToggleZone(0),
    ToggleZone(1),
    ToggleZone(1),
    ToggleZone(2),
    ToggleOutage(0),
    ToggleOutage(1),
    SetToken(Token::Revoked),
    SetToken(Token::Revoked),
    SetToken(Token::Unused),
    SetToken(Token::Mounted),
    AddPassword,
    AddPassword,
    Replace,
    DeletePassword,
    RemoveNotes,
    RemoveNotes,
    DeleteClaim,
    ToggleMembership,
];

/// Those that also need Databases, and a Service with an address.
const DELETIONS: [Incident; 14] = [
    ToggleDatabase(Database::Cache),
    ToggleDatabase(Database::Cache),
    ToggleDatabase(Database::Files),
    ToggleDatabase(Database::Files),
    ToggleDatabase(Database::Sql),
    ToggleDatabase(Database::Sql),
    MoveService(1),
    MoveService(2),
    MoveService(3),
    MoveService(INVALID_ADDRESS),
    BlockCleanup(Some(Obstacle::Error)),
    BlockCleanup(Some(Obstacle::Wait)),
    BlockCleanup(Some(Obstacle::Pause)),
    ToggleMembership,
];

impl World {
    /// Lets up to `most` random incidents happen, while requests fail. It may end in the middle of a reconcile.
    pub(super) fn suffer(&mut self, most: u64) {
        self.has_faults = true;
        for _ in 0..self.below(most + 1) {
            let incident = if self.setup.has_databases && self.one_in(3) {
                self.pick(&DELETIONS)
            } else if self.setup.spec.passwords > 0 && self.one_in(2) {
                self.pick(&FEATURES)
            } else {
                self.pick(&BASIC)
            };
            let is_about_one = !matches!(incident, ToggleFreeze | Failover | Release | ToggleOutage(_));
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
            for _ in 0..self.below(200) {
                self.step();
            }
        }
    }

    /// Requests succeed from now on.
    pub(super) fn end_faults(&mut self) {
        self.has_faults = false;
        self.outage = None;
    }

    /// Takes back all that a rollout may wait for. Nothing here releases a parent.
    pub(super) fn end_incidents(&mut self) {
        self.end_faults();
        if self.is_frozen {
            self.happen(ToggleFreeze, 0);
        }
        for index in 0..self.setup.parents {
            let parent = self.parent(index);
            let tenant = &self.tenants[index];
            let undoing = [
                (parent["metadata"]["annotations"][ROLLOUT_ANNOTATION] == "hold", RemoveAnnotation),
                (!is_member(parent), ToggleMembership),
                (tenant.spec.is_paused, TogglePause),
                (tenant.spec.is_scaled_to_zero, ToggleScaleToZero),
                (tenant.flaw().is_some(), WrongEdit(Flaw::NeverReady)),
                (self.input(index).is_null(), RotateSecret),
                (tenant.spec.address == Some(INVALID_ADDRESS), MoveService(1)),
                (tenant.cleanup_obstacle.is_some(), BlockCleanup(None)),
            ];
            for (_, incident) in undoing.into_iter().filter(|(is_needed, _)| *is_needed) {
                self.happen(incident, index);
            }
            if self.has_deleted_claim(index) {
                self.bind_claim(index);
                self.react();
            }
        }
    }

    /// Does what `Ready` advises about a password that really is lost, or a leftover Database that holds data.
    pub(super) fn follow_advice(&mut self) {
        for index in 0..self.setup.parents {
            let app = self.setup.app(index);
            let ready = ready(self.parent(index)).clone();
            self.delete_leftover_database(index, &ready);
            // An adoption never causes a recreation.
            if self.tenants[index].is_restored && text(&ready["message"]).contains("or delete the object") {
                self.server.delete(&app.child(Kind::Service));
            }
            let note = text(&ready["message"]).split(' ').find_map(|word| word.split_once("=renew"));
            if let (Password::Lost, Some((note, _))) = (self.tenants[index].password, note) {
                self.tenants[index].password = Password::Renewed;
                self.patch_metadata(index, json!({"annotations": {note: "renew"}}));
            } else if self.tenants[index].password == Password::Renewed && ready["reason"] == "NewPassword" {
                for number in 0..self.tenants[index].spec.passwords {
                    _ = self.server.patch(
                        &app.password(number),
                        None,
                        &json!({"metadata": {"annotations": {GENERATED: null}}}),
                    );
                }
            }
        }
        self.react();
    }

    pub(super) fn happen_to_all(&mut self, incident: Incident) {
        for index in 0..self.setup.parents {
            self.happen(incident, index);
        }
    }

    pub(super) fn happen(&mut self, incident: Incident, index: usize) {
        self.note(format_args!("{incident:?} {index}"));
        self.watch_incident(incident, index);
        let app = self.setup.app(index);
        let mut spec = self.tenants[index].spec;
        let flaw = self.tenants[index].flaw();
        match incident {
            Edit => self.edit_template(index, spec, flaw),
            WrongEdit(new) => self.edit_template(index, spec, flaw.xor(Some(new))),
            ToggleScaleToZero => {
                self.edit_template(index, Spec { is_scaled_to_zero: !spec.is_scaled_to_zero, ..spec }, flaw)
            }
            SetToken(token) => self.edit_template(index, Spec { token, ..spec }, flaw),
            AddPassword => self.edit_template(index, Spec { passwords: 2, ..spec }, flaw),
            TogglePause => self.edit(index, Spec { is_paused: !spec.is_paused, ..spec }),
            ToggleZone(zone) => {
                spec.zones[zone] = !spec.zones[zone];
                self.edit(index, spec);
            }
            ToggleDatabase(database) => {
                spec.databases[database as usize] = !spec.databases[database as usize];
                self.edit(index, spec);
            }
            MoveService(address) => self.edit(index, Spec { address: Some(address), ..spec }),
            BlockCleanup(obstacle) => {
                self.tenants[index].cleanup_obstacle = obstacle;
                self.enqueue(index);
            }
            RotateSecret => self.rotate_input(index),
            DeleteSecret => self.server.delete(&app.input()),
            // Nothing records that a workload had Pods until a release has first seen its parent.
            ScaleByHand if self.setup.has_rollout && !self.has_note(index, " workloads:") => {}
            ScaleByHand => {
                _ = self.server.patch(&app.child(Kind::StatefulSet), Some("kubectl"), &json!({"spec": {"replicas": 0}}))
            }
            Hold => self.patch_metadata(index, json!({"annotations": {ROLLOUT_ANNOTATION: "hold"}})),
            Release => {
                let value = format!("release:{}", self.release.revision);
                self.patch_metadata(index, json!({"annotations": {ROLLOUT_ANNOTATION: value}}));
            }
            RemoveAnnotation => self.patch_metadata(index, json!({"annotations": {ROLLOUT_ANNOTATION: null}})),
            MarkCanary => self.patch_metadata(index, json!({"labels": {ROLLOUT_ANNOTATION: "canary"}})),
            ToggleMembership => {
                let value = is_member(self.parent(index)).then_some("yes");
                self.patch_metadata(index, json!({"labels": {EXCLUDED: value}}));
            }
            Delete => self.patch_metadata(index, json!({"deletionTimestamp": rfc3339(self.seconds())})),
            ToggleFreeze => self.toggle_freeze(),
            ToggleOutage(zone) => self.toggle_outage(zone),
            Twice(mishap) => {
                self.tenants[index].mishaps = Some((mishap, 2));
                self.enqueue(index);
            }
            Drain => {
                let end = self.seconds() + 60;
                if let Some(pods) = &mut self.tenants[index].pods {
                    pods.ready_at = pods.ready_at.max(end);
                }
                self.run_pods(index);
            }
            DeleteChild(kind) => self.server.delete(&app.child(kind)),
            Touch => _ = self.server.patch(&app.stranger(), None, &json!({"status": {"touched": self.server.version}})),
            DeletePassword => self.delete_password(index),
            RemoveNotes if self.tenants[index].password == Password::Lost && self.has_note(index, " lost:") => {
                let names = members(&self.parent(index)["metadata"]["annotations"]).map(|(name, _)| name.clone());
                let notes =
                    Value::from_iter(names.filter(|name| name != ROLLOUT_ANNOTATION).map(|name| (name, Value::Null)));
                self.patch_metadata(index, json!({"annotations": notes}));
            }
            RemoveNotes => {}
            DeleteClaim if self.tenants[index].pods.is_none() => {}
            DeleteClaim => {
                _ = self.server.patch(
                    &app.claim(spec),
                    None,
                    &json!({"metadata": {"deletionTimestamp": rfc3339(self.seconds())}}),
                )
            }
            Replace => self.replace(index),
            Restore { has_status, has_workload } => self.restore(index, has_status, has_workload),
            Failover => self.restart(self.release),
        }
        self.react();
    }

    pub(super) fn enqueue(&mut self, index: usize) {
        self.leader.enqueue(self.setup.app(index).parent().key);
    }

    pub(super) fn create_parent(&mut self, index: usize, spec: Spec, mut contents: Value) {
        let app = self.setup.app(index);
        self.tenants[index].spec = spec;
        contents["spec"] = json!(spec);
        if self.setup.has_retired_finalizer {
            contents["metadata"]["finalizers"] = json!([RETIRED_FINALIZER]);
        }
        let parent = self.server.store(&app.parent(), app.parent().with(contents));
        if self.setup.has_finalizer {
            let uid = &parent["metadata"]["uid"];
            let owner = json!({"apiVersion": parent["apiVersion"], "kind": "App", "name": app.name(), "uid": uid, "controller": true});
            self.server.delete(&app.stranger());
            self.server.store(&app.stranger(), app.stranger().with(json!({"metadata": {"ownerReferences": [owner]}})));
        }
    }

    pub(super) fn rotate_input(&mut self, index: usize) {
        let id = self.setup.app(index).input();
        let patch = json!({"data": {"value": self.server.version.to_string()}});
        if self.server.patch(&id, None, &patch).is_err() {
            self.server.store(&id, id.with(patch));
        }
    }

    fn edit_template(&mut self, index: usize, spec: Spec, flaw: Option<Flaw>) {
        let edits = self.server.version;
        self.tenants[index].flaws.extend(flaw.map(|flaw| (edits, flaw)));
        self.edit(index, Spec { edits, ..spec });
    }

    fn edit(&mut self, index: usize, spec: Spec) {
        self.tenants[index].spec = spec;
        self.server.patch(&self.setup.app(index).parent(), None, &json!({"spec": spec})).unwrap();
    }

    fn patch_metadata(&mut self, index: usize, metadata: Value) {
        self.server.patch(&self.setup.app(index).parent(), None, &json!({"metadata": metadata})).unwrap();
    }

    fn toggle_freeze(&mut self) {
        self.is_frozen = !self.is_frozen;
        self.has_left_out_workload = true;
        for index in 0..self.setup.parents {
            self.watch_incident(ToggleFreeze, index);
            self.enqueue(index);
        }
    }

    fn toggle_outage(&mut self, zone: usize) {
        self.outage = self.outage.xor(Some(zone));
        for index in (0..self.setup.parents).filter(|_| self.outage.is_some()).collect::<Vec<_>>() {
            self.watch_incident(ToggleOutage(zone), index);
            self.server.delete(&self.setup.app(index).policy(ZONES[zone]));
        }
    }

    /// The loss can be noticed only once a note records the password, and no request is on its way that would create it.
    fn delete_password(&mut self, index: usize) {
        let id = self.setup.app(index).password(0);
        let is_idle =
            self.leader.tasks.is_empty() && self.late.is_empty() && self.leader.events.iter().all(|it| it.is_empty());
        if is_idle && self.has_password_note(index) && !self.server.get(&id).is_null() {
            self.server.delete(&id);
            self.tenants[index].password = Password::Lost;
        }
    }

    fn has_password_note(&self, index: usize) -> bool {
        let id = self.setup.app(index).password(0);
        members(&self.parent(index)["metadata"]["annotations"]).any(|(_, note)| text(note).contains(id.key.name()))
    }

    /// The passwords and the claim outlive the parent.
    fn replace(&mut self, index: usize) {
        let app = self.setup.app(index);
        for id in app.all_children() {
            self.server.delete(&id);
        }
        self.server.delete(&app.parent());
        self.react();
        let Tenant { spec, password, .. } = self.tenants[index];
        let password = if password == Password::Lost { Password::Renewed } else { password };
        self.tenants[index] = Tenant { password, ..Tenant::default() };
        self.rotate_input(index);
        self.create_parent(index, Spec { passwords: spec.passwords, ..self.setup.spec }, json!({}));
    }

    /// The parent gets a new uid and the generation 1, and its children have no owner.
    fn restore(&mut self, index: usize, has_status: bool, has_workload: bool) {
        let app = self.setup.app(index);
        let backup = self.parent(index).clone();
        if self.tenants[index].password == Password::Lost && !self.has_password_note(index) {
            self.tenants[index].password = Password::Renewed;
        }
        self.server.delete(&app.parent());
        if !has_workload {
            self.server.delete(&app.child(Kind::StatefulSet));
        }
        for id in app.all_children() {
            _ = self.server.patch(&id, Some("backup"), &json!({"metadata": {"ownerReferences": null}}));
        }
        let mut contents = json!({"metadata": {"annotations": backup["metadata"]["annotations"]}});
        merge(&mut contents, &json!({"metadata": {"annotations": {ROLLOUT_ANNOTATION: null}}}));
        if has_status {
            contents["status"] = backup["status"].clone();
        }
        self.tenants[index].is_restored = true;
        self.create_parent(index, self.tenants[index].spec, contents);
    }
}
