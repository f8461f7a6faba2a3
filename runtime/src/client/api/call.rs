//! [`Call`]: one request, its size-limited response body, and the retry after a 401.

use super::request::ApiRequest;
use crate::base::error::Error;
use crate::client::config::Config;
use crate::client::transport::error::Fault;
use crate::client::transport::request::Outgoing;
use std::fmt;
use std::sync::Arc;

/// The size limit of a response body, in bytes after decompression. One object is at most a few MiB.
pub const MAX_ANSWER: usize = 64 * 1024 * 1024;

/// A request in progress. It is sent once, and once more with refreshed credentials after a 401.
///
/// ```
/// # use informer_core::{Key, Resource};
/// # use informer_runtime::client::api::{ApiRequest, Call};
/// let mut call = Call::new(ApiRequest::get(&Resource::cluster("", "v1", "nodes", "Node"), &Key::new("", "n"))?);
/// assert!(call.answered(401).is_none(), "send it again");
/// call.part(b"{}").unwrap();
/// assert_eq!(call.answered(401), Some((401, b"{}".to_vec())));
/// # Ok::<(), informer_runtime::Error>(())
/// ```
#[derive(Clone, Debug)]
pub struct Call {
    pub(super) request: Arc<ApiRequest>,
    /// A 401 has been retried.
    refused: bool,
    /// The last response was that 401.
    pub(super) refresh: bool,
    body: Vec<u8>,
}

impl Call {
    /// A call that has not been sent yet.
    pub fn new(request: ApiRequest) -> Self {
        Call { request: Arc::new(request), refused: false, refresh: false, body: Vec::new() }
    }

    /// The HTTP request to send next.
    ///
    /// # Errors
    ///
    /// As [`Outgoing::call`].
    pub fn outgoing(&self, config: &Config) -> Result<Outgoing, Error> {
        Outgoing::call(config, &self.request, self.refresh)
    }

    /// Appends a chunk of the response body.
    ///
    /// # Errors
    ///
    /// If the body exceeds [`MAX_ANSWER`] bytes.
    pub fn part(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        append(&mut self.body, bytes, false)
    }

    /// Completes the response. Returns its code and body, or `None` if the request must be sent again.
    pub fn answered(&mut self, code: u16) -> Option<(u16, Vec<u8>)> {
        let body = std::mem::take(&mut self.body);
        (!self.retries_unauthorized(code)).then_some((code, body))
    }

    /// The error for a request that got no response.
    pub fn failed(&self, fault: Fault) -> Error {
        fault.into_error(self.request.describe())
    }

    pub(super) fn retries_unauthorized(&mut self, code: u16) -> bool {
        self.refresh = code == 401 && !self.refused;
        self.refused |= self.refresh;
        self.refresh
    }
}

pub(super) fn append(body: &mut Vec<u8>, chunk: &[u8], is_2xx: bool) -> Result<(), Fault> {
    if body.len() + chunk.len() > MAX_ANSWER {
        return Err(TooLarge { is_success: is_2xx && body.starts_with(b"{") }.into_fault());
    }
    body.extend_from_slice(chunk);
    Ok(())
}

/// The source of the error for a response that exceeds [`MAX_ANSWER`].
#[derive(Clone, Copy, Debug)]
pub(super) struct TooLarge {
    /// The status was 2xx, and the body began as a JSON object.
    pub(super) is_success: bool,
}

impl TooLarge {
    pub(super) fn into_fault(self) -> Fault {
        Fault::broken(self).because(self)
    }

    pub(super) fn of(fault: &Fault) -> Option<&Self> {
        fault.source.as_ref()?.downcast_ref()
    }

    pub(super) fn caused(error: &Error) -> bool {
        matches!(error, Error::Transport { source: Some(source), .. } if source.is::<Self>())
    }
}

impl fmt::Display for TooLarge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the response is larger than {MAX_ANSWER} bytes")
    }
}

impl std::error::Error for TooLarge {}
