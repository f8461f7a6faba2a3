//! [`WriteStatus`]: sends the merge patch of a [`StatusWrite`], unless the memory shows that nothing differs.
//!
//! A *migration* may come first. It updates the API versions in the parent's `managedFields`, because applies fail once
//! the CRD drops a version that those name. It changes nothing if this is a plan, or if the server rejects it.
//!
//! The requests need the parent as the server has it. The first row that applies decides where that comes from:
//!
//! | The cached parent | Then |
//! |---|---|
//! | is [`Unchanged`](Freshness::Unchanged) | nothing is sent |
//! | needs a migration | it is read from the server |
//! | is [`Plausible`](Freshness::Plausible), and has the wanted status | nothing is sent |
//! | is not [`Behind`](Freshness::Behind), and matches the digest of the last response | it replaces the read |
//! | is any other | it is read from the server |
//!
//! ```text
//! Reading ─► Probing ─► Migrating ─► Patching ─► Stored      each only if it is needed
//!    ▲                                  ├─ 404 ─► CheckingExistence
//!    └──────────── conflict ────────────┘
//! ```

use super::caches::Cached;
use super::failure::{ErrorClass, Failure};
use super::io::{Limitation, Notice, Request};
use super::machine::{MAX_CONFLICTS, Machine, Procedure, StepResult};
use super::status_change::status_change;
use super::status_memory::{Freshness, StatusRecord};
use crate::children::{PatchFormat, Rival};
use crate::status::{DroppedFields, MigrationStep, ParentMigration, StatusDigest};
use crate::status::{StatusTurn, StatusUpdate, StatusWrite};
use crate::view::metadata;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::ToString;
use core::task::{Poll, ready};
use informer_core::__private::informer::stored_version;
use informer_core::__private::wire::rfc3339;
use informer_core::object::{Uid, Version};
use serde_json::Value;

/// One write of the status.
pub(super) struct WriteStatus {
    write: Box<StatusWrite>,
    /// A hash of the update.
    fingerprint: u64,
    state: State,
    /// The parent as it was last seen. It may be null during the first `Reading`.
    live: Value,
    /// Another manager's change, if this write undoes one.
    rival: Option<Rival>,
    conflicts: u32,
    /// The patch has changed the status.
    has_changed: bool,
    /// It is remembered for later writes, so that two writers with different API versions cannot take turns for ever.
    has_tried_migration: bool,
}

enum State {
    Reading,
    /// A dry run for the migration of `managedFields` to the controller's API version.
    Probing(ParentMigration),
    Migrating,
    Patching,
    /// A write has got a 404, so either the parent or its status subresource is missing.
    CheckingExistence,
    /// `live` has the wanted status.
    Stored,
    /// The parent is gone, or the write would undo another manager's change too soon again.
    Skipped,
}

/// The result of a [`WriteStatus`].
#[derive(Default)]
pub(super) struct Written {
    pub(super) has_changed: bool,
    pub(super) dropped: DroppedFields,
}

impl WriteStatus {
    /// Returns `None` if `cached` is known to have the status.
    pub(super) fn start(
        machine: &mut Machine<'_>,
        update: StatusUpdate,
        cached: &dyn Cached,
    ) -> Result<Option<Self>, Failure> {
        let fingerprint = update.fingerprint();
        let last = machine.memory.status.begin_write(machine.parent);
        let (_, version) = cached.identity();
        let written = machine.traffic.parent_version.as_ref();
        let freshness = Freshness::of(version, written, last, fingerprint, machine.caches);
        if freshness == Freshness::Unchanged {
            return Ok(None);
        }

        let live = cached.to_json()?;
        let digest = last.and_then(|last| last.digest).filter(|_| freshness != Freshness::Behind);
        let mut this = WriteStatus {
            write: Box::new(StatusWrite::new(update, rfc3339(machine.clocks.unix.as_secs()))),
            fingerprint,
            state: State::Reading,
            live,
            rival: None,
            conflicts: 0,
            has_changed: false,
            has_tried_migration: last.is_some_and(|last| last.has_tried_migration),
        };

        let is_migration_due = this.is_migration_due(machine);
        if freshness == Freshness::Plausible && !is_migration_due && this.write.is_settled(&this.live) {
            this.remember_settled(machine, digest);
            return Ok(None);
        }

        // A migration writes all `managedFields`, and the digest covers only those of the status.
        let digest = digest.filter(|_| !is_migration_due);
        this.state = this.read_unless_confirmed(machine, digest);
        Ok(Some(this))
    }

