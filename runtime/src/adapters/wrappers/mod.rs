//! Macros that define the adapters' public types and their documentation once.
//!
//! Each adapter has its own `Factory`, `Informer` and `Controller`, so that users name no runtime type parameter and find
//! every method in the adapter's documentation. The methods only forward; logic belongs in ordinary modules.
//!
//! | a method that is | goes in |
//! |---|---|
//! | the same in all adapters | `*_methods!` |
//! | async, or spawns tasks | `async_*!`, with its blocking form in `informer-blocking` |
//!
//! Inside the macros, `$crate` is this crate and `crate` is the adapter.
#![allow(clippy::crate_in_macro_def)]

mod client;
#[cfg(feature = "operator")]
mod context;
#[cfg(feature = "operator")]
mod controller;
#[cfg(feature = "operator")]
mod exploration;
mod factory;
mod informer;
mod items;
mod kinds;
#[cfg(feature = "operator")]
mod manager;
#[cfg(feature = "operator")]
mod operator;
#[cfg(feature = "operator")]
mod reconciler;
#[cfg(feature = "operator")]
mod sharding;
mod standalone;
#[cfg(feature = "operator")]
mod tasks;

/// Expands to a part of a doc example for the adapter being compiled: a `use` line, or the words that only async code has.
///
/// Unlike a `///` line, the text of a `#[doc]` attribute must not start with a space, because rustdoc would show it.
#[macro_export]
macro_rules! doc_use {
    ($names:literal) => {
        concat!("use ", env!("CARGO_CRATE_NAME"), "::{", $names, "};")
    };
    (@prelude) => {
        concat!("use ", env!("CARGO_CRATE_NAME"), "::prelude::*;")
    };
    (@async) => {
        ""
    };
    (@async $is_async:ident) => {
        "async "
    };
    (@await) => {
        ""
    };
    (@await $is_async:ident) => {
        ".await"
    };
}
