//! [`Rollout`]: the user's settings, and [`RolloutRules`]: what follows from them alone.

use super::ROLLOUT_ANNOTATION;
use super::candidate::Candidate;
use super::state::{RolloutPhase, RolloutState, UNKNOWN_REVISION};
use crate::escape::ShellWord;
use crate::time::Duration;
use alloc::format;
use alloc::string::String;
use core::ops::RangeInclusive;
use serde_json::Value;

const MAX_REVISION_BYTES: usize = 128;

/// States are counted by the period in which they began, so a repair timeout may last this part longer.
const PERIODS_PER_TIMEOUT: u64 = 16;

/// The operator's revision, and how many parents may change to it at once. Pass it to `Controller::rollout`.
///
/// ```
/// use informer_core::controller::Rollout;
///
/// let rollout = Rollout::new(env!("CARGO_PKG_VERSION")).max_parents(2);
/// # drop(rollout);
/// ```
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
    /// By default a `Reconciler` starts with one. Each success adds one, up to a tenth of the parents, and there is only one while a
    /// parent is failing. With `Controller::start`, the default is always one.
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
    ///
    /// A StatefulSet waits for such a Pod for ever, so a rollback would otherwise need a person. A Pod of the last template that
    /// all Pods had is deleted only if it has never been ready, or is in a crash loop. It needs the verbs `list` and `delete` on Pods.
    pub fn replace_stuck_pods(mut self) -> Self {
        self.replaces_stuck_pods = true;
        self
    }
}

/// The rules of a [`Rollout`] in one controller.
#[derive(Clone, Debug)]
pub struct RolloutRules {
    settings: Rollout,
    /// The library ends the controller's reconciles, so it sees each change and each failure. Otherwise the reconciler calls
    /// `may_roll_out`, and an edit does not wait.
    pub(super) is_automatic: bool,
}

impl RolloutRules {
    /// The rules for these settings.
    pub fn new(settings: Rollout, is_automatic: bool) -> Self {
        RolloutRules { settings, is_automatic }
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
        self.settings.max_parents.or((!self.is_automatic).then_some(1))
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
        parent
            .state
            .as_ref()
            .is_some_and(|state| state.phase == RolloutPhase::Complete && state.completed == self.revision())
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

    /// How often to look for a free slot without an event. None marks the end of a repair's timeout.
    pub fn recheck_interval(&self) -> Duration {
        (self.repair_timeout() / 10).clamp(Duration::from_millis(100), Duration::from_secs(60))
    }

    /// True if both revisions start with a version, and this one's is lower than that of `other`.
    pub fn is_older_than(&self, other: &str) -> bool {
        crate::operator::releases::is_older(self.revision(), other)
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
