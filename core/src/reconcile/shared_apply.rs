//! [`SharedApply`]: one apply to a shared object, which sets or removes the parent's fields.
//!
//! If the server rejects the apply, the first row that applies decides.
//!
//! | The rejection | [`Recovery`] | States |
//! |---|---|---|
//! | `managedFields` name an API version that the CRD has dropped | `Migrate`, once | `Probing`, `Patching` |
//! | is not from validation | `Retry` | |
//! | A map or list would become null (see below) | `Empty`, once | `Checking` if fields are set, `Patching` |
//! | A field of ours cannot be removed from a built-in kind | `Abandon` | `Abandoning`, `Warning` |
//! | is any other | `Blocked` | |
//!
//! `Empty` is chosen only if the apply removes all of our fields, or if nothing but those nulls is rejected.
//!
//! `Retry` and `Blocked` fail. The others end with the apply again, except for `Abandon` once all fields are given up,
//! and for `Empty` and `Abandon` in a plan.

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
use core::task::{Poll, ready};
use serde_json::{Value, json};

/// One apply to a shared object. Its result is the object as it was last seen.
pub(super) struct SharedApply {
    id: ChildRef,
    manager: String,
    body: Value,
    live: Value,
    /// The apply sets no field, and only removes the earlier ones.
    is_removal: bool,
    /// [`Recovery::Migrate`] was tried.
    has_migrated: bool,
    /// [`Recovery::Empty`] was tried.
    has_emptied: bool,
    abandoned: Abandoned,
    state: State,
}

/// What follows a rejected apply.
enum Recovery {
    /// Update the API versions in `managedFields`.
    Migrate,
    /// Send this JSON Patch, which empties the maps and lists that the apply would turn into null.
    Empty(Value),
    /// Give up the ownership of fields, and leave their values.
    Abandon,
    /// Fail. A webhook, a policy or a role may allow the apply later.
    Retry,
    /// Fail, and say how a cleanup can end without the apply.
    Blocked,
}

/// The fields whose ownership was given up. Each [`Recovery::Abandon`] moves on to a later variant.
#[derive(Clone, Copy, PartialEq)]
enum Abandoned {
    Nothing,
    /// Those that the first rejection has named.
    Rejected,
    /// No apply follows. Also set if the server has rejected the patch that abandons fields in a removal.
    All,
}

