//! The HTTPS server.
//!
//! ```text
//! serving ──SIGTERM──► draining: each response closes its connection ──15 s──► finishing the requests in flight
//! ```
//!
//! The API server learns of a Pod's end only after its SIGTERM, and keeps using open connections even then.

use crate::Webhooks;
use crate::admission::Stage;
use crate::body::{self, Buffered, MAX_BUFFERED};
use crate::certificate::Certificate;
use crate::metrics::{self, Metrics};
use crate::pool::Pool;
use crate::protocol::{self, Refusal};
use crate::readiness::{self, Obstacle};
use crate::review::Host;
use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::header::{CONNECTION, CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::graceful::{GracefulShutdown, Watcher};
use informer_runtime::__private::{stack_size, stack_size_for_many};
use informer_tokio::__private::PlainWrites;
use informer_tokio::Client;
use std::convert::Infallible;
use std::io;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};
use tokio_rustls::TlsAcceptor;

/// The limits of one request.
pub(crate) struct Limits {
    pub(crate) bytes: usize,
    pub(crate) body_timeout: Duration,
    pub(crate) function_timeout: Duration,
}

/// A request has two objects of up to 3 MiB, and the API server waits for 10 s.
pub(crate) const ADMISSION: Limits =
    Limits { bytes: 7 << 20, body_timeout: Duration::from_secs(5), function_timeout: Duration::from_secs(8) };

/// A request can have a whole list, and the API server waits for 30 s.
pub(crate) const CONVERSION: Limits =
    Limits { bytes: MAX_BUFFERED, body_timeout: Duration::from_secs(20), function_timeout: Duration::from_secs(25) };

pub(crate) const CONVERSION_PATH: &str = "convert";
pub(crate) const DRAIN: Duration = Duration::from_secs(15);

const JSON: &str = "application/json";
const MAX_CONNECTIONS: usize = 4096;
const MAX_HEADER_BYTES: usize = 64 * 1024;
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// Longer than the 90 s after which the API server closes an idle connection, so that we never close one as it is reused.
const IDLE_TIMEOUT: Duration = Duration::from_secs(100);

/// Anyone who can connect can cause a warning.
const WARNING_INTERVAL: Duration = Duration::from_secs(1);

/// What all connections share.
pub(crate) struct Server {
    webhooks: Webhooks,
    client: Arc<Result<Client, String>>,
    obstacle: Obstacle,
    certificate: Certificate,
    routes: Vec<Route>,
    metrics: Metrics,
    is_draining: AtomicBool,
    next_warning: Mutex<Instant>,
}

/// One path, with its own threads and memory.
struct Route {
    /// `None` for conversion.
    stage: Option<Stage>,
    pool: Pool,
    budget: Semaphore,
}

impl Route {
    /// The path without its slash.
    fn name(&self) -> &'static str {
        self.stage.map_or(CONVERSION_PATH, Stage::name)
    }
}

/// The body of a successful response.
struct Content {
    content_type: &'static str,
    body: Vec<u8>,
}

impl Content {
    fn json(body: Vec<u8>) -> Self {
        Content { content_type: JSON, body }
    }
}

/// One thread does the IO, and the functions run on others.
pub(crate) fn runtime() -> io::Result<Runtime> {
    Builder::new_multi_thread()
        .worker_threads(1)
        .thread_name("informer-webhook")
        .thread_stack_size(stack_size_for_many())
        .enable_all()
        .build()
}

