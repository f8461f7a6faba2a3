//! [`Search`]: finds, with dry runs, a few edits that make the server accept a refused draft.
//!
//! We state `strategy.type: Recreate`, and the error names the default `strategy.rollingUpdate`:
//!
//! | Phase | Each dry run | In the example |
//! |---|---|---|
//! | Trying | Adds an edit, until the draft is accepted | Removes `maxSurge`, `maxUnavailable`, then `rollingUpdate` |
//! | Undoing | Takes back an earlier edit, which may have been needless | None: both lie in `rollingUpdate` |
//!
//! A part of another client is removed only if the server's own validation shows that it conflicts with our fields. A
//! limit shows nothing of the sort, because any other part would break it just as well. Nor does a quota or a denial.
//! Nor does a CRD's rule, which may tie our field to an administrator's on purpose, so only built-in kinds lose parts.

use super::draft::{Draft, Suspect};
use super::path::{Path, PathSegment, ends_at_item, field_names, names};
use crate::children::refusal::{Cause, Refusal};
use crate::children::release::Released;
use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::mem;
use serde_json::Value;

/// How many edits are tried. Undoing the needless ones can take as many dry runs again.
const MAX_TRIED_EDITS: usize = 32;

/// The state of a search for the parts of a draft that make it invalid.
pub(super) struct Search {
    in_flight: Option<DryRun>,
    /// The edits to try, the likeliest first.
    candidates: VecDeque<Edit>,
    tried: usize,
    /// The edits that were made, and that are not known to be necessary.
    unproven: Vec<Edit>,
    /// What the draft lacks after the edits so far.
    removed: BTreeSet<Path>,
    /// Why the server refuses the draft with the edits so far.
    latest: Refusal,
}

enum Edit {
    /// Keeps an obsolete field, which the apply would remove.
    Keep(Path),
    Remove(Suspect),
}

impl Edit {
    fn path(&self) -> &Path {
        let (Edit::Keep(path) | Edit::Remove(Suspect { path, .. })) = self;
        path
    }
}

/// A dry run, by its phase in the module's table.
enum DryRun {
    Trying(Edit),
    Undoing(Edit),
}

/// The signs that a suspect is what the server objects to. The derived order compares the strongest sign first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Suspicion {
    is_root_near_error: bool,
    /// As `rollingUpdate` is beside a changed `type`.
    is_beside_change: bool,
    /// An error names the root, or a field in it.
    is_root_named: bool,
}

/// What a search needs next, or its result.
pub(super) enum SearchStep {
    /// A dry run of an update to these contents.
    Try(Value),
    /// The draft is valid without these parts.
    Found(BTreeSet<Path>),
    NotFound,
}

impl Search {
    /// Creates a search without candidates. The two `allow_` methods add those.
    pub(super) fn new(draft: &Draft, refusal: Refusal) -> Self {
        Search {
            in_flight: None,
            candidates: VecDeque::new(),
            tried: 0,
            unproven: Vec::new(),
            removed: draft.obsolete.clone(),
            latest: refusal,
        }
    }

    pub(super) fn allow_keeping_obsolete_fields(&mut self, draft: &Draft) {
        let mut obsolete: Vec<_> = draft.obsolete.iter().cloned().collect();
        obsolete.sort_by_key(Vec::len);
        self.candidates.extend(obsolete.into_iter().map(Edit::Keep));
    }

    /// Adds the suspects that are not `released`, if the refusal can show a conflict.
    pub(super) fn allow_removing_suspects(&mut self, draft: &Draft, released: &[Released]) {
        let Refusal::Invalid(causes) = &self.latest else { return };
        if causes.iter().any(Cause::is_limit) {
            return;
        }
        let is_released = |path: &Path| released.iter().any(|field| field.contains(&names(path)));
        let mut suspects: Vec<_> = draft.suspects.iter().filter(|suspect| !is_released(&suspect.path)).collect();
        // The parts of one root rank equally, and the sort is stable, so inner parts stay ahead.
        suspects.sort_by_cached_key(|suspect| Reverse(self.suspicion(suspect)));
        self.candidates.extend(suspects.into_iter().cloned().map(Edit::Remove));
    }

    pub(super) fn resume(&mut self, draft: &Draft, result: Result<(), Refusal>) -> SearchStep {
        let Some(dry_run) = self.in_flight.take() else { return SearchStep::NotFound };
        match (dry_run, result) {
            // The last edit has made the difference.
            (DryRun::Trying(_), Ok(())) => self.undo_next(draft),
            // The edit stays, because one error can need several: `a` may exclude both `b` and `c`.
            (DryRun::Trying(edit), Err(refusal)) if self.has_no_new_error(&refusal) => {
                self.unproven.push(edit);
                self.latest = refusal;
                self.try_next(draft)
            }
            (DryRun::Trying(edit), Err(_)) => {
                self.undo(&edit);
                self.try_next(draft)
            }

            (DryRun::Undoing(_), Ok(())) => self.undo_next(draft),
            // Only admission or a quota objects to this part, which shows no conflict.
            (DryRun::Undoing(Edit::Remove(_)), Err(refusal)) if !matches!(refusal, Refusal::Invalid(_)) => {
                SearchStep::NotFound
            }
            (DryRun::Undoing(edit), Err(_)) => {
                self.make(&edit);
                self.undo_next(draft)
            }
        }
    }

