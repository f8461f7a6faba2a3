//! Deletions that are wrong in a run without faults: of a child whose input is only late, and one that never ends.

use super::difference::Difference;
use super::family::{lineage, names, object, object_id_of};
use super::history::Outcome;
use super::intent::is_workload;
use crate::objects::{items, key_of};
use crate::state::Fields;
use informer_core::controller::Verdict;

/// Each child that was deleted while an object that its parent names was missing, and that came back with that object.
pub(super) fn premature(run: &[Outcome]) -> impl Iterator<Item = (usize, Difference)> {
    (1..run.len()).flat_map(move |step| {
        let now = &run[step];
        let deleted = now.deleted.keys().filter(|&child| {
            now.children.contains(child) && !now.state.contains_key(child) && !now.deleted_by_others.contains(child)
        });
        deleted.filter_map(move |child| {
            let input = awaited_input(&run[step - 1..], child)?;
            let how = format!("it was deleted while {input} was missing, and was created again once that existed");
            let cause = format!(
                "the reconciler deletes a child because {input} is missing; return `End::waiting`, or use `cx.skip_child`"
            );
            Some((step, Difference::new(child, how).because(cause)))
        })
    })
}

/// `run` starts at the idle point before the deletion of `child`.
fn awaited_input(run: &[Outcome], child: &str) -> Option<String> {
    let [before, now, later @ ..] = run else { return None };
    now.responsible(&lineage(&[&before.state], child)).into_iter().find_map(|reconciled| {
        let missed_before = before.counterpart(reconciled).map(|it| before.missing_inputs(it)).unwrap_or_default();
        let parent = object(&now.state, &object_id_of(reconciled))?;
        now.missing_inputs(reconciled).into_iter().find(|input| {
            // A copy may follow its source when that is deleted.
            let may_follow = before.state.contains_key(input) && !is_workload(child);
            let returned = later.iter().find(|it| it.state.contains_key(input) || it.state.contains_key(child));
            (names(parent, input) && !missed_before.contains(input) && !may_follow)
                && returned.is_some_and(|it| it.state.contains_key(input) && it.state.contains_key(child))
        })
    })
}

/// An object that only the controller's finalizers hold after the last step, although it has nothing to wait for.
pub(super) fn unfinished(run: &[Outcome]) -> Option<(usize, Difference)> {
    let [.., before, last] = run else { return None };
    let input = last.inputs.objects.iter().find(|it| it.is_terminating())?;
    let object_id = format!("{} {}", input.resource, key_of(&input.stored));
    let is_held_by_test = !items(&input.object(), "/metadata/finalizers").is_empty();
    let mut reconciles = last.reconciles.iter().filter(|it| object_id_of(it) == object_id).peekable();
    let has_ended = reconciles.peek().is_some() && reconciles.all(|it| it.verdict == Verdict::Done);
    let is_awaited = |(other, group): (&String, &Vec<Fields>)| {
        let is_user = || !last.children.contains(other) && group.iter().any(|fields| names(fields, &object_id));
        let is_terminating = || group.iter().any(|fields| fields.contains_key("metadata.deletionTimestamp"));
        *other != object_id && (last.written_children.contains(other) || is_terminating() || is_user())
    };
    let was_just_deleted = last.deleted_by_others.contains(&object_id) && before.state.contains_key(&object_id);
    // A status may say why the deletion is refused.
    let status = |outcome: &Outcome| {
        let fields = object(&outcome.state, &object_id).into_iter().flatten();
        fields
            .filter(|(path, _)| path.starts_with("status.") && !path.ends_with("Generation"))
            .map(|(_, value)| value.clone())
            .collect::<Vec<_>>()
    };
    let is_stuck = was_just_deleted
        && has_ended
        && !is_held_by_test
        && status(before) == status(last)
        && !last.state.iter().any(is_awaited);
    let how = format!("it is still held by {}", input.stored["metadata"]["finalizers"]);
    let cause = "the controller does not remove its finalizer from an object that is being deleted";
    is_stuck.then(|| (run.len() - 1, Difference::new(&object_id, how).because(cause)))
}
