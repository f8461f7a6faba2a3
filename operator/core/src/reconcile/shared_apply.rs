//! [`SharedApply`]: one apply to a shared object, which sets or removes the parent's fields.
//!
//! An apply removes each field that its manager has applied before and leaves out. The server may reject it because of
//! such a removal, or of what `managedFields` hold. A [`Recovery`] then patches the object, and the apply is repeated:
//!
//! ```text
//! Applying ─► rejected ─┬─ Migrate ─► Probing ──► Patching ───┬─► Applying
//!                       ├─ Empty ───► Checking ─► Patching ───┤
//!                       └─ Abandon ─► Abandoning ─► Warning ──┘
//! ```

use super::caches::ChildRef;
use super::failure::{ErrorClass, Failure};
use super::io::Request;
use super::machine::{Machine, Procedure, StepResult};
use super::task::Task;
use crate::children::{
    ApplyRequest, PatchFormat, Purpose, Refusal, abandonment, emptying, is_built_in_group, refuses_only_nulls,
    refuses_own_field, refuses_stated_field,
};
use crate::status::{MigrationStep, ParentMigration};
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
    /// The body of the apply.
    body: Value,
    /// The object as it was last seen.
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
    /// `managedFields` name an API version that the CRD has dropped. Update the versions in them.
    Migrate,
    /// Removing the last entry of a map or list would turn it into an invalid null. Empty it with this JSON Patch.
    Empty(Value),
    /// A field of ours can never be removed. Give up its ownership, and leave its value.
    Abandon,
    /// The rejection is not from validation. A webhook, a policy or a role may allow the apply later.
    Fail,
    /// Nothing helps until the object changes, so the error says how a cleanup can end without the apply.
    FailWithAdvice,
}

