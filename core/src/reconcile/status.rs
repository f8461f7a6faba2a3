//! [`WriteStatus`]: sends the requests that a [`StatusWrite`] asks for, unless the memory shows that there are none.
//!
//! ```text
//! Reading ─► Probing ─► Migrating ─► Claiming ─► Patching ─► Claiming ─► Stored      each only if it is needed
//!    ▲──────────── conflict ─────────────┘           └─ 404 ─► CheckingExistence
//! ```

use super::caches::Cached;
use super::failure::{ErrorClass, Failure};
use super::foreign::{leaves_ready, statement};
use super::io::{Limitation, Notice, Request};
use super::machine::{MAX_CONFLICTS, Machine, Outcome, Procedure};
use super::status_change::status_change;
use super::status_memory::{ReadyOwner, StatusRecord};
use crate::object::{Uid, Version, stored_version};
use crate::operator::children::{PatchFormat, Refusal, Rival};
use crate::operator::ready_notes::ReadyNotes;
use crate::operator::status::{DroppedFields, MigrationStep, ParentMigration, StatedFields, StatusDigest};
use crate::operator::status::{StatusSource, StatusStep, StatusTurn, StatusUpdate, StatusWrite};
use crate::operator::view::{ConditionView, metadata};
use crate::wire::rfc3339;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::ToString;
use core::mem;
use core::task::{Poll, ready};
use serde_json::Value;

/// One write of the status.
pub(super) struct WriteStatus {
    write: Box<StatusWrite>,
    fingerprint: u64,
    state: State,
    /// The parent as it was last seen, and the request that has shown it.
    live: Value,
    source: StatusSource,
    /// Those of the last successful write.
    fields: Option<StatedFields>,
    /// The change that this write repairs.
    rival: Option<Rival>,
    conflicts: u32,
    has_changed: bool,
    /// Our own entries are migrated only once, so that two writers with different API versions cannot take turns for ever.
    has_migrated: bool,
    /// Since the last read, a claim has met an API version that the CRD has dropped.
    has_met_dropped_version: bool,
}

enum State {
    Reading,
    Probing(ParentMigration),
    Migrating,
    Claiming,
    Patching,
    CheckingExistence,
    /// `live` has the wanted status.
    Stored,
    /// The parent is gone, or the write is a repair that has to wait.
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
        let memory = machine.memory.status_mut();
        let last = memory.begin_write(machine.parent);
        let (_, version) = cached.identity();
        // The cache may still show the status from before the last write.
        let mut known = machine.traffic.parent_version.iter().chain(last.map(|last| &last.version));
        let is_behind = known.any(|known| version.is_before(known));
        let may_be_stale = is_behind || last.is_some_and(|last| last.fingerprint != Some(fingerprint));
        let is_unchanged = |last: &StatusRecord| {
            last.version == *stored_version(version.as_str()) && last.lists == machine.caches.parent_lists()
        };
        if !may_be_stale && last.is_some_and(is_unchanged) {
            return Ok(None);
        }

