//! Decides, without IO, which requests discovery sends.
//!
//! ```text
//! GET /api, GET /apis ── aggregated response ──► done
//!                     └─ legacy response ──────► one GET for each version of each group
//! ```

use super::documents::{Entry, ResourceList, Root, is_name, resources};
use super::{Discovery, DiscoveryFailure};
use crate::base::error::Error;
use crate::client::api::{ApiRequest, Operation};
use informer_core::wire::Verb;

/// A server responds in the first of these formats that it supports.
const AGGREGATED_OR_LEGACY: &str = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList,\
    application/json;g=apidiscovery.k8s.io;v=v2beta1;as=APIGroupDiscoveryList,application/json";

/// Bounds the requests that one legacy response can cause. The largest clusters have several hundred API versions.
const MAX_LEGACY_VERSIONS: usize = 2_000;

/// A discovery in progress. Execute [`operation`](Self::operation) and pass the result to [`record`](Self::record), until
/// there is no operation left.
pub struct DiscoveryRequests {
    /// The next request is last.
    pending: Vec<Pending>,
    found: Discovery,
}

/// A discovery request whose response is still needed.
enum Pending {
    Root { path: &'static str, aggregated: bool },
    Version { group: String, version: String },
}

impl Default for DiscoveryRequests {
    fn default() -> Self {
        let pending = ["/apis", "/api"].map(|path| Pending::Root { path, aggregated: true }).into();
        DiscoveryRequests { pending, found: Discovery { resources: Vec::new(), failures: Vec::new() } }
    }
}

impl DiscoveryRequests {
    /// The next request, or `None` if discovery is complete.
    pub fn operation(&self) -> Option<Operation<Vec<u8>>> {
        let request = self.pending.last()?.request();
        Some(Operation { request, decode: |request, code, body| request.read(code, body).map(<[u8]>::to_vec) })
    }

    /// Takes the result of the current operation. Fails only if the list of groups cannot be read.
    pub fn record(&mut self, result: Result<Vec<u8>, Error>) -> Result<(), Error> {
        let pending = self.pending.pop().expect("record follows operation");
        let request = pending.request();
        let code = if let Err(Error::Api(error)) = &result { error.status.code } else { 0 };
        match pending {
            Pending::Root { path, aggregated: true } if code == 406 => {
                self.pending.push(Pending::Root { path, aggregated: false });
            }
            // A server may have only the core group, or only named groups.
            Pending::Root { path, .. } if code == 404 && (path == "/api" || !self.found.resources.is_empty()) => {}
            Pending::Root { .. } => self.add_groups(request.read_json(200, &result?)?),
            Pending::Version { group, version } => match result.and_then(|body| request.read_json(200, &body)) {
                Ok(ResourceList { resources }) => self.add_resources(&group, &version, resources),
                Err(error) => self.fail(&group, &version, &error.to_string()),
            },
        }
        Ok(())
    }

    /// The result.
    pub fn finish(self) -> Discovery {
        self.found
    }

    /// Records the resources of an aggregated document, and queues a request for each version in a legacy one.
    fn add_groups(&mut self, root: Root) {
        for group in root.items.into_iter().flatten() {
            let name = &group.metadata.name;
            for version in group.versions.into_iter().flatten() {
                if version.freshness.as_deref() == Some("Stale") {
                    self.fail(name, &version.version, "its API service is unavailable");
                } else if self.check_names(name, &version.version) {
                    self.add_resources(name, &version.version, version.resources);
                }
            }
        }
        let first_legacy = self.pending.len();
        for version in root.versions.into_iter().flatten() {
            self.request_version("", version);
        }
        for group in root.groups.into_iter().flatten() {
            let mut versions = group.versions.unwrap_or_default();
            versions.sort_by_key(|version| Some(version) != group.preferred_version.as_ref());
            for version in versions {
                self.request_version(&group.name, version.version);
            }
        }
        self.pending[first_legacy..].reverse();
    }

    fn request_version(&mut self, group: &str, version: String) {
        if self.pending.len() >= MAX_LEGACY_VERSIONS {
            self.fail(group, &version, &format!("the server has more than {MAX_LEGACY_VERSIONS} API versions"));
        } else if self.check_names(group, &version) {
            self.pending.push(Pending::Version { group: group.into(), version });
        }
    }

    fn check_names(&mut self, group: &str, version: &str) -> bool {
        let is_valid = (group.is_empty() || is_name(group)) && is_name(version);
        if !is_valid {
            self.fail(group, version, "the name of the group or version is invalid");
        }
        is_valid
    }

    fn add_resources(&mut self, group: &str, version: &str, entries: Option<Vec<Entry>>) {
        self.found.resources.extend(resources(group, version, entries.unwrap_or_default()));
    }

    fn fail(&mut self, group: &str, version: &str, message: &str) {
        self.found.failures.push(DiscoveryFailure {
            group: group.into(),
            version: version.into(),
            message: message.into(),
        });
    }
}

impl Pending {
    fn request(&self) -> ApiRequest {
        let path = match self {
            Pending::Root { path, .. } => (*path).into(),
            Pending::Version { group, version } if group.is_empty() => format!("/api/{version}"),
            Pending::Version { group, version } => format!("/apis/{group}/{version}"),
        };
        let mut request = ApiRequest::raw(Verb::Get, path);
        if let Pending::Root { aggregated: true, .. } = self {
            request.accept = AGGREGATED_OR_LEGACY;
        }
        request
    }
}
