//! API discovery: which resources a server has, and which one a name refers to.

mod documents;
mod requests;
mod resolve;
#[cfg(test)]
mod tests;

pub use requests::DiscoveryRequests;
pub use resolve::ResolveError;

use informer_core::{Escaped, Resource};
use std::collections::HashSet;
use std::fmt;

/// The resources that a server had when `Client::discover` was called.
#[derive(Clone, Debug)]
#[doc(alias = "RESTMapper", alias = "DiscoveryClient")]
pub struct Discovery {
    resources: Vec<ApiResource>,
    failures: Vec<DiscoveryFailure>,
}

impl Discovery {
    /// Every resource in every version. Groups, and the versions of each group, are in the server's order of preference.
    pub fn resources(&self) -> &[ApiResource] {
        &self.resources
    }

    /// Every resource once, in the most preferred version that has it, as `kubectl api-resources` lists them.
    #[doc(alias = "ServerPreferredResources")]
    pub fn preferred(&self) -> impl Iterator<Item = &ApiResource> {
        let mut seen = HashSet::new();
        self.resources.iter().filter(move |found| seen.insert((&found.resource.group, &found.resource.plural)))
    }

    /// The API versions whose resources are missing, for example because their aggregated server is down.
    pub fn failures(&self) -> &[DiscoveryFailure] {
        &self.failures
    }
}

/// One resource in one version, as the server describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ApiResource {
    /// The group, version, plural, kind and scope, for `InformerSpec::of` and `Client::api_of`.
    pub resource: Resource,
    /// The singular name, such as `deployment`. Old servers leave it empty.
    pub singular: String,
    /// Abbreviations, such as `deploy`.
    pub short_names: Vec<String>,
    /// The verbs that the resource supports, regardless of the caller's permissions.
    pub verbs: Vec<String>,
    /// The names of its subresources, such as `status` and `scale`.
    pub subresources: Vec<String>,
    /// The sets of resources that it belongs to, such as `all`.
    pub categories: Vec<String>,
}

impl ApiResource {
    /// True if the resource supports `verb`, such as `"watch"`.
    pub fn supports(&self, verb: &str) -> bool {
        self.verbs.iter().any(|supported| supported == verb)
    }
}

/// An API version whose resources could not be discovered.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
#[doc(alias = "ErrGroupDiscoveryFailed")]
pub struct DiscoveryFailure {
    /// The API group; empty for the core group.
    pub group: String,
    /// The version within the group.
    pub version: String,
    /// What went wrong.
    pub message: String,
}

impl fmt::Display for DiscoveryFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let DiscoveryFailure { group, version, message } = self;
        let slash = if group.is_empty() { "" } else { "/" };
        Escaped::write(f, |f| write!(f, "discovery of {group}{slash}{version} failed: {message}"))
    }
}
