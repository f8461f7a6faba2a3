//! [`RunningInformer`]: one informer without a factory.

informer_runtime::running_informer!(AsyncListerWatcher, async await);
