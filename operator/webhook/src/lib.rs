//! Admission and conversion webhooks for an `Operator` of any adapter.
//!
//! Collect your functions in [`Webhooks`], and pass that to [`WithWebhooks::webhooks`]. The operator's program then has the
//! command `webhooks`, which serves them, and its command `manifests` prints a second Deployment that runs it. The page
//! "Running webhooks" of the adapter's manual says how to install and upgrade them.
//!
//! ```text
//! server (TLS, limits) ─► pool (threads, timeout) ─► protocol ─► admission ─► your function ─► merge ─► JSON Patch
//!                                                             └► conversion ─► your functions
//! ```

mod admission;
mod body;
mod certificate;
mod conversion;
mod convertible;
mod expiry;
mod extension;
mod features;
mod field_errors;
mod losses;
mod manifests;
mod merge;
mod metrics;
mod moves;
mod outage;
mod pairing;
mod path;
mod pool;
mod probe;
mod protocol;
mod raw_json;
mod readiness;
mod review;
mod round_trips;
mod scale;
mod server;
mod size;
mod storage;
mod survival;
#[cfg(feature = "testkit")]
mod testkit;
mod traces;
mod trip;
mod unknown_fields;
mod violations;
mod webhooks;

pub use admission::Admitted;
pub use extension::WithWebhooks;
pub use field_errors::FieldErrors;
pub use moves::{move_field, move_from_annotation, move_to_annotation};
pub use review::Review;
#[cfg(feature = "testkit")]
pub use testkit::{Installed, install};
pub use webhooks::Webhooks;

/// The error of a webhook's function. Its message is shown to the user whose request is refused. Its causes are
/// left out, because they may quote a Secret.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/webhooks.md")]
struct Manual;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/conversion.md")]
struct ConversionManual;

#[cfg(doctest)]
#[doc = include_str!("../../../docs/running-webhooks.md")]
struct OperationManual;
