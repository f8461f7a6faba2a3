//! Turns one raw item into an [`Item`] for the store. The first row that applies decides:
//!
//! | The raw item | Becomes |
//! |---|---|
//! | is excluded by the filter | `Gone`, so that a cached version leaves the store |
//! | is listed, and cached unchanged | `Unchanged` |
//! | has no readable name | `Bad` |
//! | is a deletion | `Gone`, with the final state if that can be built |
//! | cannot be built | `Bad`, which the store quarantines |
//! | is any other | `Fresh`, with its index values |

use super::{Cached, DecodeJob, Trust};
use crate::decode::codec::Codec;
use crate::decode::filter::Filter;
use crate::decode::salvage;
use crate::guard::{Guard, drop_guarded};
use crate::object::{DecodeError, Key, Obj, Resource, UidRef, Version};
use crate::store::{AllValues, BadItem, Gone, GuessedValues, Indexers, Item, Rejected, Slot};
use crate::wire::{ItemKind, RawItem, foreign};

/// What one thread needs to decode items of a job.
pub(super) struct ItemDecoder<'a, T> {
    pub(super) job: &'a DecodeJob,
    pub(super) codec: &'a Codec<T>,
    /// Replaces `codec` for items that name no kind, and gives them the kind that their list implies.
    pub(super) codec_with_list_kind: Option<&'a Codec<T>>,
    pub(super) indexes: &'a Indexers<T>,
    pub(super) guard: &'a dyn Guard,
    /// The thread's number, which is recorded in the objects.
    pub(super) maker: u8,
}

impl<T> ItemDecoder<'_, T> {
    /// Decodes the item at `index` of the job's batch.
    pub(super) fn decode(&self, index: usize) -> Item<T> {
        let job = self.job;
        let cached = job.cached[index];
        let known = cached.slot();

        // An unchanged object is filtered too, because it may come from saved state.
        if let Some(filter) = &self.codec.filter
            && let Some(excluded) = job.excluded_by(filter, index, self.guard)
        {
            return excluded.into_item(known);
        }
        if let Cached::Same(slot) = cached {
            return Item::Unchanged(slot);
        }

        let raw = job.batch.get(index);
        let codec = match self.codec_with_list_kind {
            Some(codec) if raw.object_kind.is_empty() => codec,
            Some(_) | None => self.codec,
        };
        if let Some(rejected) = job.reject_unread(index, &raw, codec.resource()) {
            return rejected.into_item(known);
        }

        let mut values = AllValues::new();
        // Whether an item of a list needs a version is known only once the list is complete.
        let lacks_version = raw.version.is_empty() && raw.kind != ItemKind::Listed;
        match self.build(index, &raw, codec, &mut values) {
            Err(error) => job.quarantine(index, &error, Some(self.guess_values(index, &raw, codec))).into_item(known),
            Ok(object) if raw.kind == ItemKind::Deleted => Item::gone(known, Gone::Last(object)),
            Ok(object) if lacks_version => {
                drop_guarded(self.guard, object);
                job.undecodable(index, &DecodeError::new("it has no metadata.resourceVersion")).into_item(known)
            }
            Ok(object) => {
                let mut fresh = self.indexes.fresh_with(object, values);
                // Different bytes may decode to the cached value. The commit of a list compares the two.
                if known.is_some() && job.ticket.trust == Trust::Contents {
                    fresh.same = Some(codec.same);
                }
                Item::Fresh { known, fresh }
            }
        }
    }

    /// Runs the index functions on as much of an undecodable item as fits the type, if the codec asks for that.
    fn guess_values(&self, index: usize, raw: &RawItem<'_>, codec: &Codec<T>) -> GuessedValues {
        if !codec.approximates() || raw.kind == ItemKind::Deleted {
            return GuessedValues::default();
        }
        // As in `build`, the object is stored outside the closure.
        let mut object = None;
        let mut guessed = None;
        _ = self.guard.run(&mut || {
            if let Some(value) = codec.approximate(raw.json, self.job.batch.is_protobuf(index)) {
                let uid = UidRef::of(raw.uid);
                let made = object.insert(Obj::made(self.maker, raw.namespace, raw.name, uid, raw.version, None, value));
                guessed = Some(GuessedValues::of(self.indexes, Some(made)));
            }
        });
        if let Some(object) = object {
            drop_guarded(self.guard, object);
        }
        guessed.unwrap_or_else(|| GuessedValues::of(self.indexes, None))
    }

    /// Runs the user's code: deserialization, the transform, and the index functions, whose results go to `values`.
    fn build(
        &self,
        index: usize,
        raw: &RawItem<'_>,
        codec: &Codec<T>,
        values: &mut AllValues,
    ) -> Result<Obj<T>, DecodeError> {
        let batch = &self.job.batch;
        let hash = Some(batch.content_hash(index, self.job.hash_seed));
        let secret_values = codec.secret_values(raw.json, batch.is_protobuf(index));
        // The object is stored outside the closure, so that a panicking index function does not drop it while
        // unwinding. A second panic in that drop would abort the process.
        let mut built = None;
        let ran = self.guard.run(&mut || {
            let uid = UidRef::of(raw.uid);
            let value = if batch.is_protobuf(index) { codec.build_protobuf(raw.json) } else { codec.build(raw.json) };
            let key = (raw.namespace, raw.name);
            let object =
                value.map(|value| Obj::with_attachment(self.maker, key, uid, raw.version, hash, &secret_values, value));
            if let Ok(object) = built.insert(object) {
                self.indexes.values(object, values);
            }
        });

        match (built, &ran) {
            (Some(Ok(object)), Err(index_panic)) => {
                drop_guarded(self.guard, object);
                Err(DecodeError::new(self.indexes.panicked(values, index_panic)))
            }
            (Some(result), _) => result,
            (None, Err(panic)) => Err(DecodeError::new(format_args!("user code panicked: {panic}"))),
            (None, Ok(())) => Err(DecodeError::new("the guard did not run the decoder")),
        }
    }
}

