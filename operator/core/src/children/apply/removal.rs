//! Removes the [`Additions`] from an exact child.
//!
//! A removal is a repair, so it comes before an apply that may have to wait for a rollout. The result of an apply is
//! searched again, because admission may have added to it, and because some removals are valid only after it.
//!
//! A dry run precedes each removal:
//!
//! | In the dry run | Then |
//! |---|---|
//! | An addition goes, or another client's value does | The patch is sent, and its result is searched again |
//! | All come back, and may be defaults | They are remembered as defaults |
//! | All come back, and one cannot be a default | Admission adds it. The child is contested, and the next dry run is delayed |
//! | The patch is refused | The call fails, unless an apply is still to come |

use super::state::{Moment, Removal, RemovalState};
use super::write::Revision;
use super::{Alteration, Apply, ApplyEvent, ApplyFailure, ApplyMode, ApplyRequest, ApplyStep, ChildObject};
use super::{PatchFormat, Purpose, State};
use crate::children::fight::Rewrites;
use crate::children::memory::Exactness;
use crate::children::refusal::Refusal;
use crate::children::relation::Relation;
use crate::children::repair::{Additions, Obsolete, editable};
use crate::children::rival::Rival;
use crate::children::step::{ChildStep, Stored};
use crate::json::merge;
use crate::view::metadata;
use alloc::boxed::Box;
use alloc::format;
use alloc::vec::Vec;
use informer_core::__private::number::parse_value;
use serde_json::Value;

