//! Resources with several API versions.
//!
//! Each version has its own table, so lists, watches and selectors need no conversion. The table of the storage version
//! has the objects themselves, and the others are views of it. A write to any of them is converted to the storage
//! version, and from there to every view, all under one resource version.

use super::prepare::parse;
use super::{Server, WatchEnd, route};
use crate::definition::Definition;
use crate::kinds::{self, autoscaler};
use crate::object::{Draft, StoredObject};
use crate::schema::normalize::{fill_defaults, prune};
use crate::shape::Shape;
use crate::status::Status;
use crate::table::Table;
use informer_core::Key;
use serde_json::Value;
use std::sync::Arc;

impl Server {
    /// The table that stores the objects that table `at` shows.
    pub(super) fn storage_of(&self, at: usize) -> usize {
        self.tables[at].view_of.unwrap_or(at)
    }

    /// Fails for a version that only a conversion webhook could serve.
    pub(super) fn check_convertible(&self, at: usize) -> Result<(), Status> {
        let Table { resource, shape, .. } = &self.tables[at];
        if !shape.needs_webhook {
            return Ok(());
        }
        let version = &resource.version;
        let stored = &self.tables[self.storage_of(at)].resource.version;
        Err(Status::not_simulated(format_args!("webhook conversion of {resource} between {version} and {stored}")))
    }

    /// Writes an object of table `at`, or its deletion, in every version. Returns it as `at` shows it.
    pub(super) fn commit_versions(
        &mut self,
        at: usize,
        key: &Key,
        new: Option<StoredObject>,
    ) -> Option<Arc<StoredObject>> {
        let storage = self.storage_of(at);
        let new = if at == storage { new } else { new.map(|object| self.convert(&object, storage)) };
        self.track_owners(storage, key, new.as_ref());
        let stored = self.append(storage, key, new);
        for view in self.tables[storage].views.clone() {
            let converted = stored.as_ref().map(|object| self.convert(object, view));
            self.append(view, key, converted);
        }
        if at == storage { stored } else { self.tables[at].get(key.as_str()).cloned() }
    }

    /// An object of another version, as table `to` has it. As on a real server, a custom resource loses the fields that
    /// the version does not declare, and gets the defaults of the storage version only.
    fn convert(&self, object: &StoredObject, to: usize) -> StoredObject {
        let Table { shape, view_of, .. } = &self.tables[to];
        // `Server::put` can store an object that nests too deeply to parse. It passes unchanged.
        let text = serde_json::from_str(object.json()).ok().map(|mut value: Value| {
            match shape.builtin_name() {
                "autoscaling.HorizontalPodAutoscaler" => autoscaler::to_v1(&mut value),
                "autoscaling/v2.HorizontalPodAutoscaler" => {
                    let stored = self.tables[to].get(object.key().as_str());
                    let stored = stored.and_then(|stored| serde_json::from_str(stored.json()).ok());
                    autoscaler::to_v2(&mut value, &stored.unwrap_or_default());
                }
                _ => {}
            }
            prune(&mut value, shape.schema(), "", !shape.custom, &mut Vec::new());
            if !shape.custom {
                kinds::status::fill_zeros(&mut value, shape.schema());
            } else if view_of.is_none() {
                fill_defaults(&mut value, shape.schema());
            }
            value.to_string()
        });
        let draft = Draft::read(text.as_deref().unwrap_or(object.json())).expect("stored objects are JSON");
        draft.finish(shape, object.version())
    }

