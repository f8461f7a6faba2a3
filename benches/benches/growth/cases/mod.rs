//! The cases, with a file for each area. The module that includes them hides whether its `adapter` is async:
//!
//! | Name | On tokio | On threads |
//! |---|---|---|
//! | `block_on(call)` | blocks on the future | returns the value |
//! | `reconcile!(body)` | the future of a reconciler | the body |
//! | `wait!(call)` | awaits, inside that body | the call |
//! | `spawn_worker(queue)` | counts the keys in `work_async` | counts the keys in `work` |
//! | `flush(queue)`, `flush_handler(registration)` | `flushed_async` | `flushed` |

mod children;
mod controllers;
mod fixtures;
mod handlers;
mod informers;
mod kinds;
mod namespaces;
mod queues;
mod reads;
mod writes;

// The modules import these with `use super::*`.
use super::adapter::prelude::*;
use super::{adapter, block_on, flush, flush_handler, spawn_worker};
use crate::measure::{Case, Cost, Counter, TIMEOUT, time, until};
use crate::server::{Server, WIDGETS};
use fixtures::*;
use serde_json::{Value, json};

pub(crate) fn all() -> Vec<Case> {
    let areas = [
        informers::CASES,
        reads::CASES,
        handlers::CASES,
        namespaces::CASES,
        kinds::CASES,
        writes::CASES,
        queues::CASES,
        controllers::CASES,
        children::CASES,
    ];
    areas.concat()
}
