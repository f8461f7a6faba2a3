//! [`ItemStream`]: a stream of keys that must be acknowledged.

informer_runtime::async_item_stream!();