    /// Serves exactly the versions of a new or changed definition. `previous` is its storage table so far.
    pub(super) fn serve_versions(&mut self, definition: Definition, previous: Option<usize>) {
        let mut objects = previous.map(|at| Arc::clone(self.tables[at].objects())).unwrap_or_default();
        let mut unused = previous.map(|at| self.versions_of(at)).unwrap_or_default();
        let old_shape = previous.map(|at| self.tables[at].shape.clone());
        let mut tables = Vec::new();
        for version in definition.versions {
            let path = route::of(&version.resource.group, &version.resource.version, &version.resource.plural);
            let kept = unused.iter().position(|&at| {
                let table = &self.tables[at];
                table.resource == version.resource && table.shape.needs_webhook == version.shape.needs_webhook
            });
            let at = if let Some(at) = kept.map(|position| unused.remove(position)) {
                self.tables[at].reshape(version.shape, version.status_subresource);
                at
            } else {
                self.tables.push(Table::new(version.resource, version.shape, version.status_subresource, self.version));
                self.tables.len() - 1
            };
            if version.served {
                self.routes.insert(path, at);
            } else {
                self.unroute(at);
            }
            tables.push(at);
        }
        let storage = tables[0];
        for table in &mut self.tables {
            if previous.is_some() && table.view_of == previous {
                table.view_of = Some(storage);
            }
        }
        for &at in tables.iter().chain(&unused) {
            self.tables[at].view_of = (at != storage).then_some(storage);
            self.tables[at].views = Vec::new();
        }
        for at in unused {
            self.drop_table(at);
        }
        tables.retain(|&at| !self.tables[at].shape.needs_webhook);
        if let Some(old_shape) = old_shape.filter(|_| previous == Some(storage)) {
            self.hide_undeclared_fields(storage, &old_shape);
            objects = Arc::clone(self.tables[storage].objects());
        }
        for &at in tables.iter().filter(|&&at| Some(at) != previous) {
            let converted: Vec<_> = objects.values().map(|object| Arc::new(self.convert(object, at))).collect();
            self.tables[at].load(converted);
        }
        self.tables[storage].views = tables.split_off(1);
        if previous.is_some_and(|at| at != storage) && self.collector.is_some() {
            self.index_owners();
        }
    }

    /// Prunes the objects of a storage table by its changed schema, and keeps their versions. A real server does that at
    /// each read, so a field that is declared again comes back, unless its object was written in between.
    fn hide_undeclared_fields(&mut self, storage: usize, old_shape: &Shape) {
        let table = &mut self.tables[storage];
        let earlier = std::mem::take(&mut table.unpruned);
        let mut shown = Vec::new();
        for (key, object) in Arc::clone(table.objects()).iter() {
            let written = earlier.get(key).filter(|it| it.version() == object.version()).unwrap_or(object);
            // Only `Server::put` stores a field that is undeclared already, and its object stays as it was given.
            let text = pruned(written, &table.shape).filter(|_| pruned(object, old_shape).is_none());
            if text.is_some() {
                table.unpruned.insert(key.clone(), Arc::clone(written));
            }
            let draft = Draft::read(text.as_deref().unwrap_or(written.json())).expect("stored objects are JSON");
            shown.push(Arc::new(draft.finish(&table.shape, object.version())));
        }
        table.load(shown);
    }

    /// The tables of all versions of a resource, from that of its storage version.
    pub(super) fn versions_of(&self, storage: usize) -> Vec<usize> {
        (0..self.tables.len()).filter(|&at| !self.tables[at].gone && self.storage_of(at) == storage).collect()
    }

    /// Stops serving a table, and frees its objects when its watches have ended.
    pub(super) fn drop_table(&mut self, at: usize) {
        self.unroute(at);
        self.tables[at].gone = true;
        if self.tables[at].watches.is_empty() {
            self.tables[at].clear();
        }
    }

    fn unroute(&mut self, at: usize) {
        self.routes.retain(|_, table| *table != at);
        for id in self.tables[at].watches.clone() {
            self.end_watch(id, WatchEnd::Clean);
        }
    }
}

/// The JSON of `object` without the fields that `shape` does not declare, or `None` if it has no such field.
fn pruned(object: &StoredObject, shape: &Shape) -> Option<String> {
    let mut value = parse(object.json().as_bytes()).ok()?;
    let mut unknown = Vec::new();
    prune(&mut value, shape.schema(), "", false, &mut unknown);
    (!unknown.is_empty()).then(|| value.to_string())
}
