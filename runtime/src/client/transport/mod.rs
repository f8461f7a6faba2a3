//! HTTP and TLS logic that all adapters share. The adapters own the sockets.

pub mod blocking_call;
pub mod connect;
mod credentials;
pub(crate) mod dual_stack;
pub mod error;
pub mod flow_control;
pub mod http1;
pub mod idle_pool;
pub(crate) mod linger;
mod oidc;
#[cfg(feature = "async")]
pub(crate) mod plain_writes;
pub mod request;
pub mod reuse;
pub mod route;
pub(crate) mod send_gate;
#[cfg(feature = "async")]
pub(crate) mod send_queue;
pub(crate) mod socket_option;
pub mod stream_limit;
pub(crate) mod tcp_options;
pub mod tls;
pub mod tunnel;
