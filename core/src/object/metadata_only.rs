//! [`MetadataOnly`]: an object of which the server sends only the metadata.

use super::{Metadata, Object, Resource};
use core::fmt;
use core::marker::PhantomData;
use serde::Deserialize;

/// The metadata of an object of type `K`. An informer of this type does not download the rest, such as a Secret's data.
///
/// It is not `Serialize`, so it cannot be passed to an update, which would erase the rest of the object. Use a patch.
#[doc(alias = "PartialObjectMetadata", alias = "PartialObjectMeta", alias = "metadata_watcher")]
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(bound = "")]
pub struct MetadataOnly<K> {
    /// The object's metadata.
    #[serde(default)]
    pub metadata: Metadata,
    #[serde(skip)]
    kind: PhantomData<fn() -> K>,
}

impl<K: Object> Object for MetadataOnly<K> {
    type Meta = Metadata;
    const DYNAMIC: bool = K::DYNAMIC;
    const PROTOBUF: bool = true;

    fn resource() -> Resource {
        K::resource()
    }

    fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    fn is_metadata_only() -> bool {
        true
    }

    fn is_same(&self, other: &Self) -> bool {
        self.metadata == other.metadata
    }
}

impl<K> fmt::Debug for MetadataOnly<K> {
    /// Identity only: an annotation may hold a Secret's data.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Metadata { namespace, name, .. } = &self.metadata;
        f.debug_struct("MetadataOnly").field("namespace", namespace).field("name", name).finish_non_exhaustive()
    }
}