        let live = cached.to_json()?;
        let digest = last.and_then(|last| last.digest).filter(|_| !is_behind);
        let fields = last.and_then(|last| last.fields.clone());
        let mut this = WriteStatus {
            write: Box::new(StatusWrite::new(update, fields.as_ref(), &live, rfc3339(machine.clocks.unix.as_secs()))),
            fingerprint,
            state: State::Reading,
            live,
            source: StatusSource::Read,
            fields,
            rival: None,
            conflicts: 0,
            has_changed: false,
            has_migrated: last.is_some_and(|last| last.has_migrated),
            has_met_dropped_version: false,
        };
        this.yield_foreign_ready(machine);
        let is_migration_due = this.is_migration_due(machine);
        if !may_be_stale && !is_migration_due && this.write.is_settled(&this.live) {
            this.remember_settled(machine, digest);
            return Ok(None);
        }
        // A migration writes all `managedFields`, and the digest covers only those of the status.
        let digest = digest.filter(|_| !is_migration_due);
        this.state = match digest.and_then(|digest| digest.confirm(this.live.take(), &machine.rules.parents)) {
            Some(live) => this.decide(machine, live),
            None => machine.send(Request::ReadParent, State::Reading),
        };
        Ok(Some(this))
    }

    /// Begins the requests for the parent as the server has it.
    fn decide(&mut self, machine: &mut Machine<'_>, live: Value) -> State {
        self.live = live;
        self.source = StatusSource::Read;
        self.has_met_dropped_version = false;
        self.rival = None;
        self.yield_foreign_ready(machine);
        match machine.memory.status_mut().fight_mut().turn(machine.clocks.now, &self.write, &self.live) {
            StatusTurn::Write => {}
            StatusTurn::Repair(rival) => self.rival = Some(rival),
            StatusTurn::Wait(delay) => {
                self.remember(machine);
                machine.run_after(delay);
                return State::Skipped;
            }
        }
        if self.is_migration_due(machine) { self.start_migration(machine) } else { self.next(machine) }
    }

    /// Takes `Ready` out of the write if `live` shows that it is another operator's.
    fn yield_foreign_ready(&mut self, machine: &mut Machine<'_>) {
        if self.yielding_statement(machine).is_some_and(|next| leaves_ready(machine, &self.live, next)) {
            self.write.leave("Ready");
            self.write.leave(&ReadyNotes::condition_type("Ready"));
        }
    }

    /// What the write says in a `Ready` that it would leave to another operator.
    fn yielding_statement(&self, machine: &Machine<'_>) -> Option<u64> {
        self.write.condition("Ready").filter(|_| machine.rules.yields_ready()).map(ConditionView).map(statement)
    }

    /// Sends at most one patch of the status, and one successful claim before and after it.
    fn next(&mut self, machine: &mut Machine<'_>) -> State {
        let (request, state) = match self.write.next(&self.live, self.source) {
            StatusStep::Done => return State::Stored,
            StatusStep::Patch(patch) => (Request::PatchStatus(PatchFormat::Merge, patch), State::Patching),
            StatusStep::Claim(claim) => (Request::PatchStatus(PatchFormat::Apply, claim), State::Claiming),
        };
        self.remember(machine);
        machine.send(request, state)
    }

    fn after_claim(&mut self, machine: &mut Machine<'_>) -> State {
        let is_patched = mem::replace(&mut self.source, StatusSource::Claim) == StatusSource::Patch;
        if is_patched { State::Stored } else { self.next(machine) }
    }

    fn is_migration_due(&self, machine: &Machine<'_>) -> bool {
        let api_version = machine.rules.parents.api_version();
        !self.has_migrated && ParentMigration::is_due(&self.live, &api_version, &machine.parent.manager)
    }

    fn start_migration(&mut self, machine: &mut Machine<'_>) -> State {
        // A plan would list it as a change.
        if machine.run.is_plan() {
            return self.without_migration(machine);
        }
        self.remember(machine);
        self.migrate(machine, ParentMigration::new(&self.live, &machine.parent.manager))
    }

    fn migrate(&mut self, machine: &mut Machine<'_>, mut migration: ParentMigration) -> State {
        match migration.step() {
            MigrationStep::Probe(patch) => machine.send(Request::ProbeParent(patch), State::Probing(migration)),
            MigrationStep::Patch(patch) => machine.send(Request::PatchParent(patch), State::Migrating),
            MigrationStep::Done => self.without_migration(machine),
        }
    }

    fn without_migration(&mut self, machine: &mut Machine<'_>) -> State {
        self.has_migrated = true;
        if self.has_met_dropped_version { self.after_claim(machine) } else { self.next(machine) }
    }

    /// Takes the response to a write or a dry run.
    fn receive(&mut self, machine: &mut Machine<'_>, response: Result<Value, Failure>) -> Result<State, Failure> {
        Ok(match (mem::replace(&mut self.state, State::Skipped), response) {
            (State::Probing(mut migration), Ok(probed)) => {
                migration.probed(&probed);
                self.migrate(machine, migration)
            }
            (State::Migrating, Ok(live)) => {
                self.live = live;
                self.has_migrated = true;
                self.next(machine)
            }
            (state, Ok(live)) => {
                if live["status"] != self.live["status"] {
                    self.has_changed = true;
                    machine.notify(Notice::StatusChanged(status_change(
                        &self.live,
                        &live,
                        machine.clocks.unix.as_secs(),
                    )));
                }
                self.live = live;
                if matches!(state, State::Claiming) {
                    return Ok(self.after_claim(machine));
                }
                self.source = StatusSource::Patch;
                self.next(machine)
            }
            // The reconcile does not depend on a migration.
            (State::Probing(_) | State::Migrating, Err(failure)) if failure.is(ErrorClass::Rejected) => {
                let message = format!(
                    "cannot update the API versions in the managedFields of {}, so applies fail once its CRD drops \
                     one of them; this needs `patch` on {}, and is reported once: {failure}",
                    machine.parent.key, machine.rules.parents,
                );
                machine.notify(Notice::Limited(Limitation::Migration, message));
                self.without_migration(machine)
            }
            (State::Claiming, Err(failure)) if failure.refusal() == Refusal::DroppedVersion => {
                let has_tried = mem::replace(&mut self.has_met_dropped_version, true);
                if has_tried { self.after_claim(machine) } else { self.start_migration(machine) }
            }
            // A server or an object that does not allow an apply must not block the status.
            (State::Claiming, Err(failure)) if failure.is(ErrorClass::Rejected) => {
                machine.notify(Notice::ClaimRejected(failure.to_string()));
                self.after_claim(machine)
            }
            (_, Err(failure)) if failure.is(ErrorClass::Conflict) && self.conflicts < MAX_CONFLICTS => {
                self.conflicts += 1;
                machine.send(Request::ReadParent, State::Reading)
            }
            (_, Err(failure)) if failure.response().is_some_and(|(status, _)| status.code == 404) => {
                machine.send(Request::ReadParent, State::CheckingExistence)
            }
            (_, Err(failure)) => return Err(failure),
        })
    }

    /// Returns the fields that the server has dropped.
    fn stored(&mut self, machine: &mut Machine<'_>) -> DroppedFields {
        machine.memory.status_mut().conditions_written(&self.live);
        let dropped = self.write.dropped_fields(&self.live, &machine.rules.parents);
        if dropped.is_empty() || !machine.rules.form.is_reconciler() {
            self.remember_settled(machine, Some(StatusDigest::of(&self.live)));
        } else {
            // They are sent again, so that they are stored once the CRD has them.
            self.remember(machine);
        }
        if !dropped.is_empty() {
            let message = format!("{} {}: {dropped}. This is reported once", machine.rules.parents, machine.parent.key);
            machine.notify(Notice::Limited(Limitation::DroppedFields, message));
        }
        dropped
    }

    /// Records that `live` has the wanted status.
    fn remember_settled(&mut self, machine: &mut Machine<'_>, digest: Option<StatusDigest>) {
        self.fields = self.write.stated_fields().or(self.fields.take());
        machine.memory.status_mut().fight_mut().stated(&self.write);
        if let Some(statement) = self.yielding_statement(machine) {
            machine.memory.status_mut().owner_found(ReadyOwner::Ours(statement));
        }
        let record = self.remember(machine);
        record.fingerprint = Some(self.fingerprint);
        record.digest = digest;
    }

    /// Records that the status after `live` is not known.
    fn remember<'m>(&self, machine: &'m mut Machine<'_>) -> &'m mut StatusRecord {
        machine.memory.status_mut().record(StatusRecord {
            uid: Uid::new(&machine.parent.reference.uid),
            version: Version::new(stored_version(metadata(&self.live).resource_version().unwrap_or_default())),
            lists: machine.caches.parent_lists(),
            fingerprint: None,
            digest: None,
            fields: self.fields.clone(),
            has_migrated: self.has_migrated,
        })
    }
}

