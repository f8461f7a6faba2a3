//! [`RunningInformer`]: one informer without a factory.
//!
//! The macro is in `runtime/src/adapters/wrappers/standalone.rs`, and is shared by all adapters.

informer_runtime::running_informer!(AsyncListerWatcher, async await);