impl Apply<'_> {
    /// The request of a removal that has to precede `step`, if there is one.
    pub(super) fn remove_before(&mut self, step: &ChildStep) -> Option<ApplyStep> {
        let moment = match step {
            ChildStep::Done => Moment::Unchanged,
            ChildStep::Patch(_) | ChildStep::JsonPatch(_) | ChildStep::Apply(_) => Moment::BeforeWrite,
            ChildStep::Read
            | ChildStep::ConfirmParent
            | ChildStep::CheckFormerParent(_)
            | ChildStep::NameTaken(_)
            | ChildStep::AwaitDeletion => return None,
        };
        if !self.is_exact() || self.stored().is_null() || self.progress.is_removal_settled {
            return None;
        }
        let is_cached = matches!(self.stored, Stored::Cached(_));
        if is_cached && Additions::may_be_hidden(&self.desired, self.setting.parent, self.stored()) {
            return Some(self.read());
        }
        match self.setting.mode {
            ApplyMode::Plan => self.rehearse_removal(),
            ApplyMode::Write if Relation::is_marked(self.stored(), self.setting.parent) => self.begin_removal(moment),
            // An object that is being adopted loses nothing before the apply has made it ours.
            ApplyMode::Write | ApplyMode::ReadOnly => {
                self.history.memory.exactness = Exactness::InDoubt;
                None
            }
        }
    }

    /// Ends the call after a successful apply, unless its `response` has additions.
    pub(super) fn remove_after_apply(&mut self, response: Vec<u8>) -> ApplyStep {
        if !self.is_exact() {
            return self.succeed(ChildObject::Response(response));
        }
        let Ok(object) = parse_value(&response) else { return ApplyStep::Fail(ApplyFailure::BadResponse) };
        self.report_policy_types(&object);
        self.stored = Stored::Read(object);
        // What was a default of the earlier contents need not be one of these.
        self.history.memory.exactness = Exactness::InDoubt;
        self.begin_removal(Moment::AfterApply).unwrap_or_else(|| self.return_stored())
    }

    /// Warns of the additions that admission keeps in `after`, the result of a plan's dry run. Returns `after` without
    /// them if it has no other change, because a plan shows a warning only under a change.
    pub(super) fn warn_of_lasting_additions(&mut self, before: &Value, mut after: Value) -> Value {
        let additions = self.is_exact().then(|| self.additions_in(&after, Obsolete::LeftToApply));
        let Some(additions) = additions.filter(|additions| !additions.may_all_be_defaults()) else { return after };
        self.events.push(ApplyEvent::PlanWarning(format!(
            "an admission webhook or policy adds {} again, so Ready will be false with Contested; exempt the object \
             from it, or use Child::release",
            additions.describe()
        )));
        if editable(before) == editable(&after) {
            let removal = additions.removal(&after);
            merge(&mut after, &removal);
        }
        after
    }

    pub(super) fn resume_removal(&mut self, state: RemovalState, result: Result<Value, Refusal>) -> ApplyStep {
        match (state, result) {
            (_, Err(Refusal::Conflict)) => self.retry_after_conflict(),
            (RemovalState::Checking(removal), Ok(after)) => self.removal_checked(removal, &after),
            (RemovalState::Removing(removal), Ok(live)) => self.removed(*removal, live),
            (RemovalState::Checking(removal), Err(refusal)) if refusal.is_judgement() => self.removal_refused(&removal),
            (_, Err(_)) => ApplyStep::Fail(ApplyFailure::Request),
        }
    }

    /// Call it with the response to a write, before that replaces the stored object.
    fn report_policy_types(&mut self, after: &Value) {
        let correction = self.desired.corrected_policy_types(self.stored(), after);
        self.events.extend(correction.map(ApplyEvent::PolicyTypesCorrected));
    }

    /// The contents of a finished Job stay.
    fn is_exact(&self) -> bool {
        !self.desired.exact.is_empty() && !self.is_finished_job()
    }

    fn additions_in(&self, object: &Value, obsolete: Obsolete) -> Additions {
        Additions::find(&self.desired, self.setting.parent, object, obsolete)
    }

    /// A plan has one dry run for the removal and the apply, so it also removes what a run would after the apply.
    fn rehearse_removal(&mut self) -> Option<ApplyStep> {
        let additions = self.additions_in(self.stored(), Obsolete::Included);
        if additions.is_empty() {
            return None;
        }
        if matches!(self.stored, Stored::Cached(_)) {
            return Some(self.read());
        }
        self.rehearse_patch(PatchFormat::Merge, &additions.removal(self.stored()));
        self.progress.is_removal_settled = true;
        Some(self.decide())
    }

    /// Returns `None` if the stored object has no additions, or if their removal is delayed.
    fn begin_removal(&mut self, moment: Moment) -> Option<ApplyStep> {
        let additions = self.additions_in(self.stored(), obsolete_at(moment));
        self.progress.keeps_additions = false;
        if additions.is_empty() {
            self.history.memory.exactness = Exactness::NoAdditions;
            return None;
        }
        if self.history.memory.exactness == Exactness::OnlyDefaults(additions.fingerprint()) {
            return None;
        }
        self.history.memory.exactness = Exactness::InDoubt;

        let rival = additions.rival(self.setting.parent, self.stored());
        if self.delay_removal(&rival) {
            return None;
        }
        // The patch replaces whole lists, of whose items a cache may omit fields.
        let Stored::Read(live) = &self.stored else { return Some(self.read()) };
        let body = additions.removal(live);
        let request = ApplyRequest::Patch { format: PatchFormat::Merge, purpose: Purpose::Rehearsal, body };
        let removal = Box::new(Removal { additions, rival, moment });
        Some(self.send(State::Removal(RemovalState::Checking(removal)), request))
    }

    /// True if `rival` keeps adding the same fields. The parent then runs again when the next removal is due.
    fn delay_removal(&mut self, rival: &Rival) -> bool {
        let delay = self.history.memory.writes.as_ref().and_then(|writes| writes.delay(self.now, rival));
        self.events.extend(delay.map(ApplyEvent::RunAfter));
        self.progress.keeps_additions = delay.is_some();
        delay.is_some()
    }

    fn removal_checked(&mut self, removal: Box<Removal>, after: &Value) -> ApplyStep {
        if removal.additions.are_reduced_to(&self.additions_in(after, obsolete_at(removal.moment))) {
            self.history.memory.begin_write();
            self.events.push(ApplyEvent::Writing(Alteration::Repair));
            let body = removal.additions.removal(self.stored());
            let request = ApplyRequest::Patch { format: PatchFormat::Merge, purpose: Purpose::Repair, body };
            return self.send(State::Removal(RemovalState::Removing(removal)), request);
        }
        if removal.additions.may_all_be_defaults() {
            self.history.memory.exactness = Exactness::OnlyDefaults(removal.additions.fingerprint());
        } else {
            self.count_write(Some(removal.rival.clone()), Rewrites::add_futile);
            self.delay_removal(&removal.rival);
        }
        self.settle_removal(removal.moment)
    }

    fn removal_refused(&mut self, removal: &Removal) -> ApplyStep {
        if removal.moment == Moment::BeforeWrite {
            self.progress.keeps_additions = true;
            return self.settle_removal(removal.moment);
        }
        let advice = format!(
            "the request removes {} from an exact part; to keep what others have set, use Child::release",
            removal.additions.describe()
        );
        ApplyStep::Fail(ApplyFailure::Refused(Some(advice)))
    }

    /// Goes on with the stored object as it is.
    fn settle_removal(&mut self, moment: Moment) -> ApplyStep {
        self.progress.is_removal_settled = true;
        if moment == Moment::AfterApply { self.return_stored() } else { self.decide() }
    }

    /// Counts the removal at once, because the rollout may refuse the apply that follows.
    fn removed(&mut self, Removal { additions, rival, moment }: Removal, live: Value) -> ApplyStep {
        if metadata(&live).resource_version() != metadata(self.stored()).resource_version() {
            self.progress.has_removed = true;
            self.events.push(ApplyEvent::Repaired(format!("removed {} from an exact part", additions.describe())));
        }
        self.report_policy_types(&live);
        self.count_write(Some(rival), Rewrites::add);
        if moment != Moment::AfterApply {
            return self.decide_on(Stored::Read(live));
        }
        self.set_up_to_date(&Revision::of(&live));
        self.stored = Stored::Read(live);
        match self.count_decision() {
            Ok(()) => self.begin_removal(moment).unwrap_or_else(|| self.return_stored()),
            Err(failure) => ApplyStep::Fail(failure),
        }
    }
}

fn obsolete_at(moment: Moment) -> Obsolete {
    match moment {
        Moment::BeforeWrite => Obsolete::LeftToApply,
        Moment::Unchanged | Moment::AfterApply => Obsolete::Included,
    }
}