    /// Tries the next edit that may help. The first call starts the search.
    pub(super) fn try_next(&mut self, draft: &Draft) -> SearchStep {
        while let Some(edit) = self.candidates.pop_front().filter(|_| self.tried < MAX_TRIED_EDITS) {
            if self.may_help(&edit) {
                self.tried += 1;
                self.make(&edit);
                self.in_flight = Some(DryRun::Trying(edit));
                return SearchStep::Try(draft.without(&self.removed));
            }
        }
        SearchStep::NotFound
    }

    /// Takes back the latest unproven edit. If `rollingUpdate` has to go anyway, its `maxSurge` needs no dry run.
    fn undo_next(&mut self, draft: &Draft) -> SearchStep {
        while let Some(edit) = self.unproven.pop() {
            let path = edit.path();
            let is_in_removed_part =
                self.removed.iter().any(|outer| path.len() > outer.len() && path.starts_with(outer));
            self.undo(&edit);
            if !is_in_removed_part {
                self.in_flight = Some(DryRun::Undoing(edit));
                return SearchStep::Try(draft.without(&self.removed));
            }
        }
        SearchStep::Found(mem::take(&mut self.removed))
    }

    fn make(&mut self, edit: &Edit) {
        match edit {
            Edit::Keep(path) => self.removed.remove(path),
            Edit::Remove(suspect) => self.removed.insert(suspect.path.clone()),
        };
    }

    fn undo(&mut self, edit: &Edit) {
        match edit {
            Edit::Keep(path) => self.removed.insert(path.clone()),
            Edit::Remove(suspect) => self.removed.remove(&suspect.path),
        };
    }

    /// True if `refusal` has some or all of the errors of the latest one, and no others.
    fn has_no_new_error(&self, refusal: &Refusal) -> bool {
        mem::discriminant(refusal) == mem::discriminant(&self.latest)
            && !refusal.causes().is_empty()
            && refusal.causes().iter().all(|cause| self.latest.has_cause_like(cause))
    }

    fn suspicion(&self, suspect: &Suspect) -> Suspicion {
        let root = field_names(suspect.root());
        Suspicion {
            is_root_near_error: self.is_near_error(suspect.root(), Some(suspect.root())),
            is_beside_change: suspect.is_beside_change,
            is_root_named: self.latest.causes().iter().any(|cause| cause.members().starts_with(&root)),
        }
    }

    /// True if `edit` is worth a dry run, given the errors that remain.
    fn may_help(&self, edit: &Edit) -> bool {
        let suspect = match edit {
            Edit::Keep(path) => return self.is_near_error(path, None),
            Edit::Remove(suspect) => suspect,
        };
        // An error at `ports[1].name` allows the removal of a port. One at `ports` does not, since it may be a limit.
        let list = field_names(&suspect.path);
        if ends_at_item(&suspect.path) && !self.latest.causes().iter().any(|cause| cause.is_in_item_of(&list)) {
            return false;
        }
        suspect.is_beside_change || self.is_near_error(&suspect.path, Some(suspect.root()))
    }

    /// True if the part at `path` contains the field of an error, or is beside that. `root` is that of a suspect; an
    /// obsolete field has none. List items do not count as levels. For an error at `spec.a.b`:
    ///
    /// | `path` | `root` | Near |
    /// |---|---|---|
    /// | `spec.a` | any | Yes: it contains the field |
    /// | `spec.a.c.d.e` | `spec.a.c.d` | Yes: it is in `spec.a`, and its root is at most one level deeper than the error |
    /// | `spec.a.c.d.e` | `spec.a.c.d.e` | No: its root is two levels deeper |
    fn is_near_error(&self, path: &[PathSegment], root: Option<&[PathSegment]>) -> bool {
        let path = field_names(path);
        let root_depth = root.map(|root| field_names(root).len());
        self.latest.causes().iter().any(|cause| {
            let error = cause.members();
            let contains_error = error.starts_with(&path);
            // The map around a top-level field would be the whole object.
            let map_around_error = if error.len() > 1 { &error[..error.len() - 1] } else { &error[..] };
            let is_root_too_deep = root_depth.is_some_and(|depth| depth > error.len() + 1);
            let is_beside_error = path.starts_with(map_around_error) && !is_root_too_deep;
            contains_error || is_beside_error
        })
    }
}
