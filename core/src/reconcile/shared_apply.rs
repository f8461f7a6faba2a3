//! [`SharedApply`]: one apply to a shared object, which sets or withdraws fields, and the ways past its refusal.
//!
//! ```text
//! Applying ─┬─ an entry names a dropped API version ─► Probing ─► Repairing ─► Applying
//!           ├─ invalid, and it would leave an empty map ─► Checking ─► Repairing ─► Applying
//!           └─ an impossible removal ─► Abandoning ─► Warning ─► Applying, for the other fields
//! ```

use super::caches::ChildRef;
use super::failure::{ErrorClass, Failure};
use super::io::Request;
use super::lifecycle::Task;
use super::machine::{Machine, Outcome, Procedure};
use crate::operator::children::{
    ApplyRequest, PatchFormat, Purpose, Refusal, abandonment, emptying, is_built_in_group, refuses_only_nulls,
    refuses_own_field, refuses_stated_field,
};
use crate::operator::status::{MigrationStep, ParentMigration};
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::mem;
use core::task::{Poll, ready};
use serde_json::{Value, json};

/// Its result is the object as it was last seen.
pub(super) struct SharedApply {
    id: ChildRef,
    manager: String,
    body: Value,
    live: Value,
    is_withdrawal: bool,
    /// Each repair is tried once.
    has_migrated: bool,
    has_emptied: bool,
    abandoned: Abandoned,
    state: State,
}

/// The fields that a withdrawal has given up.
#[derive(Clone, Copy, PartialEq)]
enum Abandoned {
    Nothing,
    Refused,
    All,
}

enum State {
    Applying,
    Probing(ParentMigration),
    /// A dry run of the stated fields. Holds the patch that follows if they are valid.
    Checking(Value),
    Repairing,
    /// Holds the warning.
    Abandoning(String),
    Warning,
}

impl SharedApply {
    /// Applies `body` to `live`, which is from the server.
    pub(super) fn start(
        machine: &mut Machine<'_>,
        id: &ChildRef,
        manager: String,
        mut body: Value,
        live: &Value,
    ) -> Box<Self> {
        // The uid keeps the apply from creating an object that was deleted since the read.
        body["metadata"]["uid"] = live["metadata"]["uid"].clone();
        let this = SharedApply {
            id: id.clone(),
            manager,
            body,
            live: live.clone(),
            is_withdrawal: false,
            has_migrated: false,
            has_emptied: false,
            abandoned: Abandoned::Nothing,
            state: State::Applying,
        };
        this.apply(machine);
        Box::new(this)
    }

    /// Withdraws the parent's fields from `live`.
    pub(super) fn withdraw(machine: &mut Machine<'_>, id: &ChildRef, live: &Value) -> Box<Self> {
        let body = json!({"apiVersion": live["apiVersion"], "kind": live["kind"], "metadata": {"name": id.key.name()}});
        let mut this = SharedApply::start(machine, id, machine.parent.shared_manager(false), body, live);
        this.is_withdrawal = true;
        this
    }

    /// True if the last request was the apply itself.
    pub(super) fn is_applying(&self) -> bool {
        matches!(self.state, State::Applying)
    }

    fn apply(&self, machine: &mut Machine<'_>) -> State {
        let ChildRef { kind, key } = self.id.clone();
        machine
            .send(Request::Share { kind, key, manager: self.manager.clone(), body: self.body.clone() }, State::Applying)
    }

    fn patch(&self, machine: &mut Machine<'_>, format: PatchFormat, body: Value, state: State) -> State {
        let purpose = match state {
            State::Probing(_) => Purpose::Probe,
            State::Checking(_) => Purpose::Addition,
            State::Applying | State::Repairing | State::Abandoning(_) | State::Warning => Purpose::Write,
        };
        machine.send_for_child(&self.id, ApplyRequest::Patch { format, purpose, body }, state)
    }

    fn migrate(&self, machine: &mut Machine<'_>, mut migration: ParentMigration) -> State {
        match migration.step() {
            MigrationStep::Probe(patch) => self.patch(machine, PatchFormat::Merge, patch, State::Probing(migration)),
            MigrationStep::Patch(patch) => self.patch(machine, PatchFormat::Merge, patch, State::Repairing),
            MigrationStep::Done => self.apply(machine),
        }
    }

