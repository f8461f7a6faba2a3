//! Plays one run to its end, and words what went wrong in it.

use super::baseline::Verdict;
use super::difference::Difference;
use super::history::Outcome;
use super::plan::{Kind, Plan};
use super::report::Finding;
use super::run::{Run, Stop, Workload};
use crate::error::Error;
use informer_runtime::informers::factory::any_factory::AnyFactory;

/// How a run ended.
#[derive(Default)]
pub(super) struct Played {
    pub(super) findings: Vec<Finding>,
    pub(super) is_inapplicable: bool,
}

/// Plays until the end or the first step that goes wrong, and passes each outcome from the fault onward to `judge`.
pub(super) fn play<F: AnyFactory>(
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
    let mut played = Played::default();
    let mut wrong = None;
    let mut failed = None;
    while wrong.is_none() && failed.is_none() && !played.is_inapplicable && !run.journal.is_broken() {
        match run.advance() {
            Ok(None) => break,
            Ok(Some((part, _))) if part.first < plan.first => {}
            Ok(Some((part, outcome))) => match judge(&part, outcome) {
                Verdict::Same if matches!(plan.fault, Kind::Restart { .. }) => break,
                Verdict::Same => {}
                Verdict::Incomparable => played.is_inapplicable = true,
                Verdict::Differs(difference) => {
                    let how = format!("after {:?}, {}", workload.steps[part.last].0, difference.how);
                    wrong = Some(Difference { how, ..difference });
                }
            },
            Err(Stop::Inapplicable) => played.is_inapplicable = true,
            Err(Stop::Failed(Error::NeverSettles { object, .. })) => {
                let how = format!("it is still being written after {} writes in one step", workload.max_writes);
                wrong = Some(Difference::new(&object, how).because(run.journal.explain_loop(&object)));
            }
            Err(Stop::Failed(error)) => failed = Some(error),
        }
    }
    let finding = |Difference { field_ref: (object, _), how, cause, .. }, until: usize| {
        let fault = plan.describe(|step| &workload.steps[step].0);
        let cause = cause.unwrap_or_else(|| plan.likely_cause());
        Finding {
            writes: run.journal.describe(run.fault_at..until),
            ..Finding::new(plan.to_string(), fault, cause, object, how)
        }
    };
    // A step that ran before the controller had acted may break an invariant by itself.
    let is_test_at_fault = played.is_inapplicable && plan.hides_a_step();
    if let Some((violation, at)) = run.journal.take_violation().map_err(in_run)?.filter(|_| !is_test_at_fault) {
        played.is_inapplicable = false;
        played
            .findings
            .push(finding(Difference::new(&format!("invariant {:?}", violation.name), violation.message), at));
    } else if let Some(error) = failed {
        return Err(in_run(error));
    }
    played.findings.extend(wrong.map(|difference| finding(difference, run.journal.len())));
    Ok(played)
}
