//! What a replica knows about the other members of its group.

use super::Assignment;
use informer_core::time::Time;

/// True if the last list has shown that no other replica is a live member, in any layout.
pub fn is_alone(assignment: &Assignment) -> bool {
    let mut members = assignment.leases_of("member").filter_map(|(.., holder)| holder);
    assignment.listed_at > Time::ZERO && members.all(|member| member == assignment.identity)
}
