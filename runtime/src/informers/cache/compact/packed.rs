//! Compresses an object with LZ4, using a similar object as the dictionary.
//!
//! Objects with the same owner, such as the Pods of a ReplicaSet, are nearly identical, so they form a group. A group
//! starts with the dictionary of its resource. When its objects compress poorly, or worse than they used to, the current
//! object becomes the group's dictionary. A dictionary is freed with the last object that uses it.

use informer_core::Resource;
use informer_core::object::Schema;
use lz4_flex::block::{compress_into_with_dict, decompress_with_dict, get_maximum_output_size};
use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError, Weak};

/// The dictionary is indexed again for each object, so its size bounds the cost of compressing a small one.
const MAX_DICTIONARY: usize = 32 << 10;

/// Compressed bytes beyond this fraction of the original count as wasted.
const GOOD_RATIO: usize = 4;

/// Objects that never compress well get a dictionary when they have wasted at most 2 to this power times its cost.
const MAX_BACKOFF: u8 = 5;

/// How many objects are averaged to learn how well a dictionary can compress its group.
const SAMPLE: u8 = 8;

/// Unused groups are not removed until there are this many groups.
const MIN_SWEEP: usize = 8192;

/// A compressed object.
#[derive(Clone)]
pub(super) struct Packed {
    dictionary: Arc<Dictionary>,
    compressed: Box<[u8]>,
    length: usize,
}

/// The dictionary also holds the schema and resource of its objects, which saves a copy in each.
struct Dictionary {
    bytes: Box<[u8]>,
    schema: Option<Schema>,
    resource: Resource,
}

impl Packed {
    pub(super) fn new(bytes: &[u8], schema: Option<Schema>, resource: &Resource, owner: Option<&str>) -> Self {
        let [own, shared] = [owner, None].map(|owner| {
            let mut hasher = DefaultHasher::new();
            (resource, schema, owner).hash(&mut hasher);
            hasher.finish()
        });
        let find = |key| {
            let dictionary = groups().by_key.get(&key)?.dictionary.upgrade()?;
            (dictionary.schema == schema && dictionary.resource == *resource).then_some(dictionary)
        };
        let mut promoted_in = shared;
        if let Some(dictionary) = find(own).or_else(|| find(shared)) {
            let packed = Packed::compress(bytes, dictionary);
            if !groups().entry(own).needs_dictionary(packed.compressed.len(), bytes.len()) {
                return packed;
            }
            promoted_in = own;
        }
        let prefix = &bytes[..bytes.len().min(MAX_DICTIONARY)];
        let dictionary = Arc::new(Dictionary { bytes: prefix.into(), schema, resource: resource.clone() });
        groups().entry(promoted_in).dictionary = Arc::downgrade(&dictionary);
        Packed::compress(bytes, dictionary)
    }

    fn compress(bytes: &[u8], dictionary: Arc<Dictionary>) -> Self {
        let mut buffer = vec![0; get_maximum_output_size(bytes.len())];
        let written =
            compress_into_with_dict(bytes, &mut buffer, &dictionary.bytes).expect("the buffer has the maximum size");
        // A copy, because shrinking the buffer in place would fragment the heap.
        Packed { dictionary, compressed: buffer[..written].into(), length: bytes.len() }
    }

    pub(super) fn bytes(&self) -> Vec<u8> {
        decompress_with_dict(&self.compressed, self.length, &self.dictionary.bytes)
            .expect("it was compressed with this dictionary")
    }

    pub(super) fn schema(&self) -> Option<Schema> {
        self.dictionary.schema
    }

    pub(super) fn resource(&self) -> &Resource {
        &self.dictionary.resource
    }

    /// The compressed size plus this object's share of the dictionary.
    #[cfg(test)]
    pub(super) fn size(&self) -> usize {
        self.compressed.len() + self.dictionary.bytes.len() / Arc::strong_count(&self.dictionary)
    }
}

/// The groups of the whole process, so that objects from saved state and from writes share dictionaries with the cache.
/// They affect only the compression ratio. No user code runs under this lock.
fn groups() -> MutexGuard<'static, Groups> {
    static GROUPS: LazyLock<Mutex<Groups>> = LazyLock::new(Mutex::default);
    GROUPS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The groups of similar objects, by the hash of what they have in common.
#[derive(Default)]
struct Groups {
    by_key: HashMap<u64, Group>,
    sweep_at: usize,
}

impl Groups {
    fn entry(&mut self, key: u64) -> &mut Group {
        if self.by_key.len() >= self.sweep_at {
            self.by_key.retain(|_, group| group.dictionary.strong_count() > 0);
            self.sweep_at = 2 * self.by_key.len() + MIN_SWEEP;
        }
        self.by_key.entry(key).or_default()
    }
}

/// The dictionary of a group of similar objects, and the statistics that decide when to replace it.
#[derive(Default)]
struct Group {
    dictionary: Weak<Dictionary>,
    /// Bytes beyond [`GOOD_RATIO`] with this dictionary.
    wasted: usize,
    /// How many dictionaries in a row were replaced because of such waste.
    backoff: u8,
    /// The lowest mean compressed size of a sample with this dictionary.
    best: Option<usize>,
    /// The number of objects in the current sample.
    sample_count: u8,
    /// The total compressed size of the current sample.
    sample_bytes: usize,
    /// Bytes beyond `best`, in the current run of objects that are half as large again.
    regression: usize,
}

impl Group {
    /// Records that an object of `length` bytes was compressed to `size`.
    fn needs_dictionary(&mut self, size: usize, length: usize) -> bool {
        self.wasted = self.wasted.saturating_add(size.saturating_sub(length / GOOD_RATIO));
        let exceeded = self.best.filter(|best| size > best + best / 2);
        self.regression = exceeded.map_or(0, |best| self.regression + size - best);
        // A changed template also affects the objects to come, so it is not worth waiting for the full cost.
        let has_changed = self.regression > length / 2;
        if has_changed || (size > length / GOOD_RATIO && self.wasted >> self.backoff >= length) {
            let backoff = if has_changed { 0 } else { MAX_BACKOFF.min(self.backoff + 1) };
            *self = Group { dictionary: self.dictionary.clone(), backoff, ..Group::default() };
            return true;
        }
        self.sample_count += 1;
        self.sample_bytes += size;
        if self.sample_count == SAMPLE {
            self.sample_count = 0;
            let mean = std::mem::take(&mut self.sample_bytes) / usize::from(SAMPLE);
            self.best = Some(self.best.map_or(mean, |best| best.min(mean)));
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dictionaries_and_groups_do_not_outlive_their_objects() {
        let packed = Packed::new(b"{}", None, &Resource::cluster("example.com", "v1", "freed", "Freed"), None);
        let mut groups = Groups::default();
        let dictionary = Arc::downgrade(&packed.dictionary);
        groups.entry(0).dictionary = dictionary.clone();
        (1..10 * MIN_SWEEP as u64).for_each(|key| groups.entry(key).wasted = 1);
        assert!(groups.by_key.len() <= MIN_SWEEP + 2 && groups.by_key.contains_key(&0));
        drop(packed);
        assert_eq!(dictionary.strong_count(), 0);
    }
}
