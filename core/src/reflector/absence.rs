//! [`Proof`]: the requests that show whether a resource that responds with 404 is not installed.
//!
//! A 404 alone can come from a proxy, or mean that the objects are served in another version.
//!
//! ```text
//! GET /apis ──► GET each version of the group ── nothing cached ──► not installed
//!                 └── objects cached ──► GET the CRD ── 404 ──────► not installed, and its objects were deleted
//!                                                    └─ 403 ──────► not installed; the objects may still exist
//! ```
//!
//! The informer's own version is always requested. While kube-apiserver starts, `/apis` can be incomplete, but a path that
//! is not known yet gets 503.

use super::failure::{Fault, reason};
use crate::object::Resource;
use crate::selector::is_subdomain;
use crate::wire::{Status, excerpt};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use serde::Deserialize;

/// Bounds the requests of one proof. Large groups have about five versions.
const MAX_VERSIONS: usize = 64;

pub(super) struct Proof {
    /// The current request is last.
    steps: Vec<Step>,
    has_objects: bool,
}

enum Step {
    Groups,
    Version { name: String, is_listed: bool },
    Definition,
}

pub(super) enum Finding {
    /// Send the next request.
    Continue,
    NotInstalled(Objects),
    /// The server knows the resource, or contradicts itself. That is normal for a moment while a CRD comes or goes.
    Known(String),
    Failed(Fault),
}

/// What became of the cached objects.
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

impl Proof {
    pub(super) fn new(has_objects: bool) -> Self {
        Proof { steps: alloc::vec![Step::Groups], has_objects }
    }

    /// The path to request next.
    pub(super) fn path(&self, resource: &Resource) -> String {
        match self.steps.last().expect("a finished proof is dropped") {
            Step::Groups => "/apis".into(),
            Step::Version { name, .. } if resource.group.is_empty() => format!("/api/{name}"),
            Step::Version { name, .. } => format!("/apis/{}/{name}", resource.group),
            Step::Definition => format!("/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{resource}"),
        }
    }

    /// Takes the response to the request for [`path`](Self::path).
    pub(super) fn record(&mut self, resource: &Resource, response: Result<&[u8], &Status>) -> Finding {
        let path = self.path(resource);
        let unreadable =
            |what: &str| Finding::Failed(Fault::new(reason::UNDECODABLE, format_args!("GET {path}: {what}")));
        let parse = |body, kind| serde_json::from_slice::<Document>(body).ok().filter(|document| document.kind == kind);
        match (self.steps.pop().expect("a finished proof is dropped"), response) {
            (Step::Groups, Ok(body)) => {
                let Some(document) = parse(body, "APIGroupList") else { return unreadable("not an APIGroupList") };
                let groups = document.groups.into_iter().flatten().filter(|group| group.name == resource.group);
                let listed: Vec<_> = groups.flat_map(|group| group.versions).flatten().map(|one| one.version).collect();
                if listed.len() > MAX_VERSIONS || !listed.iter().all(|name| is_subdomain(name)) {
                    return unreadable("the group has too many versions, or an invalid one");
                }
                let is_listed = listed.iter().any(|name| *name == resource.version);
                let others = listed.into_iter().filter(|name| *name != resource.version);
                self.steps.extend(self.has_objects.then_some(Step::Definition));
                self.steps.extend(others.map(|name| Step::Version { name, is_listed: true }));
                self.steps.push(Step::Version { name: resource.version.as_ref().into(), is_listed });
            }
            (Step::Version { .. }, Ok(body)) => {
                let Some(document) = parse(body, "APIResourceList") else {
                    return unreadable("not an APIResourceList");
                };
                let has_kind = |entry: &Entry| !entry.kind.is_empty() && entry.kind == resource.kind;
                let is_ours =
                    |entry: &Entry| entry.name == resource.plural || (has_kind(entry) && !entry.name.contains('/'));
                if let Some(entry) = document.resources.into_iter().flatten().find(is_ours) {
                    return Finding::Known(format!("discovery lists it as {path}/{}", excerpt(entry.name.as_bytes())));
                }
            }
            (Step::Version { is_listed: false, .. }, Err(Status { code: 404, .. })) => {}
            (Step::Version { is_listed: true, .. }, Err(Status { code: 404, .. })) => {
                return Finding::Known(format!("discovery lists {path}, which is not found"));
            }
            (Step::Definition, Ok(_)) => {
                return Finding::Known("its CustomResourceDefinition exists, but does not serve it".into());
            }
            (Step::Definition, Err(status)) if status.is_missing(&format!("{resource}")) => {
                return Finding::NotInstalled(Objects::Deleted);
            }
            (Step::Definition, Err(Status { code: 403, .. })) => return Finding::NotInstalled(Objects::Unknown),
            (Step::Groups | Step::Version { .. } | Step::Definition, Err(status)) => {
                let message = format!("cannot tell whether it is installed: GET {path}: {}", status.message);
                return Finding::Failed(Fault { message, ..Fault::status(status) });
            }
        }
        if self.steps.is_empty() { Finding::NotInstalled(Objects::None) } else { Finding::Continue }
    }
}
