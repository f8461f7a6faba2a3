//! [`InstallCheck`]: the requests that show whether a resource that responds with 404 is not installed.
//!
//! A 404 alone can come from a proxy, or mean that the objects are served in another version.
//!
//! ```text
//! GET /apis ──► GET each version of the group ── nothing cached ──► not installed
//!                 └── objects cached ──► GET the CRD ── 404 ──────► not installed, and its objects were deleted
//!                                                    └─ 403 ──────► not installed; the objects may still exist
//! ```
//!
//! A built-in kind has no CRD, and its objects stay in storage while its API is switched off. So they may still exist too.
//!
//! The informer's own version is always requested. While kube-apiserver starts, `/apis` can be incomplete, but a path that
//! is not known yet gets 503.

use super::failure::{Fault, reason};
use crate::object::Resource;
use crate::object::resource::is_built_in_group;
use crate::selector::is_subdomain;
use crate::wire::{Status, excerpt};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde::Deserialize;

/// Bounds the requests of one check. Large groups have about five versions.
const MAX_VERSIONS: usize = 64;

/// A check in progress of whether a resource is installed.
pub(super) struct InstallCheck {
    /// The current request is last.
    steps: Vec<InstallRequest>,
    has_objects: bool,
    /// The discovery document that an installation would change, as far as the responses so far show.
    sentinel: Sentinel,
}

/// The discovery document that changes when the resource is installed.
#[derive(Clone)]
pub(super) enum Sentinel {
    /// `/apis`, which listed these versions of the group.
    Groups(Vec<String>),
    /// The resource's own version of its group, which exists and has other resources.
    Version,
}

/// One request of an [`InstallCheck`].
enum InstallRequest {
    Groups,
    Version {
        name: String,
        is_listed: bool,
    },
    Definition,
    /// The only step of a poll, which cannot confirm an absence.
    Poll,
}

/// What the responses so far show.
pub(super) enum Finding {
    /// Send the next request.
    Continue,
    NotInstalled(Objects),
    /// The server knows the resource, or contradicts itself. That is normal for a moment while a CRD comes or goes.
    Known(String),
    Failed(Fault),
}

/// What the check shows about the cached objects.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Objects {
    None,
    Deleted,
    Unknown,
}

/// An `APIGroupList` or `APIResourceList`. Go may encode an empty list as null.
#[derive(Deserialize)]
struct Document {
    kind: String,
    groups: Option<Vec<Group>>,
    resources: Option<Vec<Entry>>,
}

#[derive(Deserialize)]
struct Group {
    name: String,
    versions: Option<Vec<GroupVersion>>,
}

#[derive(Deserialize)]
struct GroupVersion {
    version: String,
}

#[derive(Deserialize)]
struct Entry {
    name: String,
    #[serde(default)]
    kind: String,
}

impl InstallCheck {
    pub(super) fn new(has_objects: bool) -> Self {
        InstallCheck { steps: alloc::vec![InstallRequest::Groups], has_objects, sentinel: Sentinel::Groups(Vec::new()) }
    }

    /// Requests only the document of `sentinel`.
    pub(super) fn poll(sentinel: Sentinel) -> Self {
        InstallCheck { steps: alloc::vec![InstallRequest::Poll], has_objects: false, sentinel }
    }

    pub(super) fn is_poll(&self) -> bool {
        matches!(self.steps.last(), Some(InstallRequest::Poll))
    }

    pub(super) fn reads_definition(&self) -> bool {
        matches!(self.steps.last(), Some(InstallRequest::Definition))
    }

    pub(super) fn into_sentinel(self) -> Sentinel {
        self.sentinel
    }

    /// The path to request next.
    pub(super) fn path(&self, resource: &Resource) -> String {
        match self.steps.last().expect("a finished check is dropped") {
            InstallRequest::Groups => "/apis".into(),
            InstallRequest::Version { name, .. } => version_path(resource, name),
            InstallRequest::Poll => self.sentinel.path(resource),
            InstallRequest::Definition => format!("/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{resource}"),
        }
    }

