//! [`Controller`]: reconciles enqueued keys in worker tasks.

informer_runtime::async_controller!();
