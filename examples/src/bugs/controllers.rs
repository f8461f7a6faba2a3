//! The reconcilers. Each one's bug and fix are at its test of `self.fixed`. Children are minimal, for brevity.

use informer_blocking::Api;
use informer_blocking::prelude::*;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::SystemTime;

type Result<T = (), E = ReconcileError> = std::result::Result<T, E>;

const FINALIZER: &str = "example.com/cleanup";

/// The custom resource that all of the controllers reconcile.
#[derive(Deserialize)]
pub(super) struct Database {
    #[serde(default)]
    metadata: Metadata,
    replicas: usize,
    #[serde(default)]
    status: Value,
}

impl Object for Database {
    type Meta = Metadata;

    fn resource() -> Resource {
        Resource::namespaced("example.com", "v1", "databases", "Database")
    }

    fn metadata(&self) -> &Metadata {
        &self.metadata
    }
}

/// The clients and state of a controller. `fixed` selects the version without the bug.
pub(super) struct Operator {
    fixed: bool,
    databases: Api<Database>,
    pods: Children,
    volumes: Children,
    secrets: Children,
    scaling_down: Mutex<BTreeSet<Key>>,
}

impl Operator {
    pub(super) fn new(client: Client, fixed: bool) -> Self {
        let children =
            |plural, kind, body| Children { api: client.api_of(Resource::namespaced("", "v1", plural, kind)), body };
        Operator {
            fixed,
            databases: client.api(),
            pods: children("pods", "Pod", json!({"spec": {"containers": [{"name": "db", "image": "db"}]}})),
            volumes: children("persistentvolumeclaims", "PersistentVolumeClaim", json!({})),
            secrets: children("secrets", "Secret", json!({})),
            scaling_down: Mutex::default(),
        }
    }

    pub(super) fn cleanup_by_name(&self, db: &Obj<Database>) -> Result {
        let data = child(db, "data");
        let cleanup = || -> Result {
            if !self.fixed {
                return self.volumes.delete(&data);
            }
            // The name may belong to a newer Database by now, so go by uid.
            for volume in self.volumes.owned_by(db)? {
                _ = self.volumes.api.delete(&volume.key(), DeleteOptions::default().with_uid(volume.uid()))?;
            }
            Ok(())
        };
        // Written out, because `reconcile_finalizer` would notice that the cached Database is gone.
        if !db.metadata.is_terminating() {
            let db = found(self.databases.add_finalizer(db, FINALIZER))?;
            return db.map_or(Ok(()), |db| self.volumes.ensure(&data, Some(&db)));
        }
        cleanup()?;
        Ok(self.databases.remove_finalizer(db, FINALIZER)?)
    }

    pub(super) fn phase_in_memory(&self, db: &Obj<Database>) -> Result {
        let Some(db) = &self.current(db)? else { return Ok(()) };
        self.volumes.ensure_replicas(db)?;
        self.pods.ensure_replicas(db)?;
        let mut scaling_down = self.scaling_down.lock().expect("no reconcile panics");
        for pod in self.pods.surplus(db)? {
            scaling_down.insert(pod.clone());
            self.pods.delete(&pod)?;
        }
        // What is left to do must be read from the cluster.
        let volumes = if self.fixed { self.volumes.surplus(db)? } else { scaling_down.iter().cloned().collect() };
        volumes.iter().try_for_each(|volume| self.volumes.delete(volume))?;
        scaling_down.clear();
        Ok(())
    }

    pub(super) fn one_guard_for_two(&self, db: &Obj<Database>) -> Result {
        // Each Secret needs its own check, which `ensure` is.
        if self.fixed || found(self.secrets.api.get(&child(db, "ca")))?.is_none() {
            self.secrets.ensure(&child(db, "ca"), Some(db))?;
            self.secrets.ensure(&child(db, "tls"), Some(db))?;
        }
        Ok(())
    }

