//! Shared benchmark code: generated objects, their response bodies, and [`Bench`], an informer driven by a script.
//!
//! Responses are scripted, time is virtual and objects are deterministic, so two runs measure the same work. Each
//! benchmark group has a file in `benches/`, and the README describes what it measures.
//!
//! ```
//! use informer_benches::{AFTER_LIST, Bench, Pod, frames, list_body};
//! use informer_core::listener::Overflow;
//!
//! let mut bench = Bench::<Pod>::new(1, Overflow::default());
//! bench.sync(&list_body::<Pod>(0..20, |_| 1));
//! assert_eq!((bench.store().len(), bench.drain()), (20, 21)); // 20 `Added` and one `Synced`
//!
//! bench.open_watch();
//! bench.event(&frames::<Pod>("MODIFIED", 3..4, |_| AFTER_LIST));
//! assert_eq!(bench.drain(), 1);
//! ```

mod bench;
mod bodies;
mod pod;
mod settings;
mod widget;

pub use bench::{Bench, CHUNK, walk};
pub use bodies::{AFTER_LIST, end_of_initial_events, frames, gzip, list_body};
pub use k8s_openapi::api::core::v1::Pod;
pub use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta as PodMetadata;
pub use settings::{criterion, slow};
pub use widget::Widget;

use informer_core::Object;

/// A type with deterministic sample objects: the same number and version always give the same bytes.
pub trait Sample: Object + serde::Serialize {
    /// Returns object `n` at `version`. Its key and uid depend only on `n`.
    fn sample(n: u64, version: u64) -> Self;

    /// Returns that object as the API server writes it in a list, without its kind.
    fn json(n: u64, version: u64) -> String {
        serde_json::to_string(&Self::sample(n, version)).expect("samples are plain data")
    }
}

/// Returns the UUID-formatted uid of object `n`.
pub(crate) fn uid(n: u64) -> String {
    let mut rng = informer_core::rng::Rng::new(n);
    let high = rng.next();
    let low = rng.next();
    let hex = format!("{high:016x}{low:016x}");
    format!("{}-{}-4{}-9{}-{}", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..])
}

#[cfg(test)]
mod tests {
    #[test]
    fn uids_have_the_canonical_form_and_do_not_repeat() {
        assert_eq!(super::uid(7).len(), 36);
        assert_eq!(super::uid(7), super::uid(7));
        assert_ne!(super::uid(7), super::uid(8));
    }
}
