//! The inputs and outputs of a [`Server`](crate::Server).

use informer_core::time::Deadline;

/// Identifies a request. The driver chooses it, and must not reuse it until the response has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallId(pub u64);

/// An HTTP request with its complete body.
///
/// ```
/// use informer_sim::HttpRequest;
///
/// let request = HttpRequest::new("PATCH", "/api/v1/namespaces/web/pods/a?dryRun=")
///     .header("Content-Type", "application/merge-patch+json")
///     .body(r#"{"metadata": {"labels": {"a": "b"}}}"#);
/// assert_eq!((request.path.as_str(), request.query.as_str()), ("/api/v1/namespaces/web/pods/a", "dryRun="));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HttpRequest {
    /// The method, in capitals.
    pub method: String,
    /// The path, still percent-encoded.
    pub path: String,
    /// The query without its question mark, still percent-encoded.
    pub query: String,
    /// Lower-case header names and their values. The server reads `accept`, `accept-encoding`, `authorization`,
    /// `content-type` and `user-agent`.
    pub headers: Vec<(String, String)>,
    /// The body; more than 3 MiB are refused.
    pub body: Vec<u8>,
}

impl HttpRequest {
    /// A request without headers and body; `target` is the path, with a query if there is one.
    pub fn new(method: &str, target: &str) -> Self {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        HttpRequest { method: method.into(), path: path.into(), query: query.into(), ..HttpRequest::default() }
    }

    /// A GET request.
    pub fn get(target: &str) -> Self {
        HttpRequest::new("GET", target)
    }

    /// Adds a header.
    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.push((name.to_ascii_lowercase(), value.into()));
        self
    }

    /// Sets the body.
    pub fn body(mut self, body: impl Into<Vec<u8>>) -> Self {
        self.body = body.into();
        self
    }

    /// The content type without its parameters.
    pub(crate) fn media_type(&self) -> &str {
        self.value("content-type").and_then(|value| value.split(';').next()).unwrap_or_default().trim()
    }

    /// The value of the first header of that lower-case name.
    pub(crate) fn value(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(have, _)| have == name).map(|(_, value)| value.as_str())
    }
}

/// An event that the driver passes to the server.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Input {
    /// A client sent a request.
    Request {
        /// The driver's name for this call.
        id: CallId,
        /// The request.
        request: HttpRequest,
    },
    /// The client disconnected. The call produces no more output.
    Closed {
        /// The call.
        id: CallId,
    },
    /// The client reads too slowly. The server stops producing this call's body.
    Pause {
        /// The call.
        id: CallId,
    },
    /// The client of a paused call reads again.
    Resume {
        /// The call.
        id: CallId,
    },
    /// Time has passed.
    Tick,
}

/// An action for the driver. Each call has one head, any number of body chunks and one end, unless it is aborted.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Output {
    /// The response begins.
    Head {
        /// The call.
        id: CallId,
        /// The HTTP status.
        status: u16,
        /// Header names in lower case. Without a `content-length` the end of the body is known only at [`Output::End`].
        headers: Vec<(&'static str, String)>,
    },
    /// The next chunk of the body. For a list or watch, it exceeds 64 KiB by at most one object.
    Body {
        /// The call.
        id: CallId,
        /// The bytes.
        bytes: Vec<u8>,
    },
    /// The response is complete.
    End {
        /// The call.
        id: CallId,
    },
    /// There is nothing to do until the next input or this deadline.
    Wait(Option<Deadline>),
    /// Close the connection without a response. Only a [`Fault`](crate::Fault) causes this.
    Abort {
        /// The call.
        id: CallId,
    },
}

impl Output {
    pub(crate) fn id(&self) -> Option<CallId> {
        match self {
            Output::Head { id, .. } | Output::Body { id, .. } | Output::End { id } | Output::Abort { id } => Some(*id),
            Output::Wait(_) => None,
        }
    }
}
