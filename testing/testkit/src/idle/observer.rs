//! [`Observer`]: what a wait for idle controllers needs to know about either server.

use crate::cluster::{Backend, Cluster};
use crate::error::Error;
use crate::real::{Activity, Real};
use crate::state::{self, State};
use informer_core::Resource;
use informer_runtime::informers::factory::FactoryCore;
use informer_runtime::operators::testing::{Probe, Progress};
use informer_sim::Server;
use regex_lite::Regex;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// Each variant remembers what had been written when the wait began.
pub(super) enum Observer<'a> {
    Simulated { cluster: &'a Cluster, from: u64 },
    Real { real: &'a Real, from: BTreeMap<String, usize> },
}

/// The server's objects without versions and timestamps.
#[derive(PartialEq)]
pub(super) enum Contents {
    Simulated(State),
    Real(Vec<Value>),
}

impl<'a> Observer<'a> {
    pub(super) fn new(cluster: &'a Cluster) -> Self {
        match &cluster.backend {
            Backend::Simulated(_) => Observer::Simulated { cluster, from: cluster.server(|server| server.version()) },
            Backend::Real(real) => Observer::Real { real, from: real.gateway.writes() },
        }
    }

    /// A number that changes with every write; `None` while one is in flight.
    pub(super) fn version(&self) -> Option<u64> {
        match self {
            Observer::Simulated { cluster, .. } => Some(cluster.server(|server| server.version())),
            Observer::Real { real, .. } => real.gateway.activity(),
        }
    }

    /// What the cluster's own controllers are doing. `None` on the simulator, which collects garbage as part of each write.
    pub(super) fn activity(&self) -> Result<Option<Activity>, Error> {
        match self {
            Observer::Simulated { .. } => Ok(None),
            Observer::Real { real, .. } => real.activity().map(Some),
        }
    }

    /// True if an informer that has reported this progress has every change up to [`version`](Self::version).
    pub(super) fn is_current(
        &self,
        informer: &Probe,
        resource: &Resource,
        progress: &Progress,
        version: Option<u64>,
        factory: &FactoryCore,
    ) -> Result<bool, Error> {
        let cluster = match self {
            Observer::Simulated { cluster, .. } => cluster,
            Observer::Real { real, .. } => return real.is_current(informer, progress.installed, factory.config()),
        };
        cluster.server(|server| {
            let id = |it: &Resource| (it.api_version(), it.plural.clone());
            if !server.resources().any(|it| it.plural == resource.plural && id(it) == id(resource)) {
                let is_known = progress.installed.map(|installed| !installed);
                return is_known.ok_or_else(|| Error::Setup(format!("{resource} is watched but not served")));
            }
            let is_current = progress.installed != Some(false)
                && Some(progress.version.parse().unwrap_or(0)) >= server.held_at(resource).or(version);
            if !is_current {
                // Without a bookmark, an informer cannot know that the newest writes do not concern it.
                server.send_bookmarks();
            }
            Ok(is_current)
        })
    }

    pub(super) fn holds_any(&self, resources: &[Resource]) -> bool {
        let Observer::Simulated { cluster, .. } = self else { return false };
        cluster.server(|server| resources.iter().any(|resource| server.held_at(resource).is_some()))
    }

    pub(super) fn state(&self) -> Result<Contents, Error> {
        match self {
            Observer::Simulated { cluster, .. } => Ok(Contents::Simulated(cluster.server(|it| state::capture(it).0))),
            Observer::Real { real, .. } => {
                let mut objects: Vec<Value> = real.written_objects()?.into_iter().map(|(_, object)| object).collect();
                objects.iter_mut().for_each(mask);
                Ok(Contents::Real(objects))
            }
        }
    }

    pub(super) fn check_writes(&self, limit: usize) -> Result<(), Error> {
        let counts = match self {
            Observer::Simulated { cluster, from } => {
                cluster.server(|server| (server.version() - from > limit as u64).then(|| changes(server, *from)))
            }
            Observer::Real { real, from } => {
                let mut counts = real.gateway.writes();
                counts.iter_mut().for_each(|(object, count)| *count -= from.get(object).unwrap_or(&0));
                (counts.values().sum::<usize>() > limit).then_some(counts)
            }
        };
        let Some(counts) = counts else { return Ok(()) };
        let (object, writes) = counts.into_iter().max_by_key(|(_, writes)| *writes).unwrap_or_default();
        Err(Error::NeverSettles { object, writes })
    }
}

fn changes(server: &Server, from: u64) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for resource in state::resources(server) {
        for object in server.changes_after(resource, from).into_iter().filter_map(|it| it.1.or(it.2)) {
            *counts.entry(format!("{resource} {}", object.key())).or_default() += 1;
        }
    }
    counts
}

/// Removes what changes with every write of a periodic reconcile.
fn mask(value: &mut Value) {
    // RFC 3339, or Unix time in seconds down to nanoseconds.
    const PATTERN: &str = r"\d{4}-\d\d-\d\dT[\d:.]+(?:Z|[+-][\d:]+)|\b[12]\d{9}(?:\d{3}){0,3}(?:\.\d+)?\b";
    static TIME: LazyLock<Regex> = LazyLock::new(|| Regex::new(PATTERN).expect("the pattern is valid"));
    match value {
        Value::Object(fields) => {
            fields.retain(|name, _| {
                !["uid", "resourceVersion", "generation", "observedGeneration", "managedFields"].contains(&&**name)
            });
            fields.values_mut().for_each(mask);
        }
        Value::Array(items) => items.iter_mut().for_each(mask),
        Value::String(text) => *text = TIME.replace_all(text, "<time>").into(),
        Value::Number(number) if TIME.is_match(&number.to_string()) => *value = "<time>".into(),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
