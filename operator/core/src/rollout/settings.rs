//! [`Rollout`]: the user's settings, and [`RolloutRules`]: what follows from them alone.

use super::ROLLOUT_ANNOTATION;
use super::candidate::Candidate;
use super::state::{RolloutPhase, RolloutState, UNKNOWN_REVISION};
use crate::shell_word::ShellWord;
use alloc::format;
use alloc::string::String;
use core::ops::RangeInclusive;
use informer_core::time::Duration;
use serde_json::Value;

const MAX_REVISION_BYTES: usize = 128;

/// States are counted by the period in which they began, so a repair timeout may last this part longer.
const PERIODS_PER_TIMEOUT: u64 = 16;

/// Moves the parents to a new revision of the operator a few at a time, and stops if they do not become ready. Pass it
/// to `Controller::rollout`.
///
/// ```
/// # mod informer_tokio { pub use informer_operator::Rollout; }
/// use informer_tokio::Rollout;
///
/// // Two parents change at a time, and a rollback also replaces the Pods that never started.
/// let rollout = Rollout::new(env!("CARGO_PKG_VERSION")).max_parents(2).replace_stuck_pods();
/// ```
///
/// The manual's page "Safe upgrades" follows one rollout with `kubectl`. The exact rules are below. In them, *the
/// timeout* is the [`repair_timeout`](Self::repair_timeout), which is 10 minutes by default.
///
/// # Slots
///
/// A parent needs a *slot* before the new revision may change its children. It frees the slot when its Pods run and are
/// ready again. So a broken release stops as soon as the parents that it has broken hold all slots.
///
/// A rollout starts with one slot. Each success adds one, up to a tenth of the parents, and there is only one while a
/// parent is failing. [`max_parents`](Self::max_parents) sets a fixed number instead.
///
/// A new parent needs no slot, and neither does one whose children stay the same. A parent that fails, pauses or skips a
/// child before its first change takes none.
///
/// # The order of parents
///
/// 1. Healthy parents with the label `informer-rollout=canary`. The others wait for them, even if slots are free.
/// 2. Parents that have failed in a slot of an earlier revision, because this revision may be the correction. One that
///    has been unready for the timeout gets the revision at once.
/// 3. Parents whose spec was edited.
/// 4. Healthy parents.
/// 5. All others.
///
/// In a rollback, the parents that are unready, or have crashed within the timeout, go back together and need no free slots.
/// They count towards the limit of the others until they are ready, for the timeout at most. If they hold all slots,
/// `Ready` of the next five waiting parents names them. A parent that was still `Repairing` does not count, because its
/// fault is not the withdrawn release's.
///
/// Deploying a withdrawn revision again can look like a rollback. Unready parents that have had that revision get it at
/// once. So do the other unready parents, unless the revision starts with a higher version number than theirs. To avoid
/// that, give a second attempt a new revision.
///
/// # When a parent fails in its slot
///
/// The fault may be the release's or the parent's own. What happens depends on the parent's state before its turn:
///
/// | Before its turn, the parent | The failure | It keeps its slot |
/// |---|---|---|
/// | Was healthy and untouched | Counts against the release | Until it is ready, or an administrator releases it |
/// | Was edited or paused, had a changed input, a recent fault, or failing reconciles | Is *in doubt* | Likewise, but for the timeout at most once the revision is proven |
/// | Had been unready for the timeout | Is its own | For the timeout at most. An edit of such a parent does not wait for a slot. |
///
/// A revision is *proven* once a parent that was healthy and untouched has run it for the timeout.
///
/// Parents in doubt could take all slots before the revision is proven, and nothing would then show whether it works. So
/// if every holder is in doubt and has had its slot for the timeout, one healthy and untouched parent gets a spare slot.
/// A holder that was only briefly unready before its turn, as in a node drain, does not lead to a spare slot. If no
/// untouched parent is left, the rollout stops, and the waiting parents name the command that lets it go on.
///
/// # When a parent fails after its success
///
/// While other parents wait, a success is provisional. A parent that fails again takes its slot back. It keeps the slot
/// until it has been ready for 30 s, and none of its containers has restarted for the timeout.
///
/// A container can crash without making its parent unready for long. So before each further parent starts, the library
/// checks the Pods of the first three parents that have changed for restarts. That includes a parent that has paused in
/// its slot. Without the permission to `list` Pods, any failure counts as a restart until the revision is proven.
///
/// # `Ready` of a waiting parent
///
/// A parent that waits for a slot stays ready, except in these cases:
///
/// - One of its children is unready, missing, edited by another client, or scaled to zero.
/// - An edit of its spec or a changed input is withheld until its turn.
/// - Its reconciles were failing before it began to wait.
///
/// The inputs that count are up to 32 Secrets, ConfigMaps and custom resources that the reconciler reads by name. A change
/// of any other input shows only if it alters the child that waits. An edit that was taken back counts as withheld too,
/// and so does a new label on an input. The edit of a child is noticed only from the parent's first reconcile in the
/// rollout on.
///
/// # The condition `RolledOut`
///
/// A parent is *admitted* when its turn comes. The condition has these fields:
///
/// - `reason`: `Complete`, `Waiting`, `Held`, `Progressing`, `Repairing` or `Released`. An unknown reason counts as
///   `Progressing`.
/// - `status`: `True` for `Complete`, `False` for `Waiting` and `Held`, and otherwise `Unknown`.
/// - `message`: the last completed revision, or `none`. Until the reason is `Complete`, the operator's revision
///   follows, as in `1.0.0 -> 2.0.0`.
/// - `observedGeneration`: the generation that was last admitted. A higher one means that the spec was edited.
/// - `lastTransitionTime`: the last change of `status`, or the last admission to another revision.
///
/// The last completed revision is `none` in two cases:
///
/// - The parent is older than the controller's first rollout.
/// - The parent's turn has ended early, for example because the reconciler has paused the parent or skipped a child.
///   Its children may then be of either revision.
#[doc(alias = "canary", alias = "upgrade")]
#[derive(Clone, Debug)]
#[must_use = "pass it to `Controller::rollout`"]
pub struct Rollout {
    revision: String,
    max_parents: Option<usize>,
    repair_timeout: Duration,
    condition_type: String,
    replaces_stuck_pods: bool,
}

