//! From raw items to objects: [`Codec`], and the one function every driver calls for `Output::Decode`.
//!
//! Decoding is nine tenths of the work of a sync, and it is work, not a decision. So the machine hands out a batch of
//! raw items and any driver, inline or on a pool, turns it into [`Decoded`] objects in two steps: [`probe`] looks up
//! what the store has (short, under its read lock), [`decode`] builds what is new (long, user code, under no lock).
//! [`part`] and [`join`] are `decode` for several threads: items do not depend on one another.
//!
//! [`probe`]: DecodeJob::probe
//! [`decode`]: DecodeJob::decode
//! [`part`]: DecodeJob::part
//! [`join`]: DecodeJob::join

mod codec;
mod job;
mod salvage;

pub use crate::guard::{Guard, NoGuard};
pub use crate::store::{BadItem, Indexers};
pub use codec::Codec;
pub use job::{DecodeJob, Decoded, DecodedPart};

pub(crate) use job::{Ticket, Trust};
