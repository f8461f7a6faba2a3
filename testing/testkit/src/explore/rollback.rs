//! Decides whether a field that went back to an earlier value is a bug.

use super::baseline::Baseline;
use super::difference::{Difference, is_secret, quote};
use super::history::{Outcome, Rollback};
use super::plan::{Kind, Plan};

impl Baseline<'_> {
    /// The first rollback that a correct controller avoids. `masked` receives the others, with the reason.
    pub(super) fn rollback(
        &self,
        fault: &Plan,
        part: &Plan,
        outcome: &Outcome,
        mut masked: impl FnMut(String),
    ) -> Option<Difference> {
        let unusual = outcome.rollbacks.iter().filter(|rollback| !self.is_usual(rollback, part));
        let bugs = unusual.filter(|rollback| {
            let (object_id, path) = &rollback.field_ref;
            let excuse = self.excuse(rollback, &fault.fault);
            excuse.inspect(|why| masked(format!("{object_id}: {path} goes back to an earlier value {why}"))).is_none()
        });
        // An annotation with a hash goes back together with the field that matters.
        let Rollback { field_ref, from, to, .. } = bugs.min_by_key(|it| it.field_ref.1.starts_with("metadata."))?;
        let how = match is_secret(&field_ref.0) {
            true => "went back to an earlier value".into(),
            false => format!("went back from {} to {}", quote(from.as_ref()), quote(to.as_ref())),
        };
        Some(Difference { may_be_chance: true, ..Difference::in_field(field_ref, &how) })
    }

    /// Conditions report passing states, and so does a status field that ever goes back without a fault.
    fn is_usual(&self, rollback: &Rollback, part: &Plan) -> bool {
        let (object_id, path) = &rollback.field_ref;
        let steps = if path.starts_with("status.") { 0..=self.runs[0].len() - 1 } else { part.steps() };
        self.rules.ignores(object_id, path)
            || path.contains("conditions[")
            || self.runs.iter().flat_map(|run| &run[steps.clone()]).any(|it| it.reverted.contains(&rollback.field_ref))
    }

    fn excuse(&self, rollback: &Rollback, fault: &Kind) -> Option<&'static str> {
        let is_status = rollback.field_ref.1.starts_with("status.");
        match fault {
            Kind::Stale { .. } if !self.subject.is_manager => {
                Some("after a stale restart, which only a Manager prevents")
            }
            Kind::LostResponse { .. } | Kind::Rejected { .. } | Kind::FailedRead { .. } | Kind::Conflict { .. }
                if is_status =>
            {
                Some("after a failed request, which a status may report")
            }
            Kind::Lag { .. } | Kind::Missed if is_status => Some("while a cache lags, which a status may reflect"),
            // A value computed from one new and one old input may equal an old result by chance.
            Kind::Lag { .. } | Kind::Missed if !rollback.is_recent => Some("while only some caches have a change"),
            Kind::Clean
            | Kind::Restart { .. }
            | Kind::FailedRead { .. }
            | Kind::Conflict { .. }
            | Kind::LongCrash { .. }
            | Kind::Rejected { .. }
            | Kind::LostResponse { .. }
            | Kind::Crash { .. }
            | Kind::CrashBefore { .. }
            | Kind::Lag { .. }
            | Kind::Stale { .. }
            | Kind::Failover { .. }
            | Kind::Missed
            | Kind::Down => None,
        }
    }
}
