//! [`Search`]: one exploration. It runs the checks that need no fault, tries the faults, and confirms what looks like a finding.

use super::baseline::{Baseline, Verdict};
use super::difference::{CHILD_MARKER, Difference, FieldRef};
use super::history::Outcome;
use super::plan::{Kind, Plan};
use super::play::{Played, play};
use super::report::{Finding, Report};
use super::restart::THOROUGH_RESTARTS;
use super::rules::Rules;
use super::run::{Run, Workload};
use super::{deletes, leftover, warnings};
use crate::error::Error;
use informer_runtime::__private::FailingKey;
use informer_runtime::informers::factory::any_factory::AnyFactory;
use std::collections::BTreeSet;

/// Runs without a fault at the start. They show which fields differ by themselves.
const FIRST_CLEAN_RUNS: usize = 3;

/// The limit of such runs, including those that confirm a difference.
const MAX_CLEAN_RUNS: usize = 12;

/// In how many runs in a row a difference that may be chance must appear.
const SIGHTINGS: usize = 3;

pub(super) struct Search<'a, F> {
    workload: &'a Workload<F>,
    baseline: Baseline<'a>,
    /// The differences after which a run without faults was made.
    rechecked: BTreeSet<FieldRef>,
    /// The steps whose idle point has had many restarts.
    restarted: BTreeSet<usize>,
    /// A finding needs no fault. The runs without faults are then no reference for others.
    is_baseline_wrong: bool,
    masked: BTreeSet<String>,
    report: Report,
}