    /// Takes the response to the request for [`path`](Self::path).
    pub(super) fn record(&mut self, resource: &Resource, response: Result<&[u8], &Status>) -> Finding {
        let path = self.path(resource);
        let unreadable =
            |what: &str| Finding::Failed(Fault::new(reason::UNDECODABLE, format_args!("GET {path}: {what}")));
        match (self.steps.pop().expect("a finished check is dropped"), response) {
            (InstallRequest::Groups, Ok(body)) => {
                let Some(listed) = listed_versions(body, resource) else { return unreadable("not an APIGroupList") };
                if listed.len() > MAX_VERSIONS || !listed.iter().all(|name| is_subdomain(name)) {
                    return unreadable("the group has too many versions, or an invalid one");
                }
                self.sentinel = Sentinel::Groups(listed.clone());
                let is_listed = listed.iter().any(|name| *name == resource.version);
                let others = listed.into_iter().filter(|name| *name != resource.version);
                let needs_proof = self.has_objects && !is_built_in_group(&resource.group);
                self.steps.extend(needs_proof.then_some(InstallRequest::Definition));
                self.steps.extend(others.map(|name| InstallRequest::Version { name, is_listed: true }));
                self.steps.push(InstallRequest::Version { name: resource.version.as_ref().into(), is_listed });
            }
            (InstallRequest::Version { name, .. }, Ok(body)) => {
                let Some(entries) = listed_resources(body) else { return unreadable("not an APIResourceList") };
                if let Some(entry) = entries.iter().find(|entry| entry.is(resource)) {
                    return Finding::Known(format!("discovery lists it as {path}/{}", excerpt(entry.name.as_bytes())));
                }
                if name == resource.version {
                    self.sentinel = Sentinel::Version;
                }
            }
            (InstallRequest::Poll, _) => unreachable!("the response to a poll is not recorded"),
            (InstallRequest::Version { is_listed: false, .. }, Err(Status { code: 404, .. })) => {}
            (InstallRequest::Version { is_listed: true, .. }, Err(Status { code: 404, .. })) => {
                return Finding::Known(format!("discovery lists {path}, which is not found"));
            }
            (InstallRequest::Definition, Ok(_)) => {
                return Finding::Known("its CustomResourceDefinition exists, but does not serve it".into());
            }
            (InstallRequest::Definition, Err(status)) if status.is_missing(&format!("{resource}")) => {
                return Finding::NotInstalled(Objects::Deleted);
            }
            (InstallRequest::Definition, Err(Status { code: 403, .. })) => {
                return Finding::NotInstalled(Objects::Unknown);
            }
            (InstallRequest::Groups | InstallRequest::Version { .. } | InstallRequest::Definition, Err(status)) => {
                let message = format!("cannot tell whether it is installed: GET {path}: {}", status.message);
                return Finding::Failed(Fault { message, ..Fault::status(status) });
            }
        }
        if !self.steps.is_empty() {
            return Finding::Continue;
        }
        Finding::NotInstalled(if self.has_objects { Objects::Unknown } else { Objects::None })
    }
}

impl Sentinel {
    pub(super) fn path(&self, resource: &Resource) -> String {
        match self {
            Sentinel::Groups(_) => "/apis".into(),
            Sentinel::Version => version_path(resource, &resource.version),
        }
    }

    /// True if `document` shows that the resource is still not installed.
    pub(super) fn is_unchanged(&self, document: &[u8], resource: &Resource) -> bool {
        match self {
            Sentinel::Groups(versions) => listed_versions(document, resource).as_ref() == Some(versions),
            Sentinel::Version => {
                listed_resources(document).is_some_and(|entries| !entries.iter().any(|entry| entry.is(resource)))
            }
        }
    }
}

impl Entry {
    fn is(&self, resource: &Resource) -> bool {
        let has_kind = !self.kind.is_empty() && self.kind == resource.kind;
        self.name == resource.plural || (has_kind && !self.name.contains('/'))
    }
}

fn version_path(resource: &Resource, version: &str) -> String {
    if resource.group.is_empty() { format!("/api/{version}") } else { format!("/apis/{}/{version}", resource.group) }
}

fn parse(body: &[u8], kind: &str) -> Option<Document> {
    serde_json::from_slice::<Document>(body).ok().filter(|document| document.kind == kind)
}

/// The versions of the resource's group; `None` if `body` is not an `APIGroupList`.
fn listed_versions(body: &[u8], resource: &Resource) -> Option<Vec<String>> {
    let groups = parse(body, "APIGroupList")?.groups.into_iter().flatten();
    let versions = groups.filter(|group| group.name == resource.group).flat_map(|group| group.versions).flatten();
    Some(versions.map(|one| one.version).collect())
}

/// Parses the resources of a discovery document. `None` if `body` is not an `APIResourceList`.
fn listed_resources(body: &[u8]) -> Option<Vec<Entry>> {
    Some(parse(body, "APIResourceList")?.resources.unwrap_or_default())
}
