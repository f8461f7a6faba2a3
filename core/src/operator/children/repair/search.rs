//! [`Search`]: finds a small change to a draft that the server accepts.

use super::cause::Cause;
use super::draft::{Draft, Path, Step, Suspect, merge_patch};
use super::{DryRun, Verdict};
use crate::operator::children::release::Released;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use serde_json::Value;

/// How many candidates are tried. Undoing the needless ones can take as many dry runs again.
const MAX_CANDIDATES: usize = 32;

/// The state of a search for the parts of a draft that make it invalid.
pub(super) struct Search<'a> {
    draft: &'a Draft,
    live: &'a Value,
    /// Dropped fields that may be kept.
    optional: Vec<&'a Path>,
    suspects: Vec<&'a Suspect>,
    /// What the draft lacks now.
    removed: BTreeSet<Path>,
    /// Why the server rejects it like that.
    causes: Vec<Cause>,
}

impl<'a> Search<'a> {
    pub(super) fn new(draft: &'a Draft, live: &'a Value, causes: Vec<Cause>) -> Self {
        Search { draft, live, optional: Vec::new(), suspects: Vec::new(), removed: draft.dropped.clone(), causes }
    }

    pub(super) fn allow_keeping_dropped_fields(&mut self) {
        self.optional = self.draft.dropped.iter().collect();
        self.optional.sort_by_key(|path| path.len());
    }

    pub(super) fn allow_removing_suspects(&mut self, released: &[Released]) {
        let is_released = |path: &Path| released.iter().any(|field| field.contains(path.iter().map(name)));
        let mut suspects: Vec<_> = self.draft.suspects.iter().filter(|suspect| !is_released(&suspect.path)).collect();
        // The sort is stable, so the parts of a suspect stay ahead of it.
        suspects.sort_by_cached_key(|suspect| {
            let root = members(&suspect.path[..suspect.root]);
            let is_named = self.causes.iter().any(|cause| cause.members().starts_with(&root));
            (!self.is_near_cause(&suspect.path[..suspect.root], suspect.root), !suspect.is_beside_change, !is_named)
        });
        self.suspects = suspects;
    }

    /// Returns the parts to remove from the draft, if there is a way.
    pub(super) async fn run<S: DryRun>(mut self, server: &S) -> Result<Option<BTreeSet<Path>>, S::Error> {
        let Some(mut toggled) = self.toggle_until_accepted(server).await? else { return Ok(None) };
        // The last one made the difference.
        toggled.pop();
        // Outer parts first. If one has to go, its parts need no dry run.
        for path in toggled.into_iter().rev() {
            let is_inside = |outer: &Path| path.len() > outer.len() && path.starts_with(outer);
            let is_covered = self.removed.iter().any(is_inside);
            self.toggle(path);
            if !is_covered && !matches!(self.dry_run(server).await?, Verdict::Accepted(_)) {
                self.toggle(path);
            }
        }
        Ok(Some(self.removed))
    }

    /// Keeps one dropped field or removes one suspect after another, unless that causes a new error. One error can need several.
    async fn toggle_until_accepted<S: DryRun>(&mut self, server: &S) -> Result<Option<Vec<&'a Path>>, S::Error> {
        let optional = self.optional.iter().map(|path| (*path, None));
        let candidates: Vec<_> =
            optional.chain(self.suspects.iter().map(|suspect| (&suspect.path, Some(*suspect)))).collect();
        let mut toggled = Vec::new();
        let mut tried = 0;
        for (path, suspect) in candidates {
            let is_relevant = match suspect {
                Some(suspect) => suspect.is_beside_change || self.is_near_cause(path, suspect.root),
                None => self.is_near_cause(path, 0),
            };
            if !is_relevant {
                continue;
            }
            if tried == MAX_CANDIDATES {
                break;
            }
            tried += 1;
            self.toggle(path);
            match self.dry_run(server).await? {
                Verdict::Accepted(_) => {
                    toggled.push(path);
                    return Ok(Some(toggled));
                }
                Verdict::Invalid(causes) if causes.iter().all(|new| self.causes.iter().any(|old| old.is_like(new))) => {
                    toggled.push(path);
                    self.causes = causes;
                }
                Verdict::Invalid(_) | Verdict::Denied => self.toggle(path),
            }
        }
        Ok(None)
    }

    /// True if a cause is in this part, or the part is in the map around a cause and begins at most one level below it.
    fn is_near_cause(&self, path: &[Step], root: usize) -> bool {
        let root_depth = members(&path[..root]).len();
        let path = members(path);
        self.causes.iter().any(|cause| {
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

    async fn dry_run<S: DryRun>(&self, server: &S) -> Result<Verdict, S::Error> {
        server.patch(merge_patch(self.live, &self.draft.without(&self.removed))).await
    }
}

fn name(step: &Step) -> &str {
    let (Step::Member(name) | Step::Item { name, .. }) = step;
    name
}

/// The path without its list items, as in [`Cause::members`].
fn members(path: &[Step]) -> Vec<&str> {
    path.iter().filter(|step| matches!(step, Step::Member(_))).map(name).collect()
}
