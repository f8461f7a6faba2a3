//! [`Trial`]: a parent's attempt at a revision. It is stored in the parent's notes.

/// A healthy parent begins with `Blame::Revision` and `counts_as_success`. An edit by its user clears both.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Trial {
    pub(super) blame: Blame,
    /// It was admitted, and not [touched](Self::touch) since.
    pub(super) counts_as_success: bool,
    /// It had Pods when it got its slot, or at an edit in its turn, so it has to have some when it completes.
    pub(super) had_pods: bool,
    pub(super) crashed_before_turn: bool,
    /// It has got the one slot beyond the limit.
    pub(super) is_spare: bool,
    /// Its Pods are checked for restarts before further parents are admitted.
    pub(super) is_sentinel: bool,
    /// It has *relapsed*: it had completed the revision, and then failed.
    pub(super) failed_after_success: bool,
    /// It has failed, and is not merely starting, so the default limit is one slot.
    pub(super) has_failed: bool,
    /// The Unix time of the last restart that was seen after its relapse.
    pub(super) crashed_at: Option<u64>,
}

/// The cause to assume if a parent is not ready after its admission.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Blame {
    /// It was healthy and untouched, before this turn or before an earlier one in which it has failed.
    Revision,
    /// It had been unready for less than the repair timeout, as in a node drain.
    Disruption,
    /// Any other case, such as an edit, failing reconciles, or a failure in an earlier slot.
    #[default]
    InDoubt,
    /// It had been unready for the repair timeout, or it was in doubt and the revision works for others.
    Parent,
    /// It was unready, had crashed, or was in its turn at the revision from which it is rolled back.
    WithdrawnRevision,
}

impl Trial {
    /// Something other than the revision, such as an edit or a pause, may break or fix the parent.
    pub(super) fn touch(&mut self) {
        self.counts_as_success = false;
        self.doubt();
    }

    pub(super) fn doubt(&mut self) {
        if matches!(self.blame, Blame::Revision | Blame::Disruption) {
            self.blame = Blame::InDoubt;
        }
    }
}
