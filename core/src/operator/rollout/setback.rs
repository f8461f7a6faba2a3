//! [`Setback`]: a fault of a waiting parent that its existing children do not show.

use super::{Phase, RolloutState};
use crate::operator::json::{items, text};
use crate::operator::readiness::{NOT_APPLIED, RECONCILE_FAILED, Readiness};
use serde_json::Value;

/// The reason of the condition `Ready`, which keeps the setback until the parent's turn.
const AWAITING_REPAIR: &str = "AwaitingRepair";

/// A child of a waiting parent is missing or could not be applied. Only the code after the rollout gate can repair
/// that, so the parent is not ready while it waits, and counts as already broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Setback;

impl Setback {
    /// Finds a setback in the parent's `Ready` condition. `state` is the parent's state before this reconcile.
    pub fn of(parent: &Value, state: Option<&RolloutState>) -> Option<Self> {
        let ready = items(&parent["status"]["conditions"]).iter().find(|condition| condition["type"] == "Ready")?;
        // Once it waits, a failure is one of the new revision, or a passing one.
        let has_waited = state.is_some_and(|state| matches!(state.phase, Phase::Waiting | Phase::Held));
        let has_failed = !has_waited && [RECONCILE_FAILED, NOT_APPLIED].contains(&text(&ready["reason"]));
        (has_failed || ready["reason"] == AWAITING_REPAIR).then_some(Setback)
    }

    /// What the parent reports while it waits.
    pub fn readiness(self) -> Readiness {
        let message =
            "a child is missing or could not be applied, and is not repaired until the parent's turn in the rollout";
        Readiness::in_progress(AWAITING_REPAIR, message)
    }
}
