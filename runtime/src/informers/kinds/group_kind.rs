//! [`GroupKind`]: the name of a kind in all of its versions.

use informer_core::{Escaped, Resource};
use std::fmt;
use std::sync::Arc;

/// A kind and its API group, without a version. It prints as `Deployment.apps`, and is cheap to clone.
///
/// ```
/// # mod informer_tokio { pub use informer_runtime::informers::kinds; }
/// use informer_tokio::kinds::GroupKind;
///
/// // As in an owner reference, whose version may no longer be served.
/// assert_eq!(GroupKind::of("apps/v1beta2", "Deployment"), GroupKind::new("apps", "Deployment"));
/// assert_eq!(GroupKind::of("v1", "Pod").to_string(), "Pod");
/// ```
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GroupKind(Arc<Names>);

#[derive(PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Names {
    group: String,
    kind: String,
}

impl GroupKind {
    /// The core group is the empty string.
    pub fn new(group: &str, kind: &str) -> Self {
        GroupKind(Arc::new(Names { group: group.into(), kind: kind.into() }))
    }

    /// The kind of an object or an owner reference that has this `apiVersion` and `kind`.
    pub fn of(api_version: &str, kind: &str) -> Self {
        GroupKind::new(api_version.split_once('/').map_or("", |(group, _)| group), kind)
    }

    /// The API group; empty for the core group.
    pub fn group(&self) -> &str {
        &self.0.group
    }

    /// The kind, such as `Deployment`.
    pub fn kind(&self) -> &str {
        &self.0.kind
    }
}

impl From<&Resource> for GroupKind {
    fn from(resource: &Resource) -> Self {
        GroupKind::new(&resource.group, &resource.kind)
    }
}

impl fmt::Display for GroupKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let dot = if self.group().is_empty() { "" } else { "." };
        Escaped::write(f, |f| write!(f, "{}{dot}{}", self.kind(), self.group()))
    }
}

informer_core::debug_is_display!(GroupKind);
