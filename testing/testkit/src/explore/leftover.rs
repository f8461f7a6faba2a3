//! The check that history does not matter: each idle state equals the one that its inputs give afresh.
//!
//! A difference is a bug if it is a leftover: the value was right for earlier inputs, and has not changed since. A value that
//! no inputs give afresh, such as a count of upgrades, records history on purpose.

use super::baseline::Baseline;
use super::dependence::Dependence;
use super::difference::{CHILD_MARKER, Difference, FieldRef, is_informational, is_secret, quote};
use super::family::{object, object_id_of};
use super::fresh::FreshRun;
use super::history::Outcome;
use super::intent::Point;
use super::order;
use super::rules::panic_object_id;
use super::run::Workload;
use super::view::{View, condition_type};
use crate::error::Error;
use crate::state::{CURRENT, OUTDATED};
use informer_runtime::informers::factory::any_factory::AnyFactory;
use informer_sim::__private::Author;
use std::collections::BTreeSet;

/// The seeds of the first fresh run and of the one that confirms it. No other run has them.
const SEEDS: [u64; 2] = [100, 101];

/// The result of the check.
#[derive(Default)]
pub(super) struct Checked {
    /// For each idle point.
    pub(super) dependence: Vec<Dependence>,
    /// With their idle points.
    pub(super) leftovers: Vec<(usize, Difference)>,
    pub(super) masked: BTreeSet<String>,
}

/// Why a field differs.
enum Class {
    Kept,
    /// With the ids of the parents.
    Waiting(Vec<String>),
    Recorded,
    Leftover,
}

/// The two states of one idle point.
struct Views {
    seen: View,
    fresh: Option<View>,
}

pub(super) fn check<F: AnyFactory>(workload: &Workload<F>, baseline: &Baseline<'_>) -> Result<Checked, Error> {
    let mut check = Check { workload, baseline, views: Vec::new(), result: Checked::default() };
    for (step, seen) in baseline.runs[0].iter().enumerate() {
        let dependence = match check.compare(step, seen) {
            Ok(dependence) => dependence,
            Err(error @ Error::Timeout(_)) => return Err(error),
            Err(error) => {
                let name = &workload.steps[step].0;
                check.result.masked.insert(format!("the inputs after {name:?} were not created afresh: {error}"));
                Dependence::default()
            }
        };
        check.result.dependence.push(dependence);
    }
    Ok(check.result)
}

struct Check<'a, F> {
    workload: &'a Workload<F>,
    baseline: &'a Baseline<'a>,
    /// Of the idle points so far.
    views: Vec<Views>,
    result: Checked,
}

