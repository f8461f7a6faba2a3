//! The replica count with which a StatefulSet is created beside claims that exist.
//!
//! An autoscaler has scaled a StatefulSet to three, and someone deletes it while no operator runs. If it came back with
//! one replica, its policy `whenScaled: Delete` would delete the claims of the other two.

use crate::view::{WorkloadView, metadata};
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::ToString;
use serde_json::Value;

/// A claim after more missing ordinals than this has only a similar name, as the copy `data-db-20260101` does.
const MAX_GAP: i64 = 100;

/// Raises the count of the new StatefulSet `set` until it has a Pod for each of its claims among `claims`. A claim that
/// is being deleted does not count, because it may be left from scaling down.
pub(crate) fn cover_claims(set: &mut Value, claims: &[Value]) {
    let view = WorkloadView(set);
    let remaining = claims.iter().map(metadata).filter(|claim| !claim.is_terminating());
    let ordinals: BTreeSet<i64> = remaining.filter_map(|claim| ordinal(view, claim.name())).collect();

    let first = view.first_ordinal();
    let mut count = view.wanted_replicas();
    for index in ordinals.range(first..).map(|ordinal| ordinal.saturating_sub(first)) {
        if index >= count && index.saturating_sub(count) <= MAX_GAP {
            count = index.saturating_add(1);
        }
    }
    if count > view.wanted_replicas() {
        set["spec"]["replicas"] = count.into();
    }
}

/// The ordinal of the Pod of `set` that has the claim of this name.
fn ordinal(set: WorkloadView<'_>, claim: &str) -> Option<i64> {
    let (stem, digits) = claim.rsplit_once('-')?;
    let is_of_set = set
        .claim_templates()
        .any(|template| stem == format!("{}-{}", template.metadata().name(), set.metadata().name()));
    digits.parse().ok().filter(|ordinal: &i64| is_of_set && ordinal.to_string() == digits)
}
