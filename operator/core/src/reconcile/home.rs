//! [`Home`]: the Namespace of a parent, which owns that parent's children elsewhere.

use crate::children::Parent;
use crate::view::metadata;
use alloc::boxed::Box;
use alloc::string::String;
use serde_json::Value;

/// What the last read of the Namespace has shown. It is read once for each parent, because it outlasts its objects.
#[derive(Default)]
pub(super) struct Home(Option<Box<Read>>);

struct Read {
    namespace_uid: String,
    parent_uid: String,
    is_doubted: bool,
}

impl Home {
    /// The uid of the Namespace of `parent`, if it was read.
    pub(super) fn uid(&self, parent: &Parent) -> Option<&str> {
        self.of(parent).map(|read| read.namespace_uid.as_str())
    }

    pub(super) fn needs_read(&self, parent: &Parent) -> bool {
        self.of(parent).is_none_or(|read| read.is_doubted)
    }

    /// `namespace` is from the server.
    pub(super) fn remember(&mut self, parent: &Parent, namespace: &Value) {
        let parent_uid = parent.reference.uid.clone();
        let read = |uid: &str| Box::new(Read { namespace_uid: uid.into(), parent_uid, is_doubted: false });
        self.0 = metadata(namespace).uid().map(read);
    }

    /// A child was deleted, perhaps as garbage. A Namespace whose finalizer was removed by hand can be created again
    /// around the parents that it has left.
    pub(super) fn doubt(&mut self) {
        if let Some(read) = &mut self.0 {
            read.is_doubted = true;
        }
    }

    fn of(&self, parent: &Parent) -> Option<&Read> {
        self.0.as_deref().filter(|read| read.parent_uid == parent.reference.uid)
    }
}
