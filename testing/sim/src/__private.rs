//! Plumbing for `informer-testkit`, `informer-conformance` and the `informer` command. Not part of the public API.

pub use crate::fault::{Effect, Rules, Subject, injected_status};
#[cfg(feature = "serve")]
pub use crate::serve::port::bind_again;
#[cfg(feature = "serve")]
pub use crate::serve::request::{InvalidRequest, Received, RequestReader};
#[cfg(feature = "serve")]
pub use crate::serve::until_shutdown::UntilShutdown;
pub use crate::server::client_log::{ClientLog, ClientRead, ClientWarning};
pub use crate::server::observe::{Author, Write};
use crate::{Config, HttpRequest, Server};
use informer_core::Resource;

/// A server that looks like a new cluster: it has the built-in resources and the system namespaces, and takes timestamps
/// from the system clock instead of [`Config::wall_clock`].
pub fn new_cluster(config: Config) -> Server {
    Server::new_cluster(config)
}

/// A [`new_cluster`] for the test kit. It also collects garbage, refuses invalid Pod templates and new objects without an active
/// Namespace, and empties a deleted Namespace.
pub fn new_test_cluster(config: Config) -> Server {
    Server::new_test_cluster(config)
}

/// True if [`Server::register`] would panic because it cannot replace this resource.
pub fn is_registered(server: &Server, resource: &Resource) -> bool {
    server.is_registered(resource)
}

/// Like [`Server::resources`], but with one version of each resource, so that each object is listed once.
pub fn stored_resources(server: &Server) -> impl Iterator<Item = &Resource> {
    server.stored_resources()
}

/// Takes the warnings of the requests made through `Server::call`, and those about the CEL rules that were skipped for any
/// client, oldest first and without duplicates.
pub fn take_warnings(server: &mut Server) -> Vec<String> {
    server.take_call_warnings()
}

/// True if a fault rule can still affect a request.
pub fn has_active_faults(server: &Server) -> bool {
    server.has_active_faults()
}

/// The reads, conditional writes and warnings of the server's clients.
pub fn client_log(server: &mut Server) -> &mut ClientLog {
    server.client_log()
}

/// Calls `observer` with each request of a client as it arrives, before the fault rules.
pub fn observe_requests(server: &mut Server, observer: impl FnMut(&HttpRequest) + Send + Sync + 'static) {
    server.observe_requests(Box::new(observer));
}

/// From now on, a new object's uid depends only on its resource and key, and on how often that key was created before.
pub fn enable_stable_uids(server: &mut Server) {
    server.enable_stable_uids();
}
