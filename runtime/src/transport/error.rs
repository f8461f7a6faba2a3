//! [`Fault`]: why a request got no complete response.
//!
//! ```
//! use informer_core::reflector::End;
//! use informer_runtime::transport::error::Fault;
//!
//! let refused = Fault::refused("cannot connect to 10.0.0.1:6443: connection refused");
//! assert_eq!(refused.into_end(), End::Refused("cannot connect to 10.0.0.1:6443: connection refused".into()));
//! ```

use super::tls;
use crate::Error;
use crate::error::ConfigError;
use informer_core::reflector::{End, reason};
use std::fmt;
use std::io;

/// Why there is no answer, or no whole one.
#[derive(Debug)]
#[non_exhaustive]
pub struct Fault {
    /// No connection came about: the server had no work with it.
    pub refused: bool,
    /// For people.
    pub text: String,
    /// The error that the text is about.
    pub source: Option<Box<dyn std::error::Error + Send + Sync>>,
    /// The failure reason, if the network is not the cause.
    pub(super) reason: Option<&'static str>,
    /// It was converted from an error that [was not sent](Error::is_not_sent).
    pub(super) is_not_sent: bool,
}

impl Fault {
    /// No connection came about.
    pub fn refused(text: impl fmt::Display) -> Self {
        Fault { refused: true, text: text.to_string(), source: None, reason: None, is_not_sent: false }
    }

    /// The connection or its stream broke, or was never any good.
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

    /// Whoever carried the exchange out panicked with this text.
    pub fn panicked(text: &str) -> Self {
        Fault::broken(format_args!("the request panicked: {text}"))
    }

    /// The credentials for a request could not be obtained.
    pub(super) fn credentials(error: ConfigError) -> Self {
        Fault { reason: Some(reason::CREDENTIALS), ..Fault::broken(&error).because(Error::from(error)) }
    }

    /// With the error that the text is about.
    #[must_use]
    pub fn because(mut self, source: impl std::error::Error + Send + Sync + 'static) -> Self {
        self.source = Some(Box::new(source));
        self
    }

    /// As the core takes it.
    pub fn into_end(self) -> End {
        match self.reason {
            Some(reason) => End::Unsent { reason, message: self.text },
            None if self.refused => End::Refused(self.text),
            None => End::Broken(self.text),
        }
    }

    /// As a caller takes it, who asked `request` (`GET /api/v1/pods`).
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

/// Which request it was about, its informer or its caller says.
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

/// In the words of [`tls::explain`].
impl From<io::Error> for Fault {
    fn from(error: io::Error) -> Self {
        let reason = tls::is_certificate_error(&error).then_some(reason::CERTIFICATE);
        Fault { reason, ..Fault::broken(tls::explain(&error)).because(error) }
    }
}

#[cfg(test)]
mod tests {
    use crate::Config;
    use crate::api::{ApiRequest, Call};
    use informer_core::{Key, Resource};

    #[test]
    fn an_error_that_was_a_fault_on_its_way_names_its_request_once() {
        let nodes = Resource::cluster("", "v1", "nodes", "Node");
        let call = Call::new(ApiRequest::get(&nodes, &Key::new("", "n")).unwrap());
        let unsent = call.outgoing(&Config::offline()).unwrap_err();
        let text = unsent.to_string();
        assert!(text.starts_with("GET /api/v1/nodes/n: nothing was sent, as this client has no server: "), "{text}");
        assert_eq!(call.failed(unsent.into()).to_string(), text);
    }
}
