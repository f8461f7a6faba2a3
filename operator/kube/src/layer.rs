//! [`FenceLayer`]: tower middleware for the client of any kube version.

use bytes::Bytes;
use http::{Request, Response, Uri};
use http_body::Body;
use http_body_util::{BodyExt, Either, Full};
use informer_runtime::__private::{ExternalClient, PreparedRequest};
use informer_tokio::Client;
use std::fmt;
use std::future::{poll_fn, ready};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use tower::{BoxError, Layer, Service};

/// Gives a `kube::Client` the write fences, `read_own_writes` and request metrics of one of our [`Client`]s.
///
/// With kube 5, use `kube5::client`, which also retries above this layer. With another version:
///
/// ```
/// # fn example(manager: &informer_tokio::Manager, config: kube::Config) -> kube::Result<kube::Client> {
/// let layer = informer_kube::FenceLayer::new(manager.factory().client(), &config.cluster_url);
/// let client = kube::client::ClientBuilder::try_from(config)?.with_layer(&layer).build();
/// # Ok(client)
/// # }
/// ```
///
/// A write needs the permission of the given client and, on a reconciler's own task, of that reconcile. Both are checked
/// whenever the request could make progress, so also after connecting and before a retry in a lower layer. That relies on
/// the lower layers sending only while their future is polled, as kube's do.
///
/// A refused write fails with `kube::Error::Service`, which holds an [`informer_tokio::Error`]. Reads, watches, logs,
/// upgrades such as `exec`, and token and access reviews are never refused, and their responses are not buffered.
/// The exception is a [plan](informer_tokio::Manager::plan), which refuses all writes, upgrades and proxy requests.
///
/// Of retries in a lower layer, this one sees only the last response. The metrics then count one request, and
/// `read_own_writes` misses a write that got a 504, was applied anyway, and got a 409 when it was retried.
/// Set `default_retry = false` in kube's `Config` if that matters.
///
/// A write on another task than a reconciler's own, even one that it has spawned, does not count for `read_own_writes`.
/// A write to another server URL than the given client's is fenced, but not measured or tracked. A dry-run delete looks
/// like a real one, so its key waits until the cache has caught up.
///
/// If a library such as kubert builds the `kube::Client`, wrap that client's `send` in `tower::service_fn`, and pass
/// the layered service to `kube::Client::new`.
#[derive(Clone)]
pub struct FenceLayer(Arc<ExternalClient>);

impl FenceLayer {
    /// Creates the layer for a kube client of `cluster_url`. `fences` is `manager.factory().client()`, or a shard's client.
    ///
    /// If `fences` has another URL, that counts as another cluster and is logged. Writes are then still fenced, but neither
    /// measured nor compared with the caches of `fences`.
    pub fn new(fences: &Client, cluster_url: &Uri) -> Self {
        FenceLayer(Arc::new(informer_tokio::__private::external_client(fences, &cluster_url.to_string())))
    }
}

impl<S> Layer<S> for FenceLayer {
    type Service = FenceService<S>;

    fn layer(&self, inner: S) -> FenceService<S> {
        FenceService { inner, layer: self.clone() }
    }
}

impl fmt::Debug for FenceLayer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("FenceLayer").finish_non_exhaustive()
    }
}

/// The service that [`FenceLayer`] makes.
#[derive(Clone, Debug)]
pub struct FenceService<S> {
    inner: S,
    layer: FenceLayer,
}

impl<S, In, Out> Service<Request<In>> for FenceService<S>
where
    S: Service<Request<In>, Response = Response<Out>, Error: Into<BoxError>, Future: Send + 'static>,
    Out: Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
{
    type Response = Response<Either<Out, Full<Bytes>>>;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, BoxError>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        self.inner.poll_ready(cx).map_err(Into::into)
    }

    fn call(&mut self, request: Request<In>) -> Self::Future {
        let (head, body) = request.into_parts();
        match self.layer.0.prepare(&head) {
            Ok(prepared) => {
                let response = self.inner.call(Request::from_parts(head, body));
                Box::pin(send(prepared, async { response.await.map_err(Into::into) }))
            }
            Err(refused) => Box::pin(ready(Err(refused.into()))),
        }
    }
}

/// kube runs `call` on a worker task, and only this future on the caller's, where the current reconcile is known.
async fn send<B: Body<Data = Bytes, Error: Into<BoxError>>>(
    request: PreparedRequest,
    response: impl Future<Output = Result<Response<B>, BoxError>>,
) -> Result<Response<Either<B, Full<Bytes>>>, BoxError> {
    let (request, mut response) = (request.start(), pin!(response));
    let response = poll_fn(|cx| {
        request.proceed()?;
        response.as_mut().poll(cx)
    });
    let (head, body) = match response.await {
        Ok(response) => response.into_parts(),
        Err(error) => {
            request.finish(None, &[]);
            return Err(error);
        }
    };
    if !request.needs_body(&head) {
        request.finish(Some(&head), &[]);
        return Ok(Response::from_parts(head, Either::Left(body)));
    }
    // This is the result of a write, which kube would read to its end anyway.
    let body = body.collect().await.map(|body| body.to_bytes()).map_err(Into::into);
    request.finish(Some(&head), body.as_deref().unwrap_or_default());
    Ok(Response::from_parts(head, Either::Right(Full::new(body?))))
}
