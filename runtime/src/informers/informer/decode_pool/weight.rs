//! [`Weight`]: whether a cache has so much memory that it matters which thread decodes an object.
//!
//! Most allocators give each thread its own heap, which keeps its peak size. If the pool decodes a list and the driver
//! decodes the updates, the pool's heaps empty while the driver's fills, and the process needs the cache's memory twice.
//!
//! So the threads that share the large batches of a heavy cache also take turns at its small ones. Each heap then gains
//! about as many objects as it loses. The threads must not end meanwhile, because a new one may get another heap.

/// Whole Pods and workloads are larger than this. Projections and compact objects are smaller. They have little memory
/// to save, and waking a thread would add more to the cost of their updates.
const MIN_HEAVY_TYPE_BYTES: usize = 1024;

/// This many Pods take about 30 MiB. Saving less is not worth waking a thread for each update.
const MIN_HEAVY_OBJECTS: usize = 1000;

/// An estimate of how much memory a cache has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Weight {
    /// The driver decodes the small batches.
    Light,
    /// The threads take turns at the small batches.
    Heavy,
}

impl Weight {
    /// The weight of a cache that has this many objects, whose struct has `type_bytes`.
    pub(crate) fn of(objects: usize, type_bytes: usize) -> Weight {
        let is_heavy = type_bytes >= MIN_HEAVY_TYPE_BYTES && objects >= MIN_HEAVY_OBJECTS;
        if is_heavy { Weight::Heavy } else { Weight::Light }
    }
}