impl<'a, F: AnyFactory> Search<'a, F> {
    pub(super) fn run(
        workload: &'a Workload<F>,
        rules: &'a Rules,
        plans: impl FnOnce(&Baseline<'_>) -> Vec<Plan>,
    ) -> Result<Report, Error> {
        let mut search = Search {
            workload,
            baseline: Baseline::new(rules),
            rechecked: BTreeSet::new(),
            restarted: BTreeSet::new(),
            is_baseline_wrong: false,
            masked: BTreeSet::new(),
            report: Report::default(),
        };
        search.check_without_faults()?;
        if search.is_baseline_wrong {
            return Ok(search.report);
        }
        for plan in plans(&search.baseline) {
            let played = search.try_plan(&plan)?;
            if search.is_baseline_wrong {
                break;
            }
            match played.is_inapplicable {
                true => search.report.inapplicable.push(plan.to_string()),
                false => search.report.runs += 1,
            }
            search.add_findings(played);
        }
        search.masked.extend(search.baseline.masked().into_iter().chain(rules.masked(&search.baseline.runs[0])));
        // The library writes this annotation, and the fields that it is computed from are compared.
        search.masked.retain(|line| !line.contains(&format!(": {CHILD_MARKER} ")));
        Ok(Report { masked: search.masked.into_iter().collect(), ..search.report })
    }

    /// Stops at the first check that fails, because one bug often fails the later ones too.
    fn check_without_faults(&mut self) -> Result<(), Error> {
        let checks = [
            Self::add_first_runs,
            Self::check_deletes,
            Self::check_restarts,
            Self::check_history,
            Self::check_agreement,
        ];
        for check in checks {
            if !self.is_baseline_wrong {
                check(self)?;
            }
        }
        Ok(())
    }

    fn add_first_runs(&mut self) -> Result<(), Error> {
        while self.baseline.runs.len() < FIRST_CLEAN_RUNS && !self.is_baseline_wrong {
            self.add_clean_run()?;
        }
        Ok(())
    }

    fn add_clean_run(&mut self) -> Result<(), Error> {
        let plan = Plan::CLEAN;
        let rules = self.baseline.rules;
        let mut outcomes = Vec::new();
        let mut run = Run::new(self.workload, &plan, self.baseline.runs.len() as u64)?;
        let played = play(self.workload, &mut run, &plan, |part, outcome| {
            // Between steps, a key may fail while it waits for something.
            let may_fail = part.last + 1 < self.workload.steps.len();
            let failure = rules.panic(&outcome).or_else(|| rules.failure(&outcome, |_| may_fail, outcomes.last()));
            outcomes.push(outcome);
            failure.map_or(Verdict::Same, |failure| Verdict::Differs(self.with_first_failure(failure, &outcomes)))
        })?;
        self.report_warnings(&outcomes);
        self.is_baseline_wrong |= !played.findings.is_empty();
        self.add_findings(played);
        if self.is_baseline_wrong {
            return Ok(());
        }
        if !run.has_reconciled {
            let fix = "add a step or a manifest with an object that the controller watches, and check its namespace and predicates";
            return Err(Error::setup("nothing was reconciled in a run without faults", fix));
        }
        self.report_status_loops(&outcomes);
        self.baseline.subject = run.subject;
        self.baseline.add(outcomes);
        Ok(())
    }

    /// Names the step in which the key began to fail, if that is not the last of `run`.
    fn with_first_failure(&self, failure: Difference, run: &[Outcome]) -> Difference {
        let is_key = |key: &FailingKey| format!("{} {}", key.resource, key.key) == failure.field_ref.0;
        let earlier = run[..run.len() - 1].iter().enumerate().rev();
        match earlier.take_while(|(_, outcome)| outcome.failing.iter().any(is_key)).last() {
            Some((step, _)) => {
                failure.because(format!("a reconcile keeps failing since {:?}", self.workload.steps[step].0))
            }
            None => failure,
        }
    }

    fn check_deletes(&mut self) -> Result<(), Error> {
        let run = &self.baseline.runs[0];
        let wrong: Vec<_> = deletes::premature(run).chain(deletes::unfinished(run)).collect();
        for (step, difference) in wrong {
            if !self.is_baseline_wrong {
                self.report_step("history", step, difference);
            }
        }
        Ok(())
    }

    fn check_restarts(&mut self) -> Result<(), Error> {
        for step in 0..self.workload.steps.len() {
            // Without objects, a restart at the start only repeats it.
            let is_empty = step == 0 && self.baseline.runs[0][0].reconciles.is_empty();
            let is_thorough = self.baseline.rules.restarts_thoroughly && step + 1 == self.workload.steps.len();
            if !is_empty && !self.is_baseline_wrong {
                self.check_restart(step, if is_thorough { THOROUGH_RESTARTS } else { 1 })?;
            }
        }
        Ok(())
    }

    fn check_restart(&mut self, step: usize, times: usize) -> Result<(), Error> {
        let plan = Plan::at(step, Kind::Restart { times });
        if !self.baseline.rules.skips(&plan.to_string()) {
            let played = self.try_plan(&plan)?;
            self.is_baseline_wrong |= !played.findings.is_empty();
            self.add_findings(played);
        }
        Ok(())
    }

    fn check_history(&mut self) -> Result<(), Error> {
        let checked = leftover::check(self.workload, &self.baseline)?;
        self.baseline.dependence = checked.dependence;
        self.masked.extend(checked.masked);
        for (step, difference) in checked.leftovers {
            self.report_step("history", step, difference);
        }
        Ok(())
    }

    /// Judges how the runs without faults differ from each other.
    fn check_agreement(&mut self) -> Result<(), Error> {
        if let Some((step, difference)) = self.baseline.disagreement() {
            self.report_step("repeat", step, difference);
        }
        // A value that differs between runs may be a password, which stays, or a hash of a `HashMap`, which does not.
        for step in self.baseline.unstable_steps.clone() {
            if !self.is_baseline_wrong && self.restarted.insert(step) {
                self.check_restart(step, THOROUGH_RESTARTS)?;
            }
        }
        Ok(())
    }

    fn report_warnings(&mut self, run: &[Outcome]) {
        for (step, outcome) in run.iter().enumerate() {
            for difference in outcome.warnings.iter().map(warnings::difference) {
                self.add_step_finding("warning", step, difference, outcome.lines.clone());
            }
        }
    }

    /// The library slows such a loop down. It does not reach `max_writes`, because the wait takes it for a periodic requeue.
    fn report_status_loops(&mut self, run: &[Outcome]) {
        let how = "each reconcile changes its status, and that change causes the next one";
        let cause = "a status write triggers itself; keep the current time out of the status";
        for (step, outcome) in run.iter().enumerate() {
            for object_id in &outcome.throttled {
                let difference = Difference::new(object_id, how).because(cause);
                let is_reported = !self.baseline.rules.ignores_any_status_field(object_id)
                    && self.add_step_finding("status-loop", step, difference, outcome.lines.clone());
                if !is_reported {
                    self.masked.insert(format!("{object_id}: {how}"));
                }
            }
        }
    }

    /// Reports the warnings that only a fault brings about, as for the status field that holds an error.
    fn report_warnings_under(&mut self, plan: &Plan, outcome: &Outcome) {
        let rules = self.baseline.rules;
        let usual: Vec<_> =
            self.baseline.runs.iter().flatten().flat_map(|it| &it.warnings).map(|it| &it.text).collect();
        for warning in outcome.warnings.iter().filter(|it| !usual.contains(&&it.text) && !rules.skips("warning")) {
            let Difference { field_ref: (object, path), how, cause, .. } = warnings::difference(warning);
            if !rules.ignores(&object, &path) {
                let fault = plan.describe(|step| &self.workload.steps[step].0);
                self.report.add(Finding::new(plan.to_string(), fault, cause.unwrap_or_default(), object, how));
            }
        }
    }

    fn report_step(&mut self, check: &str, step: usize, difference: Difference) {
        let writes = self.baseline.runs[0][step].lines.clone();
        self.is_baseline_wrong |= self.add_step_finding(check, step, difference, writes);
    }

    /// Returns false if the user has skipped the check or ignores the field.
    fn add_step_finding(&mut self, check: &str, step: usize, difference: Difference, writes: Vec<String>) -> bool {
        let id = format!("{check}/{step}");
        let Difference { field_ref: (object, path), how, cause, .. } = difference;
        if self.baseline.rules.skips(&id) || self.baseline.rules.ignores(&object, &path) {
            return false;
        }
        let how = format!("after {:?}, {how}", self.workload.steps[step].0);
        let finding = Finding::new(id, Plan::CLEAN.describe(|_| ""), cause.unwrap_or_default(), object, how);
        self.report.add(Finding { writes, ..finding });
        true
    }

    fn add_findings(&mut self, played: Played) {
        for finding in played.findings {
            self.report.add(finding);
        }
    }

    /// Plays a run, and repeats it until its difference is confirmed or gone.
    fn try_plan(&mut self, plan: &Plan) -> Result<Played, Error> {
        if self.baseline.reorders_steps(plan) {
            return Ok(Played { is_inapplicable: true, ..Played::default() });
        }
        let mut unconfirmed = Vec::<FieldRef>::new();
        // Each repetition follows a new run without faults, or adds to `unconfirmed`.
        loop {
            let (played, evidence) = self.play_plan(plan)?;
            let Some(Evidence { part, outcome, difference }) = evidence else {
                let line = |(object_id, path)| {
                    format!("{object_id}: {path} differed in {plan}, but not when that was repeated")
                };
                self.masked.extend(unconfirmed.into_iter().map(line));
                return Ok(played);
            };
            // A clock value that has moved on since the first runs also differs in a run that is made now.
            if self.baseline.runs.len() < MAX_CLEAN_RUNS && self.rechecked.insert(difference.field_ref.clone()) {
                self.add_clean_run()?;
                if !self.is_baseline_wrong && !matches!(plan.fault, Kind::Restart { .. }) {
                    self.check_agreement()?;
                }
                if self.is_baseline_wrong {
                    return Ok(Played::default());
                }
                if self.baseline.compare(plan, &part, &outcome, drop) != Verdict::Differs(difference.clone()) {
                    continue;
                }
            }
            if !difference.may_be_chance || unconfirmed.len() + 1 == SIGHTINGS {
                return Ok(played);
            }
            unconfirmed.push(difference.field_ref);
        }
    }

    fn play_plan(&mut self, plan: &Plan) -> Result<(Played, Option<Evidence>), Error> {
        let mut evidence = None;
        let workload = self.workload;
        let played = play(workload, &mut Run::new(workload, plan, 0)?, plan, |part, outcome| {
            if let Kind::Restart { .. } = plan.fault {
                self.baseline.reads.insert(part.last, outcome.reads);
            }
            self.report_warnings_under(plan, &outcome);
            let verdict = self.baseline.compare(plan, part, &outcome, |line| _ = self.masked.insert(line));
            if let Verdict::Differs(difference) = &verdict {
                evidence = Some(Evidence { part: part.clone(), outcome, difference: difference.clone() });
            }
            verdict
        })?;
        Ok((played, evidence))
    }
}

/// What a finding is based on, if that is a comparison.
struct Evidence {
    part: Plan,
    outcome: Outcome,
    difference: Difference,
}
