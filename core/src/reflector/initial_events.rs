//! [`InitialEvents`]: tells a streaming list that is still arriving from the live events after a lost end marker.
//!
//! Both are ADDED events. But initial objects come in the order of their keys, and as fast as the network allows, whereas
//! each live one has a newer version than all before it. A wrong guess costs only a paged list.

use crate::object::{Version, VersionRef};
use crate::wire::{ItemKind, RawBatch};
use alloc::string::String;

/// This many objects are progress even if their versions ascend, as they do if objects are named in order of creation.
const MANY_OBJECTS: usize = 50;

/// So are this many bytes, for large objects on a slow link.
const MANY_BYTES: usize = 256 * 1024;

/// What a streaming list has delivered so far.
#[derive(Default)]
pub(super) struct InitialEvents {
    /// An object was modified or deleted. Initial objects come first, so further additions are live events too.
    is_live: bool,
    newest: Version<String>,
    /// The objects since the last progress.
    objects: usize,
    /// Their size.
    bytes: usize,
}

impl InitialEvents {
    /// Records `batch`, and returns true if it shows that initial objects are still arriving.
    pub(super) fn is_progress(&mut self, batch: &RawBatch) -> bool {
        let mut is_progress = false;
        for (kind, version) in batch.kinds_and_versions() {
            self.is_live |= kind != ItemKind::Added;
            if self.is_live {
                return is_progress;
            }
            let version = VersionRef::of(version);
            is_progress |= self.newest.is_empty();
            if version.compare(&self.newest).is_some_and(|order| order.is_le()) {
                is_progress = true;
            } else {
                self.newest.set(version);
            }
        }
        self.objects += batch.len();
        self.bytes += batch.content_len();
        is_progress |= self.objects >= MANY_OBJECTS || self.bytes >= MANY_BYTES;
        if is_progress {
            self.objects = 0;
            self.bytes = 0;
        }
        is_progress
    }
}
