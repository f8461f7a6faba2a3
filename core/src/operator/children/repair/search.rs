//! [`Search`]: finds a small change to a draft that the server accepts.
//!
//! ```text
//! Toggling ── accepted ──► Undoing ──► Renaming ──► found
//! ```
//!
//! A part of another client is removed only if the server's own validation shows that it conflicts with our fields. A limit
//! shows nothing of the sort, because any other part would break it just as well. Nor does a quota or a denial.

use super::draft::{Draft, Path, PathSegment, Suspect, names};
use crate::operator::children::refusal::{Cause, Refusal};
use crate::operator::children::release::Released;
use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;
use serde_json::Value;

/// How many candidates are tried. Undoing the needless ones, and renaming the others, can each take as many dry runs again.
const MAX_CANDIDATES: usize = 32;

/// The state of a search for the parts of a draft that make it invalid.
pub(super) struct Search {
    state: State,
    candidates: VecDeque<FieldCandidate>,
    tried: usize,
    /// The candidates that were toggled, and that are not known to be necessary.
    toggled: Vec<Path>,
    /// The removed members that have yet to be told from a limit. Built-in kinds report their limits as such, and need none.
    unrenamed: Option<Vec<Path>>,
    /// What the draft lacks now.
    removed: BTreeSet<Path>,
    /// Why the server has refused the draft as it was.
    original: Refusal,
    /// Why it refuses the draft with the changes so far.
    latest: Refusal,
}

/// What the dry run in flight is about.
enum State {
    Idle,
    /// Keeps one more dropped field, or removes one more suspect. One error can need several.
    Toggling(Path),
    /// Takes back a change that may have been needless.
    Undoing(Path),
    /// Puts a removed member back under another name. If the error returns, it was about a size.
    Renaming,
}

enum FieldCandidate {
    /// A dropped field that may be kept.
    Dropped(Path),
    Suspect(Suspect),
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
    pub(super) fn new(draft: &Draft, refusal: Refusal, is_built_in: bool) -> Self {
        Search {
            state: State::Idle,
            candidates: VecDeque::new(),
            tried: 0,
            toggled: Vec::new(),
            unrenamed: (!is_built_in).then(Vec::new),
            removed: draft.dropped.clone(),
            original: refusal.clone(),
            latest: refusal,
        }
    }

    pub(super) fn allow_keeping_dropped_fields(&mut self, draft: &Draft) {
        let mut dropped: Vec<_> = draft.dropped.iter().cloned().collect();
        dropped.sort_by_key(Vec::len);
        self.candidates.extend(dropped.into_iter().map(FieldCandidate::Dropped));
    }

    pub(super) fn allow_removing_suspects(&mut self, draft: &Draft, released: &[Released]) {
        if !matches!(&self.original, Refusal::Invalid(causes) if !causes.iter().any(Cause::is_limit)) {
            return;
        }
        let is_released = |path: &Path| released.iter().any(|field| field.contains(&names(path)));
        let mut suspects: Vec<_> = draft.suspects.iter().filter(|suspect| !is_released(&suspect.path)).collect();
        // The sort is stable, so the parts of a suspect stay ahead of it.
        suspects.sort_by_cached_key(|suspect| {
            let root = members(&suspect.path[..suspect.root]);
            let is_named = self.latest.causes().iter().any(|cause| cause.members().starts_with(&root));
            (!self.is_near_cause(&suspect.path[..suspect.root], suspect.root), !suspect.is_beside_change, !is_named)
        });
        self.candidates.extend(suspects.into_iter().cloned().map(FieldCandidate::Suspect));
    }

    pub(super) fn start(&mut self, draft: &Draft) -> SearchStep {
        self.toggle_next(draft)
    }