    /// True if the server's validation refuses the removal of our fields, and a retry would not help.
    fn may_abandon(&self, machine: &Machine<'_>, refusal: &Refusal) -> bool {
        // The rule of a CRD may depend on other fields, so it can allow the removal later.
        let is_final = is_built_in_group(&machine.caches.resource(&self.id).group);
        let is_about_removal =
            self.is_withdrawal || (self.abandoned == Abandoned::Nothing && !refuses_stated_field(&self.body, refusal));
        is_final && is_about_removal && refuses_own_field(&self.live, &self.manager, refusal)
    }

    fn refused(&mut self, machine: &mut Machine<'_>, failure: Failure) -> Result<State, Failure> {
        let refusal = failure.refusal();
        if refusal == Refusal::DroppedVersion && !mem::replace(&mut self.has_migrated, true) {
            return Ok(self.migrate(machine, ParentMigration::new(&self.live, &self.manager)));
        }
        // A webhook, a policy or a role may allow it later.
        if !matches!(refusal, Refusal::Invalid(_)) {
            return Err(failure);
        }
        // If the stated fields are invalid, the earlier ones must stay.
        let may_empty =
            |patch: &Value| !self.has_emptied && (self.is_withdrawal || refuses_only_nulls(patch, &refusal));
        if let Some(patch) = emptying(&self.live, &self.manager, &self.body).filter(may_empty) {
            self.has_emptied = true;
            if self.is_withdrawal {
                return Ok(self.patch(machine, PatchFormat::Json, patch, State::Repairing));
            }
            // After a null, the server skips rules and admission. The dry run has another manager, so it leaves no null.
            return Ok(self.patch(machine, PatchFormat::Apply, self.body.clone(), State::Checking(patch)));
        }
        if !self.may_abandon(machine, &refusal) {
            return Err(with_way_out(machine, failure));
        }
        let is_first = self.abandoned == Abandoned::Nothing;
        self.abandoned = if is_first { Abandoned::Refused } else { Abandoned::All };
        let patch = abandonment(&self.live, &self.manager, is_first.then_some(&refusal));
        let kind = &machine.caches.resource(&self.id).kind;
        let warning = format!(
            "shared fields of {kind} {} stay, because they cannot be removed: {}",
            self.id.key,
            failure.cause()
        );
        Ok(self.patch(machine, PatchFormat::Merge, patch, State::Abandoning(warning)))
    }
}

/// Adds to a refused withdrawal how the parent can go, if its finalizer waits for that.
fn with_way_out(machine: &Machine<'_>, mut failure: Failure) -> Failure {
    if let (Failure::Driver(error), Task::Cleanup(_)) = (&mut failure, machine.run.task()) {
        error.advise(format!(
            "the withdrawal of shared fields is retried until that object allows it; to leave them there, remove the \
             finalizer {} with `kubectl edit {}`",
            Vec::from_iter(machine.rules.policy.finalizers().map(String::as_str)).join(" or "),
            machine.kubectl_name()
        ));
    }
    failure
}

impl Procedure for SharedApply {
    type Output = Value;

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<Value> {
        loop {
            self.state = match &self.state {
                State::Applying | State::Repairing => match ready!(machine.object()) {
                    // Dry runs do not see each other, so the apply would be refused again.
                    Ok(live) if self.is_applying() || (machine.run.is_plan() && self.has_emptied) => {
                        return Poll::Ready(Ok(live));
                    }
                    Ok(live) => {
                        self.live = live;
                        self.apply(machine)
                    }
                    Err(failure) => self.refused(machine, failure)?,
                },
                State::Probing(migration) => {
                    let probed = ready!(machine.object())?;
                    let mut migration = migration.clone();
                    migration.probed(&probed);
                    self.migrate(machine, migration)
                }
                State::Checking(patch) => {
                    ready!(machine.completion())?;
                    self.patch(machine, PatchFormat::Json, patch.clone(), State::Repairing)
                }
                State::Abandoning(warning) => {
                    match ready!(machine.object()) {
                        Ok(live) => self.live = live,
                        Err(failure) if self.is_withdrawal && failure.is(ErrorClass::Rejected) => {
                            self.abandoned = Abandoned::All
                        }
                        Err(failure) => Err(failure)?,
                    }
                    machine.warn("FieldsAbandoned", warning.clone(), State::Warning)
                }
                State::Warning => {
                    ready!(machine.completion())?;
                    if self.abandoned == Abandoned::All || machine.run.is_plan() {
                        return Poll::Ready(Ok(self.live.take()));
                    }
                    self.apply(machine)
                }
            };
        }
    }
}
