//! [`Table`]: the objects of one resource, their change log, and the snapshots for continue tokens.
//!
//! ```text
//!            floor                       last
//!              │   log (bounded)          │
//!   ───────────┼──c──c──c──c──c──c──c──c──┤   objects = everything up to `last`
//!              │                          │
//!    a watch may start anywhere from here on; older ones get 410
//! ```
//!
//! A watch has no queue, only a cursor into the log. Entries that an unpaused watch still needs are kept beyond the
//! bound, so a driver that polls late delays events but loses none.

use crate::message::CallId;
use crate::object::{Draft, StoredObject};
use crate::shape::Shape;
use informer_core::object::{Key, Resource};
use informer_core::selector::{FieldSelector, LabelSelector};
use informer_core::time::{Duration, Time};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::sync::Arc;

pub(crate) type Objects = BTreeMap<Key, Arc<StoredObject>>;

/// Maximum number of snapshots kept for continue tokens, per resource.
const MAX_SNAPSHOTS: usize = 16;

/// How long a snapshot is kept. This is the API server's etcd compaction interval.
const SNAPSHOT_AGE: Duration = Duration::from_secs(300);

/// One write.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    pub(crate) version: u64,
    pub(crate) old: Option<Arc<StoredObject>>,
    pub(crate) new: Option<Arc<StoredObject>>,
}

/// The objects that a list or watch selects.
#[derive(Clone, Debug, Default)]
pub(crate) struct Selection {
    /// Empty for all namespaces.
    pub(crate) namespace: String,
    pub(crate) labels: LabelSelector,
    pub(crate) fields: FieldSelector,
}

impl Selection {
    pub(crate) fn matches(&self, object: &StoredObject, shape: &Shape) -> bool {
        (self.namespace.is_empty() || object.key().namespace() == self.namespace)
            && self.labels.matches_labels(|name| object.label(name))
            && self.fields.matches(|path| Some(object.field(shape, path)))
    }

    pub(crate) fn has_selector(&self) -> bool {
        !self.labels.is_everything() || !self.fields.is_everything()
    }

    /// Returns the event type and object that a watch with this selection receives for `change`. An object that enters
    /// the selection is ADDED, and one that leaves it is DELETED.
    pub(crate) fn event<'a>(&self, change: &'a Change, shape: &Shape) -> Option<(&'static str, &'a StoredObject)> {
        let selected = |object: &'a Option<Arc<StoredObject>>| object.as_deref().filter(|o| self.matches(o, shape));
        match (selected(&change.old), selected(&change.new)) {
            (None, Some(new)) => Some(("ADDED", new)),
            (Some(_), Some(new)) => Some(("MODIFIED", new)),
            // The caller sends the previous content with the version of this change.
            (Some(old), None) => Some(("DELETED", old)),
            (None, None) => None,
        }
    }
}

/// Watches get no change after `version`.
#[derive(Debug)]
pub(crate) struct Hold {
    pub(crate) version: u64,
    /// The state at that version, if new informers must start from it.
    pub(crate) objects: Option<Arc<Objects>>,
}

/// The objects at one version, kept for the continue tokens of a list.
#[derive(Debug)]
struct Snapshot {
    version: u64,
    taken: Time,
    objects: Arc<Objects>,
}

/// The objects of one resource.
#[derive(Debug)]
pub(crate) struct Table {
    pub(crate) resource: Resource,
    pub(crate) shape: Shape,
    pub(crate) status_subresource: bool,
    objects: Arc<Objects>,
    /// The objects of which a changed CRD hides a field, as they were written. An entry counts until its object changes.
    pub(crate) unpruned: Objects,
    log: VecDeque<Change>,
    /// The oldest version from which a watch may start.
    floor: u64,
    /// The oldest version whose state can be listed. It is older than `floor` after a restart, which empties only the
    /// watch cache.
    known: u64,
    /// The version of the newest change removed from the log. A watch with an older cursor would miss changes.
    trimmed: u64,
    last: u64,
    snapshots: VecDeque<Snapshot>,
    pub(crate) watches: BTreeSet<CallId>,
    /// The resource is no longer served. Its data is kept until its watches have ended.
    pub(crate) gone: bool,
    pub(crate) hold: Option<Hold>,
    /// For a version other than the storage version, the table of the storage version.
    pub(crate) view_of: Option<usize>,
    /// The tables that show these objects in other versions.
    pub(crate) views: Vec<usize>,
}

