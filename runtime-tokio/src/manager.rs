//! [`Manager`]: runs an operator until SIGTERM.

informer_runtime::manager!(async);
