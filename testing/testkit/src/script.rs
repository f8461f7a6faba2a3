//! [`Script`]: the changes that a test has made to a cluster, so that [`Cluster::check`] can repeat them.

use crate::cluster::Cluster;
use crate::error::Error;
use crate::fixtures::Fixture;
use crate::objects::text;
use serde_json::Value;
use std::fmt;

/// A test with more changes than this is not repeated.
pub(crate) const MAX_CHANGES: usize = 1_000;

/// The changes, grouped by the waits between them.
#[derive(Clone, Default)]
pub(crate) struct Script {
    finished: Vec<Vec<Change>>,
    current: Vec<Change>,
    count: usize,
}

/// One successful call of a [`Cluster`].
#[derive(Clone)]
pub(crate) enum Change {
    Apply(Vec<Fixture>),
    Patch { resource: String, name: String, patch: Value },
    Delete { resource: String, name: String },
}

impl Script {
    pub(crate) fn add(&mut self, change: Change) {
        self.count += 1;
        if self.count <= MAX_CHANGES {
            self.current.push(change);
        }
    }

    /// Call it when the controllers are idle.
    pub(crate) fn end_step(&mut self) {
        if !self.current.is_empty() {
            self.finished.push(std::mem::take(&mut self.current));
        }
    }

    /// The finished steps; `None` if there were too many changes.
    pub(crate) fn steps(&self) -> Option<Vec<Vec<Change>>> {
        (self.count <= MAX_CHANGES).then(|| self.finished.clone())
    }
}

impl Change {
    pub(crate) fn repeat(&self, cluster: &Cluster) -> Result<(), Error> {
        match self {
            Change::Apply(fixtures) => cluster.apply_fixtures(fixtures.clone()),
            Change::Patch { resource, name, patch } => cluster.patch(resource, name, patch),
            Change::Delete { resource, name } => cluster.delete(resource, name),
        }
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Change::Apply(fixtures) => match &fixtures[..] {
                [Fixture { object, .. }] => {
                    write!(f, "apply {} {}", text(object, "/kind"), text(object, "/metadata/name"))
                }
                _ => write!(f, "apply {} objects", fixtures.len()),
            },
            Change::Patch { resource, name, .. } => write!(f, "patch {resource} {name}"),
            Change::Delete { resource, name } => write!(f, "delete {resource} {name}"),
        }
    }
}

/// The changes are left out, because they may hold Secrets.
impl fmt::Debug for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Script").field("count", &self.count).finish_non_exhaustive()
    }
}
