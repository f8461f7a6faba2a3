//! Turns the trials of `checks/peers/run overload` into rows and bounds.

use super::cases::Case;
use super::{APP_COUNT, OURS, PEER, Trial};
use crate::operator::WORKERS;
use crate::report::Better::{self, AtLeast, AtMost};
use crate::report::{Bound, Report, Row, Side};

/// An edit that waits for a hung request takes up to the webhook's timeout of 10 s.
const MAX_EDIT_S: f64 = 1.0;

/// A report without cases.
pub(super) fn empty(sides: &[&'static str]) -> Report {
    Report {
        title: format!("overload: {APP_COUNT} Apps, {OURS} on its defaults, {PEER} with {WORKERS} workers"),
        rows: Vec::new(),
        sides: sides.iter().map(|name| Side::new(name, 0)).collect(),
        bounds: Vec::new(),
    }
}

/// Adds the rows of one case, and the bounds that the measured sides allow. `trials` has one trial for each side.
pub(super) fn add_case(report: &mut Report, case: &Case, trials: &[Trial]) {
    let mut section = Section { report, case, trials };
    let time = section.row("time to deploy", "s", |trial| Some(trial.deployed_s));
    let deployed = section.row("deployed", "Apps", |trial| Some(trial.deployed as f64));
    section.row("bystander, sent", "requests", |trial| Some(trial.bystander.total as f64));
    let refused = section.row("bystander, refused", "requests", |trial| Some(trial.bystander.refused as f64));
    section.row("bystander, worst latency", "s", |trial| Some(trial.bystander.worst_s));
    section.row("peak at the webhook", "requests", |trial| Some(trial.peak_at_webhook as f64));
    let lease_losses = section.row("Lease lost", "times", |trial| Some(trial.lease_losses as f64));
    section.row("Lease, greatest age", "s", |trial| Some(trial.lease_age_s));

    section.limit_ratio(time, AtMost(case.max_time_ratio));
    section.limit(deployed, AtLeast(case.trouble.healthy_apps() as f64));
    section.limit(refused, AtMost(0.0));
    section.limit(lease_losses, AtMost(0.0));

    if case.trouble.hung_apps > 0 {
        let edit = section.row("live edit, median", "s", |trial| Some(trial.edits.as_ref()?.median_s));
        section.row("live edit, worst", "s", |trial| Some(trial.edits.as_ref()?.worst_s));
        section.limit(edit, AtMost(MAX_EDIT_S));
    }
}

/// The part of a report that is about one case.
struct Section<'a> {
    report: &'a mut Report,
    case: &'a Case,
    trials: &'a [Trial],
}

impl Section<'_> {
    /// Adds a row, and returns its position.
    fn row(&mut self, name: &str, unit: &'static str, value: fn(&Trial) -> Option<f64>) -> usize {
        self.report.rows.push(Row { name: format!("{}: {name}", self.case.name).leak(), unit });
        for (side, trial) in self.report.sides.iter_mut().zip(self.trials) {
            side.values.push(vec![value(trial)]);
        }
        self.report.rows.len() - 1
    }

    fn limit(&mut self, row: usize, better: Better) {
        if self.has_side(OURS) {
            self.report.bounds.push(Bound::absolute(self.report.rows[row].name, (OURS, row), better));
        }
    }

    fn limit_ratio(&mut self, row: usize, better: Better) {
        if self.has_side(OURS) && self.has_side(PEER) {
            self.report.bounds.push(Bound::new(self.report.rows[row].name, (OURS, row), (PEER, row), better));
        }
    }

    fn has_side(&self, name: &str) -> bool {
        self.report.sides.iter().any(|side| side.name == name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::overload::{CASES, Requests};

    fn good() -> Trial {
        Trial { deployed_s: 60.0, deployed: APP_COUNT, ..Trial::default() }
    }

    fn holds(sides: &[&'static str], trials: &[Trial]) -> bool {
        let mut report = empty(sides);
        add_case(&mut report, &CASES[0], trials);
        report.holds()
    }

    #[test]
    fn each_failure_of_ours_misses_a_bound() {
        assert!(holds(&[OURS, PEER], &[good(), good()]));
        for ours in [
            Trial { deployed_s: 120.0, ..good() },
            Trial { deployed: APP_COUNT - 1, ..good() },
            Trial { bystander: Requests { refused: 1, ..Requests::default() }, ..good() },
            Trial { lease_losses: 1, ..good() },
        ] {
            let trials = [ours, good()];
            assert!(!holds(&[OURS, PEER], &trials), "{trials:?}");
        }
    }

    #[test]
    fn only_omits_bounds_that_need_the_other_side() {
        assert!(holds(&[OURS], &[good()]));
        assert!(holds(&[PEER], &[Trial::default()]));
    }
}
