//! [`set_condition`]: updates `status.conditions` using the system time.

use crate::base::clock::system_wall_clock;
use informer_core::__private::wire::rfc3339;
use informer_core::object::{Condition, StatusCondition};

/// Adds a condition to a list, or replaces the entry of its type. Returns true if the list changed.
///
/// `lastTransitionTime` is set to the current time only if the entry is new or its status changes. Start from the
/// object's current conditions and write the status only if it changed, so that a converged controller stops writing.
/// [`Condition::absent`] removes the entry.
///
/// ```
/// # use informer_core::object::Condition;
/// # use informer_runtime::client::api::set_condition;
/// let mut conditions: Vec<Condition> = Vec::new(); // or k8s-openapi's Condition
/// let ready = Condition::new("Ready", true, "Available", "3 of 3 replicas").observed_generation(7);
/// assert!(set_condition(&mut conditions, ready.clone()));
/// assert!(!set_condition(&mut conditions, ready));
/// ```
///
/// Write the list with `update_status`. Never apply a cached list, because that reverts other writers' conditions.
#[doc(alias = "SetStatusCondition")]
pub fn set_condition<C: StatusCondition>(conditions: &mut Vec<C>, condition: Condition) -> bool {
    condition.set_in(conditions, &rfc3339(system_wall_clock().as_secs()))
}
