//! [`Informer`]: a cache with handlers.

informer_runtime::async_informer!();