    pub(super) fn no_finalizer(&self, db: &Obj<Database>) -> Result {
        let Some(db) = &self.current(db)? else { return Ok(()) };
        // An object in another namespace cannot have the Database as its owner.
        let login = Key::new("monitoring", &db.metadata.name);
        if db.metadata.is_terminating() {
            self.secrets.delete(&login)?;
            return Ok(self.databases.remove_finalizer(db, FINALIZER)?);
        }
        if self.fixed {
            self.databases.add_finalizer(db, FINALIZER)?;
        }
        self.secrets.ensure(&login, None)
    }

    pub(super) fn stale_count(&self, db: &Obj<Database>) -> Result {
        self.volumes.ensure_replicas(db)?;
        for volume in self.volumes.surplus(db)? {
            // Confirm with the server before destroying data.
            if self.fixed && self.current(db)?.is_none_or(|current| current.version() != db.version()) {
                return Err("the cache is out of date".into());
            }
            self.volumes.delete(&volume)?;
        }
        Ok(())
    }

    pub(super) fn generated_name(&self, db: &Obj<Database>) -> Result {
        if self.current(db)?.is_none_or(|db| db.status["migration"] == "started") {
            return Ok(());
        }
        if self.fixed {
            // With a fixed name, a repeated create fails harmlessly.
            self.pods.ensure(&child(db, "migrate"), Some(db))?;
        } else {
            self.pods.create(&db.metadata.namespace, json!({"generateName": child(db, "migrate-").name()}))?;
        }
        self.databases.merge_patch_status(&db.key(), &json!({"status": {"migration": "started"}}))?;
        Ok(())
    }

    pub(super) fn status_loop(&self, db: &Obj<Database>) -> Result {
        // Write the time only when something else changes.
        if !self.fixed || db.status["phase"] != "Ready" {
            let status = json!({"phase": "Ready", "since": format!("{:?}", SystemTime::now())});
            self.databases.merge_patch_status(&db.key(), &json!({"status": status}))?;
        }
        Ok(())
    }

    /// Reads from the server instead of the cache.
    fn current(&self, db: &Obj<Database>) -> Result<Option<Obj<Database>>> {
        Ok(found(self.databases.get(&db.key()))?.and_then(Obj::of))
    }
}

/// The client for one kind of child.
struct Children {
    api: Api<DynamicObject>,
    /// What each child has besides its metadata.
    body: Value,
}

impl Children {
    fn create(&self, namespace: &str, metadata: Value) -> Result<(), Error> {
        let mut object = self.body.clone();
        object["metadata"] = metadata;
        self.api.create(namespace, &object).map(drop)
    }

    fn ensure(&self, key: &Key, owner: Option<&Obj<Database>>) -> Result {
        let owners = Vec::from_iter(owner.map(controller_reference).transpose()?);
        match self.create(key.namespace(), json!({"name": key.name(), "ownerReferences": owners})) {
            Err(error) if !error.is_already_exists() => Err(error.into()),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    fn ensure_replicas(&self, db: &Obj<Database>) -> Result {
        (0..db.replicas).try_for_each(|index| self.ensure(&child(db, index), Some(db)))
    }

    fn owned_by(&self, db: &Obj<Database>) -> Result<Vec<Obj<DynamicObject>>> {
        let all = self.api.list(&db.metadata.namespace, &ListOptions::default())?.items.into_iter();
        let owned = all.filter(|it| it.metadata().owner_references.iter().any(|owner| owner.uid == db.metadata.uid));
        Ok(owned.filter_map(Obj::of).collect())
    }

    fn surplus(&self, db: &Obj<Database>) -> Result<Vec<Key>> {
        let keys = self.owned_by(db)?.into_iter().map(|object| object.key().to_key());
        Ok(keys.filter(|key| (0..db.replicas).all(|index| *key != child(db, index))).collect())
    }

    fn delete(&self, key: &Key) -> Result {
        found(self.api.delete(key, DeleteOptions::default())).map(drop)
    }
}

fn child(db: &Database, suffix: impl std::fmt::Display) -> Key {
    Key::new(&db.metadata.namespace, &format!("{}-{suffix}", db.metadata.name))
}

fn found<T>(result: Result<T, Error>) -> Result<Option<T>> {
    match result {
        Err(error) if error.is_not_found() => Ok(None),
        result => Ok(Some(result?)),
    }
}
