//! Plumbing for `informer-testkit`. Not part of the public API.

use crate::Server;
pub use crate::server::observe::{Author, Write};

/// Takes the warnings of the requests made through `Server::call`, oldest first and without duplicates.
pub fn take_warnings(server: &mut Server) -> Vec<String> {
    server.take_call_warnings()
}