impl Procedure for WriteStatus {
    type Output = Written;

    fn advance(&mut self, machine: &mut Machine<'_>) -> Outcome<Written> {
        let dropped = loop {
            self.state = match self.state {
                State::Reading => {
                    ready!(machine.stored_parent())?.map_or(State::Skipped, |live| self.decide(machine, live))
                }
                State::Probing(_) | State::Migrating | State::Claiming | State::Patching => {
                    let response = ready!(machine.object());
                    self.receive(machine, response)?
                }
                State::CheckingExistence => {
                    if ready!(machine.stored_parent())?.is_some() {
                        let why = format!("{} has no status subresource; enable it in the CRD", machine.rules.parents);
                        return Poll::Ready(Err(Failure::Refused(why)));
                    }
                    State::Skipped
                }
                State::Stored => break self.stored(machine),
                State::Skipped => break machine.run.reported().dropped(),
            };
        };
        if let Some(rival) = self.rival.take().filter(|_| self.has_changed) {
            let description = rival.to_string();
            if machine.memory.status_mut().fight_mut().repaired(machine.clocks.now, machine.parent.generation, rival) {
                machine.notify(Notice::StatusRewritten { rival: description });
            }
        }
        Poll::Ready(Ok(Written { has_changed: self.has_changed, dropped }))
    }
}
