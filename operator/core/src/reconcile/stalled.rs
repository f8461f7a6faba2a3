//! The condition `Stalled`, by which kstatus tells a parent that has failed from one that is in progress.
//!
//! It is a stored format. It is written with each `Ready`, and only beside a condition of that very type:
//!
//! | The reconcile | `Stalled` |
//! |---|---|
//! | has reported a `Stalled` itself | is the reconciler's |
//! | has given up | is true, with the reason `GaveUp` and the message of the failure |
//! | is any other | is removed if it has the reason `GaveUp` |

use super::ready::ReadyFacts;
use crate::status::StatusReport;
use informer_core::object::Condition;

const STALLED: &str = "Stalled";
/// It distinguishes the library's condition from one that a reconciler or another controller has written.
const GAVE_UP: &str = "GaveUp";

/// The condition to write or to remove together with that of `ready_type`. `None` leaves the stored one.
pub(super) fn decide_stalled(facts: &ReadyFacts, report: &StatusReport, ready_type: &str) -> Option<Condition> {
    if ready_type != "Ready" || report.has_condition(STALLED) {
        return None;
    }
    Some(match facts.conclusion.as_ref().filter(|_| facts.has_given_up) {
        Some(failure) => Condition::new(STALLED, true, GAVE_UP, &*failure.message),
        None => {
            let mut removal = Condition::absent(STALLED);
            removal.reason = GAVE_UP.into();
            removal
        }
    })
}