enum State {
    Applying,
    /// A dry run for the migration.
    Probing(ParentMigration),
    /// A dry run of the desired fields. Holds the patch that follows if they are valid.
    Checking(Value),
    /// The patch of a migration, or the one that empties maps and lists.
    Patching,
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
            is_removal: false,
            has_migrated: false,
            has_emptied: false,
            abandoned: Abandoned::Nothing,
            state: State::Applying,
        };
        this.apply(machine);
        Box::new(this)
    }

    /// Removes all of the parent's fields from `live`, by an apply that has none.
    pub(super) fn withdraw(machine: &mut Machine<'_>, id: &ChildRef, live: &Value) -> Box<Self> {
        let body = json!({"apiVersion": live["apiVersion"], "kind": live["kind"], "metadata": {"name": id.key.name()}});
        let mut this = SharedApply::start(machine, id, machine.parent.shared_manager(false), body, live);
        this.is_removal = true;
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

    /// Sends the patch that `state` awaits. That of `Probing` or `Checking` is a dry run.
    fn patch(&self, machine: &mut Machine<'_>, format: PatchFormat, body: Value, state: State) -> State {
        let purpose = match state {
            State::Probing(_) => Purpose::Probe,
            State::Checking(_) => Purpose::Addition,
            State::Applying | State::Patching | State::Abandoning(_) | State::Warning => Purpose::Write,
        };
        machine.send_for_child(&self.id, ApplyRequest::Patch { format, purpose, body }, state)
    }

    fn migrate(&self, machine: &mut Machine<'_>, mut migration: ParentMigration) -> State {
        match migration.step() {
            MigrationStep::Probe(patch) => self.patch(machine, PatchFormat::Merge, patch, State::Probing(migration)),
            MigrationStep::Patch(patch) => self.patch(machine, PatchFormat::Merge, patch, State::Patching),
            MigrationStep::Done => self.apply(machine),
        }
    }

    fn choose_recovery(&self, machine: &Machine<'_>, refusal: &Refusal) -> Recovery {
        if *refusal == Refusal::DroppedVersion && !self.has_migrated {
            return Recovery::Migrate;
        }
        if !matches!(refusal, Refusal::Invalid(_)) {
            return Recovery::Retry;
        }
        // If the desired fields are invalid, the earlier ones must stay.
        let may_empty = |patch: &Value| !self.has_emptied && (self.is_removal || refuses_only_nulls(patch, refusal));
        if let Some(patch) = emptying(&self.live, &self.manager, &self.body).filter(may_empty) {
            return Recovery::Empty(patch);
        }
        if self.may_abandon(machine, refusal) { Recovery::Abandon } else { Recovery::Blocked }
    }

    /// True if the server's validation rejects the removal of our fields, and a retry would not help.
    fn may_abandon(&self, machine: &Machine<'_>, refusal: &Refusal) -> bool {
        // The rule of a CRD may depend on other fields, so it can allow the removal later.
        let is_final = is_built_in_group(&machine.caches.resource(&self.id).group);
        // An apply that also sets fields may abandon only once, and only if the error names none of the fields it sets.
        let is_about_removal =
            self.is_removal || (self.abandoned == Abandoned::Nothing && !refuses_stated_field(&self.body, refusal));
        is_final && is_about_removal && refuses_own_field(&self.live, &self.manager, refusal)
    }

    fn recover(&mut self, machine: &mut Machine<'_>, failure: Failure) -> Result<State, Failure> {
        let refusal = failure.refusal();
        match self.choose_recovery(machine, &refusal) {
            Recovery::Migrate => {
                self.has_migrated = true;
                Ok(self.migrate(machine, ParentMigration::new(&self.live, &self.manager)))
            }
            Recovery::Empty(patch) => Ok(self.empty(machine, patch)),
            Recovery::Abandon => Ok(self.abandon(machine, &failure, &refusal)),
            Recovery::Retry => Err(failure),
            Recovery::Blocked => Err(with_way_out(machine, failure)),
        }
    }

    fn empty(&mut self, machine: &mut Machine<'_>, patch: Value) -> State {
        self.has_emptied = true;
        if self.is_removal {
            return self.patch(machine, PatchFormat::Json, patch, State::Patching);
        }
        // The desired fields may still be invalid, because the server skips rules and admission after a null. The dry
        // run has another manager, so it leaves no null.
        self.patch(machine, PatchFormat::Apply, self.body.clone(), State::Checking(patch))
    }

    /// Gives up the fields that `refusal` names. The second time, it gives up all of them.
    fn abandon(&mut self, machine: &mut Machine<'_>, failure: &Failure, refusal: &Refusal) -> State {
        let is_first = self.abandoned == Abandoned::Nothing;
        self.abandoned = if is_first { Abandoned::Rejected } else { Abandoned::All };
        let patch = abandonment(&self.live, &self.manager, is_first.then_some(refusal));
        let kind = &machine.caches.resource(&self.id).kind;
        let warning = format!(
            "shared fields of {kind} {} stay, because they cannot be removed: {}",
            self.id.key,
            failure.cause()
        );
        self.patch(machine, PatchFormat::Merge, patch, State::Abandoning(warning))
    }
}

/// Adds to a rejected removal how the parent can go, if its finalizer waits for that.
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
                State::Applying => match ready!(machine.object()) {
                    Ok(live) => return Poll::Ready(Ok(live)),
                    Err(failure) => self.recover(machine, failure)?,
                },
                State::Patching => match ready!(machine.object()) {
                    // A plan's dry runs do not see each other, so the apply would be rejected again.
                    Ok(live) if machine.run.is_plan() && self.has_emptied => return Poll::Ready(Ok(live)),
                    Ok(live) => {
                        self.live = live;
                        self.apply(machine)
                    }
                    Err(failure) => self.recover(machine, failure)?,
                },
                State::Probing(migration) => {
                    let probed = ready!(machine.object())?;
                    let mut migration = migration.clone();
                    migration.probed(&probed);
                    self.migrate(machine, migration)
                }
                State::Checking(patch) => {
                    ready!(machine.completion())?;
                    self.patch(machine, PatchFormat::Json, patch.clone(), State::Patching)
                }
                State::Abandoning(warning) => {
                    match ready!(machine.object()) {
                        Ok(live) => self.live = live,
                        // The fields stay either way, so the removal ends with the warning.
                        Err(failure) if self.is_removal && failure.is(ErrorClass::Rejected) => {
                            self.abandoned = Abandoned::All
                        }
                        Err(failure) => return Poll::Ready(Err(failure)),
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