impl Rollout {
    /// Creates a rollout to this revision of the operator.
    ///
    /// `revision` must change whenever the operator may produce other children for the same spec, for example with its version
    /// or its default image. It has 1 to 128 ASCII characters and no spaces, and is not `none`; otherwise each reconcile fails.
    pub fn new(revision: impl Into<String>) -> Self {
        Rollout {
            revision: revision.into(),
            max_parents: None,
            repair_timeout: Duration::from_secs(600),
            condition_type: "RolledOut".into(),
            replaces_stuck_pods: false,
        }
    }

    /// Sets how many parents may change at once, in each shard. With 0, an administrator releases each one.
    ///
    /// By default a rollout starts with one. Each success adds one, up to a tenth of the parents, and there is only one while a
    /// parent is failing. The spare slot, which [`Rollout`] describes, is beyond this limit.
    #[doc(alias = "maxUnavailable", alias = "slots")]
    pub fn max_parents(mut self, count: usize) -> Self {
        self.max_parents = Some(count);
        self
    }

    /// Sets how long a rollout waits before it draws a conclusion. The default is 10 minutes.
    ///
    /// A parent that has been unready for this long counts as already broken, and one that has run the revision for this long
    /// proves it. Choose more than the time that a parent needs to restart.
    ///
    /// Without [`max_parents`](Self::max_parents), no further parent starts while one that was ready takes longer than this.
    pub fn repair_timeout(mut self, timeout: Duration) -> Self {
        self.repair_timeout = timeout;
        self
    }

    /// Renames the condition `RolledOut`. Each controller of the same parents needs its own.
    pub fn condition_type(mut self, name: &str) -> Self {
        self.condition_type = name.into();
        self
    }

    /// Deletes a Pod of a StatefulSet child that is not ready, and whose template has been replaced. Its claims stay.
    /// The Pods of a held parent stay too.
    ///
    /// A StatefulSet waits for such a Pod for ever, so a rollback would otherwise need a person. A Pod of the last template that
    /// all Pods had is deleted only if it has never been ready, or is in a crash loop. It needs the verbs `list` and `delete` on Pods.
    ///
    /// See the example on [`Rollout`].
    pub fn replace_stuck_pods(mut self) -> Self {
        self.replaces_stuck_pods = true;
        self
    }
}