/// Runs `work` on a new thread, where a runtime can block even if the caller is inside another.
pub(crate) fn on_new_thread<T: Send>(work: impl FnOnce() -> T + Send) -> io::Result<T> {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(stack_size()).spawn_scoped(scope, work)?;
        Ok(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}

impl Server {
    pub(crate) fn new(
        webhooks: Webhooks,
        client: Result<Client, String>,
        obstacle: Obstacle,
        certificate: Certificate,
    ) -> Arc<Self> {
        let stages = Stage::ALL.map(Some).into_iter().chain([None]);
        let route = |stage| Route { stage, pool: Pool::new(), budget: Semaphore::new(MAX_BUFFERED) };
        let routes = Vec::from_iter(stages.map(route));
        Arc::new(Server {
            webhooks,
            client: Arc::new(client),
            obstacle,
            certificate,
            metrics: Metrics::new(routes.iter().map(Route::name)),
            routes,
            is_draining: AtomicBool::new(false),
            next_warning: Mutex::new(Instant::now()),
        })
    }

    /// Serves until `terminated`, and then drains.
    pub(crate) async fn run(
        self: Arc<Self>,
        listener: std::net::TcpListener,
        terminated: impl Future<Output = ()>,
    ) -> io::Result<()> {
        listener.set_nonblocking(true)?;
        let listener = TcpListener::from_std(listener)?;
        let connections = GracefulShutdown::new();
        let mut drained = pin!(async {
            terminated.await;
            self.is_draining.store(true, Ordering::Relaxed);
            tracing::info!("stopping in {DRAIN:?}");
            sleep(DRAIN).await;
        });
        loop {
            let accepted = tokio::select! {
                () = &mut drained => break,
                accepted = listener.accept() => accepted,
            };
            match accepted {
                Ok(_) if connections.count() >= MAX_CONNECTIONS => self.warn("too many connections; closing a new one"),
                Ok((socket, _)) => {
                    let tls = TlsAcceptor::from(Arc::clone(&self.certificate.borrow().config));
                    tokio::spawn(Arc::clone(&self).serve(socket, tls, connections.watcher()));
                }
                Err(error) => {
                    self.warn(&format!("cannot accept a connection: {error}"));
                    sleep(WARNING_INTERVAL / 10).await;
                }
            }
        }
        drop(listener);
        _ = timeout(CONVERSION.function_timeout, connections.shutdown()).await;
        Ok(())
    }

    async fn serve(self: Arc<Self>, socket: TcpStream, tls: TlsAcceptor, shutdown: Watcher) {
        _ = socket.set_nodelay(true);
        let stream = match timeout(HANDSHAKE_TIMEOUT, tls.accept(PlainWrites(socket))).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) if error.kind() == io::ErrorKind::InvalidData => {
                return self
                    .warn(&format!("a TLS handshake has failed: {error}; check the CA bundle and the certificate"));
            }
            Ok(Err(_)) | Err(_) => return,
        };
        let service = service_fn(|request| Arc::clone(&self).respond(request));
        let mut http = http1::Builder::new();
        http.timer(TokioTimer::new()).header_read_timeout(IDLE_TIMEOUT).max_buf_size(MAX_HEADER_BYTES);
        _ = shutdown.watch(http.serve_connection(TokioIo::new(stream), service)).await;
    }

    async fn respond(self: Arc<Self>, request: Request<Incoming>) -> Result<Response<Full<Bytes>>, Infallible> {
        let (status, content_type, body) = match self.route(request).await {
            Ok(Content { content_type, body }) => (StatusCode::OK, content_type, body),
            Err(refusal) => {
                self.warn(&refusal.message);
                (refusal.status, JSON, refusal.to_status())
            }
        };
        let mut response = Response::new(Full::from(body));
        *response.status_mut() = status;
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
        if self.is_draining.load(Ordering::Relaxed) || status != StatusCode::OK {
            response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        Ok(response)
    }

    async fn route(self: &Arc<Self>, request: Request<Incoming>) -> Result<Content, Refusal> {
        let path = request.uri().path().trim_start_matches('/');
        if path == "healthz" && self.routes.iter().any(|route| route.pool.is_stuck()) {
            return Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "many calls of a function hang"));
        }
        if path == "readyz"
            && let Some(obstacle) = readiness::current(self.obstacle.clone()).await
        {
            return Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, obstacle));
        }
        if matches!(path, "healthz" | "readyz") {
            return Ok(Content::json(b"{}".into()));
        }
        if path == "metrics" {
            let failed = |_| Refusal::new(StatusCode::INTERNAL_SERVER_ERROR, "a metric could not be encoded");
            let text = self.metrics.encode(self.certificate.borrow().validity).map_err(failed)?;
            return Ok(Content { content_type: metrics::CONTENT_TYPE, body: text.into() });
        }
        let route = self.routes.iter().find(|route| route.name() == path);
        let route = route.ok_or_else(|| Refusal::new(StatusCode::NOT_FOUND, "the webhook has no such path"))?;
        let started = Instant::now();
        let reviewed = self.review(route, request).await;
        let status = reviewed.as_ref().err().map_or(StatusCode::OK, |refusal| refusal.status);
        self.metrics.record(route.name(), status, started.elapsed());
        reviewed.map(Content::json)
    }

    async fn review(self: &Arc<Self>, route: &Route, request: Request<Incoming>) -> Result<Vec<u8>, Refusal> {
        if request.method() != Method::POST {
            return Err(Refusal::new(StatusCode::METHOD_NOT_ALLOWED, "a review must be sent with POST"));
        }
        let stage = route.stage;
        let limits = if stage.is_some() { &ADMISSION } else { &CONVERSION };
        let Buffered { bytes, share: _share } = body::read(request.into_body(), limits, &route.budget).await?;
        let deadline = Instant::now() + limits.function_timeout;
        let server = Arc::clone(self);
        let work = move || match stage {
            Some(stage) => {
                let host = Host { runtime: Handle::current(), deadline, client: Arc::clone(&server.client) };
                protocol::admit(&server.webhooks, stage, &bytes, host)
            }
            None => protocol::convert(&server.webhooks, &bytes),
        };
        route.pool.run(deadline, work).await?
    }

    fn warn(&self, message: &str) {
        let mut next_warning = self.next_warning.lock().unwrap_or_else(PoisonError::into_inner);
        if Instant::now() >= *next_warning {
            *next_warning = Instant::now() + WARNING_INTERVAL;
            tracing::warn!("{message}");
        }
    }
}
