//! [`Client`] and [`Api`]: requests to one API server.

informer_runtime::async_client!();
