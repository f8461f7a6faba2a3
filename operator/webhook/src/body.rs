//! Reads the body of a request within its limits.

use crate::protocol::Refusal;
use crate::server::Limits;
use http_body_util::BodyExt;
use hyper::StatusCode;
use hyper::body::{Body, Bytes};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout_at};

/// The most bytes of all bodies of one path together.
pub(crate) const MAX_BUFFERED: usize = 256 << 20;

/// A whole body, and its share of [`MAX_BUFFERED`].
pub(crate) struct Buffered<'a> {
    pub(crate) bytes: Vec<u8>,
    pub(crate) share: SemaphorePermit<'a>,
}

pub(crate) async fn read<'a>(
    mut body: impl Body<Data = Bytes> + Unpin,
    limits: &Limits,
    budget: &'a Semaphore,
) -> Result<Buffered<'a>, Refusal> {
    let deadline = Instant::now() + limits.body_timeout;
    let too_slow =
        |_| Refusal::new(StatusCode::REQUEST_TIMEOUT, format!("the body took over {:?}", limits.body_timeout));
    let buffered = timeout_at(deadline, buffer(&mut body, limits, budget)).await.map_err(too_slow)?;
    if buffered.is_err() {
        // If the connection closes while the API server is writing, it reports the failed write and not our response.
        _ = timeout_at(deadline, async { while let Some(Ok(_)) = body.frame().await {} }).await;
    }
    buffered
}

async fn buffer<'a>(
    body: &mut (impl Body<Data = Bytes> + Unpin),
    limits: &Limits,
    budget: &'a Semaphore,
) -> Result<Buffered<'a>, Refusal> {
    let reserve = |size: u64, buffered: usize| {
        if size > (limits.bytes - buffered) as u64 {
            return Err(Refusal::new(
                StatusCode::PAYLOAD_TOO_LARGE,
                format!("the body exceeds {} MiB", limits.bytes >> 20),
            ));
        }
        let share = budget.try_acquire_many(size as u32);
        share.map_err(|_| Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "the webhook is reading too many large bodies"))
    };
    // A stated length is checked at once, but only the bytes that arrive use the budget.
    drop(reserve(body.size_hint().lower(), 0)?);
    let mut buffered = Buffered { bytes: Vec::new(), share: reserve(0, 0)? };
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|_| Refusal::new(StatusCode::BAD_REQUEST, "the body is incomplete"))?;
        let Some(chunk) = frame.data_ref() else { continue };
        buffered.share.merge(reserve(chunk.len() as u64, buffered.bytes.len())?);
        buffered.bytes.extend_from_slice(chunk);
    }
    Ok(buffered)
}
