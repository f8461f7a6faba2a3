//! [`Filter`]: decides from an object's metadata whether it is built and cached.

use super::salvage;
use crate::object::{LossyObjectMeta, Schema};
use crate::wire::{ItemKind, RawBatch, RawItem};
use alloc::sync::Arc;
use serde::Deserialize;
use serde::de::DeserializeOwned;

/// A client-side filter. The informer treats an object that it rejects as deleted at that version, and keeps no record of it.
#[derive(Clone)]
pub struct Filter(Arc<dyn Fn(&Encoded<'_>) -> bool + Send + Sync>);

/// An object as the server has sent it.
pub struct Encoded<'a> {
    raw: RawItem<'a>,
    is_protobuf: bool,
}

impl Filter {
    /// Keeps the objects that pass both `earlier` and `keeps`.
    pub fn new(earlier: Option<Filter>, keeps: impl Fn(&Encoded<'_>) -> bool + Send + Sync + 'static) -> Self {
        Filter(Arc::new(move |object| earlier.as_ref().is_none_or(|earlier| earlier.0(object)) && keeps(object)))
    }

    /// True if it keeps this object.
    pub fn keeps_json(&self, json: &[u8]) -> bool {
        let mut batch = RawBatch::new();
        batch.push(ItemKind::Listed, json);
        self.keeps(&batch, 0)
    }

    pub(super) fn keeps(&self, batch: &RawBatch, at: usize) -> bool {
        self.0(&Encoded { raw: batch.get(at), is_protobuf: batch.is_protobuf(at) })
    }
}

impl Encoded<'_> {
    /// The metadata, without any part that is malformed.
    pub fn metadata(&self) -> LossyObjectMeta {
        let salvage = if self.is_protobuf { salvage::protobuf_metadata } else { salvage::metadata };
        self.metadata_as().unwrap_or_else(|| salvage(&self.raw))
    }

    /// `None` if the metadata does not fit `M`.
    pub fn metadata_as<M: DeserializeOwned>(&self) -> Option<M> {
        #[derive(Deserialize)]
        struct Header<M> {
            metadata: M,
        }
        let header: Header<M> = if self.is_protobuf {
            Schema::metadata()?.deserialize(self.raw.json)?
        } else {
            serde_json::from_slice(self.raw.json).ok()?
        };
        Some(header.metadata)
    }
}