    /// Reads the parent, unless the cached one, which is in `live`, has the `digest` of the last response.
    ///
    /// The digest is a hash of the status and its `managedFields`. A match shows that the cached type hides nothing of
    /// the status, and that nobody has written the status since that response.
    fn read_unless_confirmed(&mut self, machine: &mut Machine<'_>, digest: Option<StatusDigest>) -> State {
        match digest.and_then(|digest| digest.confirm(self.live.take(), &machine.rules.parents)) {
            Some(live) => self.begin_requests(machine, live),
            None => machine.send(Request::ReadParent, State::Reading),
        }
    }

    /// Begins the requests for the parent as the server has it, unless a hot loop with another manager delays them.
    fn begin_requests(&mut self, machine: &mut Machine<'_>, live: Value) -> State {
        self.live = live;
        self.rival = None;

        match machine.memory.status.fight.turn(machine.clocks.now, &self.write, &self.live) {
            StatusTurn::Write => {}
            StatusTurn::Repair(rival) => self.rival = Some(rival),
            StatusTurn::Wait(delay) => {
                self.remember_unsettled(machine);
                machine.run_after(delay);
                return State::Skipped;
            }
        }
        if self.is_migration_due(machine) { self.start_migration(machine) } else { self.send_patch(machine) }
    }

    /// Sends the patch, if anything differs.
    fn send_patch(&mut self, machine: &mut Machine<'_>) -> State {
        let Some(patch) = self.write.patch(&self.live) else { return State::Stored };
        self.remember_unsettled(machine);
        machine.send(Request::PatchStatus(PatchFormat::Merge, patch), State::Patching)
    }

    fn is_migration_due(&self, machine: &Machine<'_>) -> bool {
        let api_version = machine.rules.parents.api_version();
        !self.has_tried_migration && ParentMigration::is_due(&self.live, &api_version, &machine.parent.manager)
    }

    fn start_migration(&mut self, machine: &mut Machine<'_>) -> State {
        // A plan would list it as a change.
        if machine.run.is_plan() {
            return self.end_migration(machine);
        }
        self.remember_unsettled(machine);
        self.continue_migration(machine, ParentMigration::new(&self.live, &machine.parent.manager))
    }

    fn continue_migration(&mut self, machine: &mut Machine<'_>, mut migration: ParentMigration) -> State {
        match migration.step() {
            MigrationStep::Probe(patch) => machine.send(Request::ProbeParent(patch), State::Probing(migration)),
            MigrationStep::Patch(patch) => machine.send(Request::PatchParent(patch), State::Migrating),
            MigrationStep::Done => self.end_migration(machine),
        }
    }

    /// Goes on to the patch, whether or not anything was migrated.
    fn end_migration(&mut self, machine: &mut Machine<'_>) -> State {
        self.has_tried_migration = true;
        self.send_patch(machine)
    }

    /// Takes the response to a successful patch. What still differs is what the server defaults or prunes.
    fn status_written(&mut self, machine: &mut Machine<'_>, live: Value) {
        if live["status"] != self.live["status"] {
            self.has_changed = true;
            let change = status_change(&self.live, &live, machine.clocks.unix.as_secs());
            machine.notify(Notice::StatusChanged(change));
        }
        self.live = live;
    }

    /// The reconcile does not depend on a migration, so a rejected one is only reported.
    fn migration_failed(&mut self, machine: &mut Machine<'_>, failure: Failure) -> Result<State, Failure> {
        if !failure.is(ErrorClass::Rejected) {
            return self.write_failed(machine, failure);
        }
        let message = format!(
            "cannot update the API versions in the managedFields of {}, so applies fail once its CRD drops \
             one of them; this needs `patch` on {}, and is reported once: {failure}",
            machine.parent.key, machine.rules.parents,
        );
        machine.notify(Notice::Limited(Limitation::Migration, message));
        Ok(self.end_migration(machine))
    }