/// The rules of a [`Rollout`] in one controller.
#[derive(Clone, Debug)]
pub struct RolloutRules {
    settings: Rollout,
}

impl RolloutRules {
    /// The rules for these settings.
    pub fn new(settings: Rollout) -> Self {
        RolloutRules { settings }
    }

    /// Validates the revision. Fails if it could not be stored.
    pub fn check(&self) -> Result<(), String> {
        let revision = self.revision();
        let is_valid = (1..=MAX_REVISION_BYTES).contains(&revision.len())
            && revision.bytes().all(|byte| byte.is_ascii_graphic())
            && revision != UNKNOWN_REVISION;
        let rule = "it needs 1 to 128 ASCII characters without spaces, and cannot be \"none\"";
        if is_valid { Ok(()) } else { Err(format!("the revision {revision:?} is invalid: {rule}")) }
    }

    /// The operator's revision.
    pub fn revision(&self) -> &str {
        &self.settings.revision
    }

    /// The number of slots; `None` if that depends on the successes so far.
    pub(super) fn fixed_limit(&self) -> Option<usize> {
        self.settings.max_parents
    }

    /// The value of `Rollout::repair_timeout`.
    pub fn repair_timeout(&self) -> Duration {
        self.settings.repair_timeout
    }

    /// The period of a state that began at this Unix time.
    pub fn repair_period(&self, since: u64) -> u64 {
        since / (self.repair_timeout().as_secs() / PERIODS_PER_TIMEOUT).max(1)
    }

    /// The periods within the last repair timeout. Their number does not depend on the timeout or on the fleet.
    pub fn recent_repair_periods(&self, now: Duration) -> RangeInclusive<u64> {
        let first = now.saturating_sub(self.repair_timeout()).as_secs().saturating_add(1);
        // An earlier leader's clock may have been ahead.
        let last = now.saturating_add(self.repair_timeout()).as_secs();
        self.repair_period(first)..=self.repair_period(last)
    }

    /// The type of the condition.
    pub fn condition_type(&self) -> &str {
        &self.settings.condition_type
    }

    /// True after `Rollout::replace_stuck_pods`.
    pub fn replaces_stuck_pods(&self) -> bool {
        self.settings.replaces_stuck_pods
    }

    /// The state in a parent's status.
    pub fn state(&self, parent: &Value) -> Option<RolloutState> {
        RolloutState::read(parent, self.condition_type())
    }

    /// True if the parent has completed this revision. The decision about it then needs no children.
    pub fn is_current(&self, parent: &Candidate) -> bool {
        parent.state.as_ref().is_some_and(|state| self.has_completed(state))
    }

    pub(crate) fn has_completed(&self, state: &RolloutState) -> bool {
        state.phase == RolloutPhase::Complete && state.completed == self.revision()
    }

    /// The phase in which a parent is counted. One that has not been decided about counts as waiting.
    pub fn counted_phase(&self, parent: &Candidate) -> RolloutPhase {
        match &parent.state {
            Some(state) if state.phase.is_changing() => state.phase,
            Some(_) | None if parent.completed() == Some(self.revision()) => RolloutPhase::Complete,
            Some(_) | None if parent.is_held() => RolloutPhase::Held,
            Some(_) | None => RolloutPhase::Waiting,
        }
    }

    /// How often to look for a free slot. No event marks the end of a repair timeout.
    pub fn recheck_interval(&self) -> Duration {
        (self.repair_timeout() / 10).clamp(Duration::from_millis(100), Duration::from_secs(60))
    }

    /// True if both revisions start with a version, and this one's is lower than that of `other`.
    pub fn is_older_than(&self, other: &str) -> bool {
        crate::releases::is_older(self.revision(), other)
    }

    /// The command that releases the parent which has this name for kubectl.
    pub(crate) fn release_command(&self, parent: &str) -> String {
        let annotation = ShellWord(format!("{ROLLOUT_ANNOTATION}=release:{}", self.revision()));
        format!("kubectl annotate --overwrite {parent} {annotation}")
    }

    /// The creation note for the parent with this uid, if it is new and may go ahead.
    pub fn creation_note(&self, uid: &str, parent: &Candidate) -> Option<String> {
        let is_new = parent.state.is_none() && parent.is_new() && !parent.is_held();
        is_new.then(|| format!("1 {uid} {} {}", self.condition_type(), self.revision()))
    }
}
