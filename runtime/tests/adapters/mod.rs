//! The tests that every adapter runs. Each adapter includes this folder as `crate::shared`.
//!
//! A test is a synchronous function. The adapter's `crate::harness` module hides whether the API under test is async:
//!
//! | Name | On an async adapter | On the blocking adapter |
//! |---|---|---|
//! | `on_runtime`, `on_single_thread` | runs the test with a multi- or single-threaded runtime | calls it |
//! | `block_on(call)` | blocks on the future | returns the value |
//! | `reconcile!(body)` | the future of a reconciler, handler or task | the body |
//! | `background!(body)` | runs an async body on a new thread | runs the body on a new thread |
//! | `wait!(call)` | awaits, inside one of those bodies | the call |
//! | `handle_async!(informer, handler)` | adds an async handler | adds a plain handler |
//! | `spawn_worker!(queue, function)` | runs `work_async` on a new thread | runs `work` on a new thread |
//!
//! Tests of behaviour that only one adapter has are in that adapter's crate.

mod backlog;
pub(crate) mod captured;
mod client;
mod connect;
pub(crate) mod controller;
mod deletions;
mod every_kind;
pub(crate) mod faults;
pub(crate) mod fed;
mod first_list;
#[cfg(target_os = "linux")]
pub(crate) mod host;
mod informer;
mod joins;
mod lookups;
mod lost_deletions;
mod mock_server;
mod placement;
pub(crate) mod reconciles;
mod saving;
mod several_users;
mod single_informer;
mod sockets;
mod sources;
pub(crate) mod stop;
mod streams;
pub(crate) mod support;
mod tls;
mod types;
mod unfinished;
mod updates;
mod watches;
mod work_queue;

// The modules import these with `use super::*`.
use crate::harness::*;
use adapter::monitoring::{Observed, Phase};
use adapter::{
    Client, Config, Controller, DynamicObject, Error, Factory, FactoryOptions, InformerSpec, Key, Notification, Obj,
    Object, Outcome, Resource,
};
use informer_sim::Config as SimConfig;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::thread;
use std::time::Duration;
use support::*;
