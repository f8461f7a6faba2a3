//! Keeps the members of a group alive through an outage of the API server.

use super::Assignment;
use informer_core::time::Time;

/// Records that a list which was sent at `sent` has failed.
///
/// Members cannot renew during an outage, so that time does not count against them. Otherwise every replica would take all
/// others for dead when the server returns, and the shards would move twice.
pub fn list_failed(assignment: &mut Assignment, sent: Time) {
    assignment.failing_since.get_or_insert(sent);
}