impl Table {
    pub(crate) fn new(resource: Resource, shape: Shape, status_subresource: bool, version: u64) -> Self {
        Table {
            resource,
            shape,
            status_subresource,
            objects: Arc::default(),
            unpruned: Objects::new(),
            log: VecDeque::new(),
            floor: version,
            known: version,
            trimmed: 0,
            last: version,
            snapshots: VecDeque::new(),
            watches: BTreeSet::new(),
            gone: false,
            hold: None,
            view_of: None,
            views: Vec::new(),
        }
    }

    pub(crate) fn subresources(&self) -> impl Iterator<Item = &'static str> {
        let pods = self.shape.builtin_name() == "core.Pod";
        let all = [
            ("status", self.status_subresource),
            ("scale", self.shape.scale.is_some()),
            ("binding", pods),
            ("eviction", pods),
        ];
        all.into_iter().filter_map(|(name, served)| served.then_some(name))
    }

    /// Applies the type information of a changed CRD.
    pub(crate) fn reshape(&mut self, shape: Shape, status_subresource: bool) {
        if shape.fields != self.shape.fields {
            for object in Arc::make_mut(&mut self.objects).values_mut() {
                let draft = Draft::read(object.json()).expect("stored objects are JSON");
                *object = Arc::new(draft.finish(&shape, object.version()));
            }
        }
        self.shape = shape;
        self.status_subresource = status_subresource;
    }

    /// Replaces all objects without logging a change.
    pub(crate) fn load(&mut self, objects: impl IntoIterator<Item = Arc<StoredObject>>) {
        self.objects = Arc::new(objects.into_iter().map(|object| (object.key().clone(), object)).collect());
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Arc<StoredObject>> {
        self.objects.get(key)
    }

    pub(crate) fn objects(&self) -> &Arc<Objects> {
        &self.objects
    }

    /// The objects and version that the watch cache shows when the server is at `current`.
    pub(crate) fn cached(&self, current: u64) -> (Arc<Objects>, u64) {
        match &self.hold {
            Some(Hold { version, objects: Some(objects) }) => (Arc::clone(objects), *version),
            Some(_) | None => (Arc::clone(&self.objects), current),
        }
    }

    pub(crate) fn floor(&self) -> u64 {
        self.floor
    }

    /// Applies one write. The log keeps the last `history` changes, and all changes after `oldest_cursor`, the smallest
    /// cursor of an unpaused watch.
    pub(crate) fn commit(
        &mut self,
        version: u64,
        key: &Key,
        new: Option<Arc<StoredObject>>,
        history: usize,
        oldest_cursor: u64,
    ) {
        // If snapshots share the map, this copies it once.
        let objects = Arc::make_mut(&mut self.objects);
        let old = match &new {
            Some(object) => objects.insert(key.clone(), Arc::clone(object)),
            None => objects.remove(key),
        };
        self.log.push_back(Change { version, old, new });
        self.last = version;
        if let Some(beyond) = self.log.len().checked_sub(history + 1) {
            self.floor = self.floor.max(self.log[beyond].version);
            self.known = self.known.max(self.floor);
        }
        while let Some(change) = self.log.front().filter(|change| change.version <= self.known.min(oldest_cursor)) {
            self.trimmed = change.version;
            self.log.pop_front();
        }
    }

    /// Returns true if a paused watch at `cursor` is more than `max_backlog` changes behind, or would miss changes.
    pub(crate) fn is_too_far_behind(&self, cursor: u64, max_backlog: usize) -> bool {
        cursor < self.trimmed || self.changes_after(cursor).len() > max_backlog
    }

    /// The changes after `version`, oldest first.
    pub(crate) fn changes_after(&self, version: u64) -> impl ExactSizeIterator<Item = &Change> {
        self.log.range(self.log.partition_point(|change| change.version <= version)..)
    }

    /// One change for each object that changed after `version`, oldest first.
    pub(crate) fn net_changes_after(&self, version: u64) -> Vec<Change> {
        let mut by_object = BTreeMap::new();
        for change in self.changes_after(version) {
            let identity = change.old.as_ref().or(change.new.as_ref()).map(|object| (object.key(), object.uid()));
            let net = by_object.entry(identity).or_insert_with(|| change.clone());
            net.version = change.version;
            net.new = change.new.clone();
        }
        let mut changes: Vec<Change> = by_object.into_values().collect();
        changes.sort_by_key(|change| change.version);
        changes
    }

    /// Returns the objects at `version`, or `None` if that state is no longer known.
    pub(crate) fn at(&self, version: u64) -> Option<Arc<Objects>> {
        if version >= self.last {
            return Some(Arc::clone(&self.objects));
        }
        if let Some(Snapshot { objects, .. }) = self.snapshots.iter().find(|snapshot| snapshot.version == version) {
            return Some(Arc::clone(objects));
        }
        if version < self.known {
            return None;
        }
        let mut objects = (*self.objects).clone();
        for change in self.log.iter().rev().take_while(|change| change.version > version) {
            match (&change.old, &change.new) {
                (Some(old), _) => {
                    objects.insert(old.key().clone(), Arc::clone(old));
                }
                (None, Some(new)) => {
                    objects.remove(new.key());
                }
                (None, None) => {}
            }
        }
        Some(Arc::new(objects))
    }

    /// Keeps a snapshot for the later pages of a list.
    pub(crate) fn keep_snapshot(&mut self, version: u64, objects: Arc<Objects>, now: Time) {
        if self.snapshots.iter().any(|snapshot| snapshot.version == version) {
            return;
        }
        if self.snapshots.len() == MAX_SNAPSHOTS {
            self.snapshots.pop_front();
        }
        self.snapshots.push_back(Snapshot { version, taken: now, objects });
    }

    /// Drops the snapshots that have reached [`SNAPSHOT_AGE`].
    pub(crate) fn expire_snapshots(&mut self, now: Time) {
        self.snapshots.retain(|snapshot| now.since(snapshot.taken) < SNAPSHOT_AGE);
    }

    /// Simulates an API server restart: no watch may start before `version`.
    pub(crate) fn forget_watch_cache(&mut self, version: u64) {
        self.floor = version;
    }

    /// Simulates an etcd compaction: no state before `version` is known.
    pub(crate) fn compact(&mut self, version: u64) {
        self.floor = version;
        self.known = version;
        self.snapshots.clear();
    }

    /// Frees all data, for a removed resource that has no watches left.
    pub(crate) fn clear(&mut self) {
        self.objects = Arc::default();
        self.unpruned.clear();
        self.log.clear();
        self.snapshots.clear();
    }
}

