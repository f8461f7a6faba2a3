//! [`Host`]: what the background loops of a manager need from an adapter.
//!
//! The loops are written once, as futures. On threads every call of the host blocks, so they finish in one poll.

use super::elector::Elector;
use super::lease::LeaseCall;
use crate::base::sync::{Arc, Signal};
use crate::client::api::{ListOptions, ObjectList, Operation};
use crate::operators::reconcile::Pending;
use informer_core::{DynamicObject, Key};
use std::pin::Pin;
use std::time::{Duration, Instant};

/// A boxed future.
pub type Job<'a, R = ()> = Pin<Box<dyn Future<Output = R> + Send + 'a>>;

/// An adapter's threads or tasks, and its client without fences or a rate limit.
pub trait Host: Send + Sync {
    /// Runs `job` on a task, or on a thread with this name.
    fn spawn(&self, name: &str, job: Job<'static>);
    /// Like [`spawn`](Self::spawn), for a loop of requests for Leases. No blocking task can delay it.
    fn spawn_lease_loop(&self, name: &str, job: Job<'static>);
    /// Waits past the generation `seen` of `signal`, or until the instant.
    fn wait<'a>(&'a self, signal: &'a Signal, seen: u64, until: Option<Instant>) -> Job<'a>;
    /// `Client::execute`.
    fn send(&self, operation: Operation<Vec<u8>>, timeout: Duration) -> Pending<'_, Vec<u8>>;
    /// Reads or writes one Lease. It fails while an async runtime is stuck, so that the Lease expires.
    fn call_lease<'a>(&'a self, key: &'a Key, call: LeaseCall, timeout: Duration) -> Pending<'a, DynamicObject>;
    /// Updates a Lease as a dry run, which shows that this replica would be allowed to take it over.
    fn dry_run_lease<'a>(
        &'a self,
        key: &'a Key,
        lease: serde_json::Value,
        timeout: Duration,
    ) -> Pending<'a, DynamicObject>;
    /// `Api::list` for Leases.
    fn list_leases<'a>(
        &'a self,
        namespace: &'a str,
        options: ListOptions,
        timeout: Duration,
    ) -> Pending<'a, ObjectList<DynamicObject>>;
    /// `Api::delete` for a Lease.
    fn delete_lease(&self, key: Key, timeout: Duration) -> Pending<'_, ()>;
    /// Starts an informer of [`Elector::watch_spec`] that calls [`Elector::watched`].
    fn watch_lease(&self, elector: Arc<Elector>);
    /// Stops that informer. Call it after the elections have ended. The jobs of [`spawn`](Self::spawn) continue.
    fn request_stop(&self);
}
