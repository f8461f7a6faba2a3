//! Splits protobuf list and watch responses into items as their bytes arrive.

mod buffer;
pub(super) mod envelope;
pub(super) mod frames;
pub(super) mod list;
#[cfg(all(test, feature = "k8s-openapi"))]
mod tests;
