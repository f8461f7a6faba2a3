//! Kubernetes' list-and-watch cache as a sans-IO state machine.
//!
//! This crate decides when to list, watch and retry, and performs no IO. It has no clock, threads, locks, sockets or
//! source of randomness. A driver passes in bytes and the time, and performs the actions that come out. Most programs
//! use a ready-made driver such as `informer-tokio` or `informer-blocking`.
//!
//! ```text
//! bytes ─► wire ─► reflector ─► fifo ─► store + indexes ─► listeners ─► handler ─► predicate ─► queue ─► reconciler
//!          frames   list/watch   deltas   objects, changes   rings
//! ```
//!
//! [`informer`] covers the path from bytes to handlers, and [`controller`] the path from handlers to reconcilers. Each
//! has a complete example.
//!
//! The examples on types that the adapters re-export, such as [`Obj`] and [`Resource`], import them from `informer_tokio`.
//! Without an adapter, import them from the module of this crate that documents them.
//!
//! # Codes
//!
//! Some test names start with a rule code, such as `b077` for a known production bug or `trap_78` for a client-go
//! pitfall. `checks/conformance/invariants.md` explains the codes, and `checks/conformance/rules.tsv` maps rules to tests.
#![no_std]
#![forbid(unsafe_code)]
#![cfg_attr(docsrs, feature(doc_cfg))]

extern crate alloc;
#[cfg(test)]
extern crate std;

/// Implements `Debug` as `Display`, so that a `main` that returns the error prints a readable message. Only for this
/// project's crates.
#[doc(hidden)]
#[macro_export]
macro_rules! debug_is_display {
    ($error:ty) => {
        impl ::core::fmt::Debug for $error {
            /// Prints the `Display` text, because `main` reports errors with `Debug`.
            fn fmt(&self, f: &mut ::core::fmt::Formatter<'_>) -> ::core::fmt::Result {
                ::core::fmt::Display::fmt(self, f)
            }
        }
    };
}

#[doc(hidden)]
pub mod __private;
pub mod controller;
mod credentials;
pub mod decode;
mod escape;
mod event;
pub mod fifo;
mod fnv;
mod guard;
pub mod informer;
pub mod listener;
pub mod lister;
pub mod object;
pub mod queue;
mod redact;
pub mod reflector;
pub mod rng;
pub mod selector;
pub mod store;
#[cfg(test)]
mod tests;
pub mod time;
pub mod wire;

pub use escape::Escaped;
pub use object::{
    DynamicObject, Key, KeyRef, LossyObjectMeta, Metadata, Obj, Object, Resource, Uid, UidRef, Version, VersionRef,
};
