//! Decodes raw list items and watch events into objects.
//!
//! Decoding is most of the work of a sync, so the state machine hands it to the driver, to run inline or on a thread
//! pool. [`probe`] finds the unchanged items; it is short and runs under the store's read lock. [`decode`] builds the
//! others; it runs user code and needs no lock. [`part`] and [`join`] split that second step across threads.
//!
//! [`probe`]: DecodeJob::probe
//! [`decode`]: DecodeJob::decode
//! [`part`]: DecodeJob::part
//! [`join`]: DecodeJob::join

pub(crate) mod codec;
pub(crate) mod filter;
pub(crate) mod job;
mod managed_fields;
mod nulls;
pub(crate) mod parent;
pub(crate) mod projection;
mod salvage;
pub(crate) mod update;

pub use crate::guard::{Guard, NoGuard};
pub use crate::store::{BadItem, Indexers};
pub use codec::Codec;
pub use job::{DecodeJob, Decoded, DecodedPart};

pub(crate) use job::{Ticket, Trust};