/// An [`Item`] without an object. The code that makes one is not compiled for each object type.
enum Unbuilt {
    Gone { key: Key, version: Version },
    Bad(Rejected),
}

impl Unbuilt {
    fn into_item<T>(self, known: Option<Slot>) -> Item<T> {
        match self {
            Unbuilt::Gone { key, version } => Item::gone(known, Gone::Named { key, version }),
            Unbuilt::Bad(bad) => Item::Bad { known, bad },
        }
    }
}

impl DecodeJob {
    /// Runs the filter on an item. Returns `None` if the filter keeps the item, or if the item has no key.
    fn excluded_by(&self, filter: &Filter, index: usize, guard: &dyn Guard) -> Option<Unbuilt> {
        let raw = self.batch.get(index);
        let key = raw.key()?;
        let version = Version::new(raw.version);
        let mut is_kept = false;
        match guard.run(&mut || is_kept = filter.keeps(&self.batch, index)) {
            Ok(()) if is_kept => None,
            Ok(()) => Some(Unbuilt::Gone { key, version }),
            // A panic does not show that the object is gone, so the object is quarantined.
            Err(panic) => {
                Some(self.undecodable(index, &DecodeError::new(format_args!("the filter panicked: {panic}"))))
            }
        }
    }

    /// Rejects an item without deserializing it, if it has no name, is of another kind or is nested too deeply.
    fn reject_unread(&self, index: usize, raw: &RawItem<'_>, resource: &Resource) -> Option<Unbuilt> {
        if !raw.has_key() {
            let is_listed = raw.kind == ItemKind::Listed;
            let reason = if is_listed { "an item of the list has no readable name" } else { "no readable name" };
            return Some(Unbuilt::Bad(BadItem::new(None, Version::new(raw.version), reason).into()));
        }
        if let Some(reason) = foreign(raw, resource) {
            return Some(self.undecodable(index, &DecodeError::new(reason)));
        }
        raw.too_deep.then(|| self.undecodable(index, &DecodeError::new("it is nested too deeply (Limits::depth)")))
    }

    /// Handles an item that has a key, but whose object cannot be built. A deletion still takes effect. Any other item
    /// is quarantined, with as much of its metadata as can be read.
    fn undecodable(&self, index: usize, error: &DecodeError) -> Unbuilt {
        self.quarantine(index, error, None)
    }

    /// Like [`undecodable`](Self::undecodable), with the item's index values.
    fn quarantine(&self, index: usize, error: &DecodeError, guessed: Option<GuessedValues>) -> Unbuilt {
        let raw = self.batch.get(index);
        let key = Key::new(raw.namespace, raw.name);
        let version = Version::new(raw.version);
        if raw.kind == ItemKind::Deleted {
            return Unbuilt::Gone { key, version };
        }
        let salvage = if self.batch.is_protobuf(index) { salvage::protobuf_metadata } else { salvage::metadata };
        Unbuilt::Bad(Rejected::new(BadItem::new(Some(key), version, error), salvage(&raw), guessed))
    }
}
