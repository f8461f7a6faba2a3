//! What an adapter needs to provide `Client`, `Api` and `EventRecorder`.
//!
//! Their methods and documentation are written once, in macros that each adapter expands with or without `async`. The
//! adapter defines a `Client` that is `Clone`, has a field `settings: ClientSettings`, and has these methods:
//!
//! ```text
//! pub fn connect(Config) -> Result<Self, Error>
//! pub fn config(&self) -> &Config
//! [async] fn send(&self, Attempt) -> Result<Response, Fault>    one request, until attempt.deadline
//! fn now() -> Instant
//! [async] fn sleep(Duration)
//! fn spawn(job)                                                 a closure, or a closure that returns a future
//! ```
//!
//! It then calls `client_api!(blocking)` or `client_api!(async)` in the same module.

mod api;
mod client;
mod event_recorder;

pub use super::execution::{Attempt, Response};
pub use super::settings::ClientSettings;
pub use super::verbs::Verbs;
pub use crate::client::transport::send_gate::WriteFence;

/// The names that the macros use.
pub mod imports {
    pub use super::{Verbs, WriteFence};
    pub use crate::base::error::Error;
    pub use crate::base::sync::deadline;
    pub use crate::client::api::discovery::{Discovery, DiscoveryRequests};
    pub use crate::client::api::event::Event;
    pub use crate::client::api::event_queue::{EventJob, EventQueue, EventStep};
    pub use crate::client::api::execution::{Execution, Step, conflict_delay};
    pub use crate::client::api::settings::RateLimit;
    pub use crate::client::api::{
        DEFAULT_TIMEOUT, DeleteOptions, Deletion, FieldValidation, ListOptions, ObjectList, Operation, PatchType,
        PropagationPolicy, RequestHook, Scale,
    };
    pub use crate::client::config::Config;
    pub use informer_core::object::{AsObject, Key, Meta, Obj, Object, Resource, Version};
    pub use serde::Serialize;
    pub use serde::de::DeserializeOwned;
    pub use std::{fmt, marker::PhantomData, sync::Arc, time::Duration};
}

/// More names that the macros use. They can change in any release.
pub mod __private {
    pub use crate::client::api::event_queue::EventQueues;
    pub use crate::client::api::finalizer::{FinalizerEdit, Stored};
    pub use crate::client::api::pager::Pager;
    pub use crate::client::api::projection::remember as remember_projection;
    pub use crate::client::api::update::{BodyType, GuardedUpdate};
    pub use informer_core::controller::ReconcileError;
    pub use informer_core::object::UpdateBody;
}

/// Defines `Api`, `EventRecorder` and the shared methods of `Client`.
#[macro_export]
macro_rules! client_api {
    (blocking) => { $crate::client_api!(@define); };
    (async) => { $crate::client_api!(@define async await Fut); };
    (@define $($mode:tt)*) => {
        mod shared_api {
            use super::Client;
            use $crate::client::api::adapter::__private::*;
            use $crate::client::api::adapter::imports::*;

            $crate::__client_methods!($($mode)*);
            $crate::__api_type!($($mode)*);
            $crate::__event_recorder_type!($($mode)*);
        }
        pub use shared_api::{Api, EventRecorder};
    };
    // The return type of a user's closure: the value itself, or the future that yields it.
    (@returns $value:ty) => { $value };
    (@returns $value:ty, $future:ident) => { $future };
}
