//! What the tests of the adapters have in common: two types, a log, a folder, and what functions capture to be seen. Each of them
//! includes this file.

use informer_core::{LossyObjectMeta, Object, Resource};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::panic::resume_unwind;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex};

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ConfigMap {
    pub(crate) metadata: LossyObjectMeta,
    #[serde(default)]
    pub(crate) data: BTreeMap<String, String>,
}

impl Object for ConfigMap {
    type Meta = LossyObjectMeta;

    fn resource() -> Resource {
        Resource::namespaced("", "v1", "configmaps", "ConfigMap")
    }

    fn metadata(&self) -> &LossyObjectMeta {
        &self.metadata
    }
}

impl ConfigMap {
    pub(crate) fn new(name: &str, value: &str) -> Self {
        let metadata = LossyObjectMeta { name: name.into(), ..LossyObjectMeta::default() };
        ConfigMap { metadata, data: BTreeMap::from([("v".into(), value.into())]) }
    }

    pub(crate) fn text(&self) -> &str {
        self.data.get("v").map_or("", String::as_str)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Widget {
    pub(crate) metadata: LossyObjectMeta,
    #[serde(default)]
    pub(crate) status: serde_json::Value,
}

impl Object for Widget {
    type Meta = LossyObjectMeta;

    fn resource() -> Resource {
        Resource::namespaced("example.com", "v1", "widgets", "Widget")
    }

    fn metadata(&self) -> &LossyObjectMeta {
        &self.metadata
    }
}

/// What happened, in order.
#[derive(Clone, Default)]
pub(crate) struct Log(Arc<Mutex<Vec<String>>>);

impl Log {
    pub(crate) fn add(&self, line: impl Into<String>) {
        self.0.lock().unwrap().push(line.into());
    }

    pub(crate) fn lines(&self) -> Vec<String> {
        self.0.lock().unwrap().clone()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.lock().unwrap().len()
    }
}

impl fmt::Debug for Log {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.lines().fmt(f)
    }
}

/// A folder that goes with this.
pub(crate) struct Folder(tempfile::TempDir);

impl Folder {
    pub(crate) fn new(name: &str) -> Self {
        Folder(tempfile::TempDir::with_prefix(name).unwrap())
    }

    pub(crate) fn write(&self, name: &str, text: &str) -> PathBuf {
        std::fs::write(self.0.path().join(name), text).unwrap();
        self.0.path().join(name)
    }
}

/// Panics whenever it is dropped.
pub(crate) struct Throws(pub(crate) Arc<AtomicUsize>);

impl Drop for Throws {
    fn drop(&mut self) {
        self.0.fetch_add(1, Ordering::Relaxed);
        resume_unwind(Box::new("on purpose")); // without a line on stderr
    }
}

/// Holds up whoever drops it, and says so, until it is let go.
pub(crate) struct Holds(Sender<()>, Mutex<Receiver<()>>);

impl Drop for Holds {
    fn drop(&mut self) {
        let _ = self.0.send(());
        let _ = self.1.lock().unwrap().recv();
    }
}

pub(crate) fn holds() -> (Holds, Receiver<()>, Sender<()>) {
    let ((dropping, is_dropped), (let_go, held)) = (channel(), channel());
    (Holds(dropping, Mutex::new(held)), is_dropped, let_go)
}
