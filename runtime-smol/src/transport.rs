//! [`Connector`]: sends each request on an idle HTTP/1.1 connection or a new one.

use crate::socket::{SmolNetwork, SmolSocket};
use crate::time::EXECUTOR;
use bytes::Bytes;
use informer_core::wire::Head;
use informer_runtime::adapters::executor::{Connections, Executor, Http1Connection, Lost, Pool, dial};
use informer_runtime::base::sync::Arc;
use informer_runtime::client::config::HttpVersion;
use informer_runtime::client::transport::error::Fault;
use informer_runtime::client::transport::request::{Outgoing, Unanswered};
use informer_runtime::client::transport::route::Route;
use informer_runtime::{Config, Error};
use std::time::Duration;

type Connection = Http1Connection<SmolSocket>;

/// The route to one server, and the idle connections to it.
pub(crate) struct Connector {
    route: Arc<Route>,
    idle: Pool<Connection>,
}

impl Connector {
    pub(crate) fn new(config: Config) -> Result<Self, Error> {
        config.check_http1("informer-smol")?;
        Ok(Connector { route: Arc::new(Route::new(config, HttpVersion::Http1)?), idle: Pool::new(EXECUTOR) })
    }

    fn take_idle(&self) -> Option<Connection> {
        std::iter::from_fn(|| self.idle.take()).find_map(|mut idle| idle.is_usable().then_some(idle))
    }
}

impl Connections for Connector {
    const EXECUTOR: &'static dyn Executor = EXECUTOR;

    type Body = Connection;

    fn route(&self) -> &Arc<Route> {
        &self.route
    }

    async fn request<F: Future<Output = ()> + Send>(
        &self,
        outgoing: &Outgoing,
        connect_timeout: Duration,
        mut connected: impl FnMut() -> F + Send,
    ) -> Result<(Head, Connection), Fault> {
        let mut attempts = self.route.begin(outgoing);
        if attempts.retires_connections() {
            self.retire();
        }
        loop {
            let (mut connection, opened) = match attempts.may_take_idle().then(|| self.take_idle()).flatten() {
                Some(idle) => (idle, false),
                None => (Connection::new(dial::<SmolNetwork>(&self.route, outgoing, connect_timeout).await?.0), true),
            };
            connected().await;
            match connection.send(outgoing).await {
                Ok(head) => return Ok((head, connection)),
                Err(Lost { fault, unread, dead, answered }) => {
                    if !attempts.retry(Unanswered { unread, dead, answered, opened }, None) {
                        return Err(fault);
                    }
                }
            }
        }
    }

    async fn chunk(connection: &mut Connection) -> Option<Result<Bytes, Fault>> {
        connection.chunk().await
    }

    fn reuse(&self, mut connection: Connection) {
        if connection.is_usable() {
            self.idle.keep(connection);
        }
    }

    fn retire(&self) {
        self.idle.clear();
    }
}
