//! A test driver that runs the server in virtual time and collects every response.

use informer_core::object::Resource;
use informer_core::time::{Deadline, Duration, Time};
use informer_sim::{CallId, Config, HttpRequest, Input, Options, Output, Server};
use serde_json::Value;
use std::collections::BTreeMap;

pub(crate) fn configmaps() -> Resource {
    Resource::namespaced("", "v1", "configmaps", "ConfigMap")
}

pub(crate) fn pods() -> Resource {
    Resource::namespaced("", "v1", "pods", "Pod")
}

pub(crate) fn widgets() -> Resource {
    Resource::namespaced("example.com", "v1", "widgets", "Widget")
}

/// The part of a response that has been received so far.
#[derive(Clone, Debug, Default)]
pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) headers: BTreeMap<&'static str, String>,
    pub(crate) body: Vec<u8>,
    pub(crate) chunks: usize,
    pub(crate) ended: bool,
}

impl Response {
    pub(crate) fn text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(self.text()).unwrap_or_else(|error| panic!("{error}: {}", self.text()))
    }

    /// Names of a list's items.
    pub(crate) fn names(&self) -> Vec<String> {
        let list = self.json();
        let items = list["items"].as_array().unwrap_or_else(|| panic!("not a list: {list}"));
        items.iter().map(|item| item["metadata"]["name"].as_str().unwrap().to_owned()).collect()
    }

    /// Returns a metadata field of the list or object.
    pub(crate) fn meta(&self, name: &str) -> Value {
        self.json()["metadata"][name].clone()
    }

    pub(crate) fn frames(&self) -> Vec<Value> {
        self.text().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    /// Frames as `TYPE name@version`.
    pub(crate) fn events(&self) -> Vec<String> {
        self.frames()
            .iter()
            .map(|frame| {
                let meta = &frame["object"]["metadata"];
                let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
                let kind = text(&frame["type"]);
                let name = text(&meta["name"]);
                let version = text(&meta["resourceVersion"]);
                match kind.as_str() {
                    "ERROR" => format!("ERROR {}", frame["object"]["code"]),
                    "BOOKMARK" if !meta["annotations"].is_null() => format!("BOOKMARK end@{version}"),
                    _ => format!("{kind} {name}@{version}"),
                }
            })
            .collect()
    }

    /// `code reason message` of a Status.
    pub(crate) fn error(&self) -> String {
        let status = self.json();
        assert_eq!(status["code"], self.status, "{status}");
        format!("{} {} {}", self.status, status["reason"].as_str().unwrap_or("-"), status["message"].as_str().unwrap())
    }
}

pub(crate) struct World {
    pub(crate) server: Server,
    pub(crate) now: Time,
    pub(crate) responses: BTreeMap<CallId, Response>,
    pub(crate) deadline: Option<Deadline>,
    next: u64,
}

impl World {
    pub(crate) fn new(config: Config) -> Self {
        let mut server = Server::new(config);
        server.register(configmaps(), Options::default());
        server.register(pods(), Options { custom: false, status_subresource: true });
        server.register(widgets(), Options { custom: true, status_subresource: true });
        World { server, now: Time::ZERO, responses: BTreeMap::new(), deadline: None, next: 0 }
    }

    /// Objects a to e in namespace n, versions 2 to 6.
    pub(crate) fn with_five() -> Self {
        let mut world = World::new(Config::default());
        for name in ["a", "b", "c", "d", "e"] {
            world.put(name, "x");
        }
        world
    }

    pub(crate) fn put(&mut self, name: &str, label: &str) -> u64 {
        let json = format!(r#"{{"metadata":{{"name":"{name}","namespace":"n","labels":{{"l":"{label}"}}}}}}"#);
        let version = self.server.put(&configmaps(), &json).unwrap();
        self.drain();
        version
    }

    pub(crate) fn delete(&mut self, name: &str) -> u64 {
        let version = self.server.delete(&configmaps(), &format!("n/{name}").parse().unwrap()).unwrap();
        self.drain();
        version
    }

    pub(crate) fn open(&mut self, request: HttpRequest) -> CallId {
        self.next += 1;
        let id = CallId(self.next);
        self.responses.insert(id, Response::default());
        self.input(Input::Request { id, request });
        id
    }

    pub(crate) fn input(&mut self, input: Input) {
        self.server.handle(self.now, input);
        self.drain();
    }

    /// Advances time by `duration`, firing each deadline on the way.
    pub(crate) fn advance(&mut self, duration: Duration) {
        let until = self.now + duration;
        while let Some(deadline) = self.deadline.filter(|deadline| deadline.at <= until) {
            assert!(deadline.at > self.now, "a deadline is later than now");
            self.now = deadline.at;
            self.input(Input::Tick);
        }
        self.now = until;
        self.input(Input::Tick);
    }

    pub(crate) fn drain(&mut self) {
        self.deadline = loop {
            match self.server.poll_output() {
                Output::Head { id, status, headers } => {
                    let response = self.responses.get_mut(&id).expect("a head belongs to a request");
                    assert_eq!(response.status, 0, "one head for each response");
                    response.status = status;
                    response.headers = headers.into_iter().collect();
                }
                Output::Body { id, bytes } => {
                    let response = self.responses.get_mut(&id).expect("a body belongs to a request");
                    assert!(
                        response.status != 0 && !response.ended,
                        "a body chunk must follow the head and precede the end"
                    );
                    response.body.extend_from_slice(&bytes);
                    response.chunks += 1;
                }
                Output::End { id } => {
                    let response = self.responses.get_mut(&id).expect("an end belongs to a request");
                    assert!(!response.ended, "one end for each response");
                    response.ended = true;
                }
                Output::Wait(deadline) => break deadline,
                other @ (Output::Abort { .. } | _) => panic!("unexpected output {other:?}"),
            }
        };
    }

    pub(crate) fn response(&self, id: CallId) -> &Response {
        &self.responses[&id]
    }

    /// Sends a request that must complete immediately, and returns its response.
    pub(crate) fn request(&mut self, request: HttpRequest) -> Response {
        let id = self.open(request);
        let response = self.responses.remove(&id).unwrap();
        assert!(response.ended, "no immediate response: {response:?}");
        response
    }

    pub(crate) fn get(&mut self, target: &str) -> Response {
        self.request(HttpRequest::get(target))
    }

    pub(crate) fn send(&mut self, method: &str, target: &str, body: &str) -> Response {
        let media = if method == "PATCH" { "application/merge-patch+json" } else { "application/json" };
        self.request(HttpRequest::new(method, target).header("content-type", media).body(body))
    }

    pub(crate) fn watch(&mut self, query: &str) -> CallId {
        self.open(HttpRequest::get(&format!("{CM}?watch=1&{query}")))
    }
}

/// The collection that [`World::put`] fills.
pub(crate) const CM: &str = "/api/v1/namespaces/n/configmaps";

pub(crate) fn secs(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}