/// Iterates over the objects of `namespace` (all if it is empty), from the key `start`, relative to the namespace.
pub(crate) fn range<'a>(
    objects: &'a Objects,
    namespace: &str,
    start: &str,
) -> impl Iterator<Item = &'a Arc<StoredObject>> + use<'a> {
    let (from, to) = if namespace.is_empty() {
        (start.to_owned(), Bound::Unbounded)
    } else {
        // '0' follows '/' in ASCII.
        (format!("{namespace}/{start}"), Bound::Excluded(format!("{namespace}0")))
    };
    let to = match &to {
        Bound::Excluded(end) => Bound::Excluded(end.as_str()),
        Bound::Unbounded | Bound::Included(_) => Bound::Unbounded,
    };
    objects.range::<str, _>((Bound::Included(from.as_str()), to)).map(|(_, object)| object)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table() -> Table {
        let resource = Resource::namespaced("", "v1", "configmaps", "ConfigMap");
        let shape = Shape::new(&resource, false);
        Table::new(resource, shape, false, 1)
    }

    fn put(table: &mut Table, version: u64, key: &str, history: usize, oldest_cursor: u64) {
        let key: Key = key.parse().unwrap();
        let mut draft = Draft::read(r#"{"metadata":{}}"#).unwrap();
        draft.name = key.name().into();
        draft.namespace = key.namespace().into();
        let object = Arc::new(draft.finish(&table.shape, version));
        table.commit(version, &key, Some(object), history, oldest_cursor);
    }

    fn names(objects: &Objects) -> Vec<String> {
        objects.values().map(|object| format!("{object:?}")).collect()
    }

    #[test]
    fn old_state_is_rebuilt_from_the_log_until_it_is_trimmed() {
        let mut table = table();
        put(&mut table, 2, "a/x", 3, u64::MAX);
        put(&mut table, 3, "a/y", 3, u64::MAX);
        table.commit(4, &"a/x".parse().unwrap(), None, 3, u64::MAX);
        put(&mut table, 5, "a/y", 3, u64::MAX);
        assert_eq!(names(&table.at(3).unwrap()), ["a/x@2", "a/y@3"]);
        assert_eq!(names(&table.at(4).unwrap()), ["a/y@3"]);
        assert_eq!(names(&table.at(9).unwrap()), ["a/y@5"]);
        assert_eq!(table.floor(), 2);
        assert_eq!(names(&table.at(2).unwrap()), ["a/x@2"]);
        assert!(table.at(1).is_none());
    }

    #[test]
    fn unpaused_watch_retains_log_entries_without_lowering_the_floor() {
        let mut table = table();
        for version in 2..=9 {
            put(&mut table, version, "a/x", 2, 4);
        }
        assert_eq!(table.floor(), 7);
        assert_eq!(table.changes_after(4).map(|change| change.version).collect::<Vec<_>>(), [5, 6, 7, 8, 9]);
        put(&mut table, 10, "a/x", 2, u64::MAX);
        assert_eq!(table.changes_after(0).map(|change| change.version).collect::<Vec<_>>(), [9, 10]);
    }

    #[test]
    fn a_snapshot_outlives_the_log_for_five_minutes() {
        let mut table = table();
        put(&mut table, 2, "a/x", 1, u64::MAX);
        let view = table.at(2).unwrap();
        table.keep_snapshot(2, view, Time::ZERO);
        for version in 3..=9 {
            put(&mut table, version, "a/x", 1, u64::MAX);
        }
        assert_eq!(names(&table.at(2).unwrap()), ["a/x@2"]);
        table.expire_snapshots(Time::ZERO + Duration::from_secs(299));
        assert!(table.at(2).is_some());
        table.expire_snapshots(Time::ZERO + Duration::from_secs(300));
        assert!(table.at(2).is_none());
    }

    #[test]
    fn range_excludes_neighbouring_namespaces() {
        let mut table = table();
        for (at, key) in ["a/x", "a/y", "a-b/x", "a0/x", "b/x"].iter().enumerate() {
            put(&mut table, at as u64 + 2, key, 9, u64::MAX);
        }
        let keys = |namespace, start| {
            range(table.objects(), namespace, start).map(|object| object.key().to_string()).collect::<Vec<_>>()
        };
        assert_eq!(keys("a", ""), ["a/x", "a/y"]);
        assert_eq!(keys("a", "x\0"), ["a/y"]);
        assert_eq!(keys("", ""), ["a-b/x", "a/x", "a/y", "a0/x", "b/x"]);
        assert_eq!(keys("", "a/y"), ["a/y", "a0/x", "b/x"]);
    }
}
