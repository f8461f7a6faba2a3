//! Turns an [`ApiRequest`] into an HTTP request.

use super::refused::{is_about_secrets, secret_contents};
use crate::client::api::ApiRequest;
use crate::client::transport::request::Outgoing;
use crate::{Config, Error};
use http::header::{CONTENT_TYPE, HeaderValue};

impl Outgoing {
    /// The HTTP request for an API call. `refresh` reloads the credentials, after a 401.
    ///
    /// # Errors
    ///
    /// As [`Config::authorization`]; if there [is no server](Config::offline).
    pub fn call(config: &Config, request: &ApiRequest, refresh: bool) -> Result<Self, Error> {
        let accepts = [request.accept, "identity"];
        let mut outgoing = Self::new(config, request.verb, &request.target, accepts, refresh)?;
        if !request.body.is_empty() {
            let content_type = HeaderValue::from_str(request.content_type)
                .map_err(|_| request.invalid("the content type is not a valid header value"))?;
            let headers = outgoing.head.headers_mut();
            headers.insert(CONTENT_TYPE, content_type);
            outgoing.body = request.body.clone();
        }
        if is_about_secrets(request) {
            outgoing.warnings.hide(secret_contents(request));
        }
        outgoing.repeatable = request.is_repeatable();
        Ok(outgoing)
    }
}
