//! The client: configuration, HTTP and the API verbs.

pub mod api;
pub mod config;
pub mod transport;
