//! Decides whether the data of a StatefulSet is in danger: a claim is being deleted, has another volume, or is older than its
//! password.
//!
//! Each finding needs a claim that exists, so a cache that is empty or incomplete raises no alarm.

mod claim;
mod generated;
mod record;
mod scale;
#[cfg(test)]
mod tests;

pub use claim::{CLAIMS, Claim, is_stateful_set};
pub(crate) use claim::{ClaimUse, MAX_CLAIMS, SET_FIELDS, STATEFUL_SETS, SetClaims, rescue};
pub(crate) use generated::{CHECKED, GENERATED, Generated, NewSecret, OUTLIVES, SECRET_FIELDS};
pub(crate) use record::{ACCEPTED, RECORD_FIELDS, VolumeRecord};
pub(crate) use scale::cover_claims;