/// The fields whose ownership was given up. Each [`Recovery::Abandon`] moves on to a later variant.
///
/// For example, a removal covers the fields `a`, `b` and `c`, and the server allows only that of `c`:
///
/// 1. The apply is rejected because of `a`. That field is given up (`Named`), and the apply is repeated.
/// 2. It is rejected because of `b`. Both `b` and `c` are given up (`All`), and the removal ends.
///
/// An apply that also sets fields fails at the second rejection instead.
#[derive(Clone, Copy, PartialEq)]
enum Abandoned {
    Nothing,
    /// Those that the first rejection has named.
    Named,
    /// All fields stay on the object, so no apply follows.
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
    /// The patch that gives up the ownership of fields. Holds the warning that follows.
    Abandoning(String),
    /// The Event about the abandoned fields.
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
        // The state that this returns is set above.
        this.send_apply(machine);
        Box::new(this)
    }

    /// Removes all of the parent's fields from `live`, by an apply that has none.
    pub(super) fn remove_fields(machine: &mut Machine<'_>, id: &ChildRef, live: &Value) -> Box<Self> {
        let body = json!({"apiVersion": live["apiVersion"], "kind": live["kind"], "metadata": {"name": id.key.name()}});
        let mut this = SharedApply::start(machine, id, machine.parent.shared_manager(false), body, live);
        this.is_removal = true;
        this
    }

    /// True if the last request was the apply itself.
    pub(super) fn is_applying(&self) -> bool {
        matches!(self.state, State::Applying)
    }

    fn send_apply(&self, machine: &mut Machine<'_>) -> State {
        let ChildRef { kind, key } = self.id.clone();
        let request = Request::Share { kind, key, manager: self.manager.clone(), body: self.body.clone() };
        machine.send(request, State::Applying)
    }

    /// Sends the patch that `state` awaits. That of `Probing` or `Checking` is a dry run.
    fn send_patch(&self, machine: &mut Machine<'_>, format: PatchFormat, body: Value, state: State) -> State {
        let purpose = match state {
            State::Probing(_) => Purpose::Probe,
            State::Checking(_) => Purpose::Addition,
            State::Applying | State::Patching | State::Abandoning(_) | State::Warning => Purpose::Write,
        };
        machine.send_for_child(&self.id, ApplyRequest::Patch { format, purpose, body }, state)
    }

    fn continue_migration(&self, machine: &mut Machine<'_>, mut migration: ParentMigration) -> State {
        match migration.step() {
            MigrationStep::Probe(patch) => {
                self.send_patch(machine, PatchFormat::Merge, patch, State::Probing(migration))
            }
            MigrationStep::Patch(patch) => self.send_patch(machine, PatchFormat::Merge, patch, State::Patching),
            MigrationStep::Done => self.send_apply(machine),
        }
    }

    fn choose_recovery(&self, machine: &Machine<'_>, refusal: &Refusal) -> Recovery {
        if *refusal == Refusal::DroppedVersion && !self.has_migrated {
            return Recovery::Migrate;
        }
        if !matches!(refusal, Refusal::Invalid(_)) {
            return Recovery::Fail;
        }

        // If the error is about more than the nulls, the desired fields may be invalid. Emptying would then remove the
        // earlier fields, and nothing would replace them.
        let may_empty = |patch: &Value| !self.has_emptied && (self.is_removal || refuses_only_nulls(patch, refusal));
        if let Some(patch) = emptying(&self.live, &self.manager, &self.body).filter(may_empty) {
            return Recovery::Empty(patch);
        }
        if self.may_abandon(machine, refusal) { Recovery::Abandon } else { Recovery::FailWithAdvice }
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

    /// Begins the [`Recovery`] from a rejected apply or patch. Without one, it returns `failure`.
    fn recover(&mut self, machine: &mut Machine<'_>, failure: Failure) -> Result<State, Failure> {
        let refusal = failure.refusal();
        match self.choose_recovery(machine, &refusal) {
            Recovery::Migrate => {
                self.has_migrated = true;
                Ok(self.continue_migration(machine, ParentMigration::new(&self.live, &self.manager)))
            }
            Recovery::Empty(patch) => Ok(self.start_emptying(machine, patch)),
            Recovery::Abandon => Ok(self.abandon(machine, &failure, &refusal)),
            Recovery::Fail => Err(failure),
            Recovery::FailWithAdvice => Err(with_finalizer_advice(machine, failure)),
        }
    }

    /// Sends the `patch` of [`Recovery::Empty`]. If the apply also sets fields, a dry run checks those first.
    fn start_emptying(&mut self, machine: &mut Machine<'_>, patch: Value) -> State {
        self.has_emptied = true;
        if self.is_removal {
            return self.send_patch(machine, PatchFormat::Json, patch, State::Patching);
        }
        // The server skips its rules and admission after a null, so the rejection may have hidden invalid fields. The
        // dry run has another field manager, so it removes nothing and meets no null.
        self.send_patch(machine, PatchFormat::Apply, self.body.clone(), State::Checking(patch))
    }

    /// Gives up the fields that `refusal` names. The second time, it gives up all of them.
    fn abandon(&mut self, machine: &mut Machine<'_>, failure: &Failure, refusal: &Refusal) -> State {
        let is_first = self.abandoned == Abandoned::Nothing;
        self.abandoned = if is_first { Abandoned::Named } else { Abandoned::All };
        let patch = abandonment(&self.live, &self.manager, is_first.then_some(refusal));
        let kind = &machine.caches.resource(&self.id).kind;
        let cause = failure.cause();
        let warning = format!("shared fields of {kind} {} stay, because they cannot be removed: {cause}", self.id.key);
        self.send_patch(machine, PatchFormat::Merge, patch, State::Abandoning(warning))
    }
}

/// Adds to the error of a cleanup how to let the parent go without the removal of its fields.
fn with_finalizer_advice(machine: &Machine<'_>, mut failure: Failure) -> Failure {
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

    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<Value> {
        loop {
            self.state = match &self.state {
                State::Applying => match ready!(machine.object()) {
                    Ok(live) => return Poll::Ready(Ok(live)),
                    Err(failure) => self.recover(machine, failure)?,
                },
                State::Patching => match ready!(machine.object()) {
                    // In a plan, the patch was a dry run, so the apply would be rejected again.
                    Ok(live) if machine.run.is_plan() && self.has_emptied => return Poll::Ready(Ok(live)),
                    Ok(live) => {
                        self.live = live;
                        self.send_apply(machine)
                    }
                    Err(failure) => self.recover(machine, failure)?,
                },
                State::Probing(migration) => {
                    let probed = ready!(machine.object())?;
                    let mut migration = migration.clone();
                    migration.probed(&probed);
                    self.continue_migration(machine, migration)
                }
                State::Checking(patch) => {
                    ready!(machine.completion())?;
                    self.send_patch(machine, PatchFormat::Json, patch.clone(), State::Patching)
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
                    // In a plan, the patch was a dry run, so the apply would be rejected again.
                    if self.abandoned == Abandoned::All || machine.run.is_plan() {
                        return Poll::Ready(Ok(self.live.take()));
                    }
                    self.send_apply(machine)
                }
            };
        }
    }
}