    /// Continues with the result of the last dry run.
    pub(super) fn resume(&mut self, draft: &Draft, result: Result<(), Refusal>) -> SearchStep {
        match (core::mem::replace(&mut self.state, State::Idle), result) {
            // The last one has made the difference.
            (State::Toggling(path), Ok(())) => {
                self.confirm(draft, path);
                self.undo_next(draft)
            }
            (State::Toggling(path), Err(refusal)) => {
                if self.has_no_new_error(&refusal) {
                    self.toggled.push(path);
                    self.latest = refusal;
                } else {
                    self.toggle(&path);
                }
                self.toggle_next(draft)
            }
            (State::Undoing(_), Ok(())) => self.undo_next(draft),
            (State::Undoing(path), Err(refusal)) => {
                if !matches!(refusal, Refusal::Invalid(_)) && !draft.dropped.contains(&path) {
                    return SearchStep::NotFound;
                }
                self.toggle(&path);
                self.confirm(draft, path);
                self.undo_next(draft)
            }
            (State::Renaming, Err(refusal))
                if refusal.causes().iter().any(|cause| self.original.has_cause_like(cause)) =>
            {
                SearchStep::NotFound
            }
            (State::Renaming, _) => self.rename_next(draft),
            (State::Idle, _) => SearchStep::NotFound,
        }
    }

    fn toggle_next(&mut self, draft: &Draft) -> SearchStep {
        while let Some(candidate) = self.candidates.pop_front().filter(|_| self.tried < MAX_CANDIDATES) {
            let path = match candidate {
                FieldCandidate::Dropped(path) if self.is_near_cause(&path, 0) => path,
                FieldCandidate::Suspect(suspect) if self.may_conflict(&suspect) => suspect.path,
                FieldCandidate::Dropped(_) | FieldCandidate::Suspect(_) => continue,
            };
            self.tried += 1;
            self.toggle(&path);
            self.state = State::Toggling(path);
            return SearchStep::Try(draft.without(&self.removed));
        }
        SearchStep::NotFound
    }

    /// Outer parts come first. If one has to go, its parts need no dry run.
    fn undo_next(&mut self, draft: &Draft) -> SearchStep {
        while let Some(path) = self.toggled.pop() {
            let is_covered = self.removed.iter().any(|outer| path.len() > outer.len() && path.starts_with(outer));
            self.toggle(&path);
            if !is_covered {
                self.state = State::Undoing(path);
                return SearchStep::Try(draft.without(&self.removed));
            }
        }
        self.rename_next(draft)
    }

    fn rename_next(&mut self, draft: &Draft) -> SearchStep {
        match self.unrenamed.as_mut().and_then(Vec::pop) {
            Some(path) => {
                self.state = State::Renaming;
                SearchStep::Try(draft.with_renamed(&path, &self.removed))
            }
            None => SearchStep::Found(core::mem::take(&mut self.removed)),
        }
    }

    /// Notes that the draft is invalid without the change at `path`.
    fn confirm(&mut self, draft: &Draft, path: Path) {
        let is_foreign_member = matches!(path.last(), Some(PathSegment::Member(_))) && !draft.dropped.contains(&path);
        if let Some(unrenamed) = self.unrenamed.as_mut().filter(|_| is_foreign_member) {
            unrenamed.push(path);
        }
    }

    fn has_no_new_error(&self, refusal: &Refusal) -> bool {
        core::mem::discriminant(refusal) == core::mem::discriminant(&self.latest)
            && !refusal.causes().is_empty()
            && refusal.causes().iter().all(|cause| self.latest.has_cause_like(cause))
    }

    /// An error about a list as a whole may be a limit, so an item has to be named by one.
    fn may_conflict(&self, suspect: &Suspect) -> bool {
        let is_item = matches!(suspect.path.last(), Some(PathSegment::Item { .. }));
        let list = members(&suspect.path);
        if is_item && !self.latest.causes().iter().any(|cause| cause.is_in_item_of(&list)) {
            return false;
        }
        suspect.is_beside_change || self.is_near_cause(&suspect.path, suspect.root)
    }

    /// True if a cause is in this part, or the part is in the map around a cause and begins at most one level below it.
    fn is_near_cause(&self, path: &[PathSegment], root: usize) -> bool {
        let root_depth = members(&path[..root]).len();
        let path = members(path);
        self.latest.causes().iter().any(|cause| {
            let cause = cause.members();
            let around = if cause.len() > 1 { &cause[..cause.len() - 1] } else { &cause[..] };
            cause.starts_with(&path) || (path.starts_with(around) && root_depth <= cause.len() + 1)
        })
    }

    fn toggle(&mut self, path: &Path) {
        if !self.removed.remove(path) {
            self.removed.insert(path.clone());
        }
    }
}

/// The path without its list items, as in [`Cause::members`].
fn members(path: &[PathSegment]) -> Vec<&str> {
    path.iter().filter(|step| matches!(step, PathSegment::Member(_))).map(PathSegment::name).collect()
}
