//! [`Search`]: one exploration. It plays the runs, and confirms what looks like a finding.

use super::baseline::{Baseline, Difference, Verdict};
use super::history::{Outcome, Place};
use super::plan::Plan;
use super::report::{Finding, Report};
use super::rules::Rules;
use super::run::{Run, Stop, Workload};
use crate::error::Error;
use informer_runtime::testing::AnyFactory;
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
    rechecked: BTreeSet<Place>,
    masked: BTreeSet<String>,
    report: Report,
}

/// How a run ended.
#[derive(Default)]
struct Played {
    findings: Vec<Finding>,
    is_inapplicable: bool,
    /// What the last finding is based on, if that is a comparison.
    evidence: Option<(Plan, Outcome, Difference)>,
}

impl<'a, F: AnyFactory> Search<'a, F> {
    pub(super) fn run(
        workload: &'a Workload<F>,
        rules: &'a Rules,
        plans: impl FnOnce(&Baseline<'_>) -> Vec<Plan>,
    ) -> Result<Report, Error> {
        let (baseline, (rechecked, masked, report)) = (Baseline::new(rules), Default::default());
        let mut search = Search { workload, baseline, rechecked, masked, report };
        for _ in 0..FIRST_CLEAN_RUNS {
            if !search.add_clean_run()? {
                return Ok(search.report);
            }
        }
        for plan in plans(&search.baseline) {
            let Some(played) = search.try_fault(&plan)? else { break };
            match played.is_inapplicable {
                true => search.report.inapplicable.push(plan.to_string()),
                false => search.report.runs += 1,
            }
            search.report.findings.extend(played.findings);
        }
        search.masked.extend(search.baseline.masked().into_iter().chain(rules.masked(&search.baseline.runs[0])));
        // The library writes this annotation, and the fields that it is computed from are compared.
        search.masked.retain(|line| !line.contains(": metadata.annotations.informer-child "));
        Ok(Report { masked: search.masked.into_iter().collect(), ..search.report })
    }

    /// Returns false if the run has a finding, which makes comparisons pointless.
    fn add_clean_run(&mut self) -> Result<bool, Error> {
        let (plan, rules, mut outcomes) = (Plan::CLEAN, self.baseline.rules, Vec::new());
        let mut run = Run::new(self.workload, &plan, self.baseline.runs.len() as u64)?;
        let played = play(self.workload, &mut run, &plan, |part, outcome| {
            // Between steps, a key may fail while it waits for something.
            let may_fail = part.last + 1 < self.workload.steps.len();
            let failure = rules.panic(&outcome).or_else(|| rules.failure(&outcome, |_| may_fail, outcomes.last()));
            outcomes.push(outcome);
            failure.map_or(Verdict::Same, Verdict::Differs)
        })?;
        if !played.findings.is_empty() {
            self.report.findings.extend(played.findings);
            return Ok(false);
        }
        if !run.has_reconciled {
            let fix = "add a step or a manifest with an object that the controller watches, and check its namespace and predicates";
            return Err(Error::setup("nothing was reconciled in a run without faults", fix));
        }
        self.baseline.subject = run.subject;
        self.baseline.add(outcomes).map(|()| true)
    }

    /// Returns `None` if a further run without faults had a finding.
    fn try_fault(&mut self, plan: &Plan) -> Result<Option<Played>, Error> {
        if self.baseline.reorders_steps(plan) {
            return Ok(Some(Played { is_inapplicable: true, ..Played::default() }));
        }
        let mut unconfirmed = Vec::<Place>::new();
        // Each repetition follows a new run without faults, or adds to `unconfirmed`.
        loop {
            let played = self.play_fault(plan)?;
            let Some((part, outcome, difference)) = &played.evidence else {
                let line =
                    |(label, path)| format!("{label}: {path} differed in {plan}, but not when that was repeated");
                self.masked.extend(unconfirmed.into_iter().map(line));
                return Ok(Some(played));
            };
            // A clock value that has moved on since the first runs also differs in a run that is made now.
            if self.baseline.runs.len() < MAX_CLEAN_RUNS && self.rechecked.insert(difference.place.clone()) {
                if !self.add_clean_run()? {
                    return Ok(None);
                }
                if self.baseline.compare(plan, part, outcome, drop) != Verdict::Differs(difference.clone()) {
                    continue;
                }
            }
            if !difference.may_be_chance || unconfirmed.len() + 1 == SIGHTINGS {
                return Ok(Some(played));
            }
            unconfirmed.push(difference.place.clone());
        }
    }

    fn play_fault(&mut self, plan: &Plan) -> Result<Played, Error> {
        let mut evidence = None;
        let played = play(self.workload, &mut Run::new(self.workload, plan, 0)?, plan, |part, outcome| {
            let verdict = self.baseline.compare(plan, part, &outcome, |line| _ = self.masked.insert(line));
            if let Verdict::Differs(difference) = &verdict {
                evidence = Some((part.clone(), outcome, difference.clone()));
            }
            verdict
        })?;
        Ok(Played { evidence, ..played })
    }
}

/// Plays until the end or the first step that goes wrong, and passes each outcome from the fault onward to `judge`.
fn play<F: AnyFactory>(
    workload: &Workload<F>,
    run: &mut Run<'_, F>,
    plan: &Plan,
    mut judge: impl FnMut(&Plan, Outcome) -> Verdict,
) -> Result<Played, Error> {
    let in_run = |error| match error {
        Error::Setup(text) => Error::Setup(format!("run {plan}: {text}")),
        Error::Timeout(text) => Error::Timeout(format!("run {plan}: {text}")),
        error @ Error::NeverSettles { .. } => error,
    };
    let (mut played, mut wrong, mut failed) = (Played::default(), None, None);
    while wrong.is_none() && failed.is_none() && !played.is_inapplicable && !run.journal.is_broken() {
        match run.advance() {
            Ok(None) => break,
            Ok(Some((part, _))) if part.first < plan.first => {}
            Ok(Some((part, outcome))) => match judge(&part, outcome) {
                Verdict::Same => {}
                Verdict::Incomparable => played.is_inapplicable = true,
                Verdict::Differs(Difference { place: (object, _), how, .. }) => {
                    wrong = Some((object, format!("after {:?}, {how}", workload.steps[part.last].0)));
                }
            },
            Err(Stop::Inapplicable) => played.is_inapplicable = true,
            Err(Stop::Failed(Error::NeverSettles { object, .. })) => {
                let how = format!("it is still being written after {} writes in one step", workload.max_writes);
                wrong = Some((object, how));
            }
            Err(Stop::Failed(error)) => failed = Some(error),
        }
    }
    let finding = |object, difference, until: usize| Finding {
        id: plan.to_string(),
        fault: plan.describe(|step| &workload.steps[step].0),
        object,
        difference,
        writes: run.journal.describe(run.fault_at..until),
    };
    // A step that ran before the controller had acted may break an invariant by itself.
    let is_test_at_fault = played.is_inapplicable && plan.first < plan.last;
    if let Some((violation, at)) = run.journal.take_violation().map_err(in_run)?.filter(|_| !is_test_at_fault) {
        played.is_inapplicable = false;
        played.findings.push(finding(format!("invariant {:?}", violation.name), violation.message, at));
    } else if let Some(error) = failed {
        return Err(in_run(error));
    }
    played.findings.extend(wrong.map(|(object, how)| finding(object, how, run.journal.len())));
    Ok(played)
}
