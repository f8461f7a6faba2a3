//! [`Operation`]: a request together with the decoder of its response.

use super::request::ApiRequest;
use crate::base::error::Error;
use http::uri::PathAndQuery;
use informer_core::wire::Verb;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;

pub(super) type Decoder<R> = fn(&ApiRequest, u16, &[u8]) -> Result<R, Error>;

const UNDECODED: Decoder<Vec<u8>> = |request, code, body| request.read(code, body).map(<[u8]>::to_vec);

/// A request together with the decoder of its response. `Client::execute` sends it and returns an `R`.
///
/// ```
/// # use informer_core::wire::Verb;
/// # use informer_runtime::client::api::Operation;
/// let version = Operation::raw(Verb::Get, "/version")?.json::<serde_json::Value>();
/// assert_eq!(version.request().describe(), "GET /version");
/// # Ok::<(), informer_runtime::Error>(())
/// ```
#[must_use = "nothing is sent until it is passed to Client::execute"]
pub struct Operation<R> {
    pub(super) request: ApiRequest,
    pub(super) decode: Decoder<R>,
}

impl Operation<Vec<u8>> {
    /// A request to any path of the API server. Its result is the response body, which is read to its end.
    ///
    /// `target` is the path and query, already percent-encoded. `verb` selects the HTTP method.
    ///
    /// # Errors
    ///
    /// If `target` does not start with `/`, or contains a character that must be encoded.
    #[doc(alias = "AbsPath", alias = "request_text")]
    pub fn raw(verb: Verb, target: &str) -> Result<Self, Error> {
        if !target.starts_with('/') || !target.parse::<PathAndQuery>().is_ok_and(|parsed| parsed == target) {
            let request = ApiRequest::raw(verb, format!("{target:?}"));
            return Err(request.invalid("the target must start with \"/\" and be percent-encoded"));
        }
        Ok(Operation { request: ApiRequest::raw(verb, target.into()), decode: UNDECODED })
    }

    /// Sets the `Accept` header, such as `application/json;as=Table;v=v1;g=meta.k8s.io` for kubectl's columns. The default
    /// is JSON.
    pub fn accept(mut self, media_types: &'static str) -> Self {
        self.request.accept = media_types;
        self
    }
}

impl<R> Operation<R> {
    /// Sets the request body and its media type.
    pub fn with_body(mut self, content_type: &'static str, body: impl Into<Vec<u8>>) -> Self {
        self.request.content_type = content_type;
        self.request.body = body.into();
        self
    }

    /// Sets the request body to the JSON of `body`.
    ///
    /// # Errors
    ///
    /// If `body` cannot be serialized.
    pub fn with_json(self, body: &(impl Serialize + ?Sized)) -> Result<Self, Error> {
        Ok(Operation { request: self.request.with_json(body)?, decode: self.decode })
    }

    /// Decodes the response body as JSON.
    pub fn json<J: DeserializeOwned>(self) -> Operation<J> {
        Operation { request: self.request.accepting_whole_objects(), decode: ApiRequest::read_json }
    }

    /// The request.
    pub fn request(&self) -> &ApiRequest {
        &self.request
    }
}

#[cfg(feature = "operator")]
impl<R> Operation<R> {
    /// Decodes the body of a successful response to the [undecoded](Self::undecoded) request.
    pub(crate) fn decoder(&self) -> impl Fn(&[u8]) -> Result<R, Error> + use<R> {
        let request = self.request.clone();
        let decode = self.decode;
        move |body| decode(&request, 200, body)
    }

    /// For a request of the library's own.
    pub(crate) fn undecoded(self) -> Operation<Vec<u8>> {
        Operation { request: ApiRequest { is_internal: true, ..self.request }, decode: UNDECODED }
    }
}

impl<R> fmt::Debug for Operation<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.request.fmt(f)
    }
}
