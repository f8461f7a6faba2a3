//! A Kubernetes API server as a state machine, to test informers and controllers against.
//!
//! [`Server`] responds to HTTP requests as kube-apiserver 1.36 does: lists, watches, streaming lists, paging, 410s,
//! bookmarks, writes, server-side apply, finalizers, CRDs and discovery. It does no IO. A driver passes in requests and
//! the time, and sends the output. Equal seeds and inputs give equal bytes.
//!
//! To test a controller, start with the `informer-testkit` crate, which builds on this one.
//!
//! ```
//! use informer_core::object::Resource;
//! use informer_core::time::Time;
//! use informer_sim::{CallId, Config, HttpRequest, Input, Output, Server};
//!
//! let mut server = Server::new(Config { seed: 7, ..Config::default() });
//! server.register(Resource::namespaced("", "v1", "configmaps", "ConfigMap"), Default::default());
//!
//! // Watch everything, then create an object.
//! let (watch, create) = (CallId(1), CallId(2));
//! let request = HttpRequest::get("/api/v1/configmaps?watch=true&resourceVersion=1");
//! server.handle(Time::from_millis(1), Input::Request { id: watch, request });
//! let request = HttpRequest::new("POST", "/api/v1/namespaces/web/configmaps").body(r#"{"metadata": {"name": "a"}}"#);
//! server.handle(Time::from_millis(2), Input::Request { id: create, request });
//!
//! let mut seen = String::new();
//! let deadline = loop {
//!     match server.poll_output() {
//!         Output::Body { id, bytes } if id == watch => seen += std::str::from_utf8(&bytes).unwrap(),
//!         Output::Wait(deadline) => break deadline,
//!         _ => {}
//!     }
//! };
//! assert!(seen.starts_with(r#"{"type":"ADDED","object":{"kind":"ConfigMap","apiVersion":"v1","metadata":{"name":"a""#));
//! assert_eq!(deadline.unwrap().why, "timeout of a watch");
//! ```
//!
//! - [`Server::put`] and [`Server::delete`] change objects without HTTP; [`fill`] makes many realistic ones, and
//!   [`Churn`] keeps changing them.
//! - With the feature `serve` (on by default) `Served` puts a server on a loopback port, for clients that speak
//!   HTTP only.
//! - [`Server::inject`] makes chosen requests fail, and [`Server::hold_watches`] makes caches lag.
//!
//! A deleted object with finalizers is marked, and is removed by the update that removes the last of them.
//! Metadata is checked as the real server checks it: names, labels,
//! annotations, finalizers, owner references. So are CRDs, but their CEL rules only cause a warning, unless the feature
//! `cel` is on. It evaluates them, transition rules included. It does not check their types or cost.
//!
//! Only the API server is simulated: there is no scheduler, kubelet, admission or authorization. Garbage collection is
//! [optional](Server::enable_garbage_collection). Namespaces need not exist, and deleting one leaves its objects. A deleted Pod
//! that is bound to a node stays until it is deleted with grace period 0.
#![forbid(unsafe_code)]
#![cfg_attr(docsrs, feature(doc_cfg))]

#[doc(hidden)]
pub mod __private;
mod body;
mod common;
mod config;
mod definition;
mod fault;
pub mod fill;
mod gzip;
mod kinds;
mod message;
mod names;
mod object;
mod patch;
mod protobuf;
mod query;
mod schema;
mod select;
#[cfg(feature = "serve")]
pub mod serve;
mod server;
mod shape;
mod status;
mod table;
mod text;
mod token;
mod validate;

pub use config::{Config, Options};
pub use fault::{Fault, is_background};
pub use fill::{Churn, Fill};
pub use message::{CallId, HttpRequest, Input, Output};
pub use object::StoredObject;
#[cfg(feature = "serve")]
pub use serve::Served;
pub use server::Server;
pub use status::Status;
