//! Object types, a log, a temporary folder, and values that panic or block on drop.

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

/// A list of lines that threads share.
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

/// A temporary folder that is deleted on drop.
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
pub(crate) struct PanicsOnDrop(pub(crate) Arc<AtomicUsize>);

impl Drop for PanicsOnDrop {
    fn drop(&mut self) {
        self.0.fetch_add(1, Ordering::Relaxed);
        resume_unwind(Box::new("on purpose")); // prints nothing to stderr
    }
}

/// Reports that it is being dropped, and then blocks until it is released.
pub(crate) struct BlocksOnDrop(Sender<()>, Mutex<Receiver<()>>);

impl Drop for BlocksOnDrop {
    fn drop(&mut self) {
        let _ = self.0.send(());
        let _ = self.1.lock().unwrap().recv();
    }
}

/// Returns the value, a receiver that reports its drop, and a sender whose drop releases it.
pub(crate) fn blocks_on_drop() -> (BlocksOnDrop, Receiver<()>, Sender<()>) {
    let (dropping, is_dropped) = channel();
    let (release, held) = channel();
    (BlocksOnDrop(dropping, Mutex::new(held)), is_dropped, release)
}