    /// Handles the failures that any write or dry run can have.
    fn write_failed(&mut self, machine: &mut Machine<'_>, failure: Failure) -> Result<State, Failure> {
        if failure.is(ErrorClass::Conflict) && self.conflicts < MAX_CONFLICTS {
            self.conflicts += 1;
            return Ok(machine.send(Request::ReadParent, State::Reading));
        }
        if failure.response().is_some_and(|(status, _)| status.code == 404) {
            return Ok(machine.send(Request::ReadParent, State::CheckingExistence));
        }
        Err(failure)
    }

    /// Records the end of the write, and returns the fields that the server has dropped.
    fn finish_stored(&mut self, machine: &mut Machine<'_>) -> DroppedFields {
        machine.memory.status.conditions_written(&self.live);
        let dropped = self.write.dropped_fields(&self.live, &machine.rules.parents);
        if dropped.is_empty() {
            self.remember_settled(machine, Some(StatusDigest::of(&self.live)));
        } else {
            // The next write sends the dropped fields again, so that they are stored once the CRD has them.
            self.remember_unsettled(machine);
            let message = format!("{} {}: {dropped}. This is reported once", machine.rules.parents, machine.parent.key);
            machine.notify(Notice::Limited(Limitation::DroppedFields, message));
        }
        dropped
    }

    /// Counts the undoing of another manager's change towards a hot loop, if the write has had an effect.
    fn count_undone_change(&mut self, machine: &mut Machine<'_>) {
        let Some(rival) = self.rival.take().filter(|_| self.has_changed) else { return };
        let description = rival.to_string();
        if machine.memory.status.fight.repaired(machine.clocks.now, machine.parent.generation, rival) {
            machine.notify(Notice::StatusRewritten { rival: description });
        }
    }

    /// Records that `live` has the wanted status.
    fn remember_settled(&self, machine: &mut Machine<'_>, digest: Option<StatusDigest>) {
        machine.memory.status.fight.stated(&self.write);
        let record = StatusRecord { fingerprint: Some(self.fingerprint), digest, ..self.unsettled_record(machine) };
        machine.memory.status.record(record);
    }

    /// Records `live` as the last known state, which the next write must not take for settled.
    fn remember_unsettled(&self, machine: &mut Machine<'_>) {
        let record = self.unsettled_record(machine);
        machine.memory.status.record(record);
    }

    fn unsettled_record(&self, machine: &Machine<'_>) -> StatusRecord {
        StatusRecord {
            uid: Uid::new(&machine.parent.reference.uid),
            version: Version::new(stored_version(metadata(&self.live).resource_version().unwrap_or_default())),
            lists: machine.caches.parent_lists(),
            fingerprint: None,
            digest: None,
            has_tried_migration: self.has_tried_migration,
        }
    }
}

impl Procedure for WriteStatus {
    type Output = Written;

    fn advance(&mut self, machine: &mut Machine<'_>) -> StepResult<Written> {
        let dropped = loop {
            self.state = match &self.state {
                State::Reading => match ready!(machine.stored_parent())? {
                    Some(live) => self.begin_requests(machine, live),
                    None => State::Skipped,
                },
                State::Probing(migration) => match ready!(machine.object()) {
                    Ok(probed) => {
                        let mut migration = migration.clone();
                        migration.probed(&probed);
                        self.continue_migration(machine, migration)
                    }
                    Err(failure) => self.migration_failed(machine, failure)?,
                },
                State::Migrating => match ready!(machine.object()) {
                    Ok(live) => {
                        self.live = live;
                        self.end_migration(machine)
                    }
                    Err(failure) => self.migration_failed(machine, failure)?,
                },
                State::Patching => match ready!(machine.object()) {
                    Ok(live) => {
                        self.status_written(machine, live);
                        State::Stored
                    }
                    Err(failure) => self.write_failed(machine, failure)?,
                },
                State::CheckingExistence => {
                    if ready!(machine.stored_parent())?.is_some() {
                        let why = format!("{} has no status subresource; enable it in the CRD", machine.rules.parents);
                        return Poll::Ready(Err(Failure::Refused(why)));
                    }
                    State::Skipped
                }
                State::Stored => break self.finish_stored(machine),
                // No response shows the wanted status, so the fields that counted as dropped still do.
                State::Skipped => break machine.run.reported.dropped(),
            };
        };

        self.count_undone_change(machine);
        Poll::Ready(Ok(Written { has_changed: self.has_changed, dropped }))
    }
}
