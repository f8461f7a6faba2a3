//! [`Trial`]: a parent's attempt at a revision. It is stored in the parent's notes.
//!
//! ```text
//! begin ─► in its turn ─┬─► succeeded ────────────────┬─► in its turn again, after a relapse
//!                       ├─► completed_without_proof ──┤
//!                       ├─► paused_after_turn ────────┘
//!                       └─► inherited, if the next revision comes before the parent has recovered
//! ```
//!
//! Each method in the diagram says what the trial keeps at that step. The default trial says nothing about a revision.

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Trial {
    pub(super) blame: Blame,
    pub(super) evidence: Evidence,
    pub(super) pods: Pods,
    pub(super) history: History,
    pub(super) slot: Slot,
    pub(super) duty: Duty,
    pub(super) setback: Setback,
    /// The Unix time of the last restart that was seen after its relapse.
    pub(super) crashed_at: Option<u64>,
}

/// The kind of slot that a parent has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Slot {
    #[default]
    Regular,
    /// The one slot beyond the limit, in which a healthy parent shows whether the revision works.
    Spare,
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

/// What it shows about the revision if the parent is ready.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Evidence {
    /// The revision works: the parent was admitted, and not [touched](Trial::touch) since.
    Success,
    /// Nothing: the parent was touched, or the revision has not changed it.
    #[default]
    Inconclusive,
}

/// Whether the parent needs Pods to complete. A workload that is scaled to zero is ready with any revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Pods {
    /// It had some when it got its slot, at an edit in its turn, or when it relapsed.
    Required,
    #[default]
    Optional,
}

/// How the parent's containers ran before its turn.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum History {
    #[default]
    Steady,
    /// One had crashed within the repair timeout, so a relapse may not be the revision's fault.
    Crashed,
}

/// What the parent does for the others after its turn.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Duty {
    #[default]
    None,
    /// Its Pods are checked for restarts before further parents are admitted.
    Sentinel,
}

/// What has gone wrong at this revision. A parent *relapses* if it becomes unready, or crashes, after its turn.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Setback {
    /// Nothing, although the parent may still be starting.
    #[default]
    None,
    /// Its last reconcile, or a child in it, has failed.
    Failed,
    /// It has relapsed without a crash or a failure after the revision was proven, as in an eviction.
    Relapsed,
    /// It has relapsed in any other way, or has failed since.
    RelapsedAndFailed,
}

impl Trial {
    /// The trial of a parent that gets a slot.
    pub(super) fn begin(blame: Blame, pods: Pods, history: History) -> Self {
        Trial { blame, evidence: Evidence::Success, pods, history, ..Trial::default() }
    }

    /// The trial of a parent that is rolled back in the middle of its turn.
    pub(super) fn going_back() -> Self {
        Trial { blame: Blame::WithdrawnRevision, ..Trial::default() }
    }

    /// Something other than the revision, such as an edit or a pause, may break or fix the parent.
    pub(super) fn touch(&mut self) {
        self.evidence = Evidence::Inconclusive;
        self.doubt();
    }

    pub(super) fn doubt(&mut self) {
        if matches!(self.blame, Blame::Revision | Blame::Disruption) {
            self.blame = Blame::InDoubt;
        }
    }

    /// The parent has completed, and that shows nothing about the revision. Its history stays for a relapse.
    pub(super) fn completed_without_proof(self) -> Self {
        Trial { history: self.history, slot: self.slot, ..Trial::default() }
    }

    /// The parent has completed, and runs the revision. Only one that was healthy can later prove the revision.
    pub(super) fn succeeded(self, duty: Duty) -> Self {
        let blame = if self.blame == Blame::Revision { Blame::Revision } else { Blame::InDoubt };
        Trial { blame, evidence: Evidence::Success, duty, ..self.completed_without_proof() }
    }

    /// The parent has paused and given up its slot. Its Pods run the revision, so they are checked for restarts.
    pub(super) fn paused_after_turn(self) -> Self {
        Trial { duty: Duty::Sentinel, slot: self.slot, ..Trial::default() }
    }

    /// What a parent that has failed in its slot takes along while it waits for the next revision.
    pub(super) fn inherited(self) -> Self {
        Trial { blame: self.blame, history: self.history, setback: self.setback.without_failure(), ..Trial::default() }
    }

    pub(super) fn is_success(&self) -> bool {
        self.evidence == Evidence::Success
    }
}

impl Pods {
    pub(super) fn required_if(has_pods: bool) -> Self {
        if has_pods { Pods::Required } else { Pods::Optional }
    }
}

impl Setback {
    /// The setback after a reconcile. A failure after a relapse lasts until the parent completes, and any other only
    /// until the next reconcile.
    pub(super) fn after_reconcile(self, has_failed: bool) -> Self {
        match self {
            Setback::None | Setback::Failed if has_failed => Setback::Failed,
            Setback::None | Setback::Failed => Setback::None,
            Setback::Relapsed if !has_failed => Setback::Relapsed,
            Setback::Relapsed | Setback::RelapsedAndFailed => Setback::RelapsedAndFailed,
        }
    }

    /// A failure says nothing about the next revision, but a relapse still shows that the last one has not worked.
    pub(super) fn without_failure(self) -> Self {
        if self.is_relapse() { Setback::Relapsed } else { Setback::None }
    }

    pub(super) fn is_relapse(self) -> bool {
        matches!(self, Setback::Relapsed | Setback::RelapsedAndFailed)
    }

    /// While a holder has a failure, the default limit is one slot.
    pub(super) fn is_failure(self) -> bool {
        matches!(self, Setback::Failed | Setback::RelapsedAndFailed)
    }
}
