//! The connections that can serve another request, kept apart for each tokio runtime.
//!
//! A socket makes progress only while the runtime that opened it is running, and fails when that runtime shuts down. One
//! client may be used from many runtimes, as by parallel tests, so a connection serves only its own.

use super::socket::TokioSocket;
use super::{Checkout, http2};
use crate::time::EXECUTOR;
use informer_runtime::__private::is_pool_live;
use informer_runtime::adapters::executor::{Http1Connection, Pool};
use informer_runtime::base::sync::{Arc, Mutex};
use informer_runtime::client::transport::reuse::Attempts;
use std::time::Duration;
use tokio::runtime::{Handle, Id, RuntimeFlavor};
use tokio::sync::Notify;
use tokio::task::yield_now;

/// How long requests wait for another request's dial before one more dial starts. It is longer than most handshakes,
/// and a small part of the time that a leader has to renew its Lease.
pub(super) const DIAL_HEAD_START: Duration = Duration::from_secs(1);

/// Lets a current-thread runtime read its connections.
///
/// Nothing reads them between two calls of `block_on`, and its future and the queued tasks are polled first. They would
/// otherwise choose a connection that the peer has closed meanwhile, and a write that fails there cannot be sent again.
pub(super) async fn notice_closed_connections() {
    let is_current_thread = |runtime: Handle| runtime.runtime_flavor() == RuntimeFlavor::CurrentThread;
    if Handle::try_current().is_ok_and(is_current_thread) {
        // The first yield polls the sockets, and the second runs the HTTP/2 tasks that this has woken.
        yield_now().await;
        yield_now().await;
    }
}

/// The pools of each runtime that uses a client.
#[derive(Default)]
pub(super) struct PoolsByRuntime(Mutex<Vec<Arc<Pools>>>);

impl PoolsByRuntime {
    /// The pools of the caller's runtime.
    pub(super) fn current(&self) -> Arc<Pools> {
        let runtime = Handle::try_current().ok().map(|handle| handle.id());
        let mut all = self.0.lock();
        if let Some(known) = all.iter().find(|pools| pools.runtime == runtime) {
            return Arc::clone(known);
        }
        // Nothing reports the end of a runtime, so each new one clears up after the earlier ones.
        all.retain(|pools| {
            let is_used_by_a_request = Arc::strong_count(pools) > 1;
            is_used_by_a_request || pools.has_live_connection()
        });
        let pools = Arc::new(Pools::new(runtime));
        all.push(Arc::clone(&pools));
        pools
    }

    pub(super) fn all(&self) -> Vec<Arc<Pools>> {
        self.0.lock().clone()
    }
}

/// The connections of one runtime.
pub(super) struct Pools {
    runtime: Option<Id>,
    pub(super) idle: Pool<Http1Connection<TokioSocket>>,
    pub(super) watches: Http2Pool,
    pub(super) others: Http2Pool,
    /// HTTP/2 connections that were retired and whose sockets may still be open.
    pub(super) closing: Mutex<Vec<http2::Closing>>,
}

impl Pools {
    fn new(runtime: Option<Id>) -> Self {
        Pools {
            runtime,
            idle: Pool::new(EXECUTOR),
            watches: Http2Pool::default(),
            others: Http2Pool::default(),
            closing: Mutex::default(),
        }
    }

    /// Returns a free stream of `pool`, or else an idle HTTP/1.1 connection.
    pub(super) fn reuse_existing(&self, pool: &Http2Pool, attempts: &Attempts<'_>) -> Option<Checkout> {
        if let Some(slot) = pool.reserve(attempts) {
            return Some(Checkout::Http2(slot));
        }
        if !attempts.may_take_idle() {
            return None;
        }
        while let Some(mut connection) = self.idle.take() {
            if connection.is_usable() {
                return Some(Checkout::Http1(connection));
            }
        }
        None
    }

    /// Stops reusing the open connections, and closes the idle ones.
    pub(super) fn retire(&self) {
        self.idle.clear();
        // Hold this lock throughout, so that a concurrent `closed` finds each connection either open or closing.
        let mut closing = self.closing.lock();
        closing.retain(|connection| !connection.is_closed());
        for pool in [&self.watches, &self.others] {
            let retired = std::mem::take(&mut *pool.open.lock());
            closing.extend(retired.into_iter().map(http2::Connection::retire));
        }
    }

    /// Waits until the retired connections are closed, except those still in use.
    pub(super) async fn closed(&self) {
        let unused = || {
            let mut closing = self.closing.lock();
            closing.retain(|connection| !connection.is_closed());
            closing.iter().find(|connection| !connection.is_in_use()).cloned()
        };
        // Connections stay in the list until they are closed, so a cancelled wait can be repeated.
        while let Some(connection) = unused() {
            connection.closed().await;
        }
    }

    /// False once the runtime has shut down, because that ends the tasks of the connections and of the idle pool.
    fn has_live_connection(&self) -> bool {
        is_pool_live(&self.idle)
            || self.watches.has_open()
            || self.others.has_open()
            || self.closing.lock().iter().any(|connection| !connection.is_closed())
    }
}

/// The HTTP/2 connections for either watches or other requests.
#[derive(Default)]
pub(super) struct Http2Pool {
    open: Mutex<Vec<http2::Connection>>,
    /// Held while a connection is being opened, so that concurrent requests wait and share it, but for at most
    /// [`DIAL_HEAD_START`].
    pub(super) opening: tokio::sync::Mutex<()>,
    added: Notify,
}

impl Http2Pool {
    pub(super) fn add(&self, connection: http2::Connection) {
        self.open.lock().push(connection);
        self.added.notify_waiters();
    }

    /// Reserves a stream, and tries again whenever a connection is added.
    pub(super) async fn wait_for_stream(&self, attempts: &Attempts<'_>) -> http2::StreamSlot {
        loop {
            let added = self.added.notified();
            if let Some(slot) = self.reserve(attempts) {
                return slot;
            }
            added.await;
        }
    }

    fn reserve(&self, attempts: &Attempts<'_>) -> Option<http2::StreamSlot> {
        let mut open = self.open.lock();
        open.retain(http2::Connection::is_open);
        open.iter().filter(|connection| attempts.may_share(connection.streams())).find_map(http2::Connection::reserve)
    }

    fn has_open(&self) -> bool {
        self.open.lock().iter().any(http2::Connection::is_open)
    }
}