impl<F: AnyFactory> Check<'_, F> {
    fn compare(&mut self, step: usize, seen: &Outcome) -> Result<Dependence, Error> {
        self.views.push(Views { seen: self.view(seen), fresh: None });
        if seen.inputs.has_terminating_object() {
            return Err(Error::Setup("an object is being deleted".into()));
        }
        if step == 0 && seen.reconciles.is_empty() {
            self.views[step].fresh = Some(self.view(seen));
            return Ok(Dependence { is_known: true, ..Dependence::default() });
        }
        let mut run = FreshRun::start(self.workload, &seen.inputs, SEEDS[0])?;
        let fresh = run.outcome();
        self.mask_panic(step, &fresh);
        let mut view = self.view(&fresh);
        if let Some(restated) = run.restate_conditions()? {
            view.keep_conditions_of(&View::new(&restated, |_| false));
        }
        drop(run);
        let mut field_refs = self.views[step].seen.differences(&view);
        field_refs.retain(|field_ref| self.is_compared(seen, field_ref));
        self.views[step].fresh = Some(view);

        let point = Point { run: &self.baseline.runs[0], seen, fresh: &fresh };
        let mut dependence = Dependence { is_known: true, ..Dependence::default() };
        dependence.unfinished =
            seen.reconciles.iter().filter(|it| point.has_returned_early(it)).map(object_id_of).collect();
        let mut suspects = Vec::new();
        for field_ref in &field_refs {
            match self.classify(&point, field_ref, &field_refs) {
                Class::Leftover => suspects.push(field_ref),
                class @ (Class::Kept | Class::Waiting(_) | Class::Recorded) => {
                    self.tolerate(field_ref, class, &mut dependence);
                }
            }
        }
        if !suspects.is_empty() {
            self.confirm(&point, suspects, &mut dependence)?;
        }
        Ok(dependence)
    }

    /// A panic proves no bug, because the fresh run may have a state that cannot exist, such as a fake that no step has prepared.
    fn mask_panic(&mut self, step: usize, fresh: &Outcome) {
        let Some(panic) = fresh.panics.first() else { return };
        let name = &self.workload.steps[step].0;
        let how = format!("the run that creates the inputs after {name:?} afresh has panicked ({panic})");
        self.result.masked.insert(format!("{}: {how}", panic_object_id(panic)));
    }

    fn view(&self, outcome: &Outcome) -> View {
        View::new(&outcome.state, |field_ref| {
            self.baseline.is_exempt(field_ref)
                || outcome.fields.get(field_ref).is_some_and(|it| it.author == Some(Author::Test))
        })
    }

    fn is_compared(&self, seen: &Outcome, field_ref: &FieldRef) -> bool {
        let (object_id, path) = field_ref;
        let is_reconciled = seen.reconciles.iter().any(|it| object_id_of(it) == *object_id);
        let is_bookkeeping = path == CHILD_MARKER
            || path.starts_with("metadata.annotations.informer-note-")
            || (is_reconciled && path.starts_with("metadata.finalizers"));
        !self.baseline.is_exempt(field_ref) && !is_bookkeeping && (is_reconciled || !path.starts_with("status."))
    }

    fn classify(&self, point: &Point<'_>, field_ref: &FieldRef, all: &[FieldRef]) -> Class {
        let (object_id, path) = field_ref;
        let lineage = point.lineage(object_id);
        let responsible = point.seen.responsible(&lineage);
        let waiting = |is_waiting: &dyn Fn(&_) -> bool| {
            let parents = responsible.iter().filter(|it| is_waiting(it)).map(|it| object_id_of(it));
            Some(parents.collect::<Vec<_>>()).filter(|parents| !parents.is_empty())
        };
        if point.is_kept(object_id) {
            return Class::Kept;
        }
        if let Some(parents) = waiting(&|it| point.has_returned_early(it)) {
            return Class::Waiting(parents);
        }
        let is_surplus = self.current().fresh.as_ref().is_some_and(|fresh| match condition_type(path) {
            Some(name) => fresh.fields_with_prefix(object_id, &format!("status.conditions[{name}]")).is_empty(),
            None => !fresh.objects.contains_key(object_id),
        });
        let is_kept_relative =
            |(other, _): &FieldRef| point.is_kept(other) && point.lineage(other).last() == lineage.last();
        if !is_surplus && all.iter().any(is_kept_relative) {
            return Class::Kept;
        }
        // The library has brought an applied child up to date.
        let Some(origin) = self.origin(point, field_ref).filter(|_| point.seen.stated_child(object_id).is_none())
        else {
            return Class::Recorded;
        };
        waiting(&|it| point.seems_to_wait(it, &point.run[origin])).map_or(Class::Leftover, Class::Waiting)
    }

    fn current(&self) -> &Views {
        self.views.last().expect("an idle point is being compared")
    }

    /// The idle point at which a leftover value was last right, or after which a value was lost.
    fn origin(&self, point: &Point<'_>, field_ref: &FieldRef) -> Option<usize> {
        let (object_id, path) = field_ref;
        let (now, earlier) = self.views.split_last()?;
        if let Some((ours, theirs)) = object(&point.seen.state, object_id).zip(object(&point.fresh.state, object_id))
            && condition_type(path).is_none()
            && !path.is_empty()
            && order::reordered(ours, theirs, path).is_some()
        {
            return None;
        }
        if is_generation_behind(now, field_ref) {
            return earlier.len().checked_sub(1);
        }
        // A list in a status that has grown is a log.
        let list = path.split_once('[').filter(|_| path.starts_with("status.") && condition_type(path).is_none());
        let is_unchanged = |view: &View| match list {
            Some((list, _)) => view.fields_with_prefix(object_id, list) == now.seen.fields_with_prefix(object_id, list),
            None => view.values(field_ref) == now.seen.values(field_ref),
        };
        let mut unchanged = earlier.iter().enumerate().rev().take_while(|(_, views)| is_unchanged(&views.seen));
        let origin = unchanged.find(|(_, views)| views.fresh.as_ref().is_some_and(is_unchanged));
        origin.map(|(step, _)| step).or_else(|| earlier.len().checked_sub(1).filter(|_| self.is_lost(point, field_ref)))
    }

    /// True if the last step has removed a child or one of its fields, although the inputs still call for it.
    fn is_lost(&self, point: &Point<'_>, field_ref: &FieldRef) -> bool {
        let [.., previous, now] = &self.views[..] else { return false };
        let (object_id, path) = field_ref;
        let has = |view: &View| view.values(field_ref).iter().any(|value| path.is_empty() || value.is_some());
        let is_edited = !path.is_empty() && point.run.iter().any(|it| it.written_by_test.contains(object_id));
        // A step that writes nothing acts on something outside the cluster, which a fresh run lacks.
        let has_other_inputs = point.run[1..self.views.len()].iter().any(|it| it.written_by_test.is_empty());
        (has(&previous.seen) && !has(&now.seen) && now.fresh.as_ref().is_some_and(has))
            && !is_informational(path)
            && !is_edited
            && !has_other_inputs
    }

    fn tolerate(&mut self, (object_id, path): &FieldRef, class: Class, dependence: &mut Dependence) {
        // The indexes within a list differ between runs.
        let field_ref = (object_id.clone(), path.split('[').next().unwrap_or_default().to_owned());
        let subject = if path.is_empty() { "it" } else { &field_ref.1 };
        let line = |why: &str| format!("{object_id}: {subject} depends on history, {why}");
        match class {
            Class::Kept => {
                self.result.masked.insert(line("through a child that is kept, skipped, create-only or released"));
                dependence.kept.insert(field_ref);
            }
            Class::Waiting(parents) => {
                self.result.masked.insert(line("while a reconcile returns early"));
                dependence.waiting.extend(parents);
            }
            Class::Recorded | Class::Leftover => {
                self.result.masked.insert(line("and is taken for a record of it"));
                dependence.recorded.insert(field_ref);
            }
        }
    }

    /// Reaches both states again. That shows the values that are random, and what changes once the children are ready.
    fn confirm(
        &mut self,
        point: &Point<'_>,
        suspects: Vec<&FieldRef>,
        dependence: &mut Dependence,
    ) -> Result<(), Error> {
        let mut run = FreshRun::start(self.workload, &point.seen.inputs, SEEDS[1])?;
        let unstable = self.view(&run.outcome()).differences(&self.view(point.fresh));
        let fresh_when_ready = self.view(&run.make_children_ready()?);
        drop(run);
        let mut run = FreshRun::with_history(self.workload, &point.seen.inputs, self.views.len() - 1)?;
        let seen_again = self.view(&run.outcome());
        let seen_when_ready = self.view(&run.make_children_ready()?);
        let fresh = self.view(point.fresh);
        let mut leftovers = Vec::new();
        for field_ref in suspects.into_iter().filter(|field_ref| !unstable.contains(field_ref)) {
            let follows_readiness = fresh_when_ready.values(field_ref) != fresh.values(field_ref)
                || seen_when_ready.values(field_ref) != seen_again.values(field_ref);
            if follows_readiness && !is_readiness(&field_ref.1) {
                let responsible = point.seen.responsible(&point.lineage(&field_ref.0));
                self.tolerate(
                    field_ref,
                    Class::Waiting(responsible.into_iter().map(object_id_of).collect()),
                    dependence,
                );
            } else {
                dependence.recorded.insert(field_ref.clone());
                leftovers.push(field_ref);
            }
        }
        let most_telling = leftovers.into_iter().min_by_key(|(_, path)| {
            (!path.is_empty(), is_informational(path), condition_type(path).is_some() && !path.ends_with("].status"))
        });
        let difference = most_telling.map(|field_ref| self.describe(point, field_ref));
        self.result.leftovers.extend(difference.map(|difference| (self.views.len() - 1, difference)));
        Ok(())
    }

    fn describe(&self, point: &Point<'_>, field_ref: &FieldRef) -> Difference {
        const AFRESH: &str = "when the same inputs are created afresh";
        let (object_id, path) = field_ref;
        let Views { seen, fresh } = self.current();
        let ours = seen.values(field_ref);
        let theirs = fresh.as_ref().map(|fresh| fresh.values(field_ref)).unwrap_or_default();
        if path.is_empty() {
            let is_declared = object(&point.seen.state, object_id).is_some_and(|it| it.contains_key(CHILD_MARKER));
            let (how, cause) = match (ours.len(), theirs.len()) {
                (0, _) => (
                    "it is missing, but exists".into(),
                    "the controller does not create a child that is missing; it may trust a record that it has done so",
                ),
                (_, 0) if is_declared => (
                    "it exists, but does not".into(),
                    "the reconciler no longer applies this child, but it is not pruned: that needs `End::complete`, \
                     and for a child with data `may_prune`; if the child is to stay, use `Child::keep`",
                ),
                (_, 0) => (
                    "it exists, but does not".into(),
                    "nothing deletes this object when it is no longer wanted; if it is to stay, use `Explorer::ignore`",
                ),
                (ours, theirs) => (
                    format!("there are {ours}, but {theirs}"),
                    "the controller does not bring the number of these objects up to date",
                ),
            };
            return Difference::new(object_id, format!("{how} {AFRESH}")).because(cause);
        }
        let (ours, theirs) = ours.into_iter().zip(theirs).find(|(a, b)| a != b).unwrap_or_default();
        let cause = match (condition_type(path), ours, theirs) {
            (Some(name), _, None) => format!(
                "the condition {name} is never cleared; state it on every path, or remove it with `Condition::absent`"
            ),
            (Some(name), ..) => format!("the condition {name} is not kept up to date; state it on every path"),
            (None, _, None) => {
                "a field is not removed when it is no longer wanted; merging keeps old keys, and a merge patch must set them to null"
                    .into()
            }
            (None, None, _) => "an update leaves out a field that the creation sets".into(),
            (None, ..) => {
                "a field keeps the value of earlier inputs; if that is intended, use `Explorer::ignore`".into()
            }
        };
        let how = match is_secret(object_id) {
            true => format!("is different {AFRESH}"),
            false => format!("is {}, but {} {AFRESH}", quote(ours), quote(theirs)),
        };
        Difference::in_field(field_ref, &how).because(cause)
    }
}

/// The views say only whether a generation is the current one, so one that stays behind does not look unchanged.
fn is_generation_behind(views: &Views, field_ref: &FieldRef) -> bool {
    let is = |view: &View, wanted: &str| view.values(field_ref).into_iter().flatten().any(|value| value == wanted);
    matches!(field_ref.1.as_str(), "status.observedGeneration" | "status.conditions[Ready].observedGeneration")
        && is(&views.seen, OUTDATED)
        && views.fresh.as_ref().is_some_and(|fresh| is(fresh, CURRENT))
}

/// These have to follow the children, and may not keep the value that they had when those were ready.
fn is_readiness(path: &str) -> bool {
    matches!(path, "status.ready" | "status.conditions[Ready].status" | "status.conditions[Available].status")
}
