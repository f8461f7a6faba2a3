//! [`Fault`]: why a request got no complete response.
//!
//! ```
//! use informer_core::reflector::End;
//! use informer_runtime::client::transport::error::Fault;
//!
//! let refused = Fault::refused("cannot connect to 10.0.0.1:6443: connection refused");
//! assert_eq!(refused.into_end(), End::Refused("cannot connect to 10.0.0.1:6443: connection refused".into()));
//! ```

use super::tls;
use crate::Error;
use crate::base::error::ConfigError;
use informer_core::reflector::{End, reason};
use std::fmt;
use std::io;

/// Why a request got no response, or an incomplete one.
#[derive(Debug)]
#[non_exhaustive]
pub struct Fault {
    /// No connection was established, so the server did no work.
    pub refused: bool,
    /// The error message.
    pub text: String,
    /// The underlying error.
    pub source: Option<Box<dyn std::error::Error + Send + Sync>>,
    /// The failure reason, if the network is not the cause.
    pub(super) reason: Option<&'static str>,
    /// The fault was converted from an error that [was not sent](Error::is_not_sent).
    pub(super) is_not_sent: bool,
}

impl Fault {
    /// Creates a fault for a connection that could not be established.
    pub fn refused(text: impl fmt::Display) -> Self {
        Fault { refused: true, text: text.to_string(), source: None, reason: None, is_not_sent: false }
    }

    /// Creates a fault for a connection or stream that broke or was unusable.
    pub fn broken(text: impl fmt::Display) -> Self {
        Fault { refused: false, text: text.to_string(), source: None, reason: None, is_not_sent: false }
    }

    /// The peer closed the connection before the response was complete.
    pub(crate) fn closed(text: impl fmt::Display) -> Self {
        Fault::broken(text).because(io::Error::from(io::ErrorKind::UnexpectedEof))
    }

    /// True if the source is an IO error for a connection that was reset or closed.
    pub(crate) fn is_interruption(&self) -> bool {
        use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
        let kind = self.source.as_ref().and_then(|source| source.downcast_ref()).map(io::Error::kind);
        matches!(kind, Some(BrokenPipe | ConnectionAborted | ConnectionReset | UnexpectedEof))
    }

    /// Creates a fault for a request whose task or thread panicked with the message `text`.
    pub fn panicked(text: &str) -> Self {
        Fault::broken(format_args!("the request panicked: {text}"))
    }

    /// The credentials for a request could not be obtained.
    pub(super) fn credentials(error: ConfigError) -> Self {
        Fault { reason: Some(reason::CREDENTIALS), ..Fault::broken(&error).because(Error::from(error)) }
    }

    /// Sets the underlying error.
    #[must_use]
    pub fn because(mut self, source: impl std::error::Error + Send + Sync + 'static) -> Self {
        self.source = Some(Box::new(source));
        self
    }

    /// Converts the fault into the reflector's input.
    pub fn into_end(self) -> End {
        match self.reason {
            Some(reason) => End::Unsent { reason, message: self.text },
            None if self.refused => End::Refused(self.text),
            None => End::Broken(self.text),
        }
    }

    /// Converts the fault into the error of an API call. `request` is its method and path, such as `GET /api/v1/pods`.
    pub fn into_error(self, request: String) -> Error {
        match self.is_not_sent {
            true => Error::not_sent(request, self.text, self.source),
            false => Error::outcome_unknown(request, self.text, self.source),
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// Drops the request from a transport error, because the informer or the caller adds it again.
impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        let is_not_sent = error.is_not_sent();
        if let Error::Transport { reason, source, .. } = error {
            Fault { refused: false, text: reason, source, reason: None, is_not_sent }
        } else if let Error::Config(error) = error {
            Fault::credentials(error)
        } else {
            Fault::broken(&error).because(error)
        }
    }
}

/// Takes the message from [`tls::explain`].
impl From<io::Error> for Fault {
    fn from(error: io::Error) -> Self {
        let reason = tls::is_certificate_error(&error).then_some(reason::CERTIFICATE);
        Fault { reason, ..Fault::broken(tls::explain(&error)).because(error) }
    }
}

#[cfg(test)]
mod tests {
    use crate::Config;
    use crate::client::api::{ApiRequest, Call};
    use informer_core::{Key, Resource};

    #[test]
    fn error_converted_to_fault_and_back_names_its_request_once() {
        let nodes = Resource::cluster("", "v1", "nodes", "Node");
        let call = Call::new(ApiRequest::get(&nodes, &Key::new("", "n")).unwrap());
        let unsent = call.outgoing(&Config::offline()).unwrap_err();
        let text = unsent.to_string();
        assert!(text.starts_with("GET /api/v1/nodes/n: nothing was sent, as this client has no server: "), "{text}");
        assert_eq!(call.failed(unsent.into()).to_string(), text);
    }
}
